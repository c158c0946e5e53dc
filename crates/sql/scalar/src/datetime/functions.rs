//! The table of date and time functions.

use super::arithmetic::{self, age, convert};
use super::civil::{valid_date, valid_time};
use super::interval::{self, Interval};
use super::{
    HOUR, MINUTE, SECOND, date, fields, from_char, infinite, infinity, input, overflow, timestamp,
    to_char, zones,
};
use crate::Body::{Lenient, Set, Strict};
use crate::{Builtin, Call, Datum, Env, Error, Result, Type, Value, to_text};

pub(super) const FUNCTIONS: &[Builtin] = &[
    (
        "now current_timestamp statement_timestamp transaction_timestamp",
        &["() -> timestamptz stable total"],
        "The start of the statement.",
        Strict(now),
    ),
    ("current_date", &["() -> date stable"], "Today in the session's time zone.", Strict(now)),
    (
        "localtimestamp",
        &["() -> timestamp stable"],
        "`now()` in the session's time zone.",
        Strict(now),
    ),
    ("localtime", &["() -> time stable"], "The time of day of `localtimestamp`.", Strict(now)),
    (
        "extract",
        &[
            "(field text, date) -> numeric",
            "(field text, time) -> numeric",
            "(field text, timestamp) -> numeric",
            "(field text, timestamptz) -> numeric zoned",
            "(field text, interval) -> numeric",
        ],
        "`EXTRACT(field FROM value)`: a field such as `year`, `dow` or `epoch`.",
        Strict(fields::extract),
    ),
    (
        "date_part",
        &[
            "(field text, date) -> float8",
            "(field text, time) -> float8",
            "(field text, timestamp) -> float8",
            "(field text, timestamptz) -> float8 zoned",
            "(field text, interval) -> float8",
        ],
        "`extract` as a floating-point number.",
        Strict(fields::extract),
    ),
    (
        "date_trunc",
        &[
            "(field text, timestamp) -> timestamp",
            "(field text, timestamptz, zone text?) -> timestamptz zoned",
            "(field text, interval) -> interval",
        ],
        "Truncates to a unit such as `hour` or `week`.",
        Strict(fields::truncate),
    ),
    (
        "date_bin",
        &[
            "(stride interval, timestamp, origin timestamp) -> timestamp",
            "(stride interval, timestamptz, origin timestamptz) -> timestamptz",
        ],
        "The start of the bin that holds the timestamp.",
        Strict(arithmetic::date_bin),
    ),
    (
        "age",
        &["(timestamp, timestamp) -> interval", "(timestamptz, timestamptz) -> interval zoned"],
        "The difference in years, months, days and time.",
        Strict(|a, call| age(a[0].int(), a[1].int(), zones::of(&call.args[0].ty, call.env))),
    ),
    (
        "age",
        &["(timestamp) -> interval stable", "(timestamptz) -> interval stable"],
        "The age at the start of today.",
        Strict(|a, call| {
            let (ty, env) = (&call.args[0].ty, call.env);
            let midnight = convert(&now_as(&Type::Date, env)?, &Type::Date, ty, env)?;
            age(midnight.int(), a[0].int(), zones::of(ty, env))
        }),
    ),
    (
        "timezone",
        &[
            "(zone text, timestamp) -> timestamptz",
            "(zone text, timestamptz) -> timestamp",
            "(zone interval, timestamp) -> timestamptz",
            "(zone interval, timestamptz) -> timestamp",
        ],
        "`value AT TIME ZONE zone`. Names come from the machine's time zone database.",
        Strict(at_time_zone),
    ),
    (
        "overlaps",
        &[
            "(time, time, time, time) -> bool",
            "(timestamp, timestamp, timestamp, timestamp) -> bool",
            "(timestamp, interval, timestamp, interval) -> bool",
            "(timestamp, interval, timestamp, timestamp) -> bool",
            "(timestamp, timestamp, timestamp, interval) -> bool",
            "(timestamptz, timestamptz, timestamptz, timestamptz) -> bool",
            "(timestamptz, interval, timestamptz, interval) -> bool zoned",
            "(timestamptz, interval, timestamptz, timestamptz) -> bool zoned",
            "(timestamptz, timestamptz, timestamptz, interval) -> bool zoned",
        ],
        "`(start, end) OVERLAPS (start, end)`.",
        Lenient(arithmetic::overlaps),
    ),
    (
        "isfinite",
        &["(date) -> bool", "(timestamp) -> bool", "(timestamptz) -> bool", "(interval) -> bool"],
        "False for `infinity` and `-infinity`.",
        Strict(|a, _| Ok(Value::Boolean(infinity(&a[0]).is_none()))),
    ),
    (
        "justify_hours",
        &["(interval) -> interval"],
        "Turns every 24 hours into a day.",
        Strict(|a, _| Interval::of(&a[0]).justify_hours().value()),
    ),
    (
        "justify_days",
        &["(interval) -> interval"],
        "Turns every 30 days into a month.",
        Strict(|a, _| Interval::of(&a[0]).justify_days().value()),
    ),
    (
        "justify_interval",
        &["(interval) -> interval"],
        "Justifies hours and days, and gives all fields one sign.",
        Strict(|a, _| {
            Interval::of_micros(Interval::of(&a[0]).length()).justify_hours().justify_days().value()
        }),
    ),
    (
        "generate_series",
        &[
            "(start timestamp, stop timestamp, step interval) -> timestamp",
            "(start timestamptz, stop timestamptz, step interval) -> timestamptz zoned",
        ],
        "The timestamps from `start` to `stop`.",
        Set(arithmetic::series),
    ),
    (
        "to_char",
        &[
            "(timestamp, template text) -> text",
            "(timestamptz, template text) -> text zoned",
            "(interval, template text) -> text",
        ],
        "Formats by a template such as `YYYY-MM-DD HH24:MI`. Names are English.",
        Strict(to_char::to_char),
    ),
];

