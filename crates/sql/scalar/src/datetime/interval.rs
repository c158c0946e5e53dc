//! Intervals and their arithmetic.

use super::unit::Unit;
use super::{DAY, overflow};
use crate::{Datum, Error, Result, Value};

/// The fields are wider than the stored ones, so that only [`Interval::value`] checks for overflow.
#[derive(Clone, Copy, Default)]
pub(super) struct Interval {
    pub months: i128,
    pub days: i128,
    pub micros: i128,
}

const WIDE_DAY: i128 = DAY as i128;

pub(super) fn out_of_range() -> Error {
    overflow("interval out of range")
}

impl Interval {
    pub(super) fn of(value: &Value) -> Interval {
        let field =
            |index: usize| value.items().get(index).map_or(0, |field| i128::from(field.int()));
        Interval { months: field(0), days: field(1), micros: field(2) }
    }

    pub(super) fn of_micros(micros: impl Into<i128>) -> Interval {
        Interval { months: 0, days: 0, micros: micros.into() }
    }

    pub(super) fn value(self) -> Result<Value> {
        let (Ok(months), Ok(days), Ok(micros)) =
            (self.months.try_into(), self.days.try_into(), self.micros.try_into())
        else {
            return Err(out_of_range());
        };
        Ok(Value::Struct(
            [Value::Integer(months), Value::Integer(days), Value::Bigint(micros)].into(),
        ))
    }

    /// Returns the length in microseconds, with months of 30 days.
    pub(super) fn length(self) -> i128 {
        (self.months * 30 + self.days) * WIDE_DAY + self.micros
    }

    pub(super) fn negated(self) -> Interval {
        Interval { months: -self.months, days: -self.days, micros: -self.micros }
    }

    pub(super) fn plus(self, other: Interval) -> Interval {
        Interval {
            months: self.months + other.months,
            days: self.days + other.days,
            micros: self.micros + other.micros,
        }
    }

    pub(super) fn justify_hours(self) -> Interval {
        let micros = self.days * WIDE_DAY + self.micros;
        Interval { days: micros / WIDE_DAY, micros: micros % WIDE_DAY, ..self }
    }

    pub(super) fn justify_days(self) -> Interval {
        let days = self.months * 30 + self.days;
        Interval { months: days / 30, days: days % 30, ..self }
    }

    /// Drops the fields below a unit.
    pub(super) fn truncated(self, unit: Unit) -> Option<Interval> {
        let down = |field: i128, step: i64| field - field % i128::from(step);
        match unit {
            Unit::Micros(step) => Some(Interval { micros: down(self.micros, step), ..self }),
            Unit::Days(1) => Some(Interval { micros: 0, ..self }),
            Unit::Months(step) => {
                Some(Interval { months: down(self.months, step), days: 0, micros: 0 })
            }
            _ => None,
        }
    }

    /// Fractions of months become days, and fractions of days become time. The steps round as
    /// PostgreSQL's do.
    fn scaled(self, scale: &dyn Fn(f64) -> f64) -> Result<Value> {
        let rounded = |number: f64| (number * 1e6).round_ties_even() / 1e6;
        let (months, days) = (scale(self.months as f64), scale(self.days as f64));
        let month_days = rounded(months.fract() * 30.0);
        let seconds = rounded((days.fract() + month_days - month_days.trunc()) * 86_400.0);
        let days = days.trunc() + month_days.trunc() + (seconds / 86_400.0).trunc();
        let micros = (scale(self.micros as f64) + seconds % 86_400.0 * 1e6).round_ties_even();
        if micros.is_nan() {
            return Err(out_of_range());
        }
        Interval { months: months as i128, days: days as i128, micros: micros as i128 }.value()
    }
}

pub(crate) fn multiply_interval(interval: &Value, factor: f64) -> Result<Value> {
    Interval::of(interval).scaled(&|field| field * factor)
}

pub(crate) fn divide_interval(interval: &Value, divisor: f64) -> Result<Value> {
    if divisor == 0.0 {
        return Err(Error::division_by_zero());
    }
    Interval::of(interval).scaled(&|field| field / divisor)
}
