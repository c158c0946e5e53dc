//! What the values of a column mean, whatever the database calls the type.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Kind, Schema, Value, logical};

use crate::zone::Zone;

/// A type that columns are created for, and values are written as.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogicalType {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    Text,
    Bytes,
    Decimal {
        scale: i32,
        precision: Option<u32>,
    },
    /// Each value has its own scale.
    AnyDecimal,
    Date,
    /// Microseconds in one unit of the value.
    Time(Unit),
    Timestamp(Unit),
    /// ISO 8601 with a zone.
    ZonedTimestamp,
    ZonedTime,
    Json,
    Uuid,
    Xml,
    Array(Box<LogicalType>),
}

/// The unit of a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Milli,
    Micro,
    Nano,
}

/// A value on its way into a column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cell {
    Null,
    Boolean(bool),
    Integer(i64),
    Float32(f32),
    Float64(f64),
    Text(Arc<str>),
    Bytes(Bytes),
    /// Digits with a point.
    Decimal(String),
    /// Days since 1970.
    Date(i64),
    /// Microseconds since midnight.
    Time(i64),
    /// Microseconds since 1970 on the clock of the configured zone.
    Timestamp(i64),
    /// Microseconds since 1970 in UTC.
    Instant(i64),
    Array(Vec<Cell>),
}

impl Unit {
    fn micros(self, value: i64) -> i64 {
        match self {
            Unit::Milli => value.saturating_mul(1000),
            Unit::Micro => value,
            Unit::Nano => value.div_euclid(1000),
        }
    }
}

impl LogicalType {
    /// Finds what a schema means. `Err` says what it is, if no column can hold it.
    pub(crate) fn of(schema: &Schema) -> Result<Self, String> {
        if let Some(known) = schema.name.as_deref().and_then(|name| named(name, schema)) {
            return Ok(known);
        }
        Ok(match &schema.kind {
            Kind::Boolean => LogicalType::Boolean,
            Kind::Int8 => LogicalType::Int8,
            Kind::Int16 => LogicalType::Int16,
            Kind::Int32 => LogicalType::Int32,
            Kind::Int64 => LogicalType::Int64,
            Kind::Float32 => LogicalType::Float32,
            Kind::Float64 => LogicalType::Float64,
            Kind::String => LogicalType::Text,
            Kind::Bytes => LogicalType::Bytes,
            Kind::Array(element) => LogicalType::Array(Box::new(LogicalType::of(element)?)),
            Kind::Map(..) => return Err("a map".to_owned()),
            Kind::Struct(_) => {
                let name = schema.name.as_deref().unwrap_or("a struct");
                return Err(format!("{name} with nested fields (use the Flatten transform)"));
            }
        })
    }
}

fn named(name: &str, schema: &Schema) -> Option<LogicalType> {
    let parameter = |name: &str| schema.parameters.get(name)?.parse().ok();
    let found = match name {
        logical::DECIMAL => LogicalType::Decimal {
            scale: parameter("scale").unwrap_or(0),
            precision: parameter("connect.decimal.precision").and_then(|p| u32::try_from(p).ok()),
        },
        "io.debezium.data.VariableScaleDecimal" => LogicalType::AnyDecimal,
        logical::DATE | "io.debezium.time.Date" => LogicalType::Date,
        logical::TIME | "io.debezium.time.Time" => LogicalType::Time(Unit::Milli),
        "io.debezium.time.MicroTime" => LogicalType::Time(Unit::Micro),
        "io.debezium.time.NanoTime" => LogicalType::Time(Unit::Nano),
        logical::TIMESTAMP | "io.debezium.time.Timestamp" => LogicalType::Timestamp(Unit::Milli),
        "io.debezium.time.MicroTimestamp" => LogicalType::Timestamp(Unit::Micro),
        "io.debezium.time.NanoTimestamp" => LogicalType::Timestamp(Unit::Nano),
        "io.debezium.time.ZonedTimestamp" => LogicalType::ZonedTimestamp,
        "io.debezium.time.ZonedTime" => LogicalType::ZonedTime,
        "io.debezium.data.Json" => LogicalType::Json,
        "io.debezium.data.Uuid" => LogicalType::Uuid,
        "io.debezium.data.Xml" => LogicalType::Xml,
        _ => return None,
    };
    Some(found)
}