pub(super) const CONSTRUCTORS: &[Builtin] = &[
    (
        "to_date",
        &["(text, template text) -> date"],
        "Reads a date by a template of `to_char`, without `CC`, `W`, `RM`, `IDDD` and `Y,YYY`.",
        Strict(from_char::from_char),
    ),
    (
        "to_timestamp",
        &["(text, template text) -> timestamptz zoned"],
        "Reads a timestamp by a template of `to_date`.",
        Strict(from_char::from_char),
    ),
    (
        "to_timestamp",
        &["(seconds float8) -> timestamptz"],
        "Converts Unix time.",
        Strict(from_unix_time),
    ),
    (
        "make_date",
        &["(year int4, month int4, day int4) -> date"],
        "Builds a date. A negative year is BC.",
        Strict(|a, _| date(make_days(a)?)),
    ),
    (
        "make_time",
        &["(hour int4, min int4, sec float8) -> time"],
        "Builds a time.",
        Strict(|a, _| make_time(a).map(Value::Bigint)),
    ),
    (
        "make_timestamp",
        &["(year int4, month int4, mday int4, hour int4, min int4, sec float8) -> timestamp"],
        "Builds a timestamp.",
        Strict(make_timestamp),
    ),
    (
        "make_timestamptz",
        &[
            "(year int4, month int4, mday int4, hour int4, min int4, sec float8, timezone text?) -> timestamptz zoned",
        ],
        "Builds a timestamp in a time zone, by default the session's.",
        Strict(make_timestamp),
    ),
    (
        "make_interval",
        &[
            "(years int4=0, months int4=0, weeks int4=0, days int4=0, hours int4=0, mins int4=0, secs float8=0) -> interval",
        ],
        "Builds an interval, as in `make_interval(days => 3)`.",
        Strict(make_interval),
    ),
];

