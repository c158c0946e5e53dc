//! Writes values as JSON, with numbers as Java writes them.

use base64::Engine as _;
use sql_types::{Field, SqlType, Value, time, write_double};

use super::Times;
use crate::number::BASE64;

/// Appends a value of type `ty`. Map keys become strings, and so do NaN and infinities.
pub fn write_json(out: &mut Vec<u8>, value: &Value, ty: &SqlType, times: Times) {
    match (value, ty) {
        (Value::Boolean(value), _) => put(out, value),
        (Value::Time(millis), _) if times == Times::Text => put(out, &time::format_time(*millis)),
        (Value::Date(days), _) if times == Times::Text => put(out, &time::format_date(*days)),
        (Value::Timestamp(millis), _) if times == Times::Text => {
            put(out, &time::format_timestamp(*millis))
        }
        (Value::Integer(number) | Value::Time(number) | Value::Date(number), _) => put(out, number),
        (Value::Bigint(number) | Value::Timestamp(number), _) => put(out, number),
        (Value::Double(number), _) => {
            let mut text = String::new();
            write_double(&mut text, *number);
            if number.is_finite() { out.extend(text.as_bytes()) } else { put(out, &text) }
        }
        (Value::Decimal(number), _) => out.extend(number.plain().as_bytes()),
        (Value::String(text), _) => put(out, text.as_str()),
        (Value::Bytes(bytes), _) => put(out, &BASE64.encode(bytes)),
        (Value::Array(items), SqlType::Array(ty)) => {
            list(out, *b"[]", items.iter(), |out, item| write_json(out, item, ty, times));
        }
        (Value::Map(entries), SqlType::Map(key_type, ty)) => {
            list(out, *b"{}", entries.iter(), |out, (key, value)| {
                write_key(out, key, key_type, times);
                out.push(b':');
                write_json(out, value, ty, times);
            })
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            write_object(out, values, fields, times)
        }
        _ => out.extend(b"null"),
    }
}

pub(crate) fn write_object(out: &mut Vec<u8>, values: &[Value], fields: &[Field], times: Times) {
    list(out, *b"{}", fields.iter().zip(values), |out, (field, value)| {
        put(out, field.name.as_str());
        out.push(b':');
        write_json(out, value, &field.ty, times);
    });
}

fn write_key(out: &mut Vec<u8>, key: &Value, ty: &SqlType, times: Times) {
    let start = out.len();
    write_json(out, key, ty, times);
    if out.get(start) != Some(&b'"') {
        let text = out.split_off(start);
        put(out, &*String::from_utf8_lossy(&text));
    }
}

fn list<T>(
    out: &mut Vec<u8>,
    [open, close]: [u8; 2],
    items: impl Iterator<Item = T>,
    write: impl Fn(&mut Vec<u8>, T),
) {
    out.push(open);
    for (index, item) in items.enumerate() {
        out.extend((index > 0).then_some(b','));
        write(out, item);
    }
    out.push(close);
}

pub(crate) fn put<T: serde::Serialize + ?Sized>(out: &mut Vec<u8>, scalar: &T) {
    // A vector takes any scalar.
    let _ = serde_json::to_writer(out, scalar);
}
