//! Types of columns: the schema of each, and how its values are read.

use std::net::{Ipv4Addr, Ipv6Addr};

use bytes::Bytes;
use connector::{Kind, Schema, SettingError, Settings, Value};
use mysql_async::Value as Raw;

use super::definition::Column;
use super::settings as s;
use super::types::Type;
use crate::decimal;
use crate::modes::{Decimals, Modes, iso_timestamp};

/// How a value becomes one of a record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ColumnFormat {
    Int16,
    Int32,
    Boolean,
    Int64,
    /// A number without a sign of so many bits. Not every server marks those in its log.
    Unsigned(u32),
    /// As an exact number.
    Unsigned64,
    Float32,
    Float64,
    /// A short number in a long form.
    Float32As64,
    Decimal(i32),
    Bit,
    /// So many bytes.
    Bits(usize),
    Text,
    Uuid,
    Inet4,
    Inet6,
    Json,
    Binary,
    /// Zeros at the end, which the log leaves out, up to this length.
    PaddedBinary(usize),
    Enum(Vec<String>),
    Set(Vec<String>),
    Date,
    Time(u32),
    DateTime(u32),
    Timestamp(u32),
    Year,
    Point,
    Geometry,
    Vector,
}

/// Where a value comes from, which changes how it looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum From {
    Log,
    Query,
}

/// What the settings say about values.
#[derive(Clone, Debug)]
pub(crate) struct ColumnFormats {
    pub(crate) modes: Modes,
    pub(crate) unsigned_precise: bool,
    /// Whether the config has chosen the type of a `BIGINT UNSIGNED`, with its range.
    pub(crate) has_unsigned_mode: bool,
    pub(crate) allows_misfits: bool,
    /// MariaDB keeps JSON as text.
    json_is_text: bool,
}

impl ColumnFormats {
    pub(crate) fn read(settings: &Settings, is_mariadb: bool) -> Result<Self, SettingError> {
        Ok(ColumnFormats {
            modes: Modes::read(settings, &s::TIMES)?,
            unsigned_precise: settings.required(&s::UNSIGNED)?.eq_ignore_ascii_case("precise"),
            has_unsigned_mode: settings.given(s::UNSIGNED.name).is_some(),
            allows_misfits: crate::fidelity::allows_misfits(settings),
            json_is_text: is_mariadb,
        })
    }

    /// Finds the format and schema of a column; `None` if its type is not supported.
    pub(crate) fn of(&self, column: &Column) -> Option<(ColumnFormat, Schema)> {
        use ColumnFormat as F;
        let (unsigned, digits) = (column.is_unsigned(), column.length.unwrap_or(0).min(6));
        let plain = |form, kind| (form, Schema::new(kind));
        let (times, binary) = (self.modes.times, self.modes.binary);
        Some(match column.kind()? {
            Type::Boolean => plain(F::Boolean, Kind::Boolean),
            Type::Integer(1) if unsigned => plain(F::Unsigned(8), Kind::Int16),
            Type::Integer(2) if unsigned => plain(F::Unsigned(16), Kind::Int32),
            Type::Integer(3) if unsigned => plain(F::Unsigned(24), Kind::Int32),
            Type::Integer(4) if unsigned => plain(F::Unsigned(32), Kind::Int64),
            Type::Integer(1 | 2) => plain(F::Int16, Kind::Int16),
            Type::Integer(3 | 4) => plain(F::Int32, Kind::Int32),
            Type::Integer(_) if unsigned && self.unsigned_precise => {
                (F::Unsigned64, decimal::schema(Decimals::Precise, Some(20), 0))
            }
            Type::Integer(_) => plain(F::Int64, Kind::Int64),
            Type::Float if column.scale.is_none() => plain(F::Float32, Kind::Float32),
            Type::Float => plain(F::Float32As64, Kind::Float64),
            Type::Double => plain(F::Float64, Kind::Float64),
            Type::Decimal => {
                let (precision, scale) = column.decimal();
                let schema = decimal::schema(self.modes.decimals, Some(precision), scale as i32);
                (F::Decimal(scale as i32), schema)
            }
            Type::Bit => bits(column.length.unwrap_or(1).max(1)),
            Type::Date => (F::Date, times.date_schema()),
            Type::Time => (F::Time(digits), times.time_schema(digits)),
            Type::DateTime => (F::DateTime(digits), times.timestamp_schema(digits)),
            Type::Timestamp => {
                (F::Timestamp(digits), logical(Kind::String, "io.debezium.time.ZonedTimestamp"))
            }
            Type::Year => (F::Year, logical(Kind::Int32, "io.debezium.time.Year")),
            Type::Char | Type::VarChar | Type::Text => plain(F::Text, Kind::String),
            Type::Json if self.json_is_text => {
                (F::Text, logical(Kind::String, "io.debezium.data.Json"))
            }
            Type::Json => (F::Json, logical(Kind::String, "io.debezium.data.Json")),
            Type::Uuid => plain(F::Uuid, Kind::String),
            Type::Inet4 => plain(F::Inet4, Kind::String),
            Type::Inet6 => plain(F::Inet6, Kind::String),
            Type::Binary => (F::PaddedBinary(column.length.unwrap_or(1) as usize), binary.schema()),
            Type::VarBinary | Type::Blob => (F::Binary, binary.schema()),
            Type::Enum => (F::Enum(column.words.clone()), labeled(column, "io.debezium.data.Enum")),
            Type::Set => {
                (F::Set(column.words.clone()), labeled(column, "io.debezium.data.EnumSet"))
            }
            Type::Vector => {
                let items = Kind::Array(Schema::new(Kind::Float32).into());
                (F::Vector, logical(items, "io.debezium.data.FloatVector"))
            }
            Type::Point => geometry(F::Point),
            Type::Geometry => geometry(F::Geometry),
        })
    }

