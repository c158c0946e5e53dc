//! SQL's order and equality of values.

use std::cmp::Ordering;

use crate::datum::interval_parts;
use crate::{Datum, SmolStr, Type, Value, json, numeric, wire};

/// Compares two values of one type. NULL equals NULL and is greater than everything else.
pub fn compare(a: &Value, b: &Value, ty: &Type) -> Ordering {
    use Value as V;
    match (a, b) {
        (V::Bigint(a), V::Bigint(b)) => a.cmp(b),
        (V::Integer(a), V::Integer(b)) | (V::Date(a), V::Date(b)) => a.cmp(b),
        (V::Boolean(a), V::Boolean(b)) => a.cmp(b),
        (V::Double(a), V::Double(b)) => float_key(*a).cmp(&float_key(*b)),
        (V::Decimal(a), V::Decimal(b)) => numeric::compare(a, b),
        (V::Bytes(a), V::Bytes(b)) => a.cmp(b),
        (V::String(a), V::String(b)) if !matches!(ty, Type::Jsonb | Type::Char) => match ty {
            Type::Enum(labels) => (rank(a, labels), a).cmp(&(rank(b, labels), b)),
            _ => significant(a, ty).cmp(significant(b, ty)),
        },
        (V::Null, _) | (_, V::Null) => a.is_null().cmp(&b.is_null()),
        _ if matches!(ty, Type::Interval) => span(a).cmp(&span(b)),
        _ => {
            let (mut left, mut right) = (Vec::new(), Vec::new());
            write_key(a, ty, &mut left);
            write_key(b, ty, &mut right);
            left.cmp(&right)
        }
    }
}

/// Appends bytes that sort like the value. No key is a prefix of another of the same type.
pub fn sort_key(value: &Value, ty: &Type, descending: bool, nulls_first: bool, out: &mut Vec<u8>) {
    if value.is_null() {
        return out.push(if nulls_first { 0 } else { 2 });
    }
    out.push(1);
    let start = out.len();
    write_key(value, ty, out);
    if descending {
        invert(&mut out[start..]);
    }
}

pub(crate) fn invert(key: &mut [u8]) {
    for byte in key {
        *byte = !*byte;
    }
}

fn write_key(value: &Value, ty: &Type, out: &mut Vec<u8>) {
    match (value, ty) {
        (Value::Boolean(value), _) => out.push(u8::from(*value)),
        (Value::Double(number), _) => out.extend_from_slice(&float_key(*number).to_be_bytes()),
        (Value::Decimal(number), _) => numeric::sort_key(number, out),
        (Value::String(text), Type::Jsonb) => json::sort_key(text, out),
        (Value::String(text), Type::Char) => out.push(wire::char_byte(text)),
        (Value::String(text), Type::Enum(labels)) => {
            let rank = rank(text, labels);
            integer_key(rank as i64, out);
            if rank == labels.len() {
                bytes_key(text.as_bytes(), out);
            }
        }
        (Value::String(text), _) => bytes_key(significant(text, ty).as_bytes(), out),
        (Value::Bytes(bytes), _) => bytes_key(bytes, out),
        (Value::Struct(_), Type::Interval) => {
            out.extend_from_slice(&(span(value) ^ i128::MIN).to_be_bytes())
        }
        (Value::Struct(values), _) => {
            for (value, field) in values.iter().zip(ty.fields()) {
                sort_key(value, &field.ty, false, false, out);
            }
        }
        (Value::Array(items), _) => {
            for item in items.iter() {
                sort_key(item, ty.element().unwrap_or(ty), false, false, out);
            }
            out.push(0);
        }
        _ => integer_key(value.int(), out),
    }
}

/// Writes a byte for the sign and length, then the significant bytes.
#[inline]
pub(crate) fn integer_key(number: i64, out: &mut Vec<u8>) {
    let length = 8 - (number ^ (number >> 63)).leading_zeros() as u8 / 8;
    out.push(if number < 0 { 0x7f - length } else { 0x80 + length });
    // A copy of a fixed size needs no call.
    let end = out.len() + usize::from(length);
    out.extend_from_slice(&number.wrapping_shl(64 - 8 * u32::from(length)).to_be_bytes());
    out.truncate(end);
}

/// Writes a zero byte as `00 01`, and ends with `00 00`.
fn bytes_key(bytes: &[u8], out: &mut Vec<u8>) {
    let mut rest = bytes;
    // `contains` is much faster than `position`.
    while rest.contains(&0)
        && let Some(zero) = rest.iter().position(|byte| *byte == 0)
    {
        out.extend_from_slice(&rest[..=zero]);
        out.push(1);
        rest = &rest[zero + 1..];
    }
    out.extend_from_slice(rest);
    out.extend_from_slice(&[0, 0]);
}

/// NaN is the greatest number. Adding zero turns -0 into 0.
fn float_key(number: f64) -> u64 {
    match (number + 0.0).to_bits() {
        _ if number.is_nan() => u64::MAX,
        bits if number < 0.0 => !bits,
        bits => bits | (1 << 63),
    }
}

/// The position of a label. All other texts come after the last.
fn rank(text: &str, labels: &[SmolStr]) -> usize {
    labels.iter().position(|label| label == text).unwrap_or(labels.len())
}

fn significant<'a>(text: &'a str, ty: &Type) -> &'a str {
    if matches!(ty, Type::Bpchar(_)) { text.trim_end_matches(' ') } else { text }
}

/// The microseconds of an interval, with months of 30 days.
fn span(interval: &Value) -> i128 {
    let [months, days, micros] = interval_parts(interval).map(i128::from);
    (months * 30 + days) * 86_400_000_000 + micros
}
