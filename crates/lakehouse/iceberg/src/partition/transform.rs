//! Partition transforms. Readers apply the same ones to their filters, so every bit must agree.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Error, Field, Type, Value, value};

const HOUR_MICROS: i64 = 3_600_000_000;

/// The function from a column's value to a partition value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Transform {
    Identity,
    Year,
    Month,
    Day,
    Hour,
    Bucket(u32),
    Truncate(u32),
    Void,
    /// Kept in the metadata; nothing can be written with it.
    Unknown(String),
}

impl Transform {
    pub(crate) fn result_type(&self, source: &Field) -> Result<Type, Error> {
        let Field { name, ty, .. } = source;
        let is_timestamp = matches!(ty, Type::Timestamp | Type::Timestamptz);
        let has_date = is_timestamp || *ty == Type::Date;
        let (applies, result) = match self {
            Transform::Identity | Transform::Void => (true, ty),
            Transform::Year | Transform::Month => (has_date, &Type::Int),
            Transform::Day => (has_date, &Type::Date),
            Transform::Hour => (is_timestamp, &Type::Int),
            Transform::Bucket(_) => {
                (!matches!(ty, Type::Boolean | Type::Float | Type::Double), &Type::Int)
            }
            Transform::Truncate(_) => {
                let is_number = matches!(ty, Type::Int | Type::Long | Type::Decimal { .. });
                (is_number || matches!(ty, Type::String | Type::Binary), ty)
            }
            Transform::Unknown(name) => {
                return Err(Error::Unsupported(format!("the partition transform {name}")));
            }
        };
        if applies && ty.is_primitive() {
            return Ok(result.clone());
        }
        Err(Error::Invalid(format!("column {name} of type {ty} cannot be partitioned by {self}")))
    }

    /// Returns `None` if the result is out of range, or the value does not have the type `ty`.
    pub(super) fn apply(&self, ty: &Type, value: &Value) -> Option<Value> {
        let days = || match *value {
            Value::Int32(days) => Some(i64::from(days)),
            Value::Int64(micros) => Some(micros.div_euclid(24 * HOUR_MICROS)),
            _ => None,
        };
        let number = match (self, value) {
            (Transform::Void, _) | (_, Value::Null) => return Some(Value::Null),
            // A copy, since the bytes may be a slice that keeps a whole fetch response alive.
            (Transform::Identity, Value::Bytes(bytes)) => return value::from_bytes(ty, bytes),
            (Transform::Identity, _) => return Some(value.clone()),
            (Transform::Truncate(width), _) => return truncate(ty, value, *width),
            (Transform::Unknown(_), _) => return None,
            (Transform::Year, _) => calendar::date(days()?).0 - 1970,
            (Transform::Month, _) => {
                let (year, month, _) = calendar::date(days()?);
                (year - 1970) * 12 + month - 1
            }
            (Transform::Day, _) => days()?,
            (Transform::Hour, _) => value.as_integer()?.div_euclid(HOUR_MICROS),
            (Transform::Bucket(count), _) => {
                (hash(value)? & 0x7FFF_FFFF).checked_rem(*count)?.into()
            }
        };
        number.try_into().ok().map(Value::Int32)
    }
}

fn truncate(ty: &Type, value: &Value, width: u32) -> Option<Value> {
    let floor = |number: i128| number.checked_sub(number.checked_rem_euclid(width.into())?);
    Some(match (ty, value) {
        (Type::Decimal { precision, .. }, Value::Bytes(bytes)) => {
            let limit = 10_u128.checked_pow((*precision).into())?;
            value::decimal(floor(value::unscaled(bytes)?).filter(|it| it.unsigned_abs() < limit)?)
        }
        (_, &Value::Int32(number)) => Value::Int32(floor(number.into())?.try_into().ok()?),
        (_, &Value::Int64(number)) => Value::Int64(floor(number.into())?.try_into().ok()?),
        (_, Value::String(text)) => match text.char_indices().nth(width as usize) {
            Some((end, _)) => Value::text(&text[..end]),
            None => value.clone(),
        },
        (_, Value::Bytes(bytes)) => {
            Value::Bytes(Bytes::copy_from_slice(&bytes[..bytes.len().min(width as usize)]))
        }
        _ => return None,
    })
}

fn hash(value: &Value) -> Option<u32> {
    Some(match value {
        Value::String(text) => murmur3(text.as_bytes()),
        Value::Bytes(bytes) => murmur3(bytes),
        number => murmur3(&number.as_integer()?.to_le_bytes()),
    })
}

/// The 32-bit x86 variant of Murmur3, with the seed 0.
fn murmur3(bytes: &[u8]) -> u32 {
    let scramble =
        |word: u32| word.wrapping_mul(0xCC9E_2D51).rotate_left(15).wrapping_mul(0x1B87_3593);
    let (words, tail) = bytes.as_chunks::<4>();
    let mut hash = 0_u32;
    for word in words {
        hash ^= scramble(u32::from_le_bytes(*word));
        hash = hash.rotate_left(13).wrapping_mul(5).wrapping_add(0xE654_6B64);
    }
    hash ^= scramble(tail.iter().rev().fold(0, |word, &byte| (word << 8) | u32::from(byte)));
    hash ^= bytes.len() as u32;
    hash = (hash ^ (hash >> 16)).wrapping_mul(0x85EB_CA6B);
    hash = (hash ^ (hash >> 13)).wrapping_mul(0xC2B2_AE35);
    hash ^ (hash >> 16)
}

impl From<String> for Transform {
    fn from(text: String) -> Self {
        let with_number = text.strip_suffix(']').and_then(|it| it.split_once('['));
        let with_number = with_number.map(|(name, number)| (name, number.parse::<i32>()));
        match (text.as_str(), with_number) {
            ("identity", _) => Transform::Identity,
            ("year", _) => Transform::Year,
            ("month", _) => Transform::Month,
            ("day", _) => Transform::Day,
            ("hour", _) => Transform::Hour,
            ("void", _) => Transform::Void,
            (_, Some(("bucket", Ok(count @ 1..)))) => Transform::Bucket(count.unsigned_abs()),
            (_, Some(("truncate", Ok(width @ 1..)))) => Transform::Truncate(width.unsigned_abs()),
            _ => Transform::Unknown(text),
        }
    }
}

impl From<Transform> for String {
    fn from(transform: Transform) -> Self {
        transform.to_string()
    }
}

impl fmt::Display for Transform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Transform::Identity => "identity",
            Transform::Year => "year",
            Transform::Month => "month",
            Transform::Day => "day",
            Transform::Hour => "hour",
            Transform::Void => "void",
            Transform::Bucket(count) => return write!(f, "bucket[{count}]"),
            Transform::Truncate(width) => return write!(f, "truncate[{width}]"),
            Transform::Unknown(name) => name,
        })
    }
}
