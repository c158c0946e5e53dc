//! Rewrites the dates, timestamps and decimals of Debezium and Avro to a few types, for sinks that
//! would otherwise write their physical form.

use std::sync::Arc;

use crate::{Decimal, Field, Kind, Schema, Setting, Value, logical};

use super::Logical;
use super::time::{self, MICROSECOND, MILLISECOND};

/// Switches the rewrite on.
pub const LOGICAL_TYPES: Setting = Setting::boolean(
    "logical.types",
    "Whether Debezium's and Avro's dates, timestamps and decimals keep their meaning in Parquet \
     files and search indices, instead of becoming integers, text and structs.",
)
.default("false");

/// The schema name of microseconds since 1970 in UTC.
pub const INSTANT_MICROS: &str = "io.ottla.time.InstantMicros";
/// The schema name of microseconds since 1970 without a time zone.
pub const LOCAL_MICROS: &str = "io.ottla.time.LocalMicros";
/// The schema name of a date or timestamp in ISO 8601.
pub const DATE_TEXT: &str = "io.ottla.time.Text";
/// The schema name of a decimal as text.
pub const DECIMAL_TEXT: &str = "io.ottla.data.DecimalText";

/// The parameter with the number of digits of a decimal.
pub const PRECISION: &str = "connect.decimal.precision";
/// The most digits that Spark, Trino and DuckDB read as a decimal.
const DIGITS_MAX: usize = 38;

/// What dates and timestamps become.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Days and microseconds. An infinite value is the largest number or its negative, as in DuckDB.
    Columns,
    /// ISO 8601.
    Text,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Date,
    Local,
    Instant,
    VariableDecimal,
    /// A decimal with a scale, but without a precision.
    OpenDecimal,
}

fn class_of(schema: &Schema) -> Option<Class> {
    let name = schema.name.as_deref()?;
    Some(match name.strip_prefix("io.debezium.") {
        Some("time.Date" | "time.IsoDate") => Class::Date,
        Some(
            "time.Timestamp" | "time.MicroTimestamp" | "time.NanoTimestamp" | "time.IsoTimestamp",
        ) => Class::Local,
        Some("time.ZonedTimestamp") => Class::Instant,
        Some("data.VariableScaleDecimal") => Class::VariableDecimal,
        _ if name == logical::DATE => Class::Date,
        _ if name == logical::DECIMAL && !schema.parameters.contains_key(PRECISION) => {
            Class::OpenDecimal
        }
        _ => avro_unit(name)
            .map(|_| if name.starts_with("local-") { Class::Local } else { Class::Instant })?,
    })
}

/// Returns the nanoseconds in one unit of an Avro timestamp.
fn avro_unit(name: &str) -> Option<i128> {
    match name.trim_start_matches("local-") {
        "timestamp-millis" => Some(MILLISECOND),
        "timestamp-micros" => Some(MICROSECOND),
        "timestamp-nanos" => Some(1),
        _ => None,
    }
}

impl Style {
    /// Returns the schema of rewritten values. It has no defaults.
    pub fn schema(self, schema: &Schema) -> Arc<Schema> {
        let named = |kind, name: &str| Schema::new(kind).named(name);
        let with = |kind| Schema { kind, ..schema.clone() };
        let made = match (class_of(schema), self, &schema.kind) {
            (Some(Class::OpenDecimal), ..) => {
                schema.clone().parameter(PRECISION, DIGITS_MAX.to_string())
            }
            (Some(Class::VariableDecimal), ..) => named(Kind::String, DECIMAL_TEXT),
            (Some(_), Style::Text, _) => named(Kind::String, DATE_TEXT),
            (Some(Class::Date), ..) => named(Kind::Int32, logical::DATE),
            (Some(Class::Local), ..) => named(Kind::Int64, LOCAL_MICROS),
            (Some(Class::Instant), ..) => named(Kind::Int64, INSTANT_MICROS),
            (None, _, Kind::Array(item)) => with(Kind::Array(self.schema(item))),
            (None, _, Kind::Map(key, item)) => with(Kind::Map(Arc::clone(key), self.schema(item))),
            (None, _, Kind::Struct(fields)) => {
                let field =
                    |it: &Field| Field { name: it.name.clone(), schema: self.schema(&it.schema) };
                with(Kind::Struct(fields.iter().map(field).collect()))
            }
            (None, ..) => schema.clone(),
        };
        Arc::new(Schema { optional: schema.optional, default: None, ..made })
    }

    /// Rewrites a value of the original schema.
    ///
    /// # Errors
    /// A value is not valid for its type, or out of the new type's range.
    pub fn value(self, schema: &Schema, value: &Value) -> Result<Value, String> {
        Ok(match (class_of(schema), &schema.kind, value) {
            (_, _, Value::Null) => Value::Null,
            (Some(class), ..) => self.scalar(class, schema, value)?,
            (None, Kind::Array(item), Value::Array(values)) => Value::Array(
                values.iter().map(|it| self.value(item, it)).collect::<Result<_, _>>()?,
            ),
            (None, Kind::Map(_, item), Value::Map(pairs)) => {
                let pairs = pairs.iter().map(|(key, it)| Ok((key.clone(), self.value(item, it)?)));
                Value::Map(pairs.collect::<Result<_, String>>()?)
            }
            (None, Kind::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
                let values = fields.iter().zip(values).map(|(field, it)| {
                    self.value(&field.schema, it)
                        .map_err(|error| format!("field {}: {error}", field.name))
                });
                Value::Struct(values.collect::<Result<_, _>>()?)
            }
            _ => value.clone(),
        })
    }

    fn scalar(self, class: Class, schema: &Schema, value: &Value) -> Result<Value, String> {
        let decoded = match schema.name.as_deref().and_then(avro_unit) {
            Some(unit) => value.as_integer().map(|it| Logical::Instant(i128::from(it) * unit)),
            None => Logical::decode(value, schema)?,
        };
        let decoded = decoded.ok_or("a value that does not match its schema")?;
        let sign = |negative| if negative { -1 } else { 1 };
        let rewritten = match (&decoded, self) {
            (Logical::Decimal(number), _) if class == Class::OpenDecimal => {
                (self == Style::Text || digits(number) <= DIGITS_MAX).then(|| value.clone())
            }
            (Logical::Decimal(_), _) | (Logical::Date(_), Style::Text) => {
                Some(Value::text(decoded.to_string()))
            }
            (Logical::LocalTimestamp(nanos) | Logical::Instant(nanos), Style::Text) => {
                let zone = if class == Class::Instant { "Z" } else { "" };
                Some(Value::text(time::format_timestamp(*nanos).replace(' ', "T") + zone))
            }
            (Logical::Date(days), _) => i32::try_from(*days).ok().map(Value::Int32),
            (Logical::LocalTimestamp(nanos) | Logical::Instant(nanos), _) => {
                i64::try_from(nanos.div_euclid(MICROSECOND)).ok().map(Value::Int64)
            }
            (Logical::Infinity { negative }, Style::Columns) => Some(match class {
                Class::Date => Value::Int32(sign(*negative) * i32::MAX),
                _ => Value::Int64(i64::from(sign(*negative)) * i64::MAX),
            }),
            _ => None,
        };
        rewritten
            .ok_or_else(|| format!("{decoded} is out of range with {}=true", LOGICAL_TYPES.name))
    }
}

fn digits(number: &Decimal) -> usize {
    number.plain().bytes().filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0').count()
}
