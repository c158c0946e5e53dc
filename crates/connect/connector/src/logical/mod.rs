//! The logical types of Kafka Connect and Debezium: the names of their schemas, and what their
//! values mean.

mod bits;
mod geometry;
pub mod standard;
#[cfg(test)]
mod tests;
pub mod time;

use std::fmt;

use crate::{Decimal, Schema, Value};

pub use bits::Bits;
pub use geometry::Geometry;
use time::{DAY, MICROSECOND, MILLISECOND};

/// Bytes: the unscaled number, big-endian in two's complement. The parameter `scale` has the
/// digits after the point.
pub const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
/// An `Int32`: days since 1970.
pub const DATE: &str = "org.apache.kafka.connect.data.Date";
/// An `Int32`: milliseconds since midnight.
pub const TIME: &str = "org.apache.kafka.connect.data.Time";
/// An `Int64`: milliseconds since 1970.
pub const TIMESTAMP: &str = "org.apache.kafka.connect.data.Timestamp";

/// What Debezium and PostgreSQL's JDBC driver write for an infinite timestamp, in any unit.
const TIMESTAMP_INFINITY: i64 = 9_223_372_036_825_200_000;
const TIMESTAMP_MINUS_INFINITY: i64 = -9_223_372_036_832_400_000;
/// The same, as days that overflowed 32 bits.
const DATE_INFINITY: i64 = -2_147_472_692;
const DATE_MINUS_INFINITY: i64 = -2_147_472_691;

/// The meaning of a value whose schema has a logical type.
#[derive(Clone, Debug, PartialEq)]
pub enum Logical {
    Decimal(Decimal),
    /// Days since 1970.
    Date(i64),
    /// Nanoseconds since midnight. MySQL's times may be negative or longer than a day.
    Time(i128),
    /// A timestamp without a time zone, as nanoseconds since 1970 on its own clock.
    LocalTimestamp(i128),
    /// Nanoseconds since 1970 in UTC.
    Instant(i128),
    /// PostgreSQL's `infinity` or `-infinity` of a date or timestamp.
    Infinity {
        negative: bool,
    },
    /// Nanoseconds.
    Duration(i128),
    Bits(Bits),
    Geometry(Geometry),
    /// In pgvector's notation: `{1:0.5}/3`.
    SparseVector(String),
}

impl Logical {
    /// Decodes a value. `None` if it is null, or means no more than its physical type.
    ///
    /// # Errors
    /// The value is not valid for its logical type. The text is a noun phrase.
    pub fn decode(value: &Value, schema: &Schema) -> Result<Option<Self>, String> {
        let Some(name) = schema.name.as_deref().filter(|_| !value.is_null()) else {
            return Ok(None);
        };
        let nanos = |unit: i128| value.as_integer().map(|number| i128::from(number) * unit);
        let decoded = match name {
            DECIMAL => fixed_decimal(value, schema),
            DATE | "io.debezium.time.Date" => value.as_integer().map(date),
            TIME | "io.debezium.time.Time" => nanos(MILLISECOND).map(Logical::Time),
            TIMESTAMP => timestamp(value, MILLISECOND, Logical::Instant),
            "io.debezium.time.MicroTime" => nanos(MICROSECOND).map(Logical::Time),
            "io.debezium.time.NanoTime" => nanos(1).map(Logical::Time),
            "io.debezium.time.Timestamp" => timestamp(value, MILLISECOND, Logical::LocalTimestamp),
            "io.debezium.time.MicroTimestamp" => {
                timestamp(value, MICROSECOND, Logical::LocalTimestamp)
            }
            "io.debezium.time.NanoTimestamp" => timestamp(value, 1, Logical::LocalTimestamp),
            "io.debezium.time.MicroDuration" => nanos(MICROSECOND).map(Logical::Duration),
            "io.debezium.time.NanoDuration" => nanos(1).map(Logical::Duration),
            "io.debezium.time.IsoDate" => iso_date(value),
            "io.debezium.time.IsoTime" | "io.debezium.time.ZonedTime" => iso_time(value),
            "io.debezium.time.IsoTimestamp" => iso_timestamp(value, Logical::LocalTimestamp),
            "io.debezium.time.ZonedTimestamp" => iso_timestamp(value, Logical::Instant),
            "io.debezium.data.VariableScaleDecimal" => variable_decimal(value, schema),
            "io.debezium.data.Bits" => Bits::decode(value, schema).map(Logical::Bits),
            "io.debezium.data.geometry.Point"
            | "io.debezium.data.geometry.Geometry"
            | "io.debezium.data.geometry.Geography" => {
                Geometry::decode(value, schema).map(Logical::Geometry)
            }
            "io.debezium.data.SparseDoubleVector" => sparse_vector(value, schema),
            _ => return Ok(None),
        };
        decoded.map(Some).ok_or_else(|| format!("a value that is not a valid {name}"))
    }
}

