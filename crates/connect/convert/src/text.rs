//! Data as text, in the words of Java's `toString` and of Kafka Connect's headers.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use connector::{Data, Decimal, Schema, Value, logical};
use schema::json::{write_f32, write_f64};

use crate::DateFormat;

const DAY_MS: i64 = 86_400_000;

/// Returns data as Java's `toString` shows it, which is what StringConverter and files get. Bytes,
/// of which Java shows only an address, are shown as text, or in Base64 if they are none.
pub fn java_text(data: &Data) -> String {
    let mut out = String::new();
    java(&mut out, data.schema.as_deref(), &data.value);
    out
}

fn java(out: &mut String, schema: Option<&Schema>, value: &Value) {
    let pair = |out: &mut String, first: &mut bool, separator: &str| {
        if !std::mem::take(first) {
            out.push_str(separator);
        }
    };
    let mut first = true;
    if let Some(ms) = logical_time(schema, value) {
        // Milliseconds of any date that exists are within what the pattern shows.
        let format = DateFormat::new("EEE MMM dd HH:mm:ss 'UTC' yyyy");
        return out.push_str(&format.map(|format| format.show(ms)).unwrap_or_default());
    }
    match value {
        Value::Null => out.push_str("null"),
        Value::Bytes(bytes) => match (decimal(schema, value), std::str::from_utf8(bytes)) {
            (Some(number), _) => _ = write!(out, "{number}"),
            (None, Ok(text)) => out.push_str(text),
            (None, Err(_)) => BASE64_STANDARD.encode_string(bytes, out),
        },
        Value::Array(values) => {
            out.push('[');
            for value in values {
                pair(out, &mut first, ", ");
                java(out, element(schema), value);
            }
            out.push(']');
        }
        Value::Map(pairs) => {
            let schemas = key_and_value(schema);
            out.push('{');
            for (key, value) in pairs {
                pair(out, &mut first, ", ");
                java(out, schemas.0, key);
                out.push('=');
                java(out, schemas.1, value);
            }
            out.push('}');
        }
        Value::Struct(values) => {
            out.push_str("Struct{");
            let fields = schema.map(Schema::fields).unwrap_or_default();
            for (field, value) in fields.iter().zip(values).filter(|(_, value)| !value.is_null()) {
                pair(out, &mut first, ",");
                let _ = write!(out, "{}=", field.name);
                java(out, Some(&field.schema), value);
            }
            out.push('}');
        }
        other => plain(out, other),
    }
}

/// Returns data as Kafka Connect writes headers: lists and maps like JSON, texts without quotes
/// unless they are inside of these.
pub(crate) fn header_text(data: &Data) -> String {
    let mut out = String::new();
    header(&mut out, data.schema.as_deref(), &data.value, false);
    out
}

