//! Dates, times, time zones and intervals, with `DateStyle` `ISO, MDY` and `IntervalStyle`
//! `postgres`.
//!
//! Times count microseconds and dates days, both from 1970-01-01. The least and the greatest integer
//! stand for `-infinity` and `infinity`. A "local" time is a wall-clock reading, and an "instant" is
//! one in UTC. Year 0 is 1 BC.

mod arithmetic;
mod civil;
mod fields;
mod from_char;
mod functions;
mod input;
mod interval;
mod interval_input;
mod operators;
mod output;
mod template;
mod to_char;
mod tokens;
mod unit;
mod zones;

pub(crate) use input::parse;
pub(crate) use interval::{divide_interval, multiply_interval};
pub use interval_input::interval_with_fields;
pub(crate) use output::{write, write_iso_8601};
pub(crate) use zones::zone;

use crate::{Builtin, Datum, Error, Result, Type, Value, code};

pub(crate) const TABLES: &[&[Builtin]] =
    &[operators::CASTS, operators::OPERATORS, functions::FUNCTIONS, functions::CONSTRUCTORS];

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

/// 4714-11-24 BC, which is Julian day 0.
const DATE_MIN: i64 = -2_440_588;
/// 5874897-12-31.
const DATE_MAX: i64 = 2_145_042_905;
/// 294247-01-01, which leaves room in an `i64` for a zone's offset.
const TIMESTAMP_END: i64 = 9_223_371_244_800 * SECOND;

fn overflow(message: impl Into<String>) -> Error {
    Error::new(code::DATETIME_FIELD_OVERFLOW, message)
}

/// Returns the sign of an infinite date or timestamp.
fn infinity(value: &Value) -> Option<i8> {
    match value {
        Value::Date(i32::MIN) | Value::Bigint(i64::MIN) => Some(-1),
        Value::Date(i32::MAX) | Value::Bigint(i64::MAX) => Some(1),
        _ => None,
    }
}

fn infinite(sign: i8, ty: &Type) -> Value {
    match ty {
        Type::Date => Value::Date(if sign < 0 { i32::MIN } else { i32::MAX }),
        _ => Value::Bigint(if sign < 0 { i64::MIN } else { i64::MAX }),
    }
}

fn date(days: i64) -> Result<Value> {
    if !(DATE_MIN..=DATE_MAX).contains(&days) {
        return Err(overflow("date out of range"));
    }
    Ok(Value::Date(days as i32))
}

/// Returns the timestamp that lies `micros` after the start of a day.
fn timestamp(days: i64, micros: impl Into<i128>) -> Result<i64> {
    let sum = (i128::from(days) * i128::from(DAY)).saturating_add(micros.into());
    let valid = i64::try_from(sum).ok().filter(|sum| (DATE_MIN * DAY..TIMESTAMP_END).contains(sum));
    valid.ok_or_else(|| overflow("timestamp out of range"))
}

/// Checks the range of a value that was read in binary.
pub(crate) fn check(value: Value, ty: &Type) -> Result<Value> {
    match ty {
        Type::Time(_) if !(0..=DAY).contains(&value.int()) => Err(overflow("time out of range")),
        _ if infinity(&value).is_some() => Ok(value),
        Type::Date => date(value.int()),
        Type::Timestamp(_) | Type::Timestamptz(_) => timestamp(0, value.int()).map(Value::Bigint),
        _ => Ok(value),
    }
}
