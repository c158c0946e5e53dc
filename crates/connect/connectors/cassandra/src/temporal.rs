//! Converts dates, times and durations, in the unit that their logical type has.
//!
//! Each function returns `None` for a value that is not of its kind, or is out of range.

use connector::{Schema, Value, logical};
use connector_io::IsoTime;
use jiff::{Span, civil};
use scylla::frame::response::result::{ColumnType, NativeType};
use scylla::value::{CqlDate, CqlDuration, CqlTime, CqlTimestamp};

const MICRO: i128 = 1_000;
const MILLI: i128 = 1_000_000;
const DAY: i128 = 86_400_000_000_000;

/// What an integer with a logical type counts, with its unit in nanoseconds.
#[derive(Clone, Copy)]
enum Counts {
    SinceEpoch(i128),
    /// A time of day or a duration.
    Elapsed(i128),
}

fn counts(schema: Option<&Schema>) -> Option<Counts> {
    Some(match schema?.name.as_deref()? {
        logical::DATE | "io.debezium.time.Date" => Counts::SinceEpoch(DAY),
        logical::TIMESTAMP | "io.debezium.time.Timestamp" => Counts::SinceEpoch(MILLI),
        "io.debezium.time.MicroTimestamp" => Counts::SinceEpoch(MICRO),
        "io.debezium.time.NanoTimestamp" => Counts::SinceEpoch(1),
        logical::TIME | "io.debezium.time.Time" => Counts::Elapsed(MILLI),
        "io.debezium.time.MicroTime" | "io.debezium.time.MicroDuration" => Counts::Elapsed(MICRO),
        "io.debezium.time.NanoTime" | "io.debezium.time.NanoDuration" => Counts::Elapsed(1),
        _ => return None,
    })
}

/// Microseconds since 1970, if the schema says that `number` is a point in time.
pub(crate) fn epoch_micros(number: i64, schema: Option<&Schema>) -> Option<i64> {
    let Counts::SinceEpoch(unit) = counts(schema)? else { return None };
    (i128::from(number) * unit).div_euclid(MICRO).try_into().ok()
}

/// Counts `unit`s since 1970. An integer without a logical type is in that unit already.
fn since_epoch(value: &Value, schema: Option<&Schema>, unit: i128) -> Option<i64> {
    let nanos = match (value.as_text(), counts(schema)) {
        (Some(text), _) => parse_nanos(text)?,
        (None, Some(Counts::SinceEpoch(unit))) => i128::from(value.as_integer()?) * unit,
        (None, Some(Counts::Elapsed(_))) => return None,
        (None, None) => return value.as_integer(),
    };
    nanos.div_euclid(unit).try_into().ok()
}

/// Whether a point in time is more precise than a column of this type, which then cuts it off.
pub(crate) fn is_cut_off(column: &ColumnType<'_>, value: &Value, schema: Option<&Schema>) -> bool {
    let unit = match column {
        ColumnType::Native(NativeType::Timestamp) => MILLI,
        ColumnType::Native(NativeType::Date) => DAY,
        _ => return false,
    };
    let nanos = match (value.as_text(), counts(schema)) {
        (Some(text), _) => parse_nanos(text),
        (None, Some(Counts::SinceEpoch(own))) => value.as_integer().map(|it| i128::from(it) * own),
        (None, _) => None,
    };
    nanos.is_some_and(|nanos| nanos % unit != 0)
}

/// A text without a time zone is in UTC, as in the Java connector.
fn parse_nanos(text: &str) -> Option<i128> {
    IsoTime::parse(text.trim().trim_end_matches('Z')).map(|it| it.nanos)
}

pub(crate) fn timestamp(value: &Value, schema: Option<&Schema>) -> Option<CqlTimestamp> {
    let digits = value.as_text().and_then(|text| text.trim().parse().ok());
    digits.or_else(|| since_epoch(value, schema, MILLI)).map(CqlTimestamp)
}

pub(crate) fn date(value: &Value, schema: Option<&Schema>) -> Option<CqlDate> {
    // A text with an offset keeps the date that it shows.
    let shown = value.as_text().and_then(|text| text.trim().parse::<civil::Date>().ok());
    let days = match shown {
        Some(date) => (date - civil::date(1970, 1, 1)).get_days().into(),
        None => since_epoch(value, schema, DAY)?,
    };
    // CQL gives 1970-01-01 the number 2^31.
    days.checked_add(1 << 31)?.try_into().ok().map(CqlDate)
}

fn elapsed_nanos(value: &Value, schema: Option<&Schema>) -> Option<i64> {
    match counts(schema) {
        Some(Counts::Elapsed(unit)) => (i128::from(value.as_integer()?) * unit).try_into().ok(),
        Some(Counts::SinceEpoch(_)) => None,
        None => value.as_integer(),
    }
}

pub(crate) fn time(value: &Value, schema: Option<&Schema>) -> Option<CqlTime> {
    let nanos = match value.as_text() {
        Some(text) => {
            let time: civil::Time = text.trim().trim_end_matches('Z').parse().ok()?;
            time.duration_since(civil::Time::midnight()).as_nanos().try_into().ok()?
        }
        None => elapsed_nanos(value, schema)?,
    };
    (0..DAY).contains(&i128::from(nanos)).then_some(CqlTime(nanos))
}

/// A text is in ISO 8601, such as `P1Y2M3DT4H5M6.7S`.
pub(crate) fn duration(value: &Value, schema: Option<&Schema>) -> Option<CqlDuration> {
    let Some(text) = value.as_text() else {
        return Some(CqlDuration {
            months: 0,
            days: 0,
            nanoseconds: elapsed_nanos(value, schema)?,
        });
    };
    // Debezium signs each negative part, where ISO 8601 has one sign for all.
    let span: Span = match text.trim() {
        text if text.starts_with('P') && text.contains('-') => {
            let mut parts = text.split_inclusive(char::is_alphabetic);
            let has_amount = |part: &str| part.contains(|digit| matches!(digit, '1'..='9'));
            if parts.any(|part| has_amount(part) && !part.starts_with('-')) {
                return None;
            }
            -text.replace('-', "").parse::<Span>().ok()?
        }
        text => text.parse().ok()?,
    };
    let clock = span.years(0).months(0).weeks(0).days(0);
    let clock = jiff::SignedDuration::try_from(clock).ok()?;
    Some(CqlDuration {
        months: i32::from(span.get_years()) * 12 + span.get_months(),
        days: span.get_weeks() * 7 + span.get_days(),
        nanoseconds: clock.as_nanos().try_into().ok()?,
    })
}
