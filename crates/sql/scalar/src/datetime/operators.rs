//! Casts and operators.

use super::arithmetic::{convert, difference, shift};
use super::interval::Interval;
use super::{DAY, date, divide_interval, infinity, multiply_interval, zones};
use crate::Body::Strict;
use crate::{Builtin, Call, Datum, Result, Type, Value};

pub(super) const CASTS: &[Builtin] = &[
    (
        "::",
        &[
            "(date) -> timestamp implicit",
            "(date) -> timestamptz implicit zoned",
            "(timestamp) -> timestamptz implicit zoned",
            "(timestamp) -> date assignment",
            "(timestamp) -> time assignment",
            "(timestamptz) -> date assignment zoned",
            "(timestamptz) -> time assignment zoned",
            "(timestamptz) -> timestamp assignment zoned",
        ],
        "",
        Strict(|a, call| convert(&a[0], &call.args[0].ty, call.ty, call.env)),
    ),
    (
        "::",
        &["(time) -> interval implicit total"],
        "",
        Strict(|a, _| Interval::of_micros(a[0].int()).value()),
    ),
    (
        "::",
        &["(interval) -> time assignment total"],
        "",
        Strict(|a, call| add(&Value::Bigint(0), amount(&a[0]), call)),
    ),
];

pub(super) const OPERATORS: &[Builtin] = &[
    (
        "+",
        &[
            "(date, int4) -> date",
            "(date, interval) -> timestamp",
            "(date, time) -> timestamp",
            "(time, interval) -> time",
            "(timestamp, interval) -> timestamp",
            "(timestamptz, interval) -> timestamptz zoned",
            "(interval, interval) -> interval",
        ],
        "Adds days, a time or an interval. The operands may come in either order.",
        Strict(|a, call| add(&a[0], amount(&a[1]), call)),
    ),
    (
        "+",
        &[
            "(int4, date) -> date",
            "(interval, date) -> timestamp",
            "(time, date) -> timestamp",
            "(interval, time) -> time",
            "(interval, timestamp) -> timestamp",
            "(interval, timestamptz) -> timestamptz zoned",
        ],
        "",
        Strict(|a, call| add(&a[1], amount(&a[0]), call)),
    ),
    (
        "-",
        &[
            "(date, int4) -> date",
            "(date, interval) -> timestamp",
            "(time, interval) -> time",
            "(timestamp, interval) -> timestamp",
            "(timestamptz, interval) -> timestamptz zoned",
            "(interval, interval) -> interval",
        ],
        "Subtracts days or an interval.",
        Strict(|a, call| add(&a[0], amount(&a[1]).negated(), call)),
    ),
    (
        "-",
        &["(date, date) -> int4"],
        "The days between two dates.",
        Strict(|a, _| Ok(Value::Integer(difference(a, "dates")? as i32))),
    ),
    (
        "-",
        &["(time, time) -> interval"],
        "The time between two times of day.",
        Strict(|a, _| Interval::of_micros(difference(a, "times")?).value()),
    ),
    (
        "-",
        &["(timestamp, timestamp) -> interval", "(timestamptz, timestamptz) -> interval"],
        "The time between two timestamps, with 24 hours as a day.",
        Strict(|a, _| Interval::of_micros(difference(a, "timestamps")?).justify_hours().value()),
    ),
    (
        "-",
        &["(interval) -> interval"],
        "Negates an interval.",
        Strict(|a, _| Interval::of(&a[0]).negated().value()),
    ),
    (
        "*",
        &["(interval, float8) -> interval"],
        "Multiplies an interval.",
        Strict(|a, _| multiply_interval(&a[0], a[1].float())),
    ),
    (
        "*",
        &["(float8, interval) -> interval"],
        "",
        Strict(|a, _| multiply_interval(&a[1], a[0].float())),
    ),
    (
        "/",
        &["(interval, float8) -> interval"],
        "Divides an interval.",
        Strict(|a, _| divide_interval(&a[0], a[1].float())),
    ),
];

/// Reads a number of days, a time or an interval.
fn amount(value: &Value) -> Interval {
    match *value {
        Value::Integer(days) => Interval { months: 0, days: days.into(), micros: 0 },
        Value::Bigint(micros) => Interval::of_micros(micros),
        _ => Interval::of(value),
    }
}

fn add(value: &Value, amount: Interval, call: &Call<'_>) -> Result<Value> {
    match call.ty {
        Type::Date if infinity(value).is_some() => Ok(value.clone()),
        Type::Date => date(value.int() + amount.days as i64),
        Type::Time(_) => Ok(Value::Bigint(
            (i128::from(value.int()) + amount.micros).rem_euclid(DAY.into()) as i64,
        )),
        Type::Interval => Interval::of(value).plus(amount).value(),
        ty => shift(value, amount, zones::of(ty, call.env)),
    }
}
