//! Writes MySQL's binary JSON as the server prints it, without spaces.

use std::io;

use base64::Engine as _;
use mysql_async::consts::ColumnType;
use mysql_common::binlog::jsonb::{JsonDom, JsonNumber, JsonScalar, ObjectKey, OpaqueValue, Value};
use mysql_common::io::ParseBuf;

/// The server allows 100 levels.
const DEPTH_MAX: usize = 128;

pub(super) fn text(cell: &[u8]) -> Option<String> {
    let mut out = String::with_capacity(cell.len());
    // A NOT NULL column that was never assigned is empty.
    let value = if cell.is_empty() { Value::Null } else { ParseBuf(cell).parse(()).ok()? };
    write(value, 0, &mut out).map(|()| out)
}

fn write(value: Value<'_>, depth: usize, out: &mut String) -> Option<()> {
    (depth < DEPTH_MAX).then_some(())?;
    match value {
        Value::SmallArray(array) => items(array.iter(), depth, out),
        Value::LargeArray(array) => items(array.iter(), depth, out),
        Value::SmallObject(object) => members(object.iter(), depth, out),
        Value::LargeObject(object) => members(object.iter(), depth, out),
        Value::F64(number) => number.is_finite().then(|| out.push_str(&double(number))),
        Value::Opaque(opaque) => opaque_text(opaque).map(|text| out.push_str(&text)),
        scalar => serde_json::Value::try_from(scalar).ok().map(|it| out.push_str(&it.to_string())),
    }
}

/// The server uses an exponent where it would need more than 15 digits that are only padding.
fn double(number: f64) -> String {
    let size = number.abs();
    let has_exponent = size != 0.0 && size < 1e-15 || size >= 1e15 && number.fract() == 0.0;
    match has_exponent {
        true => format!("{number:e}"),
        false if number.fract() == 0.0 => format!("{number}.0"),
        false => number.to_string(),
    }
}

fn items<'a>(
    items: impl Iterator<Item = io::Result<Value<'a>>>,
    depth: usize,
    out: &mut String,
) -> Option<()> {
    out.push('[');
    for (at, item) in items.enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        write(item.ok()?, depth + 1, out)?;
    }
    out.push(']');
    Some(())
}

/// Keeps the stored order of the keys, which is by length first.
fn members<'a>(
    members: impl Iterator<Item = io::Result<(ObjectKey<'a>, Value<'a>)>>,
    depth: usize,
    out: &mut String,
) -> Option<()> {
    out.push('{');
    for (at, member) in members.enumerate() {
        let (key, value) = member.ok()?;
        out.push_str(if at > 0 { "," } else { "" });
        out.push_str(&serde_json::to_string(std::str::from_utf8(key.value_raw()).ok()?).ok()?);
        out.push(':');
        write(value, depth + 1, out)?;
    }
    out.push('}');
    Some(())
}

/// A value of an SQL type that JSON lacks.
fn opaque_text(opaque: OpaqueValue<'_>) -> Option<String> {
    let (kind, data) = (opaque.value_type(), opaque.data_raw());
    match (kind, data) {
        (ColumnType::MYSQL_TYPE_NEWDECIMAL, [precision, scale, ..]) if scale > precision => {
            return None;
        }
        (
            ColumnType::MYSQL_TYPE_NEWDECIMAL
            | ColumnType::MYSQL_TYPE_DATE
            | ColumnType::MYSQL_TYPE_TIME
            | ColumnType::MYSQL_TYPE_DATETIME
            | ColumnType::MYSQL_TYPE_TIMESTAMP,
            _,
        ) => {}
        _ => {
            // The server breaks lines after 76 characters.
            let lines =
                data.chunks(57).map(|it| base64::engine::general_purpose::STANDARD.encode(it));
            let lines = lines.collect::<Vec<_>>().join("\\n");
            return Some(format!("\"base64:type{}:{lines}\"", kind as u8));
        }
    }
    match Value::Opaque(opaque).parse().ok()? {
        JsonDom::Scalar(JsonScalar::Number(JsonNumber::Decimal(number))) => {
            Some(number.to_string())
        }
        JsonDom::Scalar(JsonScalar::DateTime(time)) => Some(format!("\"{time:.6}\"")),
        _ => None,
    }
}
