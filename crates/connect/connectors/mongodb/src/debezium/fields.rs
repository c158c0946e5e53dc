//! `field.exclude.list` and `field.renames`, applied to documents and to the paths of updates.

use bson::{Bson, Document};
use connector::{Setting, SettingError, Settings};
use java_compat::Regex;

use super::settings::{NOT_FIELDS, RENAMES};
use crate::error::Error;

#[derive(Clone)]
pub(super) struct FieldRule {
    /// Matches `database.collection`.
    pub(super) namespace: Regex,
    path: Vec<String>,
    /// `None` removes the field.
    new_name: Option<String>,
}

pub(super) fn read(settings: &Settings) -> Result<Vec<FieldRule>, SettingError> {
    let mut rules = Vec::new();
    for entry in settings.list(&NOT_FIELDS)? {
        rules.push(FieldRule::parse(&NOT_FIELDS, entry, None)?);
    }
    for entry in settings.list(&RENAMES)? {
        let parts = entry.split_once(':').filter(|(_, new)| !new.is_empty() && !new.contains(':'));
        let invalid =
            || SettingError::new(RENAMES.name, format!("has {entry:?} without a new name"));
        let (path, new_name) = parts.ok_or_else(invalid)?;
        rules.push(FieldRule::parse(&RENAMES, path, Some(new_name.trim()))?);
    }
    Ok(rules)
}

impl FieldRule {
    fn parse(setting: &Setting, text: &str, new_name: Option<&str>) -> Result<Self, SettingError> {
        let invalid = |reason: String| SettingError::new(setting.name, reason);
        let parts: Vec<&str> = text.trim().split('.').collect();
        if parts.len() < 3 || parts.contains(&"") {
            return Err(invalid(format!("has {text:?}, which is not database.collection.field")));
        }
        let pattern = format!(r"{}\.{}", parts[0], parts[1]).replace('*', ".*");
        Ok(FieldRule {
            namespace: Regex::case_insensitive(&pattern)
                .map_err(|error| invalid(error.to_string()))?,
            path: parts[2..].iter().map(|&part| part.to_owned()).collect(),
            new_name: new_name.map(str::to_owned),
        })
    }

    pub(super) fn apply(&self, document: &mut Document) -> Result<(), Error> {
        self.apply_at(document, &self.path)
    }

    fn apply_at(&self, document: &mut Document, path: &[String]) -> Result<(), Error> {
        match path {
            [] => Ok(()),
            [name] => match (document.remove(name), &self.new_name) {
                (Some(value), Some(new_name)) => insert_new(document, new_name.clone(), value),
                _ => Ok(()),
            },
            [name, rest @ ..] => {
                document.get_mut(name).map_or(Ok(()), |inner| self.descend(inner, rest))
            }
        }
    }

    fn descend(&self, value: &mut Bson, path: &[String]) -> Result<(), Error> {
        match value {
            Bson::Document(document) => self.apply_at(document, path),
            Bson::Array(values) => {
                values.iter_mut().try_for_each(|value| self.descend(value, path))
            }
            _ => Ok(()),
        }
    }

    /// Applies the rule to `updatedFields`, whose names are paths such as `items.0.price`.
    pub(super) fn apply_to_update(&self, fields: &mut Document) -> Result<(), Error> {
        let mut renamed = Vec::new();
        for (path, mut value) in std::mem::take(fields) {
            if let Relation::Above(depth) = self.relation(&path) {
                self.descend(&mut value, &self.path[depth..])?;
            }
            match self.apply_to_path(&path) {
                Some(same) if same == path => _ = fields.insert(path, value),
                Some(new) => renamed.push((new, value)),
                None => {}
            }
        }
        renamed.into_iter().try_for_each(|(path, value)| insert_new(fields, path, value))
    }

    /// Returns a path under its new name, or `None` if it is excluded.
    pub(super) fn apply_to_path(&self, path: &str) -> Option<String> {
        let Relation::Within(index) = self.relation(path) else { return Some(path.to_owned()) };
        let mut parts: Vec<&str> = path.split('.').collect();
        parts[index] = self.new_name.as_deref()?;
        Some(parts.join("."))
    }

    fn relation(&self, path: &str) -> Relation {
        let mut depth = 0;
        for (index, part) in path.split('.').enumerate() {
            if part == self.path[depth] {
                depth += 1;
                if depth == self.path.len() {
                    return Relation::Within(index);
                }
            } else if index == 0 || !part.bytes().all(|byte| byte.is_ascii_digit()) {
                return Relation::Unrelated;
            }
        }
        Relation::Above(depth)
    }
}

/// How a path relates to a rule's field, ignoring array indexes.
enum Relation {
    Unrelated,
    /// It names an ancestor, this many levels deep.
    Above(usize),
    /// It names the field or a descendant; the field's name is the part with this index.
    Within(usize),
}

fn insert_new(document: &mut Document, name: String, value: Bson) -> Result<(), Error> {
    if document.contains_key(&name) {
        return Err(Error::Fatal(format!(
            "field.renames: a document already has the field {name}"
        )));
    }
    document.insert(name, value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use bson::doc;

    use super::*;

    fn rule(setting: &str, text: &str) -> FieldRule {
        read(&crate::settings(&[(setting, text)])).expect("valid").remove(0)
    }

    #[test]
    fn an_excluded_field_leaves_documents_and_every_form_of_update() {
        let rule = rule("field.exclude.list", "*.c.a.secret");
        let mut document = doc! { "a": [{ "secret": 1, "b": 2 }, [{ "secret": 3 }]], "secret": 4 };
        rule.apply(&mut document).expect("no conflict");
        assert_eq!(document, doc! { "a": [{ "b": 2 }, [{}]], "secret": 4 });
        let mut update = doc! {
            "a.0": { "secret": 1 }, "a.1": { "secret": 2 }, "a.2.secret": 3, "a.3.secret.x": 4, "a.3.b": 5,
        };
        rule.apply_to_update(&mut update).expect("no conflict");
        assert_eq!(update, doc! { "a.0": {}, "a.1": {}, "a.3.b": 5 });
        assert_eq!(rule.apply_to_path("a"), Some("a".to_owned()));
    }

    #[test]
    fn a_rename_never_overwrites() {
        let rule = rule("field.renames", "d.c.a.old:new");
        assert_eq!(rule.apply_to_path("a.1.old.x"), Some("a.1.new.x".to_owned()));
        assert!(rule.apply(&mut doc! { "a": { "old": 1, "new": 2 } }).is_err());
    }
}
