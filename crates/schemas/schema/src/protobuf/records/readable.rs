//! Messages that are one value in [`Style::Readable`](crate::Style): decimals, dates and times.

use super::special::{last_bytes, last_number};
use super::to_json::Occurrences;
use crate::decimal::Decimal;
use crate::protobuf::binary::{WireType, write_bytes, write_key, write_number};
use crate::time;
use crate::typed::Datum;

/// The JSON of such a message. `None` for other messages, and for partial or invalid values.
pub(super) fn to_json(name: &str, values: &[Occurrences<'_>]) -> Option<String> {
    let int = |at: usize| i32::try_from(last_number(values, at)).ok().map(i64::from);
    let text = match name {
        "confluent.type.Decimal" => {
            return Some(Decimal::from_bytes(last_bytes(values, 0), int(2)?)?.to_text());
        }
        "google.type.Date" => time::date(calendar::checked_days(int(0)?, int(1)?, int(2)?)?)?,
        "google.type.TimeOfDay" => {
            let (hours, minutes, seconds) = (int(0)?, int(1)?, int(2)?);
            if !(0..60).contains(&minutes) || !(0..60).contains(&seconds) {
                return None;
            }
            time::time_of_day(hours * 3600 + minutes * 60 + seconds, int(3)?)?
        }
        _ => return None,
    };
    Some(format!("\"{text}\""))
}

/// The bytes of such a message, or what was expected. `None` if it is given by its fields.
pub(super) fn from_datum(name: &str, datum: &Datum<'_>) -> Option<Result<Vec<u8>, &'static str>> {
    let text = datum.as_text().unwrap_or_default();
    let mut out = Vec::new();
    let (first, numbers) = match name {
        _ if datum.as_object().is_some() => return None,
        "confluent.type.Decimal" => {
            let decimal = Decimal::from_datum(datum).ok_or("a decimal such as 19.99");
            let numbers = decimal.map(|decimal| {
                write_bytes(&mut out, 1, &decimal.to_bytes(0));
                vec![decimal.precision(), decimal.scale]
            });
            (2, numbers)
        }
        "google.type.Date" => {
            let date = time::read_date(text).map(calendar::date);
            (
                1,
                date.map(|date| <[_; 3]>::from(date).to_vec())
                    .ok_or("a date such as \"2026-01-31\""),
            )
        }
        "google.type.TimeOfDay" => {
            let time = time::read_time_of_day(text).ok_or("a time such as \"12:30:00\"");
            (
                1,
                time.map(|(second, nanos)| {
                    vec![second / 3600, second / 60 % 60, second % 60, nanos]
                }),
            )
        }
        _ => return None,
    };
    Some(numbers.map(|numbers| {
        for (field, number) in (first..).zip(numbers).filter(|(_, number)| *number != 0) {
            write_key(&mut out, field, WireType::Number);
            write_number(&mut out, number.cast_unsigned());
        }
        out
    }))
}
