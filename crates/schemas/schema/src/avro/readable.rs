//! Values of logical types in [`Style::Readable`](crate::Style::Readable).

use super::logical::{self, Logical};
use super::{Kind, Type};
use crate::decimal::Decimal;
use crate::framing::with_avro_length;
use crate::protobuf::binary::{from_zigzag, number, write_number, zigzag};
use crate::typed::Datum;
use crate::{time, uuid};

const NANOS: i64 = 1_000_000_000;
const DURATION_FIELDS: [&str; 3] = ["months", "days", "milliseconds"];

/// What the number, the bytes or the string of a type mean.
#[derive(Clone, Copy, Debug)]
pub(super) enum Meaning {
    Decimal { precision: i64, scale: i64 },
    BigDecimal,
    Date,
    Time { per_second: i64 },
    Timestamp { per_second: i64, is_utc: bool },
    Uuid,
    Duration,
}

impl Meaning {
    /// The meaning of a logical type, or of one of Debezium's temporal types.
    pub(super) fn of(of: &Type) -> Option<Self> {
        let name = match logical::of(of) {
            Some(Logical::Decimal { precision, scale }) => {
                return Some(Meaning::Decimal { precision, scale });
            }
            Some(Logical::Other(name)) => name,
            None => debezium(of)?,
        };
        let per_second = match name.rsplit('-').next() {
            Some("millis") => 1_000,
            Some("micros") => 1_000_000,
            _ => NANOS,
        };
        Some(match name {
            "big-decimal" => Meaning::BigDecimal,
            "date" => Meaning::Date,
            "uuid" => Meaning::Uuid,
            "duration" => Meaning::Duration,
            _ if name.starts_with("time-") => Meaning::Time { per_second },
            _ => Meaning::Timestamp { per_second, is_utc: !name.starts_with("local-") },
        })
    }

    /// A value as JSON, for examples and messages.
    pub(super) fn example(self) -> String {
        match self {
            Meaning::Decimal { scale: 0, .. } => "1".to_owned(),
            Meaning::Decimal { .. } | Meaning::BigDecimal => "0.5".to_owned(),
            Meaning::Date => r#""2026-01-31""#.to_owned(),
            Meaning::Time { .. } => r#""12:30:00""#.to_owned(),
            Meaning::Timestamp { is_utc: true, .. } => r#""2026-01-31T12:30:00Z""#.to_owned(),
            Meaning::Timestamp { .. } => r#""2026-01-31T12:30:00""#.to_owned(),
            Meaning::Uuid => r#""123e4567-e89b-42d3-a456-426614174000""#.to_owned(),
            Meaning::Duration => r#"{"months":0,"days":1,"milliseconds":0}"#.to_owned(),
        }
    }

    /// An int or a long in the unit of `other`. `None` if that would change its meaning.
    pub(super) fn convert(self, value: i128, other: Self) -> Option<i64> {
        let (from, to) = match (self, other) {
            (Self::Date, Self::Date) => (1, 1),
            (Self::Time { per_second: from }, Self::Time { per_second: to })
            | (Self::Timestamp { per_second: from, .. }, Self::Timestamp { per_second: to, .. }) => {
                (i128::from(from), i128::from(to))
            }
            _ => return None,
        };
        i64::try_from(value * to / from).ok().filter(|_| value * to % from == 0)
    }

    /// The text for an int or a long. `None` if it is out of range.
    pub(super) fn number_to_text(self, value: i64) -> Option<String> {
        let split = |per_second: i64| {
            (value.div_euclid(per_second), value.rem_euclid(per_second) * (NANOS / per_second))
        };
        match self {
            Meaning::Date => time::date(value),
            Meaning::Time { per_second } => {
                let (seconds, nanos) = split(per_second);
                time::time_of_day(seconds, nanos)
            }
            Meaning::Timestamp { per_second, is_utc } => {
                let (seconds, nanos) = split(per_second);
                let mut text = time::timestamp(seconds, nanos)?;
                if !is_utc {
                    text.pop();
                }
                Some(text)
            }
            _ => None,
        }
    }

    /// The int or long for a text. `None` if it is invalid, or more precise than the type.
    pub(super) fn number_from_text(self, text: &str) -> Option<i64> {
        let ((seconds, nanos), per_second) = match self {
            Meaning::Date => return time::read_date(text),
            Meaning::Time { per_second } => (time::read_time_of_day(text)?, per_second),
            Meaning::Timestamp { per_second, is_utc: true } => {
                (time::read_timestamp(text)?, per_second)
            }
            Meaning::Timestamp { per_second, is_utc: false } => {
                (time::read_timestamp(&format!("{text}Z"))?, per_second)
            }
            _ => return None,
        };
        let unit = NANOS / per_second;
        let value = i128::from(seconds) * i128::from(per_second) + i128::from(nanos / unit);
        i64::try_from(value).ok().filter(|_| nanos % unit == 0)
    }

