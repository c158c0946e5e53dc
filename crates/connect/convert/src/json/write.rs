//! Data as JSON.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use connector::{Kind, Schema, Value};

use super::Options;
use crate::Error;
use crate::text::{decimal, plain};

/// Appends a value with or without a schema.
pub(crate) fn value(
    out: &mut String,
    schema: Option<&Schema>,
    value: &Value,
    options: Options,
) -> Result<(), Error> {
    let Some(schema) = schema else { return schemaless(out, value) };
    if value.is_null() {
        return match &schema.default {
            Some(default) if options.writes_default(schema) => {
                self::value(out, Some(schema), default, options)
            }
            _ if schema.optional => {
                out.push_str("null");
                Ok(())
            }
            _ => Err(Error::data(
                "Conversion error: null value for field that is required and has no default value",
            )),
        };
    }
    match (&schema.kind, value) {
        (Kind::Array(element), Value::Array(values)) => {
            list(out, values, |out, value| self::value(out, Some(element), value, options))
        }
        (Kind::Map(key, element), Value::Map(pairs)) if key.kind == Kind::String => {
            object(out, pairs, |out, value| self::value(out, Some(element), value, options))
        }
        (Kind::Map(key, element), Value::Map(pairs)) => list(out, pairs, |out, pair| {
            out.push('[');
            self::value(out, Some(key), &pair.0, options)?;
            out.push(',');
            self::value(out, Some(element), &pair.1, options)?;
            out.push(']');
            Ok(())
        }),
        (Kind::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
            out.push('{');
            for (at, (field, value)) in fields.iter().zip(values).enumerate() {
                if at > 0 {
                    out.push(',');
                }
                write_text(out, &field.name);
                out.push(':');
                self::value(out, Some(&field.schema), value, options)
                    .map_err(|error| error.inside(&field.name))?;
            }
            out.push('}');
            Ok(())
        }
        (Kind::Bytes, Value::Bytes(bytes)) => {
            match decimal(Some(schema), value).filter(|_| options.numeric_decimals) {
                Some(number) => out.push_str(&number.to_string()),
                None => base64(out, bytes),
            }
            Ok(())
        }
        (Kind::String, Value::String(_))
        | (Kind::Boolean, Value::Boolean(_))
        | (Kind::Int8, Value::Int8(_))
        | (Kind::Int16, Value::Int16(_))
        | (Kind::Int32, Value::Int32(_))
        | (Kind::Int64, Value::Int64(_))
        | (Kind::Float32, Value::Float32(_))
        | (Kind::Float64, Value::Float64(_)) => schemaless(out, value),
        (kind, _) => {
            Err(Error::data(format!("the value does not match its schema: expected {kind:?}")))
        }
    }
}

fn schemaless(out: &mut String, value: &Value) -> Result<(), Error> {
    match value {
        Value::String(text) => write_text(out, text),
        Value::Int32(number) => ::schema::json::write_i64(out, (*number).into()),
        Value::Int64(number) => ::schema::json::write_i64(out, *number),
        Value::Float32(number) => ::schema::json::write_f32(out, *number),
        Value::Float64(number) => ::schema::json::write_f64(out, *number),
        Value::Bytes(bytes) => base64(out, bytes),
        Value::Array(values) => {
            return list(out, values, schemaless);
        }
        Value::Map(pairs) if pairs.iter().all(|(key, _)| key.as_text().is_some()) => {
            return object(out, pairs, schemaless);
        }
        Value::Map(pairs) => {
            return list(out, pairs, |out, pair| {
                out.push('[');
                schemaless(out, &pair.0)?;
                out.push(',');
                schemaless(out, &pair.1)?;
                out.push(']');
                Ok(())
            });
        }
        Value::Struct(_) => return Err(Error::data("a struct has no schema")),
        other => plain(out, other),
    }
    Ok(())
}

fn base64(out: &mut String, bytes: &[u8]) {
    out.push('"');
    BASE64_STANDARD.encode_string(bytes, out);
    out.push('"');
}

pub(crate) fn list<T>(
    out: &mut String,
    values: &[T],
    mut write: impl FnMut(&mut String, &T) -> Result<(), Error>,
) -> Result<(), Error> {
    out.push('[');
    for (at, value) in values.iter().enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        write(out, value)?;
    }
    out.push(']');
    Ok(())
}

fn object(
    out: &mut String,
    pairs: &[(Value, Value)],
    mut write: impl FnMut(&mut String, &Value) -> Result<(), Error>,
) -> Result<(), Error> {
    out.push('{');
    for (at, (key, value)) in pairs.iter().enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        write_text(out, key.as_text().ok_or_else(|| Error::data("a map key is not a string"))?);
        out.push(':');
        write(out, value)?;
    }
    out.push('}');
    Ok(())
}

/// Writes a string as Kafka's converter does, which escapes characters beyond U+FFFF. The bytes
/// matter, because a key's bytes select its partition.
pub(super) fn write_text(out: &mut String, text: &str) {
    if ::schema::json::is_plain(text) && text.is_ascii() {
        out.push('"');
        out.push_str(text);
        out.push('"');
        return;
    }
    let start = out.len();
    ::schema::json::write_text(out, text);
    if text.is_ascii() || text.chars().all(|c| c.len_utf16() == 1) {
        return;
    }
    for c in out.split_off(start).chars() {
        match c.encode_utf16(&mut [0; 2]) {
            [high, low] => out.push_str(&format!("\\u{high:04X}\\u{low:04X}")),
            _ => out.push(c),
        }
    }
}
