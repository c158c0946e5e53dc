//! Defaults of columns, as far as an expression says them without being run.

use bytes::Bytes;
use connector::{Schema, Value};

use super::form::{CatalogKind, CatalogType, ColumnFormat, ColumnFormats};

/// Returns the default that a schema can have; `None` if there is none, or it cannot be known.
///
/// For what the database computes, such as `now()`, the schema gets a zero, as Debezium's does.
pub(crate) fn default(
    forms: &ColumnFormats,
    of: &CatalogType,
    form: &ColumnFormat,
    schema: &Schema,
    expression: &str,
) -> Option<Value> {
    let is_known = match &of.kind {
        CatalogKind::Enum(_) => true,
        CatalogKind::Plain => matches!(
            of.name.as_str(),
            "bit"
                | "varbit"
                | "bool"
                | "bpchar"
                | "varchar"
                | "text"
                | "numeric"
                | "float4"
                | "float8"
                | "int2"
                | "int4"
                | "int8"
                | "json"
                | "jsonb"
                | "xml"
                | "uuid"
                | "date"
                | "time"
                | "timestamp"
                | "timestamptz"
                | "interval"
        ),
        CatalogKind::Domain(..) | CatalogKind::Array(_) => false,
    };
    if !is_known || expression.starts_with("NULL::") {
        return None;
    }
    let is_enum = matches!(of.kind, CatalogKind::Enum(_));
    let text = match literal(expression) {
        Literal::Text(text) => text,
        Literal::Computed if is_enum => return None,
        Literal::Computed => computed(&of.name)?.to_owned(),
        Literal::Unknown => return None,
    };
    let text = match form {
        ColumnFormat::Decimal(scale) => with_fraction(text, *scale),
        _ => text,
    };
    let value = forms.value(form, &Bytes::from(text))?;
    // Kafka Connect has no defaults of structs.
    (!matches!(value, Value::Struct(_)) || schema.fields().is_empty()).then_some(value)
}

/// Adds the zeros that a column of this scale shows after the point.
fn with_fraction(mut text: String, scale: i32) -> String {
    let digits = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let missing = usize::try_from(scale).unwrap_or(0).saturating_sub(digits);
    if missing > 0 && digits == 0 {
        text.push('.');
    }
    text.push_str(&"0".repeat(missing));
    text
}

enum Literal {
    Text(String),
    /// By a function.
    Computed,
    Unknown,
}

/// Reads `42`, `'it''s'::text`, `B'1'::"bit"`, `now()`.
fn literal(expression: &str) -> Literal {
    const COMPUTED: [&str; 5] =
        ["CURRENT_TIMESTAMP", "CURRENT_TIME", "CURRENT_DATE", "LOCALTIME", "LOCALTIMESTAMP"];
    let expression = expression.trim();
    let quoted = expression.strip_prefix('B').unwrap_or(expression).strip_prefix('\'');
    if let Some(quoted) = quoted {
        let mut text = String::new();
        let mut characters = quoted.chars();
        while let Some(character) = characters.next() {
            if character != '\'' {
                text.push(character);
                continue;
            }
            match characters.next() {
                Some('\'') => text.push('\''),
                None | Some(':') => return Literal::Text(text),
                Some(_) => return Literal::Unknown,
            }
        }
        return Literal::Unknown;
    }
    let name = expression.trim_start_matches('(');
    let end = name.find(|c: char| !(c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '"')));
    let is_call = end.is_some_and(|end| end > 0 && name[end..].starts_with('('));
    let is_number = expression.starts_with(|c: char| c.is_ascii_digit() || c == '-');
    if is_call || COMPUTED.iter().any(|known| expression.eq_ignore_ascii_case(known)) {
        Literal::Computed
    } else if is_number || matches!(expression, "true" | "false") {
        Literal::Text(expression.to_owned())
    } else {
        Literal::Unknown
    }
}

/// The zero of a type, in PostgreSQL's words.
fn computed(name: &str) -> Option<&'static str> {
    Some(match name {
        "bool" => "false",
        "bpchar" | "varchar" | "text" | "xml" => "",
        "numeric" | "float4" | "float8" | "int2" | "int4" | "int8" | "bit" | "varbit" => "0",
        "json" | "jsonb" => "{}",
        "uuid" => "00000000-0000-0000-0000-000000000000",
        "date" => "1970-01-01",
        "time" => "00:00:00",
        "timestamp" => "1970-01-01 00:00:00",
        "timestamptz" => "1970-01-01 00:00:00+00",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(expression: &str) -> Option<String> {
        match literal(expression) {
            Literal::Text(text) => Some(text),
            Literal::Computed => Some("computed".to_owned()),
            Literal::Unknown => None,
        }
    }

    #[test]
    fn expressions_that_say_a_value() {
        assert_eq!(text("'it''s'::character varying").as_deref(), Some("it's"));
        assert_eq!(text("'-7'::integer").as_deref(), Some("-7"));
        assert_eq!(text("3.10").as_deref(), Some("3.10"));
        assert_eq!(text("B'101'::\"bit\"").as_deref(), Some("101"));
        assert_eq!(text("nextval('a_seq'::regclass)").as_deref(), Some("computed"));
        assert_eq!(text("CURRENT_DATE").as_deref(), Some("computed"));
        assert_eq!(text("('a'::text || 'b'::text)"), None);
        assert_eq!(text("CURRENT_USER"), None);
    }
}
