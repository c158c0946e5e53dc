//! Conversions, sums and differences of timestamps.

use jiff::tz::TimeZone;

use super::civil::{Civil, month_length};
use super::interval::{self, Interval};
use super::{DAY, date, infinite, infinity, overflow, timestamp, zones};
use crate::{Call, Datum, Env, Error, Result, Rows, Type, Value, code};

/// Converts a date or timestamp to a date, time or timestamp.
pub(super) fn convert(value: &Value, from: &Type, to: &Type, env: &Env) -> Result<Value> {
    let local = match (infinity(value), from, to) {
        (Some(_), _, Type::Time(_)) => return Ok(Value::Null),
        (Some(sign), ..) => return Ok(infinite(sign, to)),
        (_, Type::Timestamptz(_), Type::Timestamptz(_)) => return Ok(value.clone()),
        (_, Type::Date, _) => timestamp(value.int(), 0)?,
        _ => zones::to_local(value.int(), zones::of(from, env))?,
    };
    match to {
        Type::Date => date(local.div_euclid(DAY)),
        Type::Time(_) => Ok(Value::Bigint(local.rem_euclid(DAY))),
        _ => zones::to_instant(local, zones::of(to, env)).map(Value::Bigint),
    }
}

/// Adds an interval to a date or timestamp. Months and days keep the local time of day.
pub(super) fn shift(value: &Value, by: Interval, zone: Option<&TimeZone>) -> Result<Value> {
    let mut micros = match (infinity(value), value) {
        (Some(sign), _) => return Ok(infinite(sign, &Type::TIMESTAMP)),
        (_, Value::Date(_)) => timestamp(value.int(), 0)?,
        _ => value.int(),
    };
    if by.months != 0 {
        let Civil { year, month, day, time, .. } = Civil::of(micros, zone);
        let month = month + by.months as i64;
        let days = calendar::days(year, month, day.min(month_length(year, month)));
        micros = zones::to_instant(timestamp(days, time)?, zone)?;
    }
    if by.days != 0 {
        micros =
            zones::to_instant(timestamp(by.days as i64, zones::to_local(micros, zone)?)?, zone)?;
    }
    timestamp(0, i128::from(micros) + by.micros).map(Value::Bigint)
}

/// Subtracts two dates or two timestamps.
pub(super) fn difference(args: &[Value], what: &str) -> Result<i64> {
    if args.iter().any(|value| infinity(value).is_some()) {
        return Err(overflow(format!("cannot subtract infinite {what}")));
    }
    args[0].int().checked_sub(args[1].int()).ok_or_else(interval::out_of_range)
}

/// Subtracts field by field. A borrowed month has the length of the earlier timestamp's.
pub(super) fn age(end: i64, start: i64, zone: Option<&TimeZone>) -> Result<Value> {
    let later = Civil::of(timestamp(0, end.max(start))?, zone);
    let earlier = Civil::of(timestamp(0, end.min(start))?, zone);
    let time = later.time - earlier.time;
    let days = later.day - earlier.day + time.div_euclid(DAY);
    let length = month_length(earlier.year, earlier.month);
    let borrowed = i64::from(days < 0);
    let age = Interval {
        months: ((later.year - earlier.year) * 12 + later.month - earlier.month - borrowed).into(),
        days: (days + borrowed * length).into(),
        micros: time.rem_euclid(DAY).into(),
    };
    if end < start { age.negated() } else { age }.value()
}

pub(super) fn date_bin(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let stride = Interval::of(&args[0]);
    if infinity(&args[1]).is_some() {
        return Ok(args[1].clone());
    }
    if infinity(&args[2]).is_some() {
        return Err(overflow("origin out of range"));
    }
    if stride.months != 0 {
        let message = "timestamps cannot be binned into intervals containing months or years";
        return Err(Error::new(code::FEATURE_NOT_SUPPORTED, message));
    }
    let stride = i64::try_from(stride.length()).map_err(|_| interval::out_of_range())?;
    if stride <= 0 {
        return Err(overflow("stride must be greater than zero"));
    }
    let into_bin = difference(&args[1..], "timestamps")?.rem_euclid(stride);
    timestamp(0, args[1].int().saturating_sub(into_bin)).map(Value::Bigint)
}

pub(super) fn series(args: &[Value], call: &Call<'_>) -> Result<Rows> {
    let (stop, step) = (args[1].int(), Interval::of(&args[2]));
    let zone = zones::of(&call.args[0].ty, call.env).cloned();
    let direction = step.length().cmp(&0);
    if direction.is_eq() {
        return Err(Error::invalid_parameter("step size cannot equal zero"));
    }
    let values = std::iter::successors(Some(Ok(args[0].clone())), move |last: &Result<Value>| {
        last.as_ref().ok().map(|last| shift(last, step, zone.as_ref()))
    });
    let is_past = move |value: &Value| value.int().cmp(&stop) == direction;
    Ok(Box::new(
        values
            .take_while(move |value| !value.as_ref().is_ok_and(is_past))
            .map(|value| Ok(vec![value?])),
    ))
}

/// A period includes its start and not its end. With one NULL bound, the other is the start.
pub(super) fn overlaps(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let period = |start: &Value, end: &Value| -> Result<_> {
        let end = match (start, end) {
            (Value::Null, Value::Null | Value::Struct(_)) => return Ok(None),
            (Value::Null, only) | (only, Value::Null) => return Ok(Some((only.int(), None))),
            (_, Value::Struct(_)) => {
                shift(start, Interval::of(end), zones::of(&call.args[0].ty, call.env))?.int()
            }
            _ => end.int(),
        };
        Ok(Some((end.min(start.int()), Some(end.max(start.int())))))
    };
    let Some((a, b)) = period(&args[0], &args[1])?.zip(period(&args[2], &args[3])?) else {
        return Ok(Value::Null);
    };
    Ok(match (a.min(b), a.max(b)) {
        ((_, Some(end)), (start, _)) if start < end => Value::Boolean(true),
        ((_, Some(_)), (_, Some(_))) => Value::Boolean(a.0 == b.0),
        _ => Value::Null,
    })
}
