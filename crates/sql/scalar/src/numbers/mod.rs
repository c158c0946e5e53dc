//! Operators and functions of numbers, and casts between them.

mod arithmetic;
pub(crate) mod domain;
mod generators;
mod math;

use sql_types::Rounding;

use crate::{Builtin, Datum, Decimal, Error, Result, Type, Value, code, numeric, wire};

pub(crate) const TABLES: &[&[Builtin]] = &[arithmetic::TABLE, math::TABLE, generators::TABLE];

/// Makes a value of an integer type. `None` stands for an overflow.
#[inline]
pub(crate) fn integer(number: Option<i64>, ty: &Type) -> Result<Value> {
    let value = number.and_then(|number| match ty {
        Type::Int2 => i16::try_from(number).ok().map(|number| Value::Integer(number.into())),
        Type::Int4 => i32::try_from(number).ok().map(Value::Integer),
        _ => Some(Value::Bigint(number)),
    });
    value.ok_or_else(|| Error::out_of_range(ty))
}

/// Makes a value of a floating-point type. Unless the inputs explain it, an infinite result is an
/// overflow and zero is an underflow.
pub(crate) fn float(
    number: f64,
    ty: &Type,
    may_be_infinite: bool,
    may_be_zero: bool,
) -> Result<Value> {
    let number = if matches!(ty, Type::Float4) { f64::from(number as f32) } else { number };
    let message = if number.is_infinite() && !may_be_infinite {
        "value out of range: overflow"
    } else if number == 0.0 && !may_be_zero {
        "value out of range: underflow"
    } else {
        return Ok(Value::Double(number));
    };
    Err(Error::new(code::NUMERIC_VALUE_OUT_OF_RANGE, message))
}

/// Casts a number that is not NULL, without applying a modifier.
pub(crate) fn convert_number(value: &Value, from: &Type, to: &Type) -> Result<Value> {
    match (value, to) {
        (Value::Decimal(_), Type::Numeric(_)) => Ok(value.clone()),
        (Value::Decimal(x), Type::Float4 | Type::Float8) => wire::float::parse(&x.plain(), to),
        (Value::Decimal(x), _) => {
            integer(x.rounded(0, Rounding::HalfUp).unscaled().try_into().ok(), to)
        }
        (Value::Double(x), Type::Numeric(_)) => {
            let places = wire::float::reliable_digits(from) - 1;
            numeric::value(numeric::trim(&numeric::parse(&format!("{x:.places$e}"))?))
        }
        (Value::Double(x), Type::Float4 | Type::Float8) => {
            float(*x, to, x.is_infinite(), *x == 0.0)
        }
        (Value::Double(x), _) => {
            integer((x.round_ties_even() as i128).try_into().ok().filter(|_| !x.is_nan()), to)
        }
        (_, Type::Numeric(_)) => Ok(Value::decimal(Decimal::new(value.int(), 0))),
        (_, Type::Float4) => Ok(Value::Double((value.int() as f32).into())),
        (_, Type::Float8) => Ok(Value::Double(value.int() as f64)),
        _ => integer(Some(value.int()), to),
    }
}
