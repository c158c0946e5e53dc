//! How numbers, times and bytes are written, as the settings say.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use bytes::Bytes;
use connector::logical::time::{push_date, push_digits, push_seconds};
use connector::{Kind, Schema, Setting, SettingError, Settings, Value, logical};

use crate::settings as s;

const DAY_MICROS: i64 = 86_400_000_000;

/// Ends the error for a timestamp that does not fit into 64 bits of nanoseconds.
pub(crate) const NANOSECONDS_RANGE: &str = "time.precision.mode=nanoseconds covers only 1677-09-21 \
    to 2262-04-11; choose another mode, such as microseconds";

/// `decimal.handling.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decimals {
    Precise,
    Double,
    Text,
}

/// `time.precision.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimePrecision {
    Adaptive,
    AdaptiveTimeMicroseconds,
    Connect,
    IsoString,
    Microseconds,
    Nanoseconds,
}

/// `binary.handling.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Binary {
    Bytes,
    Base64,
    Base64Url,
    Hex,
}

/// All three.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Modes {
    pub(crate) decimals: Decimals,
    pub(crate) times: TimePrecision,
    pub(crate) binary: Binary,
}

impl Modes {
    /// Reads them; the databases have their own defaults for times.
    pub(crate) fn read(settings: &Settings, times: &Setting) -> Result<Self, SettingError> {
        Ok(Modes {
            decimals: match settings.required(&s::DECIMALS)?.to_ascii_lowercase().as_str() {
                "double" => Decimals::Double,
                "string" => Decimals::Text,
                _ => Decimals::Precise,
            },
            times: match settings.required(times)?.to_ascii_lowercase().as_str() {
                "adaptive_time_microseconds" => TimePrecision::AdaptiveTimeMicroseconds,
                "connect" => TimePrecision::Connect,
                "isostring" => TimePrecision::IsoString,
                "microseconds" => TimePrecision::Microseconds,
                "nanoseconds" => TimePrecision::Nanoseconds,
                _ => TimePrecision::Adaptive,
            },
            binary: match settings.required(&s::BINARY)?.to_ascii_lowercase().as_str() {
                "base64" => Binary::Base64,
                "base64-url-safe" => Binary::Base64Url,
                "hex" => Binary::Hex,
                _ => Binary::Bytes,
            },
        })
    }
}

fn named(kind: Kind, name: &str) -> Schema {
    Schema::new(kind).named(name).version(1)
}

impl TimePrecision {
    pub(crate) fn date_schema(self) -> Schema {
        match self {
            TimePrecision::Connect => named(Kind::Int32, logical::DATE),
            TimePrecision::IsoString => named(Kind::String, "io.debezium.time.IsoDate"),
            _ => named(Kind::Int32, "io.debezium.time.Date"),
        }
    }

    /// Makes a value of days since 1970.
    pub(crate) fn date(self, days: i64) -> Value {
        match self {
            TimePrecision::IsoString => Value::text(format!("{}Z", iso_date(days))),
            _ => Value::Int32(days as i32),
        }
    }

    /// The schema of times with so many digits of a second.
    pub(crate) fn time_schema(self, precision: u32) -> Schema {
        match self {
            TimePrecision::Connect => named(Kind::Int32, logical::TIME),
            TimePrecision::IsoString => named(Kind::String, "io.debezium.time.IsoTime"),
            TimePrecision::Nanoseconds => named(Kind::Int64, "io.debezium.time.NanoTime"),
            TimePrecision::Adaptive if precision <= 3 => {
                named(Kind::Int32, "io.debezium.time.Time")
            }
            _ => named(Kind::Int64, "io.debezium.time.MicroTime"),
        }
    }

    /// Makes a value of microseconds since midnight.
    pub(crate) fn time(self, precision: u32, micros: i64) -> Value {
        match self {
            TimePrecision::Connect => Value::Int32((micros / 1000) as i32),
            TimePrecision::IsoString => Value::text(format!("{}Z", iso_time(micros, None))),
            TimePrecision::Nanoseconds => Value::Int64(micros.saturating_mul(1000)),
            TimePrecision::Adaptive if precision <= 3 => Value::Int32((micros / 1000) as i32),
            _ => Value::Int64(micros),
        }
    }

    /// The schema of timestamps without a zone, with so many digits of a second.
    pub(crate) fn timestamp_schema(self, precision: u32) -> Schema {
        match self {
            TimePrecision::Connect => named(Kind::Int64, logical::TIMESTAMP),
            TimePrecision::IsoString => named(Kind::String, "io.debezium.time.IsoTimestamp"),
            TimePrecision::Nanoseconds => named(Kind::Int64, "io.debezium.time.NanoTimestamp"),
            TimePrecision::Adaptive | TimePrecision::AdaptiveTimeMicroseconds if precision <= 3 => {
                named(Kind::Int64, "io.debezium.time.Timestamp")
            }
            _ => named(Kind::Int64, "io.debezium.time.MicroTimestamp"),
        }
    }

    /// Makes a value of microseconds since 1970; `None` if there are too many nanoseconds.
    pub(crate) fn timestamp(self, precision: u32, micros: i64) -> Option<Value> {
        Some(match self {
            TimePrecision::Connect => Value::Int64(micros.div_euclid(1000)),
            TimePrecision::IsoString => Value::text(iso_timestamp(micros, None)),
            TimePrecision::Nanoseconds => Value::Int64(micros.checked_mul(1000)?),
            TimePrecision::Adaptive | TimePrecision::AdaptiveTimeMicroseconds if precision <= 3 => {
                Value::Int64(micros.div_euclid(1000))
            }
            _ => Value::Int64(micros),
        })
    }
}

