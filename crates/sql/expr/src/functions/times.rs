//! Functions of dates and times.

use jiff::{Timestamp, tz::Offset};
use sql_types::time::DAY_MS;
use sql_types::{SqlType, Value};

use super::{Prepared, keyword};
use crate::cast::date;
use crate::code::Code;
use crate::compile::Call;
use crate::registry::Body::{Build, Strict};
use crate::registry::Builtin;
use crate::values::{Content, Outcome};
use crate::{DateTimePattern, EvalError, Zone};

const DATE_STEP: &[&str] = &["(unit UNIT, count INT, date DATE) -> DATE"];
const TIME_STEP: &[&str] = &["(unit UNIT, count INT, time TIME) -> TIME"];
const TIMESTAMP_STEP: &[&str] = &["(unit UNIT, count INT, timestamp TIMESTAMP) -> TIMESTAMP"];

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("convert_tz", &["(timestamp TIMESTAMP, from STRING, to STRING) -> TIMESTAMP"],
        "Converts a local time in one zone to the local time in another.", Build(convert_zone)),
    ("date_trunc", &["(unit STRING, timestamp TIMESTAMP) -> TIMESTAMP", "(unit STRING, date DATE) -> TIMESTAMP"],
        "The start of the second, minute, hour, day, week, month, quarter or year, in UTC. Not in ksqlDB.", Build(truncate)),
    ("dateadd", DATE_STEP, "Adds an interval.", Strict(|a| step(a, 1))),
    ("datesub", DATE_STEP, "Subtracts an interval.", Strict(|a| step(a, -1))),
    ("datetostring", &["(days INT, pattern STRING) -> STRING"], "Deprecated: FORMAT_DATE for days since 1970-01-01.", Build(format)),
    ("format_date", &["(date DATE, pattern STRING) -> STRING"], "Writes a date with a pattern of Java's DateTimeFormatter.", Build(format)),
    ("format_time", &["(time TIME, pattern STRING) -> STRING"], "Writes a time with a pattern.", Build(format)),
    ("format_timestamp", &["(timestamp TIMESTAMP, pattern STRING, zone STRING?) -> STRING"],
        "Writes a timestamp with a pattern; the default zone is UTC.", Build(format)),
    ("from_days", &["(days INT) -> DATE"], "The date so many days after 1970-01-01.", Strict(|a| date(a[0].long()))),
    ("from_unixtime", &["(milliseconds BIGINT) -> TIMESTAMP"], "The timestamp so many milliseconds after the epoch.",
        Strict(|a| Ok(Value::Timestamp(a[0].long())))),
    ("now", &["() -> TIMESTAMP"], "The time at which the row is processed. Not in ksqlDB.", Build(now)),
    ("parse_date", &["(text STRING, pattern STRING) -> DATE"], "Reads a date with a pattern.", Build(parse)),
    ("parse_time", &["(text STRING, pattern STRING) -> TIME"], "Reads a time with a pattern.", Build(parse)),
    ("parse_timestamp", &["(text STRING, pattern STRING, zone STRING?) -> TIMESTAMP"],
        "Reads a timestamp with a pattern. A zone in the text comes first; the default is UTC.", Build(parse)),
    ("stringtodate", &["(text STRING, pattern STRING) -> INT"], "Deprecated: PARSE_DATE for days since 1970-01-01.", Build(parse)),
    ("stringtotimestamp", &["(text STRING, pattern STRING, zone STRING?) -> BIGINT"],
        "Deprecated: PARSE_TIMESTAMP for milliseconds; the default zone is the server's.", Build(parse)),
    ("timeadd", TIME_STEP, "Adds an interval, wrapping around midnight.", Strict(|a| step(a, 1))),
    ("timestampadd", TIMESTAMP_STEP, "Adds an interval.", Strict(|a| step(a, 1))),
    ("timestampsub", TIMESTAMP_STEP, "Subtracts an interval.", Strict(|a| step(a, -1))),
    ("timestamptostring", &["(milliseconds BIGINT, pattern STRING, zone STRING?) -> STRING"],
        "Deprecated: FORMAT_TIMESTAMP for milliseconds; the default zone is the server's.", Build(format)),
    ("timesub", TIME_STEP, "Subtracts an interval, wrapping around midnight.", Strict(|a| step(a, -1))),
    ("unix_date", &["(date DATE?) -> INT"], "The days since 1970-01-01 of a date, or of today in the server's zone.", Build(unix_date)),
    ("unix_timestamp", &["(timestamp TIMESTAMP?) -> BIGINT"], "The milliseconds since the epoch of a timestamp, or of now.", Build(unix_timestamp)),
];

fn step(arguments: &[Value], sign: i64) -> Outcome {
    let interval = sign * arguments[0].long() * arguments[1].long();
    match arguments[2] {
        Value::Date(days) => date(i64::from(days) + interval.div_euclid(DAY_MS)),
        Value::Time(ms) => Ok(Value::Time((i64::from(ms) + interval).rem_euclid(DAY_MS) as i32)),
        ref timestamp => (timestamp.long().checked_add(interval).map(Value::Timestamp))
            .ok_or_else(|| EvalError::new("The timestamp is out of range")),
    }
}

fn convert_zone(call: Call<'_>) -> Code {
    let (from, to) = (Prepared::new(&call, 1, Zone::new), Prepared::new(&call, 2, Zone::new));
    call.strict(move |arguments| {
        let instant =
            from.with(arguments[1].text(), |zone| Ok(zone.instant_ms(arguments[0].long())))?;
        let offset = to.with(arguments[2].text(), |zone| Ok(zone.offset_ms(instant)))?;
        Ok(Value::Timestamp(instant.saturating_add(offset)))
    })
}

