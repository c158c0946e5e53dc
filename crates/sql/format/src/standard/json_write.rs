//! Writes rows as JSON: numbers with all their digits, times in ISO 8601, and bytes in base64.

use base64::Engine as _;
use sql_scalar::{Field, Type};
use sql_types::Value;

use super::{Convention, text};
use crate::json::put;
use crate::number::BASE64;
use crate::{Error, Result};

pub(super) fn object(
    out: &mut Vec<u8>,
    values: &[Value],
    fields: &[Field],
    convention: Convention,
) -> Result<()> {
    out.push(b'{');
    let start = out.len();
    for (field, member) in fields.iter().zip(values) {
        let is_embedded = convention == Convention::Own && matches!(field.ty, Type::Jsonb);
        if is_embedded && member.is_null() {
            continue;
        }
        if out.len() > start {
            out.push(b',');
        }
        string(out, &field.name);
        out.push(b':');
        match member {
            Value::String(json) if is_embedded => out.extend(json.as_bytes()),
            _ => value(out, member, &field.ty, convention)
                .map_err(|error| error.inside(&field.name))?,
        }
    }
    out.push(b'}');
    Ok(())
}

pub(super) fn value(
    out: &mut Vec<u8>,
    given: &Value,
    ty: &Type,
    convention: Convention,
) -> Result<()> {
    match (given, ty) {
        (Value::Null, _) => out.extend(b"null"),
        (Value::Boolean(value), _) => put(out, value),
        (Value::Integer(number), _) => put(out, number),
        (Value::Bigint(number), _) if !text::is_time(ty) => put(out, number),
        (Value::Double(number), Type::Float4) if number.is_finite() => put(out, &(*number as f32)),
        (Value::Double(number), _) if number.is_finite() => put(out, number),
        (Value::Decimal(number), _) => out.extend(number.plain().as_bytes()),
        (Value::String(json), Type::Json | Type::Jsonb) if convention != Convention::Own => {
            if json.trim_ascii() == "null" {
                return Err(Error::invalid("this topic cannot tell JSON's null from NULL"));
            }
            out.extend(json.as_bytes());
        }
        (Value::String(text), _) => string(out, text),
        (Value::Bytes(bytes), _) => string(out, &BASE64.encode(bytes)),
        (Value::Array(items), Type::Array(ty)) => {
            out.push(b'[');
            for (index, item) in items.iter().enumerate() {
                out.extend((index > 0).then_some(b','));
                value(out, item, ty, convention)?;
            }
            out.push(b']');
        }
        (Value::Struct(values), Type::Record(fields)) => object(out, values, fields, convention)?,
        _ => string(out, &text::show(given, ty)),
    }
    Ok(())
}

/// Most strings need no escape. Without an early exit, the test reads many bytes at a time.
fn string(out: &mut Vec<u8>, text: &str) {
    if text.bytes().fold(false, |found, byte| found | matches!(byte, ..b' ' | b'"' | b'\\')) {
        return put(out, text);
    }
    out.reserve(text.len() + 3);
    out.push(b'"');
    out.extend_from_slice(text.as_bytes());
    out.push(b'"');
}
