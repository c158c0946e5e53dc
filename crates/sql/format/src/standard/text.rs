//! Values from the text and the integers that records hold, and their text in records.

use std::sync::LazyLock;

use sql_scalar::{Env, Type};
use sql_types::{Decimal, Value};
pub(super) use topic_rows::logical::Unit;

use crate::debezium::types::{INFINITY_MICROS, MINUS_INFINITY_MICROS};
use crate::{Error, Result};

pub(super) const DAY_MICROS: i64 = 86_400_000_000;
/// PostgreSQL's first and last date, in days since 1970.
const DAY_MIN: i64 = -2_440_588;
const DAY_MAX: i64 = 2_145_042_905;
/// PostgreSQL's infinite dates, as Debezium writes them.
pub(super) const INFINITY_DAYS: i64 = -2_147_472_692;
pub(super) const MINUS_INFINITY_DAYS: i64 = -2_147_472_691;

/// A record means the same in every session.
pub(super) static UTC: LazyLock<Env> = LazyLock::new(Env::default);

/// PostgreSQL's own message would quote the data.
pub(super) fn invalid(ty: &Type) -> Error {
    Error::Invalid(format!("the value is not valid for type {ty}"))
}

pub(super) fn is_time(ty: &Type) -> bool {
    matches!(ty, Type::Date | Type::Time(_) | Type::Timestamp(_) | Type::Timestamptz(_))
}

pub(super) fn parse(text: &str, ty: &Type) -> Result<Value> {
    let mut text = text;
    match ty {
        Type::Text | Type::Varchar(None) => return Ok(Value::string(text)),
        Type::Timestamp(digits) | Type::Timestamptz(digits) => {
            if let Some(micros) = iso_timestamp(text).filter(|micros| fits(*micros, *digits)) {
                return Ok(Value::Bigint(micros));
            }
        }
        Type::Date | Type::Time(_) => text = text.trim_end_matches('Z'),
        _ => {}
    }
    // Words such as "now" have no fixed meaning.
    if is_time(ty) && !text.starts_with(|c: char| c.is_ascii_digit()) && !text.ends_with("infinity")
    {
        return Err(invalid(ty));
    }
    sql_scalar::from_text(text, ty, &UTC).map_err(|_| invalid(ty))
}

/// Returns whether a time has at most this many fractional digits.
fn fits(micros: i64, digits: Option<u8>) -> bool {
    digits.is_none_or(|digits| micros % 10_i64.pow(6_u32.saturating_sub(digits.into())) == 0)
}

/// The fast path for `2020-01-02T03:04:05[.678901][Z]`.
fn iso_timestamp(text: &str) -> Option<i64> {
    let (head, rest) =
        text.strip_suffix('Z').unwrap_or(text).as_bytes().split_first_chunk::<19>()?;
    let number = |digits: &[u8]| {
        let add =
            |sum, digit: &u8| digit.is_ascii_digit().then(|| sum * 10 + i64::from(digit - b'0'));
        digits.iter().try_fold(0_i64, add)
    };
    let fraction = match rest {
        [] => 0,
        [b'.', digits @ ..] if digits.len() <= 6 => {
            number(digits)? * 10_i64.pow(6 - digits.len() as u32)
        }
        _ => return None,
    };
    let [b'-', b'-', b'T' | b' ', b':', b':'] = [4, 7, 10, 13, 16].map(|at| head[at]) else {
        return None;
    };
    let part = |at: usize, limit| number(&head[at..at + 2]).filter(|part| *part < limit);
    let year = number(&head[..4]).filter(|year| *year > 0)?;
    let days = calendar::checked_days(year, part(5, 13)?, part(8, 32)?)?;
    let seconds = (part(11, 24)? * 60 + part(14, 60)?) * 60 + part(17, 60)?;
    Some(days * DAY_MICROS + seconds * 1_000_000 + fraction)
}

/// Returns PostgreSQL's text of a value, but a timestamp in ISO 8601.
pub(super) fn show(value: &Value, ty: &Type) -> String {
    let mut text = sql_scalar::to_text(value, ty, &UTC);
    if matches!(ty, Type::Timestamp(_) | Type::Timestamptz(_))
        && text.get(10..11) == Some(" ")
        && !text.ends_with("BC")
    {
        text.replace_range(10..11, "T");
        if text.ends_with("+00") {
            text.replace_range(text.len() - 3.., "Z");
        }
    }
    text
}

pub(super) fn from_integer(number: i64, unit: Unit, ty: &Type) -> Result<Value> {
    let micros = || match unit {
        Unit::Millis => number.checked_mul(1_000),
        Unit::Micros => Some(number),
        Unit::Nanos => Some(number.div_euclid(1_000)),
    };
    let rounded = |micros: i64, digits: Option<u8>| match Value::Bigint(micros) {
        value if fits(micros, digits) => Some(value),
        value => parse(&show(&value, &ty.base()), ty).ok(),
    };
    let value = match ty {
        Type::Int8 => Some(Value::Bigint(number)),
        Type::Int4 => number.try_into().ok().map(Value::Integer),
        Type::Int2 => i16::try_from(number).ok().map(|it| Value::Integer(it.into())),
        Type::Numeric(None) => Some(Value::decimal(Decimal::new(number, 0))),
        Type::Date => match number {
            INFINITY_DAYS => Some(Value::Date(i32::MAX)),
            MINUS_INFINITY_DAYS => Some(Value::Date(i32::MIN)),
            DAY_MIN..=DAY_MAX => number.try_into().ok().map(Value::Date),
            _ => None,
        },
        Type::Time(digits) => {
            micros().filter(|it| (0..=DAY_MICROS).contains(it)).and_then(|it| rounded(it, *digits))
        }
        Type::Timestamp(digits) | Type::Timestamptz(digits) => match (number, micros()) {
            (INFINITY_MICROS, _) | (_, Some(INFINITY_MICROS)) => Some(Value::Bigint(i64::MAX)),
            (MINUS_INFINITY_MICROS, _) | (_, Some(MINUS_INFINITY_MICROS)) => {
                Some(Value::Bigint(i64::MIN))
            }
            (_, micros) => {
                micros.filter(|it| *it >= DAY_MIN * DAY_MICROS).and_then(|it| rounded(it, *digits))
            }
        },
        Type::Interval => micros().map(|it| interval(0, (it / DAY_MICROS) as i32, it % DAY_MICROS)),
        Type::Bytea => None,
        _ => return parse(&number.to_string(), ty),
    };
    value.ok_or_else(|| invalid(ty))
}

pub(super) fn interval(months: i32, days: i32, micros: i64) -> Value {
    Value::Struct([Value::Integer(months), Value::Integer(days), Value::Bigint(micros)].into())
}

/// A decimal is never rounded: a view would not notice that its source's column was widened.
pub(super) fn from_decimal(number: Decimal, ty: &Type) -> Result<Value> {
    let exact = match *ty {
        Type::Numeric(None) if number.scale() >= 0 => Some(number),
        Type::Numeric(Some((precision, scale))) if scale >= 0 => {
            let scaled = if number.scale() == i32::from(scale) {
                Some(number)
            } else {
                number.with_scale(scale.into())
            };
            scaled.filter(|number| number.precision() <= u32::from(precision))
        }
        _ => return parse(&number.plain_if_short(), ty),
    };
    exact.map(Value::decimal).ok_or_else(|| invalid(ty))
}
