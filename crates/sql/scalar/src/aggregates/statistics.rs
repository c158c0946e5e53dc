//! The results of invertible aggregates.

use sql_types::Rounding;

use super::exact;
use super::sums::Sums;
use crate::numeric::{self, powers};
use crate::{Datum, Decimal, Result, Type, Value, datetime, datum, numbers};

/// The positions of the arguments in `corr(y, x)`.
pub(super) const Y: usize = 0;
pub(super) const X: usize = 1;

/// The value is what is subtracted from the number of rows.
#[derive(Clone, Copy)]
pub(super) enum Estimate {
    Population = 0,
    Sample = 1,
}

impl Sums<'_> {
    pub(super) fn sum(&self) -> Result<Value> {
        let total = |index: usize| exact::number(&self.totals[index]);
        match (self.ty, &self.totals[0]) {
            (Type::Int8, Value::Bigint(sum)) => Ok(Value::Bigint(*sum)),
            (Type::Int8, _) => numbers::integer(total(0).unscaled().try_into().ok(), self.ty),
            (Type::Float4 | Type::Float8, _) => self.float_sum(0),
            (Type::Interval, _) => datum::interval(
                [0, 1, 2].map(|at| total(at).unscaled().try_into().unwrap_or(i128::MAX)),
            ),
            _ if total(0).scale() == self.scale() => numeric::value(total(0).into_owned()),
            _ => numeric::value(total(0).rounded(self.scale(), Rounding::Down)),
        }
    }

    fn float_sum(&self, argument: usize) -> Result<Value> {
        match self.not_finite(argument) {
            Some(sum) => Ok(Value::Double(sum)),
            None => self.float(&exact::number(&self.totals[2 * argument])),
        }
    }

    fn float(&self, number: &Decimal) -> Result<Value> {
        numbers::float(exact::to_float(number), self.ty, false, true)
    }

    pub(super) fn average(&self, argument: usize) -> Result<Value> {
        match self.ty {
            Type::Float8 => {
                Ok(Value::Double(self.float_sum(argument)?.float() / self.count as f64))
            }
            Type::Interval => datetime::divide_interval(&self.sum()?, self.count as f64),
            _ => numeric::value(numeric::divide(
                self.sum()?.numeric(),
                &Decimal::new(self.count, 0),
            )?),
        }
    }

    /// Returns the sum of the products of two float arguments' deviations from their means.
    pub(super) fn deviations(&self, a: usize, b: usize) -> Result<f64> {
        if self.not_finite(a).is_some() || self.not_finite(b).is_some() {
            return Ok(f64::NAN);
        }
        Ok(self.float(&self.spread(a, b))?.float() / self.count as f64)
    }

    /// The covariance of the first argument with `other`: with itself, that is its variance.
    pub(super) fn covariance(&self, other: usize, estimate: Estimate) -> Result<Value> {
        let freedom = self.count - estimate as i64;
        if freedom == 0 {
            return Ok(Value::Null);
        } else if self.ty.is_float() {
            return Ok(Value::Double(self.deviations(0, other)? / freedom as f64));
        }
        let spread = self.spread(0, 0).rounded(2 * self.scale(), Rounding::Down);
        let divisor = Decimal::new(i128::from(self.count) * i128::from(freedom), 0);
        numeric::value(if spread.signum() > 0 {
            numeric::divide(&spread, &divisor)?
        } else {
            Decimal::new(0, 0)
        })
    }

    pub(super) fn standard_deviation(&self, estimate: Estimate) -> Result<Value> {
        Ok(match self.covariance(0, estimate)? {
            Value::Double(variance) => Value::Double(variance.sqrt()),
            Value::Decimal(variance) => {
                Value::decimal(powers::sqrt_to(&variance, variance.scale()))
            }
            _ => Value::Null,
        })
    }

    /// Applies a formula to Sxx, Syy and Sxy. The result is NULL if x is constant.
    pub(super) fn regression(
        &self,
        formula: &dyn Fn(f64, f64, f64) -> Option<f64>,
    ) -> Result<Value> {
        let xx = self.deviations(X, X)?;
        let result = formula(xx, self.deviations(Y, Y)?, self.deviations(X, Y)?);
        Ok(result.filter(|_| xx != 0.0).map_or(Value::Null, Value::Double))
    }

    pub(super) fn intercept(&self) -> Result<Value> {
        let (x, y) = (self.float_sum(X)?.float(), self.float_sum(Y)?.float());
        self.regression(&|xx, _, xy| Some((y - x * xy / xx) / self.count as f64))
    }
}
