//! Messages that mean what Kafka Connect's logical types mean.

use ::schema::protobuf::binary::{Fields, Raw, WireType, write_bytes, write_key};
use connector::{Decimal, Schema, Value, logical};

use super::scalar::Scalar;
use crate::Error;

const SECOND_MS: i64 = 1_000;
const MS_NANOS: i64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Special {
    Decimal,
    Date,
    Time,
    Timestamp,
}

/// The types, the messages for them, and the files of these.
const SPECIALS: [(Special, &str, &str, &str); 4] = [
    (Special::Decimal, logical::DECIMAL, "confluent.type.Decimal", "confluent/type/decimal.proto"),
    (Special::Date, logical::DATE, "google.type.Date", "google/type/date.proto"),
    (Special::Time, logical::TIME, "google.type.TimeOfDay", "google/type/timeofday.proto"),
    (
        Special::Timestamp,
        logical::TIMESTAMP,
        "google.protobuf.Timestamp",
        "google/protobuf/timestamp.proto",
    ),
];

impl Special {
    /// What a schema of Kafka Connect means, with the message for it and its file.
    pub(super) fn of_schema(schema: &Schema) -> Option<(Self, &'static str, &'static str)> {
        let name = schema.name.as_deref()?;
        let row = SPECIALS.iter().find(|row| row.1 == name)?;
        Some((row.0, row.2, row.3))
    }

    pub(super) fn of_message(full_name: &str) -> Option<Self> {
        SPECIALS.iter().find(|row| row.2 == full_name).map(|row| row.0)
    }

    /// Reads the message; `scale` is that of the schema's decimals. Without it, a decimal is read
    /// as text, and times in microseconds.
    pub(super) fn read(self, message: &[u8], scale: Option<i32>) -> Result<Value, Error> {
        let (mut numbers, mut unscaled) = ([0_i64; 5], &[][..]);
        for field in Fields::new(message) {
            match field.ok_or_else(|| Error::data("the bytes are not a valid Protobuf message"))? {
                (number @ 1..=4, Raw::Number(value)) => {
                    numbers[number as usize] = value.cast_signed();
                }
                (1, Raw::Bytes(bytes)) => unscaled = bytes,
                _ => {}
            }
        }
        let [_, first, second, third, fourth] = numbers;
        let wrong = |what: &str| Error::Data(format!("the message is not a valid {what}"));
        let unit = if scale.is_some() { MS_NANOS } else { 1_000 };
        let per_second = SECOND_MS * MS_NANOS / unit;
        Ok(match self {
            Special::Decimal => {
                let own_scale = i32::try_from(third).map_err(|_| wrong("decimal"))?;
                let number = Decimal::from_bytes(unscaled, own_scale);
                let number = number.ok_or_else(|| wrong("decimal"))?;
                let Some(scale) = scale else { return Ok(Value::text(number.plain_if_short())) };
                let fitting = number.with_scale(scale).ok_or_else(|| {
                    Error::Data(format!(
                        "{number} has more fractional digits than the scale of {scale} in the \
                         params of (confluent.field_meta)"
                    ))
                })?;
                Value::Bytes(fitting.to_bytes().into())
            }
            Special::Date => {
                let days = calendar::checked_days(first, second, third)
                    .and_then(|days| days.try_into().ok());
                Value::Int32(days.ok_or_else(|| wrong("date"))?)
            }
            Special::Time => {
                let parts =
                    [(first, 24), (second, 60), (third, 60), (fourth, SECOND_MS * MS_NANOS)];
                if parts.iter().any(|(part, limit)| !(0..*limit).contains(part)) {
                    return Err(wrong("time"));
                }
                let seconds = (first * 60 + second) * 60 + third;
                let units = seconds * per_second + fourth / unit;
                match scale {
                    Some(_) => Value::Int32(units.try_into().map_err(|_| wrong("time"))?),
                    None => Value::Int64(units),
                }
            }
            Special::Timestamp => {
                let units = first.checked_mul(per_second);
                let units = units.and_then(|units| units.checked_add(second.div_euclid(unit)));
                Value::Int64(units.ok_or_else(|| wrong("timestamp"))?)
            }
        })
    }

    /// Appends the message for a value; `scale` is that of its schema.
    pub(super) fn write(self, out: &mut Vec<u8>, value: &Value, scale: i32) -> Result<(), Error> {
        let wrong =
            || Error::Data(format!("the value does not match its schema: expected {self:?}"));
        let numbers = match (self, value) {
            (Special::Decimal, Value::Bytes(bytes)) => {
                let number = Decimal::from_bytes(bytes, scale).ok_or_else(wrong)?;
                let unscaled = number.to_bytes();
                write_bytes(out, 1, &unscaled);
                // The precision is the count of all digits.
                let digits = Decimal::from_bytes(&unscaled, 0).ok_or_else(wrong)?.plain();
                let digits = digits.trim_start_matches('-').len();
                [0, i64::try_from(digits).map_err(|_| wrong())?, scale.into(), 0]
            }
            (Special::Date, Value::Int32(days)) => {
                let (year, month, day) = calendar::date((*days).into());
                [year, month, day, 0]
            }
            (Special::Time, Value::Int32(ms)) if (0..86_400_000).contains(ms) => {
                let ms = i64::from(*ms);
                let seconds = ms / SECOND_MS;
                [seconds / 3_600, seconds / 60 % 60, seconds % 60, ms % SECOND_MS * MS_NANOS]
            }
            (Special::Timestamp, Value::Int64(ms)) => {
                [ms.div_euclid(SECOND_MS), ms.rem_euclid(SECOND_MS) * MS_NANOS, 0, 0]
            }
            _ => return Err(wrong()),
        };
        for (field, number) in (1..).zip(numbers).filter(|(_, number)| *number != 0) {
            write_key(out, field, WireType::Number);
            Scalar::Int64.write(out, &Value::Int64(number))?;
        }
        Ok(())
    }
}
