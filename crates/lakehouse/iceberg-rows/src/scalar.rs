//! The type table: the primitive column of a source type, and how its values get there.

use std::sync::Arc;

use connector::fidelity::decimal_scale;
use connector::logical::standard::{INSTANT_MICROS, LOCAL_MICROS, PRECISION, Style};
use connector::logical::time::{MICROSECOND, days, format_time, parse_timestamp};
use connector::logical::{self, Logical};
use connector::{Kind, Schema, Value};
use convert::table;
use iceberg::Type;
use iceberg::value::{decimal, unscaled};
use topic_rows::logical::Unit;

use crate::cell::timestamp;

pub(crate) const PRECISION_MAX: u8 = 38;
/// Of a decimal without a fixed scale, as in a database copy.
const DEFAULT_SCALE: u8 = 20;
const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";

/// Turns a source value into the physical form of its column.
pub(crate) enum Cast {
    Int,
    Long,
    Double,
    Unsigned,
    /// With the precision.
    Decimal(u8),
    DecimalText(Arc<Schema>),
    /// A decimal without a fixed scale, and the scale of its column. It is never rounded.
    Rescale(Arc<Schema>, u8),
    /// A timestamp in milliseconds.
    Millis(Arc<Schema>),
    /// A date or timestamp that may be text or infinite.
    Temporal(Arc<Schema>),
    Time(Arc<Schema>),
    /// JSON Schema's `date-time`.
    DateTime,
    /// JSON Schema's `date`.
    Date,
    Uuid,
    EmptyRecord,
}

/// Returns the column's type and the cast, if one is needed. `None` for a nested type.
pub(crate) fn scalar(source: &Arc<Schema>) -> Option<(Type, Option<Cast>)> {
    if let Some(found) = temporal(source) {
        return Some(found);
    }
    Some(match &source.kind {
        Kind::Boolean => (Type::Boolean, None),
        Kind::Int8 | Kind::Int16 => (Type::Int, Some(Cast::Int)),
        Kind::Int32 => (Type::Int, None),
        Kind::Int64 if table::is_unsigned(source) => {
            (Type::Decimal { precision: 20, scale: 0 }, Some(Cast::Unsigned))
        }
        Kind::Int64 => (Type::Long, None),
        Kind::Float32 => (Type::Float, None),
        Kind::Float64 => (Type::Double, None),
        Kind::String => (Type::String, None),
        Kind::Bytes if source.is(logical::DECIMAL) => {
            let digits = |name: &str| source.parameters.get(name)?.parse::<u8>().ok();
            match (digits(PRECISION), digits("scale")) {
                (Some(precision @ 1..=PRECISION_MAX), Some(scale)) if scale <= precision => {
                    (Type::Decimal { precision, scale }, Some(Cast::Decimal(precision)))
                }
                (None, Some(scale @ ..=PRECISION_MAX))
                    if !source.parameters.contains_key(PRECISION) =>
                {
                    let ty = Type::Decimal { precision: PRECISION_MAX, scale };
                    (ty, Some(Cast::Decimal(PRECISION_MAX)))
                }
                _ => (Type::String, Some(Cast::DecimalText(Arc::clone(source)))),
            }
        }
        Kind::Bytes if table::is_uuid(source) => (Type::String, Some(Cast::Uuid)),
        Kind::Bytes => (Type::Binary, None),
        Kind::Struct(fields) if fields.is_empty() => (Type::String, Some(Cast::EmptyRecord)),
        Kind::Struct(_) if let Some(named) = variable_decimal(source) => {
            let scale = decimal_scale(source).unwrap_or(DEFAULT_SCALE);
            (Type::Decimal { precision: PRECISION_MAX, scale }, Some(Cast::Rescale(named, scale)))
        }
        Kind::Array(_) | Kind::Map(..) | Kind::Struct(_) => return None,
    })
}

/// Protobuf keeps only the last part of the name.
fn variable_decimal(source: &Schema) -> Option<Arc<Schema>> {
    let is_named = source.is(VARIABLE_DECIMAL) || source.is("VariableScaleDecimal");
    (is_named && matches!(source.kind, Kind::Struct(_)))
        .then(|| source.clone().named(VARIABLE_DECIMAL).into())
}

/// Returns the cast of a decimal without a precision into a column that is a `string` already.
pub(crate) fn decimal_as_text(source: &Arc<Schema>) -> Option<Cast> {
    let is_unbounded = matches!(source.kind, Kind::Bytes)
        && source.is(logical::DECIMAL)
        && !source.parameters.contains_key(PRECISION);
    if is_unbounded {
        return Some(Cast::DecimalText(Arc::clone(source)));
    }
    variable_decimal(source).filter(|_| decimal_scale(source).is_none()).map(Cast::DecimalText)
}