    /// Reads a value. `Ok(None)` is a date that does not exist, such as `0000-00-00`.
    pub(crate) fn value(
        &self,
        form: &ColumnFormat,
        raw: &Raw,
        from: From,
    ) -> Result<Option<Value>, ()> {
        let modes = &self.modes;
        let read = match form {
            ColumnFormat::Int16 => integer(raw).and_then(|n| n.try_into().ok()).map(Value::Int16),
            ColumnFormat::Int32 => integer(raw).and_then(|n| n.try_into().ok()).map(Value::Int32),
            ColumnFormat::Boolean => integer(raw).map(|number| Value::Boolean(number != 0)),
            // Large unsigned numbers wrap, as the setting `long` says.
            ColumnFormat::Int64 => integer(raw).map(|number| Value::Int64(number as i64)),
            ColumnFormat::Unsigned(bits) => integer(raw).map(|number| unsigned(number, *bits)),
            ColumnFormat::Unsigned64 => integer(raw).map(|number| {
                let number = if number < 0 { number + (1 << 64) } else { number };
                Value::Bytes(decimal::of_i128(number))
            }),
            ColumnFormat::Float32 => double(raw).map(|number| Value::Float32(number as f32)),
            ColumnFormat::Float64 => double(raw).map(Value::Float64),
            ColumnFormat::Float32As64 => {
                double(raw).map(|number| Value::Float64(f64::from(number as f32)))
            }
            ColumnFormat::Decimal(scale) => text(raw)
                .and_then(|text| decimal::value(modes.decimals, without_zerofill(&text), *scale)),
            ColumnFormat::Bit => {
                bytes(raw).map(|bits| Value::Boolean(bits.iter().any(|byte| *byte != 0)))
            }
            ColumnFormat::Bits(length) => bytes(raw).map(|bits| {
                let mut bits: Vec<u8> = bits.iter().rev().copied().collect();
                bits.resize(*length, 0);
                Value::Bytes(bits.into())
            }),
            ColumnFormat::Uuid | ColumnFormat::Inet4 | ColumnFormat::Inet6 if from == From::Log => {
                bytes(raw).and_then(|bytes| fixed_binary(form, bytes)).map(Value::text)
            }
            ColumnFormat::Text | ColumnFormat::Uuid | ColumnFormat::Inet4 | ColumnFormat::Inet6 => {
                bytes(raw).and_then(|bytes| std::str::from_utf8(bytes).ok()).map(Value::text)
            }
            ColumnFormat::Json => text(raw).map(|text| Value::text(compact(&text))),
            ColumnFormat::Binary => {
                bytes(raw).map(|b| modes.binary.value(Bytes::copy_from_slice(b)))
            }
            ColumnFormat::PaddedBinary(length) => bytes(raw).map(|bytes| {
                let mut bytes = bytes.to_vec();
                bytes.resize((*length).max(bytes.len()), 0);
                modes.binary.value(bytes.into())
            }),
            ColumnFormat::Enum(words) => chosen(words, raw).map(Value::text),
            ColumnFormat::Set(words) => set(words, raw).map(Value::text),
            ColumnFormat::Date | ColumnFormat::DateTime(_) | ColumnFormat::Timestamp(_) => {
                return self.moment(form, raw);
            }
            ColumnFormat::Time(digits) => time(raw).and_then(|micros| self.time(*digits, micros)),
            ColumnFormat::Year => integer(raw).and_then(|n| n.try_into().ok()).map(Value::Int32),
            ColumnFormat::Point | ColumnFormat::Geometry => {
                bytes(raw).and_then(|bytes| shape(form, bytes))
            }
            ColumnFormat::Vector => bytes(raw).map(|bytes| {
                let numbers = bytes.as_chunks::<4>().0.iter();
                Value::Array(numbers.map(|b| Value::Float32(f32::from_le_bytes(*b))).collect())
            }),
        };
        read.map(Some).ok_or(())
    }

