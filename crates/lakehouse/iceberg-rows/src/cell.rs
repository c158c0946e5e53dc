//! A value of JSON without a schema as the value of a column, and back.

use config::iceberg::DeclaredType;
use connector::logical::time::{MICROSECOND, days, format_date, format_timestamp, parse_timestamp};
use connector::{Decimal, Rounding, Value};
use convert::table::parse_json;
use iceberg::value::decimal;
use iceberg::{Field, Type};
use schema::json::{Dialect, Json, Number, Value as JsonValue, View};
use topic_rows::infer::{EXACT_MAX, JsonType, fits_double};

use crate::columns::{Columns, Note, Role, TOP};

/// Numbers are milliseconds unless another unit is declared.
pub(crate) const MILLIS: u8 = 3;
/// Arithmetic takes time in proportion to a number's digits and its exponent.
const DIGITS_MAX: usize = 400;

/// How a column takes JSON.
#[derive(Clone)]
pub(crate) struct Cell {
    pub(crate) ty: Type,
    /// Whether it holds any value, as JSON text.
    pub(crate) is_json: bool,
    /// Only for a declared type: the fractional digits of a second that a number counts.
    pub(crate) digits: Option<u8>,
}

impl Cell {
    pub(crate) fn inferred(found: JsonType) -> Self {
        let ty = match found {
            JsonType::Boolean => Type::Boolean,
            JsonType::Integer => Type::Long,
            JsonType::Number => Type::Double,
            JsonType::Null | JsonType::Text | JsonType::Nested => Type::String,
        };
        Cell { ty, is_json: found == JsonType::Nested, digits: None }
    }

    pub(crate) fn declared(declared: DeclaredType) -> Self {
        let ty = match declared {
            DeclaredType::Boolean => Type::Boolean,
            DeclaredType::Int => Type::Int,
            DeclaredType::Long => Type::Long,
            DeclaredType::Float => Type::Float,
            DeclaredType::Double => Type::Double,
            DeclaredType::Decimal { precision, scale } => Type::Decimal { precision, scale },
            DeclaredType::Date => Type::Date,
            DeclaredType::Timestamp { has_zone: true, .. } => Type::Timestamptz,
            DeclaredType::Timestamp { .. } => Type::Timestamp,
            DeclaredType::String | DeclaredType::Json => Type::String,
        };
        let digits =
            if let DeclaredType::Timestamp { digits, .. } = declared { digits } else { MILLIS };
        Cell { ty, is_json: declared == DeclaredType::Json, digits: Some(digits) }
    }

    /// Of the column that the member `name` fills.
    pub(crate) fn stored(columns: &Columns, name: &str, column: &Field) -> Self {
        Cell {
            ty: column.ty.clone(),
            is_json: columns.get(TOP, &Role::Json.of(name)) == Some(column.id),
            digits: columns.note(Note::Declared, column.id),
        }
    }

    /// The inverse of [`Cell::inferred`].
    pub(crate) fn json_type(&self) -> Option<JsonType> {
        Some(match self.ty {
            _ if self.digits.is_some() => return None,
            _ if self.is_json => JsonType::Nested,
            Type::Boolean => JsonType::Boolean,
            Type::Long => JsonType::Integer,
            Type::Double => JsonType::Number,
            Type::String => JsonType::Text,
            _ => return None,
        })
    }

    /// Returns null if the value does not fit.
    pub(crate) fn read(&self, json: &View<'_>) -> Value {
        if self.is_json {
            return Value::text(json.to_string());
        }
        if self.json_type() == Some(JsonType::Number) && !is_double(json) {
            return Value::Null;
        }
        let value = exact(json, &self.ty);
        if !value.is_null() {
            return value;
        }
        let cast = match json {
            View::Text(text) => self.cast(text, false),
            other => self.cast(&json.to_string(), matches!(other, View::Number(_))),
        };
        cast.unwrap_or(Value::Null)
    }