/// Existing tables depend on every case, even on a name that does not fit its physical type.
fn temporal(source: &Arc<Schema>) -> Option<(Type, Option<Cast>)> {
    let name = source.name.as_deref()?;
    let cast = |make: fn(Arc<Schema>) -> Cast| Some(make(Arc::clone(source)));
    Some(match (&source.kind, name) {
        // Format 2 has no nanoseconds, and rounding them could make two keys one.
        _ if Unit::of(source) == Unit::Nanos => return None,
        (Kind::Int64, "timestamp-micros") => (Type::Timestamptz, None),
        (Kind::Int64, "local-timestamp-micros") => (Type::Timestamp, None),
        (Kind::Int64, logical::TIMESTAMP) => (Type::Timestamptz, cast(Cast::Millis)),
        // Spark cannot read a table with a `time` column, and the times of PostgreSQL and MySQL
        // exceed that type's range.
        (Kind::Int32, logical::TIME | "io.debezium.time.Time")
        | (Kind::Int64, "time-micros" | "io.debezium.time.MicroTime")
        | (Kind::String, "io.debezium.time.IsoTime") => (Type::String, cast(Cast::Time)),
        // Avro ignores a logical type on the wrong physical type.
        (Kind::Int32 | Kind::String, _) if name.contains('-') => return None,
        (Kind::Int32 | Kind::Int64 | Kind::String, _) => {
            let ty = match Style::Columns.schema(source).name.as_deref()? {
                logical::DATE => Type::Date,
                LOCAL_MICROS => Type::Timestamp,
                INSTANT_MICROS => Type::Timestamptz,
                _ => return None,
            };
            (ty, cast(Cast::Temporal))
        }
        _ => return None,
    })
}

impl Cast {
    /// `None` if the value is invalid, or out of the column's range.
    pub(crate) fn apply(&self, value: &Value) -> Option<Value> {
        Some(match (self, value) {
            (Cast::Int, _) => Value::Int32(value.as_integer()?.try_into().ok()?),
            (Cast::Long, _) => Value::Int64(value.as_integer()?),
            (Cast::Double, Value::Float32(number)) => Value::Float64((*number).into()),
            (Cast::Unsigned, Value::Int64(bits)) => decimal(bits.cast_unsigned().into()),
            (Cast::Decimal(precision), Value::Bytes(bytes)) => {
                let is_padding = |it: &&[u8]| matches!(it, [0, 0..0x80] | [0xff, 0x80..=0xff]);
                let minimal = bytes.slice(bytes.windows(2).take_while(is_padding).count()..);
                let fits = unscaled(&minimal)?.unsigned_abs() < 10_u128.pow((*precision).into());
                (fits && !minimal.is_empty()).then_some(Value::Bytes(minimal))?
            }
            (Cast::Rescale(source, scale), _) => {
                let Logical::Decimal(number) = Logical::decode(value, source).ok()?? else {
                    return None;
                };
                let bytes = number.with_scale((*scale).into())?.to_bytes();
                Cast::Decimal(PRECISION_MAX).apply(&Value::Bytes(bytes.into()))?
            }
            (Cast::DecimalText(source), _) => {
                Value::text(Logical::decode(value, source).ok()??.to_string())
            }
            (Cast::Millis(source), Value::Int64(ms)) => Value::Int64(match ms.checked_mul(1_000) {
                Some(micros) => micros,
                None => match Logical::decode(value, source).ok()?? {
                    Logical::Infinity { .. } => ms.signum() * i64::MAX,
                    _ => return None,
                },
            }),
            (Cast::Temporal(source), _) => Style::Columns.value(source, value).ok()?,
            (Cast::Time(source), _) => {
                let nanos = match Logical::decode(value, source).ok()? {
                    Some(Logical::Time(nanos)) => nanos,
                    _ => i128::from(value.as_integer()?) * MICROSECOND,
                };
                Value::text(format_time(nanos))
            }
            (Cast::Date, _) => {
                let text = value.as_text().filter(|it| !it.contains(['T', ' ']))?;
                Value::Int32(days(parse_timestamp(text)?.0).try_into().ok()?)
            }
            (Cast::DateTime, _) => timestamp(value.as_text()?, true)?,
            (Cast::Uuid, Value::Bytes(bytes)) => {
                Value::text(schema::uuid::to_text(u128::from_be_bytes(bytes[..].try_into().ok()?)))
            }
            (Cast::EmptyRecord, _) => Value::text("{}"),
            _ => return None,
        })
    }
}