    /// Returns `None` if `time.precision.mode` cannot represent a negative or long TIME.
    fn time(&self, digits: u32, micros: i64) -> Option<Value> {
        match self.modes.times.time(digits, micros) {
            Value::Int32(millis) if i64::from(millis) != micros / 1000 => None,
            Value::String(_) if micros < 0 => None,
            value => Some(value),
        }
    }

    fn moment(&self, form: &ColumnFormat, raw: &Raw) -> Result<Option<Value>, ()> {
        let Some((days, of_day)) = date_time(raw).ok_or(())? else { return Ok(None) };
        let micros = days * 86_400_000_000 + of_day;
        let times = self.modes.times;
        Ok(Some(match form {
            ColumnFormat::Date => times.date(days),
            ColumnFormat::DateTime(digits) => times.timestamp(*digits, micros).ok_or(())?,
            ColumnFormat::Timestamp(digits) => Value::text(iso_timestamp(micros, Some(*digits))),
            _ => return Err(()),
        }))
    }
}

fn logical(kind: Kind, name: &str) -> Schema {
    Schema::new(kind).named(name).version(1)
}

fn bits(length: u32) -> (ColumnFormat, Schema) {
    if length == 1 {
        return (ColumnFormat::Bit, Schema::new(Kind::Boolean));
    }
    let schema = logical(Kind::Bytes, "io.debezium.data.Bits");
    let form = ColumnFormat::Bits((length as usize).div_ceil(8));
    (form, schema.parameter("length", length.to_string()))
}

fn labeled(column: &Column, name: &str) -> Schema {
    let allowed = column.words.iter().map(|word| word.replace(',', "\\,"));
    logical(Kind::String, name).parameter("allowed", allowed.collect::<Vec<_>>().join(","))
}

fn geometry(form: ColumnFormat) -> (ColumnFormat, Schema) {
    let system = ("srid", Schema::new(Kind::Int32).optional());
    let (mut schema, name, doc) = if form == ColumnFormat::Point {
        let (number, wkb) = (|| Schema::new(Kind::Float64), Schema::new(Kind::Bytes).optional());
        let fields = [("x", number()), ("y", number()), ("wkb", wkb), system];
        (Schema::of_fields(fields), "Point", "Geometry (POINT)")
    } else {
        (Schema::of_fields([("wkb", Schema::new(Kind::Bytes)), system]), "Geometry", "Geometry")
    };
    schema.doc = Some(doc.into());
    (form, schema.named(format!("io.debezium.data.geometry.{name}")).version(1))
}

fn without_zerofill(number: &str) -> &str {
    let zeros = number.as_bytes().windows(2).take_while(|pair| pair[0] == b'0' && pair[1] != b'.');
    &number[zeros.count()..]
}

