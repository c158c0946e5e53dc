//! `extract`, `date_part` and `date_trunc`.

use super::civil::{Civil, monday, period};
use super::interval::Interval;
use super::unit::Unit::{self, Days, Micros, Months};
use super::{DATE_MIN, DAY, HOUR, MINUTE, SECOND, infinity, timestamp, zones};
use crate::{Call, Datum, Decimal, Error, Result, Type, Value, code, numeric};

/// A field as a numerator and a denominator.
type Ratio = (i128, i64);

fn unknown(name: &str, ty: &Type) -> Error {
    Error::invalid_parameter(format!("unit \"{name}\" not recognized for type {}", ty.base()))
}

fn unsupported(name: &str, ty: &Type) -> Error {
    Error::new(
        code::FEATURE_NOT_SUPPORTED,
        format!("unit \"{name}\" not supported for type {}", ty.base()),
    )
}

/// Returns a `numeric` for `extract`, and a `double precision` for `date_part`.
pub(super) fn extract(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let (name, value, ty) = (args[0].text(), &args[1], &call.args[1].ty);
    let unit = Unit::named(name).ok_or_else(|| unknown(name, ty))?;
    let is_float = *call.ty == Type::Float8;
    let zone = zones::of(ty, call.env);
    let ratio = match (ty, unit, infinity(value)) {
        (Type::Interval, ..) => of_interval(Interval::of(value), unit),
        (Type::Time(_), Micros(size), _) => Some(of_clock(value.int().into(), size)),
        (Type::Time(_), ..) => (unit == Unit::Epoch).then(|| (value.int().into(), SECOND)),
        (Type::Date, ..) if !is_float && (matches!(unit, Micros(_)) || unit.is_of_zone()) => None,
        (_, Months(12..) | Unit::Epoch | Unit::IsoYear | Unit::Julian, Some(sign)) => {
            let infinite = is_float.then(|| Value::Double(f64::from(sign) * f64::INFINITY));
            return infinite.ok_or_else(|| Error::unsupported("an infinite numeric"));
        }
        (_, _, Some(_)) => return Ok(Value::Null),
        _ if unit.is_of_zone() && zone.is_none() => None,
        (Type::Date, Unit::Epoch | Unit::Julian, _) => {
            let (number, divisor) = of_civil(&Civil::of_date(value.int()), unit);
            Some((number / i128::from(divisor), 1))
        }
        (Type::Date, ..) => Some(of_civil(&Civil::of_date(value.int()), unit)),
        _ => Some(of_civil(&Civil::of(value.int(), zone), unit)),
    };
    let (number, divisor) = ratio.ok_or_else(|| unsupported(name, ty))?;
    let (whole, rest) = (number / i128::from(divisor), number % i128::from(divisor));
    Ok(match (is_float, unit) {
        (true, Unit::Epoch) => Value::Double(number as f64 / divisor as f64),
        (true, Micros(1000)) => {
            Value::Double((whole - whole % 1000) as f64 + (number % 1_000_000) as f64 / 1e3)
        }
        (true, _) => Value::Double(whole as f64 + rest as f64 / divisor as f64),
        _ if divisor == DAY => Value::decimal(
            &Decimal::new(whole, 0)
                + &numeric::divide(&Decimal::new(rest, 0), &Decimal::new(DAY, 0))?,
        ),
        _ => Value::decimal(Decimal::new(number, divisor.ilog10() as i32)),
    })
}

fn of_clock(micros: i128, size: i64) -> Ratio {
    match size {
        HOUR => (micros / i128::from(HOUR), 1),
        MINUTE => (micros / i128::from(MINUTE) % 60, 1),
        _ => (micros % i128::from(MINUTE), size),
    }
}

fn of_interval(interval: Interval, unit: Unit) -> Option<Ratio> {
    let months = interval.months;
    Some(match unit {
        Micros(size) => of_clock(interval.micros, size),
        Days(1) => (interval.days, 1),
        Months(1) => (months % 12, 1),
        Months(3) => (months % 12 / 3 + 1, 1),
        Months(size) => (months / i128::from(size), 1),
        // A whole year counts 365.25 days instead of 360.
        Unit::Epoch => (interval.length() + months / 12 * i128::from(5 * DAY + 6 * HOUR), SECOND),
        _ => return None,
    })
}

fn of_civil(civil: &Civil, unit: Unit) -> Ratio {
    let since = |day: i64| i128::from(civil.days - day) * i128::from(DAY) + i128::from(civil.time);
    let whole = match unit {
        Micros(size) => return of_clock(civil.time.into(), size),
        Unit::Epoch => return (since(0) - i128::from(civil.offset), SECOND),
        Unit::Julian => return (since(DATE_MIN), DAY),
        Days(1) => civil.day,
        Days(_) => civil.iso_week().1,
        Months(size @ ..12) => (civil.month - 1) / size + 1,
        Months(120) => civil.year.div_euclid(10),
        Months(size) => period(civil.year, size / 12),
        Unit::Zone => civil.offset / SECOND,
        Unit::ZoneHour => civil.offset / HOUR,
        Unit::ZoneMinute => civil.offset / MINUTE % 60,
        Unit::Weekday => civil.iso_weekday() % 7,
        Unit::IsoWeekday => civil.iso_weekday(),
        Unit::DayOfYear => civil.day_of_year(),
        Unit::IsoYear => period(civil.iso_week().0, 1),
    };
    (whole.into(), 1)
}

pub(super) fn truncate(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let (name, value, ty) = (args[0].text(), &args[1], call.ty);
    if infinity(value).is_some() {
        return Ok(value.clone());
    }
    let given = args.get(2).map(|zone| zones::find(zone.text())).transpose()?;
    let zone = given.as_ref().or_else(|| zones::of(ty, call.env));
    let unit = Unit::named(name)
        .filter(|unit| matches!(unit, Micros(_) | Days(_) | Months(_)) || unit.is_of_zone());
    let unit = unit.ok_or_else(|| unknown(name, ty))?;
    if *ty == Type::Interval {
        return Interval::of(value).truncated(unit).ok_or_else(|| unsupported(name, ty))?.value();
    }
    let Civil { days, year, month, time, .. } = Civil::of(value.int(), zone);
    let days = match unit {
        Micros(size) => return Ok(Value::Bigint(value.int().saturating_sub(time % size))),
        Days(1) => days,
        Days(_) => monday(days),
        Months(size @ ..=120) => {
            calendar::days(year, month - (year * 12 + month - 1).rem_euclid(size), 1)
        }
        Months(size) => calendar::days(year - (year - 1).rem_euclid(size / 12), 1, 1),
        _ => return Err(unsupported(name, ty)),
    };
    zones::to_instant(timestamp(days, 0)?, zone).map(Value::Bigint)
}
