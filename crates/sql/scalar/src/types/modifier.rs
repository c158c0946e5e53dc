//! Type modifiers (typmods): lengths, precisions and scales.

use sql_types::Rounding;

use crate::wire::EPOCH_MICROS;
use crate::{Datum, Decimal, Error, Result, Type, Value, code, numeric};

const LENGTH_MAX: i64 = 10 << 20;
/// PostgreSQL adds the size of a length header to the typmods of strings and numerics.
const HEADER: i32 = 4;

impl Type {
    /// Returns the type without its modifier.
    pub fn base(&self) -> Type {
        self.with_typmod(-1)
    }

    /// `pg_attribute.atttypmod`.
    pub fn typmod(&self) -> i32 {
        match *self {
            Type::Array(ref element) => element.typmod(),
            Type::Numeric(Some((precision, scale))) => {
                ((i32::from(precision) << 16) | (i32::from(scale) & 0x7ff)) + HEADER
            }
            Type::Varchar(Some(length)) | Type::Bpchar(Some(length)) => length as i32 + HEADER,
            Type::Time(Some(digits))
            | Type::Timestamp(Some(digits))
            | Type::Timestamptz(Some(digits)) => digits.into(),
            _ => -1,
        }
    }

    pub fn with_typmod(&self, typmod: i32) -> Type {
        let length = u32::try_from(typmod.saturating_sub(HEADER)).ok();
        let digits = u8::try_from(typmod.min(6)).ok();
        match self {
            Type::Array(element) => Type::array(element.with_typmod(typmod)),
            // The scale is a signed number of 11 bits.
            Type::Numeric(_) => {
                Type::Numeric(length.map(|n| ((n >> 16) as u16, ((n as i16) << 5) >> 5)))
            }
            Type::Varchar(_) => Type::Varchar(length),
            Type::Bpchar(_) => Type::Bpchar(length),
            Type::Time(_) => Type::Time(digits),
            Type::Timestamp(_) => Type::Timestamp(digits),
            Type::Timestamptz(_) => Type::Timestamptz(digits),
            _ => self.clone(),
        }
    }

    pub(super) fn with_modifiers(self, modifiers: &[i64]) -> Result<Type> {
        let within = |what: &str, number: i64, min: i64, max: i64| {
            if (min..=max).contains(&number) {
                return Ok(number as i32);
            }
            let message =
                format!("{} {what} {number} must be between {min} and {max}", self.name());
            Err(Error::invalid_parameter(message))
        };
        match (&self, modifiers) {
            (_, []) => Ok(self),
            (Type::Numeric(_), &[precision]) => self.with_modifiers(&[precision, 0]),
            (Type::Numeric(_), &[precision, scale]) => {
                let precision = within("precision", precision, 1, 1000)? as u16;
                Ok(Type::Numeric(Some((precision, within("scale", scale, -1000, 1000)? as i16))))
            }
            (Type::Varchar(_) | Type::Bpchar(_), &[length]) => {
                Ok(self.with_typmod(within("length", length, 1, LENGTH_MAX)? + HEADER))
            }
            (Type::Time(_) | Type::Timestamp(_) | Type::Timestamptz(_), &[digits]) => {
                Ok(self.with_typmod(within("precision", digits.min(6), 0, 6)?))
            }
            (Type::Interval, _) => Err(Error::unsupported("a precision for type interval")),
            _ => {
                let message = format!("type modifier is not allowed for type \"{}\"", self.name());
                Err(Error::new(code::SYNTAX_ERROR, message))
            }
        }
    }
}

/// Fits a value that is not NULL or an array to its type. Only an explicit cast truncates strings.
pub(crate) fn apply(value: Value, ty: &Type, is_explicit: bool) -> Result<Value> {
    match *ty {
        Type::Numeric(Some((precision, scale))) => {
            fit_numeric(value.numeric(), precision.into(), scale.into())
        }
        Type::Varchar(Some(length)) | Type::Bpchar(Some(length)) => {
            fit_string(value, ty, length as usize, is_explicit)
        }
        Type::Time(Some(digits)) => Ok(round_micros(value.int(), 0, digits)),
        Type::Timestamp(Some(digits)) | Type::Timestamptz(Some(digits)) => {
            Ok(round_micros(value.int(), EPOCH_MICROS, digits))
        }
        _ => Ok(value),
    }
}

fn fit_numeric(number: &Decimal, precision: i32, scale: i32) -> Result<Value> {
    let rounded = number.rounded(scale, Rounding::HalfUp);
    if rounded.precision() as i32 <= precision {
        return numeric::value(rounded);
    }
    let detail = format!(
        "A field with precision {precision}, scale {scale} must round to an absolute value less \
         than 10^{}.",
        precision - scale
    );
    Err(Error::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "numeric field overflow").with_detail(detail))
}

fn fit_string(value: Value, ty: &Type, length: usize, is_explicit: bool) -> Result<Value> {
    let text = value.text();
    match text.char_indices().nth(length) {
        Some((end, _)) if is_explicit || text[end..].bytes().all(|byte| byte == b' ') => {
            Ok(Value::string(&text[..end]))
        }
        Some(_) => Err(Error::new(
            code::STRING_DATA_RIGHT_TRUNCATION,
            format!("value too long for type {ty}"),
        )),
        None if matches!(ty, Type::Varchar(_)) => Ok(value),
        None => Ok(Value::string([text, &" ".repeat(length - text.chars().count())].concat())),
    }
}

/// Rounds halves away from `origin`.
fn round_micros(micros: i64, origin: i64, digits: u8) -> Value {
    if micros == i64::MIN || micros == i64::MAX {
        return Value::Bigint(micros);
    }
    let unit = 10_i64.pow(6 - u32::from(digits.min(6)));
    let offset = micros.saturating_sub(origin);
    let rounded = offset.saturating_add(offset.signum() * (unit / 2)) / unit * unit;
    Value::Bigint(rounded.saturating_add(origin))
}