/// Prints a UUID or an IP address as MariaDB does. The binlog leaves trailing zero bytes out.
fn fixed_binary(form: &ColumnFormat, stored: &[u8]) -> Option<String> {
    let mut bytes = [0; 16];
    bytes.get_mut(..stored.len())?.copy_from_slice(stored);
    Some(match form {
        ColumnFormat::Inet4 => Ipv4Addr::new(bytes[0], bytes[1], bytes[2], bytes[3]).to_string(),
        ColumnFormat::Inet6 => inet6(Ipv6Addr::from(bytes)),
        _ => {
            let hex = hex::encode(bytes);
            [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
        }
    })
}

/// Unlike RFC 5952, MariaDB also shortens a single zero group, and prints IPv4-compatible
/// addresses with dots.
fn inet6(address: Ipv6Addr) -> String {
    let groups = address.segments();
    let run = |start: usize| groups[start..].iter().take_while(|group| **group == 0).count();
    let (length, start) =
        (0..8).rev().map(|at| (run(at), at)).max_by_key(|run| run.0).unwrap_or_default();
    let joined =
        |groups: &[u16]| groups.iter().map(|it| format!("{it:x}")).collect::<Vec<_>>().join(":");
    match (start, length, address.to_ipv4()) {
        (_, 0, _) => joined(&groups),
        (0, 6, Some(ipv4)) => format!("::{ipv4}"),
        (0, 5, Some(ipv4)) => format!("::ffff:{ipv4}"),
        _ => format!("{}::{}", joined(&groups[..start]), joined(&groups[start + length..])),
    }
}

fn bytes(raw: &Raw) -> Option<&[u8]> {
    match raw {
        Raw::Bytes(bytes) => Some(bytes),
        _ => None,
    }
}

fn text(raw: &Raw) -> Option<String> {
    match raw {
        Raw::Bytes(bytes) => std::str::from_utf8(bytes).ok().map(str::to_owned),
        Raw::Int(number) => Some(number.to_string()),
        Raw::UInt(number) => Some(number.to_string()),
        Raw::Float(number) => Some(number.to_string()),
        Raw::Double(number) => Some(number.to_string()),
        _ => None,
    }
}

/// The value of an unsigned column of so many bits, which the binlog stores as signed.
fn unsigned(number: i128, bits: u32) -> Value {
    let number = if number < 0 { number + (1 << bits) } else { number };
    match bits {
        8 => Value::Int16(number as i16),
        32 => Value::Int64(number as i64),
        _ => Value::Int32(number as i32),
    }
}

fn integer(raw: &Raw) -> Option<i128> {
    match raw {
        Raw::Int(number) => Some((*number).into()),
        Raw::UInt(number) => Some((*number).into()),
        other => text(other)?.parse().ok(),
    }
}

fn double(raw: &Raw) -> Option<f64> {
    match raw {
        Raw::Float(number) => Some((*number).into()),
        Raw::Double(number) => Some(*number),
        other => text(other)?.parse().ok(),
    }
}

/// The word of an ENUM, which the log has as a number from 1 on; 0 is the empty one.
fn chosen(words: &[String], raw: &Raw) -> Option<String> {
    match raw {
        Raw::UInt(0) => Some(String::new()),
        Raw::UInt(number) => words.get(usize::try_from(*number).ok()? - 1).cloned(),
        other => text(other),
    }
}

/// The words of a SET, which the log has as bits.
fn set(words: &[String], raw: &Raw) -> Option<String> {
    let Raw::UInt(bits) = raw else { return text(raw) };
    (64 - bits.leading_zeros() as usize <= words.len()).then_some(())?;
    let is_set = |at: usize| at < 64 && bits >> at & 1 == 1;
    let chosen = words.iter().enumerate().filter(|(at, _)| is_set(*at));
    Some(chosen.map(|(_, word)| word.as_str()).collect::<Vec<_>>().join(","))
}

/// Days since 1970 and microseconds of the day; the inner `None` is no date.
fn date_time(raw: &Raw) -> Option<Option<(i64, i64)>> {
    let parts = match raw {
        Raw::Date(year, month, day, hour, minute, second, micros) => {
            let of_day = [*hour, *minute, *second].map(i64::from);
            ([i64::from(*year), (*month).into(), (*day).into()], of_day, i64::from(*micros))
        }
        Raw::Bytes(bytes) => {
            let text = std::str::from_utf8(bytes).ok()?;
            let (date, time) = text.split_once(' ').unwrap_or((text, "0:0:0"));
            let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
            (numbers(date, '-')?, numbers(time, ':')?, fraction_micros(fraction)?)
        }
        // A TIMESTAMP of the binlog.
        Raw::Int(micros) => {
            let moment = (micros.div_euclid(86_400_000_000), micros.rem_euclid(86_400_000_000));
            return Some((*micros != 0).then_some(moment));
        }
        _ => return None,
    };
    let ([year, month, day], [hour, minute, second], micros) = parts;
    if month == 0 || day == 0 || month > 12 || day > 31 {
        return Some(None);
    }
    let days = calendar::days(year, month, day);
    // With ALLOW_INVALID_DATES, every month has 31 days.
    if day > 28 && calendar::date(days) != (year, month, day) {
        return Some(None);
    }
    let of_day = (hour * 3600 + minute * 60 + second) * 1_000_000 + micros;
    Some(Some((days, of_day)))
}

fn numbers(text: &str, separator: char) -> Option<[i64; 3]> {
    let numbers = text.split(separator).map(|part| part.parse::<u16>().ok().map(i64::from));
    numbers.collect::<Option<Vec<i64>>>()?.try_into().ok()
}

fn fraction_micros(digits: &str) -> Option<i64> {
    let digits = digits.get(..digits.len().min(6))?;
    if digits.is_empty() {
        return Some(0);
    }
    Some(digits.parse::<i64>().ok()? * 10i64.pow(6 - digits.len() as u32))
}

/// Microseconds; more than a day and less than nothing are possible.
fn time(raw: &Raw) -> Option<i64> {
    if let Raw::Int(micros) = raw {
        return Some(*micros);
    }
    let text = text(raw)?;
    let (negative, rest) = text.strip_prefix('-').map_or((false, &*text), |rest| (true, rest));
    let (time, fraction) = rest.split_once('.').unwrap_or((rest, ""));
    let ([hours, minutes, seconds], micros) = (numbers(time, ':')?, fraction_micros(fraction)?);
    let total = (hours * 3600 + minutes * 60 + seconds) * 1_000_000 + micros;
    Some(if negative { -total } else { total })
}

/// Reads a shape: four bytes with its reference system, then the form that all programs know.
fn shape(form: &ColumnFormat, bytes: &[u8]) -> Option<Value> {
    let (system, wkb) = bytes.split_first_chunk::<4>()?;
    let system = match i32::from_le_bytes(*system) {
        0 => Value::Null,
        system => Value::Int32(system),
    };
    let shape = Value::Bytes(Bytes::copy_from_slice(wkb));
    if *form == ColumnFormat::Geometry {
        return Some(Value::Struct(vec![shape, system]));
    }
    let number = |at: usize| wkb.get(at..at + 8)?.try_into().ok().map(f64::from_le_bytes);
    Some(Value::Struct(vec![
        Value::Float64(number(5)?),
        Value::Float64(number(13)?),
        shape,
        system,
    ]))
}

/// Leaves blanks out of JSON, outside its texts.
fn compact(json: &str) -> String {
    let (mut compact, mut in_text, mut escaped) = (String::with_capacity(json.len()), false, false);
    for character in json.chars() {
        if in_text || !character.is_ascii_whitespace() {
            compact.push(character);
        }
        if escaped {
            escaped = false;
        } else if character == '\\' {
            escaped = in_text;
        } else if character == '"' {
            in_text = !in_text;
        }
    }
    compact
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_that_do_not_exist_are_none() {
        let raw = |text: &str| Raw::Bytes(text.into());
        assert_eq!(date_time(&raw("2020-01-02 03:04:05.5")), Some(Some((18_263, 11_045_500_000))));
        assert_eq!(date_time(&raw("0000-00-00")), Some(None));
        assert_eq!(date_time(&raw("2026-02-31")), Some(None));
        assert_eq!(date_time(&Raw::Date(2020, 0, 15, 0, 0, 0, 0)), Some(None));
        assert_eq!(date_time(&Raw::Int(86_401_000_005)), Some(Some((1, 1_000_005))));
        assert_eq!(time(&raw("-838:59:59")), Some(-3_020_399_000_000));
    }

    #[test]
    fn a_time_that_does_not_fit_the_mode_is_rejected() {
        let settings = Settings::from_iter([("time.precision.mode", "connect")]);
        let forms = ColumnFormats::read(&settings, false).expect("valid settings");
        assert_eq!(forms.time(0, 86_399_000_000), Some(Value::Int32(86_399_000)));
        assert_eq!(forms.time(0, 3_020_399_000_000), None);
    }

    #[test]
    fn addresses_are_printed_as_mariadb_does() {
        assert_eq!(fixed_binary(&ColumnFormat::Inet4, &[10, 1]).as_deref(), Some("10.1.0.0"));
        for text in ["::", "::1", "::1.2.3.4", "::ffff:1.2.3.4", "1::3:4:5:6:7:8", "1::4:0:0:7:8"] {
            assert_eq!(inet6(text.parse().expect("an address")), text);
        }
    }

    #[test]
    fn words_come_from_numbers_and_bits() {
        let words = ["a", "b", "c"].map(str::to_owned);
        assert_eq!(chosen(&words, &Raw::UInt(2)).as_deref(), Some("b"));
        assert_eq!(chosen(&words, &Raw::UInt(4)), None);
        assert_eq!(set(&words, &Raw::UInt(5)).as_deref(), Some("a,c"));
        assert_eq!(set(&words, &Raw::UInt(8)), None);
        assert_eq!(compact(r#"{"a b": [1, "x \" y"]}"#), r#"{"a b":[1,"x \" y"]}"#);
    }
}
