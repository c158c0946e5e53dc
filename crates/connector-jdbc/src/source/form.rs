//! What the columns of a result hold, and how their texts become values.

use connector::{Decimal, Kind, Schema, Value, logical};
use jiff::civil::{DateTime, Time};

use crate::zone::Zone;

/// What is in a column. Databases give their values as text, whatever the type is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnFormat {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    /// Exact numbers; `None` if each may have as many digits after the point as it likes.
    Number {
        precision: u32,
        scale: Option<i32>,
    },
    Date,
    Time,
    /// Without a zone, or with the difference to UTC behind it.
    Timestamp,
    Text,
    Bytes,
    /// Bytes as PostgreSQL writes them: `\x` and hexadecimal digits.
    Hex,
}

/// Which types exact numbers get, as `numeric.mapping` says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Numbers {
    None,
    PrecisionOnly,
    BestFit,
    BestFitEagerDouble,
}

/// A column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResultColumn {
    pub(crate) name: String,
    pub(crate) form: ColumnFormat,
    pub(crate) optional: bool,
    /// Whether the database counts it up by itself.
    pub(crate) counts: bool,
}

impl ColumnFormat {
    /// Chooses the type of an exact number.
    pub(crate) fn fitting(self, numbers: Numbers) -> Self {
        let ColumnFormat::Number { precision, scale } = self else { return self };
        let whole = match precision {
            0 | 19.. => None,
            10.. => Some(ColumnFormat::Int64),
            5.. => Some(ColumnFormat::Int32),
            3.. => Some(ColumnFormat::Int16),
            1.. => Some(ColumnFormat::Int8),
        };
        match (numbers, scale) {
            (Numbers::None, _) => self,
            (_, Some(..=0)) => whole.unwrap_or(self),
            (Numbers::BestFit, _) if whole.is_some() => ColumnFormat::Float64,
            (Numbers::BestFitEagerDouble, _) => ColumnFormat::Float64,
            _ => self,
        }
    }

    pub(crate) fn schema(self) -> Schema {
        Schema::new(match self {
            ColumnFormat::Boolean => Kind::Boolean,
            ColumnFormat::Int8 => Kind::Int8,
            ColumnFormat::Int16 => Kind::Int16,
            ColumnFormat::Int32 => Kind::Int32,
            ColumnFormat::Int64 => Kind::Int64,
            ColumnFormat::Float32 => Kind::Float32,
            ColumnFormat::Float64 => Kind::Float64,
            ColumnFormat::Number { scale: Some(scale), .. } => {
                let schema = Schema::new(Kind::Bytes).named(logical::DECIMAL).version(1);
                return schema.parameter("scale", scale.to_string());
            }
            ColumnFormat::Date => return Schema::new(Kind::Int32).named(logical::DATE).version(1),
            ColumnFormat::Time => return Schema::new(Kind::Int32).named(logical::TIME).version(1),
            ColumnFormat::Timestamp => {
                return Schema::new(Kind::Int64).named(logical::TIMESTAMP).version(1);
            }
            // A schema has one scale for all numbers, and none may lose digits.
            ColumnFormat::Number { scale: None, .. } | ColumnFormat::Text => Kind::String,
            ColumnFormat::Bytes | ColumnFormat::Hex => Kind::Bytes,
        })
    }

    /// Reads a value. `None` if it is none of this form.
    pub(crate) fn value(self, bytes: &[u8], zone: &Zone) -> Option<Value> {
        if self == ColumnFormat::Bytes {
            return Some(Value::Bytes(bytes.to_vec().into()));
        }
        let text = std::str::from_utf8(bytes).ok()?;
        Some(match self {
            ColumnFormat::Boolean => Value::Boolean(match text {
                "t" | "true" | "TRUE" | "1" => true,
                "f" | "false" | "FALSE" | "0" => false,
                _ => return None,
            }),
            ColumnFormat::Int8 => Value::Int8(text.parse().ok()?),
            ColumnFormat::Int16 => Value::Int16(text.parse().ok()?),
            ColumnFormat::Int32 => Value::Int32(text.parse().ok()?),
            ColumnFormat::Int64 => Value::Int64(text.parse().ok()?),
            ColumnFormat::Float32 => Value::Float32(text.parse().ok()?),
            ColumnFormat::Float64 => Value::Float64(text.parse().ok()?),
            ColumnFormat::Number { scale: Some(scale), .. } => {
                let number = text.parse::<Decimal>().ok()?.with_scale(scale)?;
                Value::Bytes(number.to_bytes().into())
            }
            ColumnFormat::Date => {
                let days = micros(text.get(..10)?, &Zone::utc())?.div_euclid(86_400_000_000);
                Value::Int32(i32::try_from(days).ok()?)
            }
            ColumnFormat::Time => Value::Int32(time(text)?),
            ColumnFormat::Timestamp => Value::Int64(micros(text, zone)?.div_euclid(1_000)),
            ColumnFormat::Number { scale: None, .. } | ColumnFormat::Text => Value::text(text),
            ColumnFormat::Hex => Value::Bytes(hex(text.strip_prefix("\\x")?)?.into()),
            ColumnFormat::Bytes => return None,
        })
    }
}