fn header(out: &mut String, schema: Option<&Schema>, value: &Value, is_inside: bool) {
    let quoted = |out: &mut String, text: &str| {
        if is_inside {
            let _ = write!(out, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        } else {
            out.push_str(text);
        }
    };
    if let Some(ms) = logical_time(schema, value) {
        return out.push_str(&iso_time(ms));
    }
    match value {
        Value::String(text) => quoted(out, text),
        Value::Bytes(bytes) => match decimal(schema, value) {
            Some(number) => _ = write!(out, "{number}"),
            None => quoted(out, &BASE64_STANDARD.encode(bytes)),
        },
        Value::Array(values) => {
            out.push('[');
            for (at, value) in values.iter().enumerate() {
                out.push_str(if at > 0 { "," } else { "" });
                header(out, element(schema), value, true);
            }
            out.push(']');
        }
        Value::Map(pairs) => {
            let schemas = key_and_value(schema);
            out.push('{');
            for (at, (key, value)) in pairs.iter().enumerate() {
                out.push_str(if at > 0 { "," } else { "" });
                header(out, schemas.0, key, true);
                out.push(':');
                header(out, schemas.1, value, true);
            }
            out.push('}');
        }
        Value::Struct(values) => {
            out.push('{');
            let fields = schema.map(Schema::fields).unwrap_or_default();
            for (at, (field, value)) in fields.iter().zip(values).enumerate() {
                out.push_str(if at > 0 { "," } else { "" });
                header(out, None, &Value::String(field.name.clone()), true);
                out.push(':');
                header(out, Some(&field.schema), value, true);
            }
            out.push('}');
        }
        other => plain(out, other),
    }
}

/// Appends numbers, booleans, texts and null as Java's `toString` shows them.
pub(crate) fn plain(out: &mut String, value: &Value) {
    let float = |out: &mut String, is_finite: bool, write: &dyn Fn(&mut String)| {
        let from = out.len();
        write(out);
        // In JSON, what is no number stands in quotes.
        if !is_finite {
            let bare = out[from..].trim_matches('"').to_owned();
            out.truncate(from);
            out.push_str(&bare);
        }
    };
    let _ = match value {
        Value::Null => write!(out, "null"),
        Value::Boolean(value) => write!(out, "{value}"),
        Value::Int8(number) => write!(out, "{number}"),
        Value::Int16(number) => write!(out, "{number}"),
        Value::Int32(number) => write!(out, "{number}"),
        Value::Int64(number) => write!(out, "{number}"),
        Value::String(text) | Value::Number(text) => write!(out, "{text}"),
        Value::Float32(n) => return float(out, n.is_finite(), &|out| write_f32(out, *n)),
        Value::Float64(n) => return float(out, n.is_finite(), &|out| write_f64(out, *n)),
        Value::Bytes(_) | Value::Array(_) | Value::Map(_) | Value::Struct(_) => Ok(()),
    };
}

/// The time that a value means by its schema, in milliseconds since 1970.
pub(crate) fn logical_time(schema: Option<&Schema>, value: &Value) -> Option<i64> {
    match (schema?.name.as_deref()?, value) {
        (logical::DATE, Value::Int32(days)) => Some(i64::from(*days) * DAY_MS),
        (logical::TIME, Value::Int32(ms)) => Some(i64::from(*ms)),
        (logical::TIMESTAMP, Value::Int64(ms)) => Some(*ms),
        _ => None,
    }
}

/// The decimal number that bytes mean by their schema.
pub(crate) fn decimal(schema: Option<&Schema>, value: &Value) -> Option<Decimal> {
    let schema = schema.filter(|schema| schema.is(logical::DECIMAL))?;
    let scale = schema.parameters.get("scale")?.parse().ok()?;
    match value {
        Value::Bytes(bytes) => Decimal::from_bytes(bytes, scale),
        _ => None,
    }
}

/// A time as Kafka Connect writes it in texts: whole days without a time, times of 1970's first
/// day without a date.
pub(crate) fn iso_time(ms: i64) -> String {
    let pattern = match ms {
        ..DAY_MS => "HH:mm:ss.SSS'Z'",
        _ if ms % DAY_MS == 0 => "yyyy-MM-dd",
        _ => "yyyy-MM-dd'T'HH:mm:ss.SSS'Z'",
    };
    DateFormat::new(pattern).map(|format| format.show(ms)).unwrap_or_default()
}

fn element(schema: Option<&Schema>) -> Option<&Schema> {
    match &schema?.kind {
        connector::Kind::Array(element) => Some(element),
        _ => None,
    }
}

fn key_and_value(schema: Option<&Schema>) -> (Option<&Schema>, Option<&Schema>) {
    match schema.map(|schema| &schema.kind) {
        Some(connector::Kind::Map(key, value)) => (Some(key), Some(value)),
        _ => (None, None),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use connector::Kind;

    use super::*;

    #[test]
    fn data_is_shown_as_java_shows_it() {
        let price = Schema::new(Kind::Bytes).named(logical::DECIMAL).parameter("scale", "2");
        let when = Schema::new(Kind::Int64).named(logical::TIMESTAMP);
        let schema = Schema::of_fields([
            ("id", Schema::new(Kind::Int32)),
            ("price", price),
            ("when", when),
            ("gone", Schema::new(Kind::String).optional()),
            ("rate", Schema::new(Kind::Float64)),
        ]);
        let value = Value::Struct(vec![
            Value::Int32(1),
            Value::Bytes(vec![4, 210].into()),
            Value::Int64(1_709_210_096_007),
            Value::Null,
            Value::Float64(1e10),
        ]);
        let data = Data::new(Arc::new(schema), value);
        let text = "Struct{id=1,price=12.34,when=Thu Feb 29 12:34:56 UTC 2024,rate=1.0E10}";
        assert_eq!(java_text(&data), text);
        let text =
            r#"{"id":1,"price":12.34,"when":2024-02-29T12:34:56.007Z,"gone":null,"rate":1.0E10}"#;
        assert_eq!(header_text(&data), text);
        let map = vec![(Value::text("a"), Value::Array(vec![Value::text("b\""), Value::Null]))];
        let data = Data::plain(Value::Map(map));
        assert_eq!(java_text(&data), "{a=[b\", null]}");
        assert_eq!(header_text(&data), r#"{"a":["b\"",null]}"#);
        assert_eq!(java_text(&Data::plain(Value::Float32(f32::NAN))), "NaN");
    }
}