/// The pattern and zone of a call, for values of a type. INT stands for a date and BIGINT for a
/// timestamp in the server's zone.
struct Layout {
    pattern: Prepared<DateTimePattern>,
    zone: Prepared<Zone>,
    default_zone: Zone,
}

impl Layout {
    fn new(
        call: &Call<'_>,
        ty: &SqlType,
        pattern: fn(&str) -> Result<DateTimePattern, EvalError>,
    ) -> Layout {
        let server = (*ty == SqlType::Bigint).then(|| call.compiler.options.time_zone.clone());
        let (pattern, zone) = (Prepared::new(call, 1, pattern), Prepared::new(call, 2, Zone::new));
        Layout { pattern, zone, default_zone: server.unwrap_or_default() }
    }

    fn with(
        &self,
        arguments: &[Value],
        run: impl FnOnce(&DateTimePattern, &Zone) -> Outcome,
    ) -> Outcome {
        self.pattern.with(arguments[1].text(), |pattern| match arguments.get(2) {
            Some(zone) => self.zone.with(zone.text(), |zone| run(pattern, zone)),
            None => run(pattern, &self.default_zone),
        })
    }
}

fn format(call: Call<'_>) -> Code {
    let ty = call.type_of(0);
    let (layout, unit_ms) = match ty {
        SqlType::Date | SqlType::Integer => {
            (Layout::new(&call, &ty, |text| DateTimePattern::new(text)?.require_date()), DAY_MS)
        }
        SqlType::Time => {
            (Layout::new(&call, &ty, |text| DateTimePattern::new(text)?.require_time()), 1)
        }
        _ => (Layout::new(&call, &ty, DateTimePattern::new), 1),
    };
    call.strict(move |arguments| {
        let instant = arguments[0].long() * unit_ms;
        layout.with(arguments, |pattern, zone| Ok(Value::string(pattern.format(instant, zone))))
    })
}

fn parse(call: Call<'_>) -> Code {
    let ty = call.returns.clone();
    let layout = Layout::new(&call, &ty, DateTimePattern::new);
    call.strict(move |arguments| {
        let text = arguments[0].text();
        layout.with(arguments, |pattern, zone| match ty {
            SqlType::Timestamp => pattern.parse(text, zone).map(Value::Timestamp),
            SqlType::Bigint => pattern.parse(text, zone).map(Value::Bigint),
            SqlType::Time => Ok(Value::Time(pattern.parse_local(text)?.rem_euclid(DAY_MS) as i32)),
            _ => {
                let date = date(pattern.parse_local(text)?.div_euclid(DAY_MS))?;
                Ok(if ty == SqlType::Date { date } else { Value::Integer(date.long() as i32) })
            }
        })
    })
}

fn unix_date(call: Call<'_>) -> Code {
    let (context, zone) = (call.compiler.context.clone(), call.compiler.options.time_zone.clone());
    call.strict(move |arguments| {
        let today = || {
            let now = context.now_ms();
            (now + zone.offset_ms(now)).div_euclid(DAY_MS)
        };
        Ok(Value::Integer(arguments.first().map_or_else(today, Value::long) as i32))
    })
}

fn unix_timestamp(call: Call<'_>) -> Code {
    let context = call.compiler.context.clone();
    call.strict(move |arguments| {
        Ok(Value::Bigint(arguments.first().map_or_else(|| context.now_ms(), Value::long)))
    })
}

fn now(call: Call<'_>) -> Code {
    let context = call.compiler.context.clone();
    call.strict(move |_| Ok(Value::Timestamp(context.now_ms())))
}

#[derive(Clone, Copy)]
enum Period {
    Millis(i64),
    Months(i8),
}

const PERIODS: &[(&str, Period)] = &[
    ("second", Period::Millis(1_000)),
    ("minute", Period::Millis(60_000)),
    ("hour", Period::Millis(3_600_000)),
    ("day", Period::Millis(DAY_MS)),
    ("week", Period::Millis(7 * DAY_MS)),
    ("month", Period::Months(1)),
    ("quarter", Period::Months(3)),
    ("year", Period::Months(12)),
];

impl Period {
    fn start(self, millis: i64) -> Result<i64, jiff::Error> {
        const MONDAY: i64 = 4 * DAY_MS;
        let time = Timestamp::from_millisecond(millis)?;
        match self {
            Period::Millis(length) => Ok(millis - (millis - MONDAY).rem_euclid(length)),
            Period::Months(length) => {
                let day = Offset::UTC.to_datetime(time).date();
                let first = day.with().day(1).month(day.month() - (day.month() - 1) % length);
                Ok(Offset::UTC.to_timestamp(first.build()?.into())?.as_millisecond())
            }
        }
    }
}

fn truncate(call: Call<'_>) -> Code {
    let period =
        Prepared::new(&call, 0, |text| keyword(text.trim_end_matches(['s', 'S']), "unit", PERIODS));
    let unit_ms = if call.type_of(1) == SqlType::Date { DAY_MS } else { 1 };
    call.strict(move |arguments| {
        period.with(arguments[0].text(), |period| {
            let start = period.start(arguments[1].long() * unit_ms);
            start.map(Value::Timestamp).map_err(|_| EvalError::new("The timestamp is out of range"))
        })
    })
}