fn now(_: &[Value], call: &Call<'_>) -> Result<Value> {
    now_as(call.ty, call.env)
}

pub(super) fn now_as(ty: &Type, env: &Env) -> Result<Value> {
    convert(&Value::Bigint(env.now), &Type::TIMESTAMPTZ, ty, env)
}

fn at_time_zone(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let (micros, is_to_instant) = (args[1].int(), matches!(call.ty, Type::Timestamptz(_)));
    let result = match (&args[0], Interval::of(&args[0])) {
        _ if infinity(&args[1]).is_some() => micros,
        (Value::String(name), _) if is_to_instant => {
            zones::to_instant(micros, Some(&zones::find(name)?))?
        }
        (Value::String(name), _) => zones::to_local(micros, Some(&zones::find(name)?))?,
        (_, Interval { months: 0, days: 0, micros: offset }) => {
            let offset = offset - offset % i128::from(SECOND);
            timestamp(0, i128::from(micros) + if is_to_instant { -offset } else { offset })?
        }
        (zone, _) => {
            let zone = to_text(zone, &Type::Interval, call.env);
            return Err(Error::invalid_parameter(format!(
                "interval time zone \"{zone}\" must not include months or days"
            )));
        }
    };
    Ok(Value::Bigint(result))
}

fn micros(seconds: f64) -> Option<i64> {
    let micros = (seconds * 1e6).round_ties_even();
    (micros.abs() < i64::MAX as f64).then_some(micros as i64)
}

fn from_unix_time(args: &[Value], call: &Call<'_>) -> Result<Value> {
    // PostgreSQL counts from 2000-01-01, which decides how the last digit is rounded.
    const EPOCH_DAYS: i64 = 10_957;
    let seconds = args[0].float();
    if seconds.is_infinite() {
        return Ok(infinite(seconds.signum() as i8, call.ty));
    }
    timestamp(EPOCH_DAYS, micros(seconds - (EPOCH_DAYS * 86_400) as f64).unwrap_or(i64::MAX))
        .map(Value::Bigint)
}

fn make_days(args: &[Value]) -> Result<i64> {
    let (year, month, day) = (args[0].int(), args[1].int(), args[2].int());
    let days = valid_date(year + i64::from(year < 0), month, day).filter(|_| year != 0);
    days.ok_or_else(|| {
        overflow(format!("date field value out of range: {year}-{month:02}-{day:02}"))
    })
}

fn make_time(args: &[Value]) -> Result<i64> {
    let (hour, minute, second) = (args[0].int(), args[1].int(), args[2].float());
    let time = micros(second)
        .filter(|micros| *micros <= MINUTE)
        .and_then(|micros| valid_time(hour, minute, micros));
    time.ok_or_else(|| {
        overflow(format!("time field value out of range: {hour}:{minute:02}:{second:02}"))
    })
}

fn make_timestamp(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let local = timestamp(make_days(args)?, make_time(&args[3..])?)?;
    let zone = match args.get(6).map(Datum::text) {
        Some(name) if name.starts_with(|c: char| c.is_ascii_digit() || "+-".contains(c)) => {
            let zone = input::offset(name).ok().filter(|_| name.starts_with(['+', '-']));
            Some(zone.ok_or_else(|| {
                Error::invalid_parameter(format!("invalid numeric time zone \"{name}\""))
            })?)
        }
        Some(name) => Some(zones::find(name)?),
        None => zones::of(call.ty, call.env).cloned(),
    };
    zones::to_instant(local, zone.as_ref()).map(Value::Bigint)
}

fn make_interval(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let times = |index: usize, size: i64| i128::from(args[index].int()) * i128::from(size);
    let seconds = micros(args[6].float()).ok_or_else(interval::out_of_range)?;
    let micros = times(4, HOUR) + times(5, MINUTE) + i128::from(seconds);
    Interval { months: times(0, 12) + times(1, 1), days: times(2, 7) + times(3, 1), micros }.value()
}
