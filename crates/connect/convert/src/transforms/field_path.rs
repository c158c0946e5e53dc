//! Paths to fields inside others.

use std::sync::Arc;

use connector::{Data, Field, Schema, Setting, SettingError, Settings, Value};

/// `field.syntax.version`
pub(super) const SYNTAX: Setting = Setting::string(
    "field.syntax.version",
    "Field path syntax. V1 addresses only top-level fields; V2 also addresses nested fields, as \
     in a.b or `a.b`.c.",
)
.default("V1")
.one_of(&["V1", "V2"]);

/// The names on the way to a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldPath(Vec<String>);

impl FieldPath {
    /// Reads the path that the setting `field` has, in the syntax that the settings say.
    pub(super) fn of(settings: &Settings, field: &Setting) -> Result<Self, SettingError> {
        Self::with_syntax(settings, field, settings.required(field)?)
    }

    /// Reads `text`, which is one of the paths in the setting `field`.
    pub(super) fn with_syntax(
        settings: &Settings,
        field: &Setting,
        text: &str,
    ) -> Result<Self, SettingError> {
        if settings.required(&SYNTAX)?.eq_ignore_ascii_case("V1") {
            return Ok(FieldPath(vec![text.to_owned()]));
        }
        Self::parse(text).map_err(|reason| SettingError::new(field.name, reason))
    }

    /// Reads names between dots; a name with dots stands in backticks.
    ///
    /// # Errors
    /// A backtick has no partner.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut steps = Vec::new();
        let mut rest = text;
        loop {
            let (step, after) = match rest.strip_prefix('`') {
                None => match rest.split_once('.') {
                    None => (rest.to_owned(), None),
                    Some((step, after)) => (step.to_owned(), Some(after)),
                },
                Some(quoted) => quoted_step(quoted).ok_or_else(|| {
                    format!("{text:?} has an unmatched backtick; write \\` for a literal backtick")
                })?,
            };
            steps.push(step);
            match after {
                Some(after) => rest = after,
                None => return Ok(FieldPath(steps)),
            }
        }
    }

    /// Returns the field of a schema.
    pub(super) fn field<'a>(&self, schema: &'a Schema) -> Option<&'a Field> {
        let (last, outer) = self.0.split_last()?;
        let step = |schema: &'a Schema, name: &String| Some(&*schema.field(name)?.1.schema);
        Some(outer.iter().try_fold(schema, step)?.field(last)?.1)
    }

    /// Returns the field's value, and its schema if the data has one; `None` if there is no such
    /// field. Null on the way to it is the field's value, too.
    pub fn find(&self, data: &Data) -> Option<Data> {
        let (mut schema, mut value) = (data.schema.as_ref(), &data.value);
        for step in &self.0 {
            match schema {
                Some(here) => {
                    let (at, field) = here.field(step)?;
                    value = match value {
                        Value::Struct(values) => values.get(at)?,
                        _ => &Value::Null,
                    };
                    schema = Some(&field.schema);
                }
                None => {
                    let Value::Map(pairs) = value else { return None };
                    value = pairs
                        .iter()
                        .find(|(key, _)| key.as_text() == Some(step))
                        .map(|(_, v)| v)?;
                }
            }
        }
        Some(Data { schema: schema.map(Arc::<Schema>::clone), value: value.clone() })
    }
}

/// A quoted name ends at a backtick before a dot or the end; `\`` before a dot is a backtick.
fn quoted_step(text: &str) -> Option<(String, Option<&str>)> {
    let mut step = String::new();
    let mut rest = text;
    loop {
        let (before, after) = rest.split_once('`')?;
        let is_escaped = before.ends_with('\\');
        match after.strip_prefix('.') {
            None if after.is_empty() => {
                step.push_str(before);
                return (!is_escaped).then_some((step, None));
            }
            Some(next) if !is_escaped => {
                step.push_str(before);
                return Some((step, Some(next)));
            }
            Some(_) => step.push_str(&before[..before.len() - 1]),
            None => step.push_str(before),
        }
        step.push('`');
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::FieldPath;

    #[test]
    fn names_with_dots_stand_in_backticks() {
        let check = |text: &str, steps: &[&str]| {
            let steps = steps.iter().map(|step| (*step).to_owned()).collect();
            assert_eq!(FieldPath::parse(text), Ok(FieldPath(steps)), "{text}");
        };
        check("a", &["a"]);
        check("a.b.c", &["a", "b", "c"]);
        check("a.", &["a", ""]);
        check("`a.b`.c", &["a.b", "c"]);
        check("`a.b`", &["a.b"]);
        check("`a`b`.c", &["a`b", "c"]);
        check(r"`a\`.b`.c", &["a`.b", "c"]);
        assert!(FieldPath::parse("`a.b").is_err());
        assert!(FieldPath::parse(r"`a\`").is_err());
    }
}
