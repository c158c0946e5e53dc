//! Types of columns: the schema of each, and how its values are read.

use bytes::Bytes;
use connector::{Kind, Schema, SettingError, Settings, Value};
use mysql_async::Value as Raw;

use super::charset;
use super::definition::Column;
use super::settings as s;
use crate::decimal;
use crate::modes::{Decimals, Modes, iso_timestamp};

/// How a value becomes one of a record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ColumnFormat {
    Int16,
    Int32,
    /// Of 24 bits. `mysql_common` reads the smallest one as a positive number.
    Int24,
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
    /// In this character set.
    Text(Option<String>),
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
    unsigned_precise: bool,
    /// MariaDB keeps JSON as text.
    json_is_text: bool,
}

impl ColumnFormats {
    pub(crate) fn read(settings: &Settings, is_mariadb: bool) -> Result<Self, SettingError> {
        Ok(ColumnFormats {
            modes: Modes::read(settings, &s::TIMES)?,
            unsigned_precise: settings.required(&s::UNSIGNED)?.eq_ignore_ascii_case("precise"),
            json_is_text: is_mariadb,
        })
    }

    /// Finds the form of a column; `None` leaves the column out.
    pub(crate) fn of(&self, column: &Column) -> Option<(ColumnFormat, Schema)> {
        let mut words = column.type_name.split(' ');
        let name = words.next().unwrap_or_default();
        let unsigned = words.any(|word| word == "UNSIGNED") || name == "SERIAL";
        let digits = column.length.unwrap_or(0).min(6);
        let plain = |form, kind| Some((form, Schema::new(kind)));
        let times = self.modes.times;
        match name {
            "TINYINT" | "INT1" if unsigned => plain(ColumnFormat::Unsigned(8), Kind::Int16),
            "TINYINT" | "INT1" | "BOOL" | "BOOLEAN" => plain(ColumnFormat::Int16, Kind::Int16),
            "SMALLINT" | "INT2" if unsigned => plain(ColumnFormat::Unsigned(16), Kind::Int32),
            "SMALLINT" | "INT2" => plain(ColumnFormat::Int16, Kind::Int16),
            "MEDIUMINT" | "INT3" | "MIDDLEINT" if unsigned => {
                plain(ColumnFormat::Unsigned(24), Kind::Int32)
            }
            "MEDIUMINT" | "INT3" | "MIDDLEINT" => plain(ColumnFormat::Int24, Kind::Int32),
            "INT" | "INTEGER" | "INT4" if unsigned => {
                plain(ColumnFormat::Unsigned(32), Kind::Int64)
            }
            "INT" | "INTEGER" | "INT4" => plain(ColumnFormat::Int32, Kind::Int32),
            "BIGINT" | "INT8" | "SERIAL" if unsigned && self.unsigned_precise => {
                let schema = decimal::schema(Decimals::Precise, Some(20), 0);
                Some((ColumnFormat::Unsigned64, schema))
            }
            "BIGINT" | "INT8" | "SERIAL" => plain(ColumnFormat::Int64, Kind::Int64),
            "FLOAT" if column.scale.is_none() && column.length.unwrap_or(0) <= 24 => {
                plain(ColumnFormat::Float32, Kind::Float32)
            }
            "FLOAT" => plain(ColumnFormat::Float32As64, Kind::Float64),
            "DOUBLE" | "REAL" => plain(ColumnFormat::Float64, Kind::Float64),
            "DECIMAL" | "DEC" | "NUMERIC" | "FIXED" => {
                let (precision, scale) = (column.length.unwrap_or(10), column.scale.unwrap_or(0));
                let schema = decimal::schema(self.modes.decimals, Some(precision), scale as i32);
                Some((ColumnFormat::Decimal(scale as i32), schema))
            }
            "BIT" => Some(bits(column.length.unwrap_or(1))),
            "DATE" => Some((ColumnFormat::Date, times.date_schema())),
            "TIME" => Some((ColumnFormat::Time(digits), times.time_schema(digits))),
            "DATETIME" => Some((ColumnFormat::DateTime(digits), times.timestamp_schema(digits))),
            "TIMESTAMP" => {
                let schema = logical(Kind::String, "io.debezium.time.ZonedTimestamp");
                Some((ColumnFormat::Timestamp(digits), schema))
            }
            "YEAR" => Some((ColumnFormat::Year, logical(Kind::Int32, "io.debezium.time.Year"))),
            _ => self.of_text(name, column),
        }
    }

