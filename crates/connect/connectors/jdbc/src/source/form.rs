//! What the columns of a result hold, and how their texts become values.

use connector::{Decimal, Kind, Schema, Value, logical};
use connector_io::logical::time::{self, MICROSECOND, MILLISECOND};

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
    /// MySQL's `TIMESTAMP`, which sessions read in UTC.
    UtcTimestamp,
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
            ColumnFormat::Timestamp | ColumnFormat::UtcTimestamp => {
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
                let number = text.parse::<Decimal>().ok()?;
                let number =
                    if number.scale() == scale { number } else { number.with_scale(scale)? };
                Value::Bytes(number.to_bytes().into())
            }
            ColumnFormat::Date => {
                Value::Int32(time::days(time::parse_timestamp(text)?.0).try_into().ok()?)
            }
            // Kafka Connect has 32 bits for it, which are 596 hours; MySQL's times may be longer.
            ColumnFormat::Time => {
                Value::Int32((time::parse_time(text)?.0 / MILLISECOND).try_into().ok()?)
            }
            ColumnFormat::Timestamp | ColumnFormat::UtcTimestamp => {
                Value::Int64(self.micros(text, zone)?.div_euclid(1_000))
            }
            ColumnFormat::Number { scale: None, .. } | ColumnFormat::Text => Value::text(text),
            ColumnFormat::Hex => Value::Bytes(hex::decode(text.strip_prefix("\\x")?).ok()?.into()),
            ColumnFormat::Bytes => return None,
        })
    }

    /// Reads a timestamp or a date as microseconds since 1970.
    pub(crate) fn micros(self, text: &str, zone: &Zone) -> Option<i64> {
        // What PostgreSQL's driver for Java returns for these.
        match text {
            "infinity" => return Some(9_223_372_036_825_200_000),
            "-infinity" => return Some(-9_223_372_036_832_400_000),
            _ => {}
        }
        let (nanos, offset) = time::parse_timestamp(text)?;
        let micros = (nanos - offset.unwrap_or(0)).div_euclid(MICROSECOND).try_into().ok()?;
        let is_utc = offset.is_some() || self == ColumnFormat::UtcTimestamp;
        Some(if is_utc { micros } else { zone.instant(micros) })
    }

    /// Returns whether a value is MySQL's `0000-00-00`, which is no date.
    pub(crate) fn is_zero_date(self, bytes: &[u8]) -> bool {
        use ColumnFormat::{Date, Timestamp, UtcTimestamp};
        matches!(self, Date | Timestamp | UtcTimestamp) && bytes.starts_with(b"0000-00-00")
    }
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
        assert_eq!(read(ColumnFormat::Date, "9999-12-31"), Some(Value::Int32(2_932_896)));
        assert_eq!(read(ColumnFormat::Date, "0001-12-31 BC"), Some(Value::Int32(-719_163)));
        assert_eq!(read(ColumnFormat::Time, "23:59:59.9999"), Some(Value::Int32(86_399_999)));
        assert_eq!(read(ColumnFormat::Hex, "\\x00ff"), Some(Value::Bytes(vec![0, 255].into())));
        assert_eq!(read(ColumnFormat::Int32, "x"), None);
    }
}