    /// The JSON for bytes or a fixed. `None` if they are not a value of the type.
    pub(super) fn bytes_to_json(self, bytes: &[u8]) -> Option<String> {
        match self {
            Meaning::Decimal { scale, .. } => Some(Decimal::from_bytes(bytes, scale)?.to_text()),
            Meaning::BigDecimal => {
                let mut rest = bytes;
                let length = usize::try_from(from_zigzag(number(&mut rest)?)).ok()?;
                let unscaled = rest.split_off(..length)?;
                Some(Decimal::from_bytes(unscaled, from_zigzag(number(&mut rest)?))?.to_text())
            }
            Meaning::Uuid => {
                Some(format!("\"{}\"", uuid::to_text(u128::from_be_bytes(bytes.try_into().ok()?))))
            }
            Meaning::Duration => {
                let values = bytes.as_chunks().0.iter().map(|four| u32::from_le_bytes(*four));
                let fields = DURATION_FIELDS.iter().zip(values);
                let fields: Vec<_> = fields.map(|(name, it)| format!("\"{name}\":{it}")).collect();
                Some(format!("{{{}}}", fields.join(",")))
            }
            _ => None,
        }
    }

    /// The bytes for JSON; `size` is that of a fixed. `None` if it is not a value of the type.
    pub(super) fn bytes_from_datum(self, datum: &Datum<'_>, size: usize) -> Option<Vec<u8>> {
        match self {
            Meaning::Decimal { precision, scale } => {
                let decimal = Decimal::from_datum(datum)?.with_scale(scale)?;
                (decimal.precision() <= precision).then(|| decimal.to_bytes(size))
            }
            Meaning::BigDecimal => {
                let decimal = Decimal::from_datum(datum)?;
                let mut bytes = with_avro_length(&decimal.to_bytes(0));
                write_number(&mut bytes, zigzag(decimal.scale));
                Some(bytes)
            }
            Meaning::Uuid => Some(uuid::from_text(datum.as_text()?)?.to_be_bytes().to_vec()),
            Meaning::Duration if datum.as_object()?.len() == DURATION_FIELDS.len() => {
                let field = |name| u32::try_from(datum.get(name)?.as_number()?.as_i64()?).ok();
                let fields =
                    DURATION_FIELDS.into_iter().map(|name| Some(field(name)?.to_le_bytes()));
                Some(fields.collect::<Option<Vec<_>>>()?.concat())
            }
            _ => None,
        }
    }

    /// Describes the expected value, for an error message.
    pub(super) fn expected(self) -> String {
        let what = match self {
            Meaning::Decimal { precision, scale } => {
                return format!("a decimal with precision {precision} and scale {scale}");
            }
            Meaning::BigDecimal => "a decimal",
            Meaning::Date => "a date",
            Meaning::Time { .. } => "a time",
            Meaning::Timestamp { is_utc: true, .. } => "a timestamp",
            Meaning::Timestamp { .. } => "a local timestamp",
            Meaning::Uuid => "a UUID",
            Meaning::Duration => "a duration",
        };
        let precision = match self {
            Meaning::Time { per_second } | Meaning::Timestamp { per_second, .. } => {
                format!(" with at most {} fractional digits,", per_second.ilog10())
            }
            _ => String::new(),
        };
        format!("{what}{precision} such as {}", self.example())
    }
}

/// The logical type that corresponds to a Debezium type, which has only a `connect.name`.
fn debezium(of: &Type) -> Option<&'static str> {
    let name = of.properties.get("connect.name")?.as_text()?.strip_prefix("io.debezium.time.")?;
    Some(match (name, &of.kind) {
        ("Date", Kind::Int) => "date",
        ("Time", Kind::Int) => "time-millis",
        ("MicroTime", Kind::Long) => "time-micros",
        ("NanoTime", Kind::Long) => "time-nanos",
        ("Timestamp", Kind::Long) => "local-timestamp-millis",
        ("MicroTimestamp", Kind::Long) => "local-timestamp-micros",
        ("NanoTimestamp", Kind::Long) => "local-timestamp-nanos",
        _ => return None,
    })
}