/// Writes a time of day; with `digits` of a second, or as many as it takes.
pub(crate) fn iso_time(micros: i64, digits: Option<u32>) -> String {
    let mut text = String::new();
    push_iso_time(&mut text, micros, digits);
    text
}

fn push_iso_time(out: &mut String, micros: i64, digits: Option<u32>) {
    if micros < 0 {
        out.push('-');
    }
    let micros = micros.unsigned_abs();
    push_seconds(out, micros / 1_000_000);
    let point = out.len();
    out.push('.');
    push_digits(out, micros % 1_000_000, 6);
    let kept = match digits {
        Some(digits) => (digits as usize).min(6),
        None => out[point + 1..].trim_end_matches('0').len(),
    };
    out.truncate(if kept == 0 { point } else { point + 1 + kept });
}

/// Writes microseconds since 1970 as date and time in UTC.
pub(crate) fn iso_timestamp(micros: i64, digits: Option<u32>) -> String {
    let mut text = iso_date(micros.div_euclid(DAY_MICROS));
    text.push('T');
    push_iso_time(&mut text, micros.rem_euclid(DAY_MICROS), digits);
    text.push('Z');
    text
}

impl Binary {
    pub(crate) fn schema(self) -> Schema {
        Schema::new(if self == Binary::Bytes { Kind::Bytes } else { Kind::String })
    }

    pub(crate) fn value(self, bytes: Bytes) -> Value {
        match self {
            Binary::Bytes => Value::Bytes(bytes),
            Binary::Base64 => Value::text(STANDARD.encode(&bytes)),
            Binary::Base64Url => Value::text(URL_SAFE.encode(&bytes)),
            Binary::Hex => Value::text(hex::encode(&bytes)),
        }
    }
}

/// Reads pairs of hexadecimal digits.
pub(crate) fn unhex(text: &str) -> Option<Bytes> {
    hex::decode(text).ok().map(Bytes::from)
}

/// The value that a column has in a record when the database did not say it, but null is not
/// allowed.
pub(crate) fn zero(schema: &Schema) -> Value {
    if let Some(default) = &schema.default {
        return default.clone();
    }
    if schema.optional {
        return Value::Null;
    }
    match &schema.kind {
        Kind::Boolean => Value::Boolean(false),
        Kind::Int8 => Value::Int8(0),
        Kind::Int16 => Value::Int16(0),
        Kind::Int32 => Value::Int32(0),
        Kind::Int64 => Value::Int64(0),
        Kind::Float32 => Value::Float32(0.0),
        Kind::Float64 => Value::Float64(0.0),
        Kind::Bytes if schema.is(logical::DECIMAL) => Value::Bytes(Bytes::from_static(&[0])),
        Kind::Bytes => Value::Bytes(Bytes::new()),
        Kind::String => Value::String(match schema.name.as_deref() {
            Some("io.debezium.time.ZonedTimestamp") => "1970-01-01T00:00:00Z".into(),
            Some("io.debezium.time.ZonedTime") => "00:00:00Z".into(),
            Some("io.debezium.time.Interval") => "P0Y0M0DT0H0M0S".into(),
            Some("io.debezium.time.IsoDate") => "1970-01-01Z".into(),
            Some("io.debezium.time.IsoTime") => "00:00:00Z".into(),
            Some("io.debezium.time.IsoTimestamp") => "1970-01-01T00:00:00Z".into(),
            Some("io.debezium.data.Json") => "{}".into(),
            Some("io.debezium.data.Uuid") => "00000000-0000-0000-0000-000000000000".into(),
            _ => Arc::from(""),
        }),
        Kind::Array(_) => Value::Array(Vec::new()),
        Kind::Map(..) => Value::Map(Vec::new()),
        Kind::Struct(_) if schema.is("io.debezium.data.VariableScaleDecimal") => {
            Value::Struct(vec![Value::Int32(0), Value::Bytes(Bytes::from_static(&[0]))])
        }
        Kind::Struct(_) if schema.is("io.debezium.data.geometry.Point") => {
            // Little-endian, a point, two coordinates.
            let wkb = Value::Bytes([[1, 1].as_slice(), &[0; 19]].concat().into());
            Value::Struct(vec![Value::Float64(0.0), Value::Float64(0.0), wkb, Value::Null])
        }
        Kind::Struct(fields) => {
            Value::Struct(fields.iter().map(|field| zero(&field.schema)).collect())
        }
    }
}

/// Writes a date as ISO 8601 does; years beyond four digits have a sign.
fn iso_date(days: i64) -> String {
    const YEAR_10000: i64 = 2_932_897;
    // With room for a time.
    let mut text = String::with_capacity(32);
    if days >= YEAR_10000 {
        text.push('+');
    }
    push_date(&mut text, days);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_zero_of_a_logical_type_is_valid() {
        let decimal = crate::decimal::variable_schema(Decimals::Precise);
        assert_eq!(Some(zero(&decimal)), crate::decimal::variable_value(Decimals::Precise, "0"));
        let iso = TimePrecision::IsoString;
        assert_eq!(zero(&iso.date_schema()), iso.date(0));
        assert_eq!(zero(&iso.time_schema(6)), iso.time(6, 0));
        assert_eq!(Some(zero(&iso.timestamp_schema(6))), iso.timestamp(6, 0));
    }

    #[test]
    fn years_beyond_four_digits_have_a_sign() {
        assert_eq!(iso_date(calendar::days(-43, 3, 15)), "-0043-03-15");
        assert_eq!(iso_date(calendar::days(20_000, 1, 1)), "+20000-01-01");
        assert_eq!(iso_date(calendar::days(10_000, 1, 1)), "+10000-01-01");
        assert_eq!(iso_date(calendar::days(9_999, 12, 31)), "9999-12-31");
    }
}
