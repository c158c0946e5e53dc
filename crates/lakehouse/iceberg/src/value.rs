//! Primitive values as bounds and partition values.

use std::cmp::Ordering;

use bytes::Bytes;
pub use file_formats::decimal::unscaled;

use crate::{Type, Value};

/// Returns the specification's single-value serialization; `None` for null and nested values.
pub fn to_bytes(value: &Value) -> Option<Bytes> {
    let copy = |bytes: &[u8]| Some(Bytes::copy_from_slice(bytes));
    match value {
        Value::Boolean(flag) => copy(&[u8::from(*flag)]),
        Value::Int32(number) => copy(&number.to_le_bytes()),
        Value::Int64(number) => copy(&number.to_le_bytes()),
        Value::Float32(number) => copy(&number.to_le_bytes()),
        Value::Float64(number) => copy(&number.to_le_bytes()),
        Value::String(text) => copy(text.as_bytes()),
        Value::Bytes(bytes) => copy(bytes),
        _ => None,
    }
}

/// Reads a single-value serialization, which may date from before the column was widened.
pub fn from_bytes(ty: &Type, bytes: &[u8]) -> Option<Value> {
    let value = match (ty, bytes.len()) {
        (Type::Boolean, 1) => Value::Boolean(bytes != [0]),
        (Type::Int | Type::Date | Type::Long, 4) => {
            Value::Int32(i32::from_le_bytes(bytes.try_into().ok()?))
        }
        (Type::Long | Type::Time | Type::Timestamp | Type::Timestamptz, 8) => {
            Value::Int64(i64::from_le_bytes(bytes.try_into().ok()?))
        }
        (Type::Float | Type::Double, 4) => {
            Value::Float32(f32::from_le_bytes(bytes.try_into().ok()?))
        }
        (Type::Double, 8) => Value::Float64(f64::from_le_bytes(bytes.try_into().ok()?)),
        (Type::String, _) => Value::text(std::str::from_utf8(bytes).ok()?),
        (Type::Decimal { .. }, _) => decimal(unscaled(bytes)?),
        (Type::Binary | Type::Fixed(_) | Type::Uuid, _) => {
            Value::Bytes(Bytes::copy_from_slice(bytes))
        }
        _ => return None,
    };
    Some(widen(ty, value))
}

/// Returns a decimal's unscaled value in the fewest bytes.
pub fn decimal(unscaled: i128) -> Value {
    Value::Bytes(Bytes::copy_from_slice(&unscaled.to_be_bytes()[16 - size_of_number(unscaled)..]))
}

/// Returns the number of bytes that hold every decimal with this many digits.
pub fn decimal_size(precision: u8) -> usize {
    size_of_number(10_i128.saturating_pow(precision.into()) - 1)
}

pub(crate) fn size_of_number(number: i128) -> usize {
    let magnitude = if number < 0 { !number } else { number };
    (128 - magnitude.leading_zeros() as usize) / 8 + 1
}

/// Converts a value that was written before its column was widened to `ty`.
pub(crate) fn widen(ty: &Type, value: Value) -> Value {
    match (ty, value) {
        (Type::Long, Value::Int32(number)) => Value::Int64(number.into()),
        (Type::Double, Value::Float32(number)) => Value::Float64(number.into()),
        (_, value) => value,
    }
}

/// A primitive value with a total order, in which widening changes nothing.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Key<'a> {
    Null,
    Number(i64),
    NaN,
    Bytes(&'a [u8]),
}

impl<'a> Key<'a> {
    pub(crate) fn of(value: &'a Value) -> Self {
        match value {
            Value::Boolean(flag) => Key::Number((*flag).into()),
            Value::Float32(number) => Key::of_float((*number).into()),
            Value::Float64(number) => Key::of_float(*number),
            Value::String(text) => Key::Bytes(text.as_bytes()),
            Value::Bytes(bytes) => Key::Bytes(bytes),
            other => other.as_integer().map_or(Key::Null, Key::Number),
        }
    }

    fn of_float(number: f64) -> Self {
        match number.to_bits().cast_signed() {
            _ if number.is_nan() => Key::NaN,
            // The bits of negative numbers grow with their magnitude.
            bits @ ..0 => Key::Number(bits ^ i64::MAX),
            bits => Key::Number(bits),
        }
    }
}

/// Compares two values of a type in the order of bounds.
pub(crate) fn compare(ty: &Type, left: &Value, right: &Value) -> Ordering {
    match (ty, Key::of(left), Key::of(right)) {
        (Type::Decimal { .. }, Key::Bytes(left), Key::Bytes(right)) => {
            unscaled(left).cmp(&unscaled(right))
        }
        (_, left, right) => left.cmp(&right),
    }
}