/// Microseconds since 1970 of `2020-01-02 03:04:05.678901`, of a date alone, or of either with a
/// difference to UTC such as `+05:30` behind it.
pub(crate) fn micros(text: &str, zone: &Zone) -> Option<i64> {
    // What databases write for the first and the last moment, as their drivers for Java read it.
    match text {
        "infinity" => return Some(9_223_372_036_825_200_000),
        "-infinity" => return Some(-9_223_372_036_832_400_000),
        _ if text.starts_with("0000-00-00") => return Some(0),
        _ => {}
    }
    let text = text.trim_end_matches('Z');
    let sign = text.get(10..)?.rfind(['+', '-']).map(|at| at + 10);
    let (local, offset) = text.split_at(sign.unwrap_or(text.len()));
    let at: DateTime = match local.len() {
        10 => local.parse::<jiff::civil::Date>().ok()?.to_datetime(Time::midnight()),
        _ => local.parse().ok()?,
    };
    if offset.is_empty() {
        return zone.instant(at);
    }
    let mut parts = offset[1..].split(':').map(|part| part.parse::<i64>().ok());
    let mut next = || parts.next().unwrap_or(Some(0));
    let seconds = next()? * 3_600 + next()? * 60 + next()?;
    let seconds = if offset.starts_with('-') { -seconds } else { seconds };
    Some(Zone::utc().instant(at)? - seconds * 1_000_000)
}

/// Milliseconds since midnight. MySQL's times may be longer than a day, or negative.
fn time(text: &str) -> Option<i32> {
    let (sign, text) = text.strip_prefix('-').map_or((1_i64, text), |rest| (-1, rest));
    let mut parts = text.splitn(3, ':');
    let hours: i64 = parts.next()?.parse().ok()?;
    let minutes: i64 = parts.next()?.parse().ok()?;
    let seconds: f64 = parts.next().unwrap_or("0").parse().ok()?;
    if !(0..=838).contains(&hours)
        || !(0..60).contains(&minutes)
        || !(0.0..=60.0).contains(&seconds)
    {
        return None;
    }
    // Less than a minute.
    #[allow(clippy::cast_possible_truncation)]
    let ms = hours * 3_600_000 + minutes * 60_000 + (seconds * 1_000.0).round() as i64;
    // Kafka Connect has 32 bits for it, which are 596 hours.
    i32::try_from(sign * ms).ok()
}

fn hex(digits: &str) -> Option<Vec<u8>> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let pair = |pair: &[u8]| u8::try_from(digit(pair[0])? * 16 + digit(*pair.get(1)?)?).ok();
    digits.as_bytes().chunks(2).map(pair).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_numbers_get_the_type_that_the_settings_want() {
        let number = |precision, scale| ColumnFormat::Number { precision, scale: Some(scale) };
        assert_eq!(number(5, 0).fitting(Numbers::None), number(5, 0));
        assert_eq!(number(5, 0).fitting(Numbers::PrecisionOnly), ColumnFormat::Int32);
        assert_eq!(number(5, 2).fitting(Numbers::PrecisionOnly), number(5, 2));
        assert_eq!(number(18, 0).fitting(Numbers::BestFit), ColumnFormat::Int64);
        assert_eq!(number(9, 2).fitting(Numbers::BestFit), ColumnFormat::Float64);
        assert_eq!(number(30, 2).fitting(Numbers::BestFit), number(30, 2));
        assert_eq!(number(30, 2).fitting(Numbers::BestFitEagerDouble), ColumnFormat::Float64);
    }

    #[test]
    fn texts_become_values() {
        let utc = Zone::utc();
        let read = |form: ColumnFormat, text: &str| form.value(text.as_bytes(), &utc);
        let cents = ColumnFormat::Number { precision: 5, scale: Some(2) };
        assert_eq!(read(cents, "1.5"), Some(Value::Bytes(vec![0, 150].into())));
        assert_eq!(read(cents, "1.555"), None);
        assert_eq!(read(ColumnFormat::Date, "1970-01-03"), Some(Value::Int32(2)));
        assert_eq!(read(ColumnFormat::Time, "00:00:01.5"), Some(Value::Int32(1_500)));
        assert_eq!(read(ColumnFormat::Time, "-01:00:00"), Some(Value::Int32(-3_600_000)));
        assert_eq!(read(ColumnFormat::Time, "800:00:00"), None);
        assert_eq!(
            read(ColumnFormat::Timestamp, "1970-01-01 00:00:01.5"),
            Some(Value::Int64(1_500))
        );
        assert_eq!(
            read(ColumnFormat::Timestamp, "1970-01-01 05:30:01+05:30"),
            Some(Value::Int64(1_000))
        );
        assert_eq!(
            read(ColumnFormat::Timestamp, "1969-12-31 23:00:01-01"),
            Some(Value::Int64(1_000))
        );
        assert_eq!(read(ColumnFormat::Timestamp, "soon"), None);
        assert_eq!(read(ColumnFormat::Hex, "\\x00ff"), Some(Value::Bytes(vec![0, 255].into())));
        assert_eq!(read(ColumnFormat::Int32, "x"), None);
    }
}