    fn of_text(&self, name: &str, column: &Column) -> Option<(ColumnFormat, Schema)> {
        let charset = || column.charset.clone();
        Some(match name {
            "CHAR" | "VARCHAR" | "TINYTEXT" | "TEXT" | "MEDIUMTEXT" | "LONGTEXT" => {
                match column.charset.as_deref() {
                    Some("binary") => (ColumnFormat::Binary, self.modes.binary.schema()),
                    _ => (ColumnFormat::Text(charset()), Schema::new(Kind::String)),
                }
            }
            "JSON" if self.json_is_text => (ColumnFormat::Text(None), Schema::new(Kind::String)),
            "JSON" => (ColumnFormat::Json, logical(Kind::String, "io.debezium.data.Json")),
            // MariaDB's own; they are short texts.
            "UUID" | "INET4" | "INET6" => (ColumnFormat::Text(None), Schema::new(Kind::String)),
            "BINARY" => {
                let length = column.length.unwrap_or(1) as usize;
                (ColumnFormat::PaddedBinary(length), self.modes.binary.schema())
            }
            "VARBINARY" | "TINYBLOB" | "BLOB" | "MEDIUMBLOB" | "LONGBLOB" => {
                (ColumnFormat::Binary, self.modes.binary.schema())
            }
            "ENUM" | "SET" => {
                let words = column.words.clone();
                let allowed = words.iter().map(|word| word.replace(',', "\\,"));
                let allowed = allowed.collect::<Vec<_>>().join(",");
                let (form, name) = match name {
                    "ENUM" => (ColumnFormat::Enum(words), "io.debezium.data.Enum"),
                    _ => (ColumnFormat::Set(words), "io.debezium.data.EnumSet"),
                };
                (form, logical(Kind::String, name).parameter("allowed", allowed))
            }
            "VECTOR" => {
                let items = Kind::Array(Schema::new(Kind::Float32).into());
                (ColumnFormat::Vector, logical(items, "io.debezium.data.FloatVector"))
            }
            _ => return geometry(name),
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
            ColumnFormat::Int24 => integer(raw).map(|number| {
                let number = if number > 0x7f_ffff { number - (1 << 24) } else { number };
                Value::Int32(number as i32)
            }),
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
            ColumnFormat::Decimal(scale) => {
                text(raw).and_then(|text| decimal::value(modes.decimals, &text, *scale))
            }
            ColumnFormat::Bit => {
                bytes(raw).map(|bits| Value::Boolean(bits.iter().any(|byte| *byte != 0)))
            }
            ColumnFormat::Bits(length) => bytes(raw).map(|bits| {
                let mut bits: Vec<u8> = bits.iter().rev().copied().collect();
                bits.resize(*length, 0);
                Value::Bytes(bits.into())
            }),
            ColumnFormat::Text(charset) => bytes(raw).and_then(|bytes| match from {
                From::Query => Some(Value::text(std::str::from_utf8(bytes).ok()?)),
                From::Log => charset::decode(charset.as_deref(), bytes).map(Value::text),
            }),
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
            ColumnFormat::Set(words) => set(words, raw, from).map(Value::text),
            ColumnFormat::Date | ColumnFormat::DateTime(_) | ColumnFormat::Timestamp(_) => {
                return self.moment(form, raw);
            }
            ColumnFormat::Time(digits) => time(raw).map(|micros| modes.times.time(*digits, micros)),
            ColumnFormat::Year => integer(raw).and_then(|year| year.try_into().ok()).map(|year| {
                // The log counts from 1900, where the year 0000 lies.
                Value::Int32(if year == 1900 { 0 } else { year })
            }),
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

    fn moment(&self, form: &ColumnFormat, raw: &Raw) -> Result<Option<Value>, ()> {
        let Some((days, of_day)) = date_time(raw).ok_or(())? else { return Ok(None) };
        let micros = days * 86_400_000_000 + of_day;
        let times = self.modes.times;
        Ok(Some(match form {
            ColumnFormat::Date => times.date(days),
            ColumnFormat::DateTime(digits) => times.timestamp(*digits, micros),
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

fn geometry(name: &str) -> Option<(ColumnFormat, Schema)> {
    let system = || Schema::new(Kind::Int32).optional();
    let (form, mut schema, name, doc) = match name {
        "POINT" => {
            let number = || Schema::new(Kind::Float64);
            let wkb = Schema::new(Kind::Bytes).optional();
            let fields = [("x", number()), ("y", number()), ("wkb", wkb), ("srid", system())];
            (ColumnFormat::Point, Schema::of_fields(fields), "Point", "Geometry (POINT)")
        }
        "GEOMETRY" | "LINESTRING" | "POLYGON" | "MULTIPOINT" | "MULTILINESTRING"
        | "MULTIPOLYGON" | "GEOMETRYCOLLECTION" | "GEOMCOLLECTION" => {
            let fields = [("wkb", Schema::new(Kind::Bytes)), ("srid", system())];
            (ColumnFormat::Geometry, Schema::of_fields(fields), "Geometry", "Geometry")
        }
        _ => return None,
    };
    schema.doc = Some(doc.into());
    Some((form, schema.named(format!("io.debezium.data.geometry.{name}")).version(1)))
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
        Raw::Int(0) => Some(String::new()),
        Raw::Int(number) => words.get(usize::try_from(*number).ok()? - 1).cloned(),
        other => text(other),
    }
}

/// The words of a SET, which the log has as bits.
fn set(words: &[String], raw: &Raw, from: From) -> Option<String> {
    if from == From::Query {
        return text(raw);
    }
    let bits = bytes(raw)?;
    let is_set = |at: usize| bits.get(at / 8).is_some_and(|byte| byte >> (at % 8) & 1 == 1);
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
            if !text.contains('-') {
                // A timestamp of the log: seconds since 1970, 0 for none.
                let (seconds, micros) = text.split_once('.').unwrap_or((text, "0"));
                let seconds: i64 = seconds.parse().ok()?;
                let moment = (seconds.div_euclid(86_400), seconds.rem_euclid(86_400) * 1_000_000);
                let moment = (moment.0, moment.1 + micros.parse::<i64>().ok()?);
                return Some((moment != (0, 0)).then_some(moment));
            }
            let (date, time) = text.split_once(' ').unwrap_or((text, "0:0:0"));
            let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
            (numbers(date, '-')?, numbers(time, ':')?, fraction_micros(fraction)?)
        }
        Raw::Int(seconds) => {
            let moment = (seconds.div_euclid(86_400), seconds.rem_euclid(86_400) * 1_000_000);
            return Some((*seconds != 0).then_some(moment));
        }
        _ => return None,
    };
    let ([year, month, day], [hour, minute, second], micros) = parts;
    if month == 0 || day == 0 || month > 12 || day > 31 {
        return Some(None);
    }
    let of_day = (hour * 3600 + minute * 60 + second) * 1_000_000 + micros;
    Some(Some((calendar::days(year, month, day), of_day)))
}

fn numbers(text: &str, separator: char) -> Option<[i64; 3]> {
    let numbers = text.split(separator).map(|part| part.parse().ok());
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
    let (negative, hours, minutes, seconds, micros) = match raw {
        Raw::Time(negative, days, hours, minutes, seconds, micros) => (
            *negative,
            i64::from(*days) * 24 + i64::from(*hours),
            i64::from(*minutes),
            i64::from(*seconds),
            i64::from(*micros),
        ),
        other => {
            let text = text(other)?;
            let (negative, rest) = text.strip_prefix('-').map_or((false, &*text), |t| (true, t));
            let (time, fraction) = rest.split_once('.').unwrap_or((rest, ""));
            let [hours, minutes, seconds] = numbers(time, ':')?;
            (negative, hours, minutes, seconds, fraction_micros(fraction)?)
        }
    };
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
        assert_eq!(date_time(&Raw::Date(2020, 0, 15, 0, 0, 0, 0)), Some(None));
        assert_eq!(date_time(&raw("86401.000005")), Some(Some((1, 1_000_005))));
        assert_eq!(time(&raw("-838:59:59")), Some(-3_020_399_000_000));
        assert_eq!(time(&Raw::Time(true, 34, 22, 59, 59, 0)), Some(-3_020_399_000_000));
    }

    #[test]
    fn words_come_from_numbers_and_bits() {
        let words = ["a", "b", "c"].map(str::to_owned);
        assert_eq!(chosen(&words, &Raw::Int(2)).as_deref(), Some("b"));
        assert_eq!(chosen(&words, &Raw::Int(4)), None);
        assert_eq!(set(&words, &Raw::Bytes(vec![5]), From::Log).as_deref(), Some("a,c"));
        assert_eq!(compact(r#"{"a b": [1, "x \" y"]}"#), r#"{"a b":[1,"x \" y"]}"#);
    }
}
