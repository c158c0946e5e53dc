//! Which databases, collections and operations are captured.

use bson::{Document, RawDocument, doc};
use connector::{Setting, SettingError, Settings, Warnings};
use java_compat::Regex;

use super::settings::{
    COLLECTIONS, DATABASES, MATCH_MODE, NOT_COLLECTIONS, NOT_DATABASES, SKIPPED,
};
use crate::capture::Namespace;
use crate::error::Error;

pub(super) struct Filter {
    databases: Option<List>,
    collections: Option<List>,
    /// Values of `operationType`.
    operations: Vec<&'static str>,
}

/// An include or exclude list as one expression, which Java and the server's PCRE both understand.
struct List {
    regex: Regex,
    includes: bool,
}

impl Filter {
    pub(super) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let mut operations = vec!["insert", "update", "replace", "delete"];
        for code in settings.list(&SKIPPED)? {
            let skipped: &[&str] = match code.to_ascii_lowercase().as_str() {
                "c" => &["insert"],
                "u" => &["update", "replace"],
                "d" => &["delete"],
                "t" | "none" => &[],
                _ => {
                    return Err(SettingError::new(
                        SKIPPED.name,
                        format!("has the unknown operation {code:?}"),
                    ));
                }
            };
            operations.retain(|operation| !skipped.contains(operation));
        }
        Ok(Filter {
            databases: List::read(settings, &DATABASES, &NOT_DATABASES)?,
            collections: List::read(settings, &COLLECTIONS, &NOT_COLLECTIONS)?,
            operations,
        })
    }

    pub(super) fn includes_operation(&self, operation: &str) -> bool {
        self.operations.contains(&operation)
    }

    pub(super) fn includes_database(&self, database: &str) -> Result<bool, Error> {
        self.databases.as_ref().map_or(Ok(true), |list| list.accepts(database))
    }

    pub(super) fn includes(&self, namespace: &Namespace) -> Result<bool, Error> {
        let name = format!("{}.{}", namespace.database, namespace.collection);
        Ok(self.includes_database(&namespace.database)?
            && self.collections.as_ref().map_or(Ok(true), |list| list.accepts(&name))?)
    }

    /// Warns of a drop or rename, which changes a captured collection without events for its documents.
    pub(super) fn warn_if_replaced(
        &self,
        event: &RawDocument,
        warnings: &Warnings,
    ) -> Result<(), Error> {
        for (field, what) in [("ns", "dropped or renamed"), ("to", "replaced by a rename or $out")]
        {
            let Ok(name) = event.get_document(field) else { continue };
            let (database, collection) = (name.get_str("db")?, name.get_str("coll")?);
            if self
                .includes(&Namespace { database: database.into(), collection: collection.into() })?
            {
                let text = format!(
                    "{database}.{collection} was {what}, which its topic does not show; to take a \
                     new snapshot, delete the connector's offsets"
                );
                tracing::warn!("{text}");
                warnings.set_lasting(&format!("converge {database}.{collection}"), &text);
            }
        }
        Ok(())
    }

    /// The same filter for the server, which then neither looks up nor sends other documents.
    pub(super) fn stage(&self) -> Document {
        let mut conditions = vec![doc! { "operationType": { "$in": &self.operations } }];
        let name = doc! { "$concat": ["$ns.db", ".", "$ns.coll"] };
        for (list, input) in
            [(&self.databases, bson::Bson::from("$ns.db")), (&self.collections, name.into())]
        {
            if let Some(List { regex, includes }) = list {
                let matches = doc! { "$regexMatch": { "input": input, "regex": regex.as_str() } };
                conditions.push(doc! { "$expr": { "$eq": [matches, includes] } });
            }
        }
        let replacements = doc! { "operationType": { "$in": ["drop", "rename"] } };
        doc! { "$match": { "$or": [{ "$and": conditions }, replacements] } }
    }
}

impl List {
    fn read(
        settings: &Settings,
        include: &Setting,
        exclude: &Setting,
    ) -> Result<Option<Self>, SettingError> {
        let (setting, includes) =
            match (settings.list(include)?.is_empty(), settings.list(exclude)?.is_empty()) {
                (true, true) => return Ok(None),
                (false, true) => (include, true),
                (true, false) => (exclude, false),
                (false, false) => {
                    let reason = format!("cannot be combined with {}", include.name);
                    return Err(SettingError::new(exclude.name, reason));
                }
            };
        let is_literal = settings.required(&MATCH_MODE)?.eq_ignore_ascii_case("literal");
        Ok(Some(List { regex: any_of(settings, setting, is_literal)?, includes }))
    }

    fn accepts(&self, name: &str) -> Result<bool, Error> {
        Ok(self.regex.matches(name)? == self.includes)
    }
}

/// Joins a list into one expression for whole names. Regular expressions ignore case.
pub(super) fn any_of(
    settings: &Settings,
    setting: &Setting,
    is_literal: bool,
) -> Result<Regex, SettingError> {
    let pattern = if is_literal {
        format!(r"^(?:\Q{}\E)$", settings.list(setting)?.join(r"\E|\Q"))
    } else {
        format!("(?i)^(?:{})$", split(settings.required(setting)?).join("|"))
    };
    Regex::new(&pattern).map_err(|error| SettingError::new(setting.name, error.to_string()))
}

/// Splits at commas, except for escaped ones and those within brackets, as in `a{1,2}`.
fn split(list: &str) -> Vec<&str> {
    let (mut depth, mut is_escaped) = (0_usize, false);
    let is_separator = |character: char| {
        let was_escaped = std::mem::take(&mut is_escaped);
        match character {
            _ if was_escaped => {}
            '\\' => is_escaped = true,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            ',' => return depth == 0,
            _ => {}
        }
        false
    };
    list.split(is_separator).map(str::trim).filter(|part| !part.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn includes(settings: &[(&str, &str)], database: &str, collection: &str) -> bool {
        let namespace = Namespace { database: database.into(), collection: collection.into() };
        let filter = Filter::read(&crate::settings(settings)).expect("valid");
        filter.includes(&namespace).expect("a match")
    }

    #[test]
    fn lists_match_whole_names() {
        let regex =
            [("collection.include.list", "shop.a{1,2}, shop.b"), ("database.exclude.list", "x")];
        assert!(includes(&regex, "Shop", "aa") && includes(&regex, "shop", "b"));
        assert!(!includes(&regex, "shop", "b2") && !includes(&regex[1..], "x", "b"));
        let literal = [("collection.exclude.list", "shop.a+"), ("filters.match.mode", "literal")];
        assert!(includes(&literal, "shop", "aa") && !includes(&literal, "shop", "a+"));
    }
}
