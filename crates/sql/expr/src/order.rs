//! The order of values.

use std::cmp::Ordering;

use sql_types::Value;

use crate::values::Content;

/// Orders two values of one type as Java does: strings by UTF-16 units, bytes as signed numbers,
/// -0.0 before 0.0, and NaN after all numbers. Nested values go by their members; null is last.
pub fn compare(a: &Value, b: &Value) -> Ordering {
    match (a, b) {
        (Value::Null, _) | (_, Value::Null) => a.is_null().cmp(&b.is_null()),
        (Value::Boolean(a), Value::Boolean(b)) => a.cmp(b),
        (Value::Double(a), Value::Double(b)) if a.is_nan() || b.is_nan() => {
            a.is_nan().cmp(&b.is_nan())
        }
        (Value::Double(a), Value::Double(b)) => a.total_cmp(b),
        (Value::Decimal(_), _) | (_, Value::Decimal(_)) => a.exact().compare(&b.exact()),
        (Value::String(a), Value::String(b)) => compare_strings(a, b),
        (Value::Bytes(a), Value::Bytes(b)) => {
            a.iter().map(|byte| *byte as i8).cmp(b.iter().map(|byte| *byte as i8))
        }
        (Value::Array(a), Value::Array(b)) | (Value::Struct(a), Value::Struct(b)) => {
            let first = a.iter().zip(b.iter()).map(|(a, b)| compare(a, b)).find(|o| o.is_ne());
            first.unwrap_or_else(|| a.len().cmp(&b.len()))
        }
        (Value::Map(a), Value::Map(b)) => compare(&sorted(a), &sorted(b)),
        _ => a.long().cmp(&b.long()),
    }
}

fn sorted(entries: &[(Value, Value)]) -> Value {
    let mut entries = entries.to_vec();
    entries.sort_by(|a, b| compare(&a.0, &b.0));
    Value::Array(entries.into_iter().flat_map(|(key, value)| [key, value]).collect())
}

fn compare_strings(a: &str, b: &str) -> Ordering {
    // UTF-16 puts U+E000 to U+FFFF, whose first bytes are EE and EF, after all other characters.
    let rank = |byte: u8| if matches!(byte, 0xEE | 0xEF) { byte + 0x10 } else { byte };
    match a.bytes().zip(b.bytes()).find(|(a, b)| a != b) {
        Some((a, b)) => rank(a).cmp(&rank(b)),
        None => a.len().cmp(&b.len()),
    }
}