/// Turns a value into a cell. `Err` says why it cannot be written.
pub(crate) fn cell(value: &Value, logical_type: &LogicalType, zone: &Zone) -> Result<Cell, String> {
    let wrong = || format!("{} where the schema declares {logical_type:?}", form(value));
    Ok(match (logical_type, value) {
        (_, Value::Null) => Cell::Null,
        (LogicalType::Boolean, Value::Boolean(value)) => Cell::Boolean(*value),
        (LogicalType::Float32, Value::Float32(value)) => Cell::Float32(*value),
        (LogicalType::Float64, Value::Float64(value)) => Cell::Float64(*value),
        (
            LogicalType::Text
            | LogicalType::Json
            | LogicalType::Uuid
            | LogicalType::Xml
            | LogicalType::ZonedTime,
            Value::String(text),
        ) => Cell::Text(Arc::clone(text)),
        (LogicalType::Bytes, Value::Bytes(bytes)) => Cell::Bytes(bytes.clone()),
        (LogicalType::Decimal { scale, .. }, Value::Bytes(bytes)) => {
            Cell::Decimal(decimal(bytes, *scale)?)
        }
        (LogicalType::AnyDecimal, Value::Struct(parts)) => match parts.as_slice() {
            [scale, Value::Bytes(bytes)] => {
                let scale = scale.as_integer().and_then(|scale| i32::try_from(scale).ok());
                Cell::Decimal(decimal(bytes, scale.ok_or_else(wrong)?)?)
            }
            _ => return Err(wrong()),
        },
        (LogicalType::ZonedTimestamp, Value::String(text)) => {
            let at: jiff::Timestamp = text
                .parse()
                .map_err(|_| format!("{text:?}, which is not a valid time with a time zone"))?;
            Cell::Instant(at.as_microsecond())
        }
        (LogicalType::Array(element), Value::Array(values)) => {
            let cells = values.iter().map(|value| cell(value, element, zone));
            Cell::Array(cells.collect::<Result<_, _>>()?)
        }
        _ => {
            let number = value.as_integer().ok_or_else(wrong)?;
            match logical_type {
                LogicalType::Int8
                | LogicalType::Int16
                | LogicalType::Int32
                | LogicalType::Int64 => Cell::Integer(number),
                LogicalType::Date => Cell::Date(number),
                LogicalType::Time(unit) => Cell::Time(unit.micros(number)),
                LogicalType::Timestamp(unit) => Cell::Timestamp(zone.local(unit.micros(number))),
                _ => return Err(wrong()),
            }
        }
    })
}

fn form(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Boolean(_) => "a boolean",
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => "an integer",
        Value::Float32(_) | Value::Float64(_) => "a floating-point number",
        Value::String(_) => "a string",
        Value::Bytes(_) => "bytes",
        Value::Array(_) => "an array",
        Value::Map(_) => "a map",
        Value::Struct(_) => "a struct",
    }
}

/// More digits than any database stores would only cost time.
const DECIMAL_BYTES_MAX: usize = 4096;

/// Writes an unscaled big-endian number in two's complement as digits with a point.
pub(crate) fn decimal(bytes: &[u8], scale: i32) -> Result<String, String> {
    if bytes.is_empty() || bytes.len() > DECIMAL_BYTES_MAX || scale.unsigned_abs() > 16_384 {
        return Err("a decimal too large for any database".to_owned());
    }
    let negative = bytes[0] & 0x80 != 0;
    let digits = match bytes.len() {
        ..=16 => {
            let fill = if negative { 0xff } else { 0 };
            let mut wide = [fill; 16];
            wide[16 - bytes.len()..].copy_from_slice(bytes);
            i128::from_be_bytes(wide).unsigned_abs().to_string()
        }
        _ => long_digits(bytes, negative),
    };
    let sign = if negative { "-" } else { "" };
    let places = usize::try_from(scale.max(0)).unwrap_or_default();
    if places == 0 {
        let zeros = usize::try_from(scale.unsigned_abs()).unwrap_or_default();
        return Ok(format!("{sign}{digits}{}", "0".repeat(if digits == "0" { 0 } else { zeros })));
    }
    let digits = format!("{digits:0>width$}", width = places + 1);
    let (whole, part) = digits.split_at(digits.len() - places);
    Ok(format!("{sign}{whole}.{part}"))
}

/// Divides by a billion until nothing is left.
fn long_digits(bytes: &[u8], negative: bool) -> String {
    let mut number: Vec<u8> = bytes.to_vec();
    if negative {
        let mut carry = true;
        for byte in number.iter_mut().rev() {
            let (sum, over) = (!*byte).overflowing_add(u8::from(carry));
            (*byte, carry) = (sum, over);
        }
    }
    let mut groups = Vec::new();
    while number.iter().any(|byte| *byte != 0) {
        let mut rest = 0_u64;
        for byte in &mut number {
            let part = rest << 8 | u64::from(*byte);
            *byte = (part / 1_000_000_000) as u8;
            rest = part % 1_000_000_000;
        }
        groups.push(rest);
    }
    let mut digits = groups.pop().unwrap_or_default().to_string();
    for group in groups.iter().rev() {
        digits.push_str(&format!("{group:09}"));
    }
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal_numbers_are_written_exactly() {
        let text = |bytes: &[u8], scale| decimal(bytes, scale).expect("a number");
        assert_eq!(text(&[0x30, 0x39], 2), "123.45");
        assert_eq!(text(&[0xff], 3), "-0.001");
        assert_eq!(text(&[0], 2), "0.00");
        assert_eq!(text(&[5], -3), "5000");
        assert_eq!(text(&[0x80], 0), "-128");
        let mut wide = [0; 17];
        wide[0] = 1;
        assert_eq!(text(&wide, 0), "340282366920938463463374607431768211456");
        assert_eq!(text(&[0xff; 17], 1), "-0.1");
        assert!(decimal(&[], 0).is_err() && decimal(&[1], i32::MIN).is_err());
    }

    #[test]
    fn values_that_are_not_what_the_schema_says_are_refused() {
        let zone = Zone::read(
            &connector::Settings::default(),
            &connector::Setting::string("zone", "").default("UTC"),
        );
        let zone = zone.expect("UTC");
        let wrong = cell(&Value::text("x"), &LogicalType::Int32, &zone);
        assert_eq!(wrong, Err("a string where the schema declares Int32".to_owned()));
        let at = cell(
            &Value::text("2020-01-01T02:00:00.000001+02:00"),
            &LogicalType::ZonedTimestamp,
            &zone,
        );
        assert_eq!(at, Ok(Cell::Instant(1_577_836_800_000_001)));
    }
}