    /// Converts as standard SQL does.
    fn cast(&self, text: &str, is_number: bool) -> Option<Value> {
        let number = || {
            let number: Decimal = Some(text).filter(|it| it.len() <= DIGITS_MAX)?.parse().ok()?;
            (number.scale().unsigned_abs() as usize <= DIGITS_MAX).then_some(number)
        };
        let whole = || number()?.to_i64();
        Some(match self.ty {
            Type::String => Value::text(text),
            Type::Boolean => Value::Boolean(text.parse().ok()?),
            Type::Date if !is_number => {
                Value::Int32(days(parse_timestamp(text)?.0).try_into().ok()?)
            }
            Type::Int | Type::Date => Value::Int32(whole()?.try_into().ok()?),
            Type::Long => Value::Int64(whole()?),
            Type::Float => {
                Value::Float32(text.parse::<f32>().ok().filter(|it| it.is_finite() || !is_number)?)
            }
            Type::Double => {
                Value::Float64(text.parse::<f64>().ok().filter(|it| it.is_finite() || !is_number)?)
            }
            Type::Decimal { precision, scale } => {
                let number = number()?.rounded(scale.into(), Rounding::HalfUp);
                let fits = number.precision() <= u32::from(precision);
                decimal(i128::try_from(number.unscaled()).ok().filter(|_| fits)?)
            }
            Type::Timestamp | Type::Timestamptz if is_number => {
                let scale = 6 - i32::from(self.digits.unwrap_or(MILLIS));
                let micros = number()?.rounded(scale, Rounding::Floor);
                Value::Int64(i64::try_from(micros.unscaled()).ok()?)
            }
            Type::Timestamp | Type::Timestamptz => timestamp(text, self.ty == Type::Timestamptz)?,
            _ => return None,
        })
    }

    /// Returns JSON that reads as this value; `None` if there is none.
    pub(crate) fn write(&self, value: &Value) -> Option<Json> {
        let number = |text: String| match parse_json(text.as_bytes(), Dialect::Verbatim) {
            Ok(json) => json.value,
            // NaN or an infinity.
            Err(_) => JsonValue::Text(text),
        };
        let json = match (value, &self.ty) {
            (Value::String(text), _) if self.is_json => {
                parse_json(text.as_bytes(), Dialect::Verbatim).ok()?.value
            }
            (Value::String(text), _) => JsonValue::Text(text.to_string()),
            (Value::Boolean(value), _) => JsonValue::Bool(*value),
            (Value::Int32(days), Type::Date) => JsonValue::Text(format_date((*days).into())),
            (Value::Int64(micros), Type::Timestamp | Type::Timestamptz) => {
                JsonValue::Text(format_timestamp(i128::from(*micros) * MICROSECOND))
            }
            (Value::Float32(value), _) => number(value.to_string()),
            (Value::Float64(value), _) => number(value.to_string()),
            (Value::Bytes(bytes), Type::Decimal { scale, .. }) => {
                number(Decimal::from_bytes(bytes, (*scale).into())?.plain())
            }
            _ => JsonValue::Number(Number::Int(value.as_integer()?)),
        };
        Some(json.into())
    }
}

/// Only a declared `double` may round.
fn is_double(json: &View<'_>) -> bool {
    match json {
        View::Number(Number::Int(number)) => number.unsigned_abs() <= EXACT_MAX,
        View::Number(Number::Big(text) | Number::Decimal(text)) => fits_double(text),
        View::Text(text) => fits_double(text),
        _ => true,
    }
}

/// Parses ISO 8601. Without an offset, the time is in UTC.
pub(crate) fn timestamp(text: &str, has_zone: bool) -> Option<Value> {
    // RFC 3339 allows `t` and `z`.
    let (local, offset) =
        parse_timestamp(text).or_else(|| parse_timestamp(&text.to_ascii_uppercase()))?;
    let nanos = local - offset.filter(|_| has_zone).unwrap_or(0);
    Some(Value::Int64(nanos.div_euclid(MICROSECOND).try_into().ok()?))
}

/// Returns null unless the value has this type as it is.
pub(crate) fn exact(json: &View<'_>, ty: &Type) -> Value {
    match (json, ty) {
        (View::Bool(value), Type::Boolean) => Value::Boolean(*value),
        (View::Text(text), Type::String) => Value::text(&**text),
        (View::Number(Number::Int(number)), Type::Long) => Value::Int64(*number),
        (View::Number(Number::Int(number)), Type::Int) => {
            i32::try_from(*number).map_or(Value::Null, Value::Int32)
        }
        (View::Number(Number::Big(_)), _) => Value::Null,
        (View::Number(Number::Int(number)), _) if number.unsigned_abs() > EXACT_MAX => Value::Null,
        (View::Number(number), Type::Double) => {
            Some(number.as_f64()).filter(|it| it.is_finite()).map_or(Value::Null, Value::Float64)
        }
        _ => Value::Null,
    }
}