/// The text for a column of strings. Instants are in UTC.
impl fmt::Display for Logical {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Logical::Decimal(number) => number.plain(),
            Logical::Date(days) => time::format_date(*days),
            Logical::Time(nanos) | Logical::Duration(nanos) => time::format_time(*nanos),
            Logical::LocalTimestamp(nanos) | Logical::Instant(nanos) => {
                time::format_timestamp(*nanos)
            }
            Logical::Infinity { negative: true } => "-infinity".to_owned(),
            Logical::Infinity { negative: false } => "infinity".to_owned(),
            Logical::Bits(bits) => bits.digits(),
            Logical::Geometry(geometry) => hex::encode(geometry.extended_wkb()),
            Logical::SparseVector(text) => text.clone(),
        })
    }
}

fn field<'a>(value: &'a Value, schema: &Schema, name: &str) -> Option<&'a Value> {
    let Value::Struct(values) = value else { return None };
    values.get(schema.field(name)?.0)
}

fn decimal(value: &Value, scale: i32) -> Option<Logical> {
    match value {
        Value::Bytes(bytes) if !bytes.is_empty() => {
            Decimal::from_bytes(bytes, scale).map(Logical::Decimal)
        }
        _ => None,
    }
}

fn fixed_decimal(value: &Value, schema: &Schema) -> Option<Logical> {
    decimal(value, schema.parameters.get("scale").map_or(Ok(0), |scale| scale.parse()).ok()?)
}

fn variable_decimal(value: &Value, schema: &Schema) -> Option<Logical> {
    let scale = field(value, schema, "scale")?.as_integer()?.try_into().ok()?;
    decimal(field(value, schema, "value")?, scale)
}

fn date(days: i64) -> Logical {
    match days {
        DATE_INFINITY => Logical::Infinity { negative: false },
        DATE_MINUS_INFINITY => Logical::Infinity { negative: true },
        _ => Logical::Date(days),
    }
}

fn timestamp(value: &Value, unit: i128, finite: fn(i128) -> Logical) -> Option<Logical> {
    Some(match value.as_integer()? {
        TIMESTAMP_INFINITY => Logical::Infinity { negative: false },
        TIMESTAMP_MINUS_INFINITY => Logical::Infinity { negative: true },
        number => finite_or_not(i128::from(number) * unit, finite),
    })
}

/// A source may have converted the microseconds of an infinite timestamp to another unit.
fn finite_or_not(nanos: i128, finite: fn(i128) -> Logical) -> Logical {
    match i64::try_from(nanos / MICROSECOND) {
        Ok(TIMESTAMP_INFINITY) => Logical::Infinity { negative: false },
        Ok(TIMESTAMP_MINUS_INFINITY) => Logical::Infinity { negative: true },
        _ => finite(nanos),
    }
}

fn iso_date(value: &Value) -> Option<Logical> {
    match iso_timestamp(value, Logical::LocalTimestamp)? {
        Logical::LocalTimestamp(nanos) => Some(date(nanos.div_euclid(DAY).try_into().ok()?)),
        infinite => Some(infinite),
    }
}

fn iso_time(value: &Value) -> Option<Logical> {
    Some(Logical::Time(match time::parse_time(value.as_text()?)? {
        (nanos, None | Some(0)) => nanos,
        (nanos, Some(offset)) => (nanos - offset).rem_euclid(DAY),
    }))
}

fn iso_timestamp(value: &Value, finite: fn(i128) -> Logical) -> Option<Logical> {
    Some(match value.as_text()? {
        "infinity" => Logical::Infinity { negative: false },
        "-infinity" => Logical::Infinity { negative: true },
        text => {
            let (nanos, offset) = time::parse_timestamp(text)?;
            finite_or_not(nanos - offset.unwrap_or(0), finite)
        }
    })
}

fn sparse_vector(value: &Value, schema: &Schema) -> Option<Logical> {
    let dimensions = field(value, schema, "dimensions")?.as_integer()?;
    let Value::Map(pairs) = field(value, schema, "vector")? else { return None };
    let pairs = pairs.iter().map(|(index, number)| match number {
        Value::Float64(number) => Some(format!("{}:{number:?}", index.as_integer()?)),
        _ => None,
    });
    let pairs = pairs.collect::<Option<Vec<_>>>()?.join(",");
    Some(Logical::SparseVector(format!("{{{pairs}}}/{dimensions}")))
}
