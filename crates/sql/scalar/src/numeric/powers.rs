//! Roots, powers and logarithms of `numeric`.

use std::f64::consts::{LOG10_2, LOG10_E};

use sql_types::Rounding::{Down, HalfUp};

use super::fixed::{self, GUARD_DIGITS};
use super::{
    INEXACT_SCALE_MAX, SIGNIFICANT_DIGITS, WHOLE_DIGITS_MAX, abs, compare, exponent, first_group,
    inexact_scale, overflow, quotient, subtract,
};
use crate::numbers::domain;
use crate::{Decimal, Result};

/// PostgreSQL computes no exponential beyond this argument.
const EXP_MAX: f64 = 6000.0;

pub(crate) fn sqrt(x: &Decimal) -> Result<Decimal> {
    domain::sqrt(x.signum().into())?;
    Ok(sqrt_to(x, inexact_scale(first_group(x).0 * 2 + 1, &[x])))
}

/// `x` must not be negative.
pub(crate) fn sqrt_to(x: &Decimal, scale: i32) -> Decimal {
    let root = x.rounded(2 * (scale + 1), Down).unscaled().magnitude().sqrt();
    Decimal::new(root, scale + 1).rounded(scale, HalfUp)
}

pub(crate) fn exp(x: &Decimal) -> Result<Decimal> {
    exponential(x.to_f64(), &[x], &|_| x.clone())
}

/// `argument` computes the exponent to a given scale, and `estimate` is its approximate value.
fn exponential(
    estimate: f64,
    inputs: &[&Decimal],
    argument: &dyn Fn(i32) -> Decimal,
) -> Result<Decimal> {
    if estimate.abs() >= EXP_MAX {
        return if estimate < 0.0 {
            Ok(Decimal::new(0, INEXACT_SCALE_MAX))
        } else {
            Err(overflow())
        };
    }
    let digits = (estimate * LOG10_E) as i32;
    let scale = inexact_scale(digits, inputs);
    Ok(fixed::exp(&argument(scale + digits.max(0)), digits, scale).rounded(scale, HalfUp))
}

pub(crate) fn ln(x: &Decimal) -> Result<Decimal> {
    domain::logarithm(x.signum().into())?;
    let scale = inexact_scale(ln_exponent(x), &[x]);
    Ok(fixed::ln(x, scale).rounded(scale, HalfUp))
}

pub(crate) fn log(base: &Decimal, x: &Decimal) -> Result<Decimal> {
    domain::logarithm(base.signum().into())?;
    domain::logarithm(x.signum().into())?;
    let (above, below) = (ln_exponent(x), ln_exponent(base));
    let scale = inexact_scale(above - below, &[base, x]);
    let digits = (scale + above - below).max(0);
    quotient(&fixed::ln(x, digits - above), &fixed::ln(base, digits - below), scale, HalfUp)
}

/// Estimates the power of ten of the logarithm's first digit.
fn ln_exponent(x: &Decimal) -> i32 {
    let distance = abs(&subtract(x, &Decimal::new(1, 0)));
    if compare(&distance, &Decimal::new(1, 1)).is_le() {
        return exponent(&distance);
    }
    (rough_log10(x) / LOG10_E).abs().log10() as i32
}

fn rough_log10(x: &Decimal) -> f64 {
    let tens = exponent(x);
    Decimal::new(x.unscaled().clone(), x.scale() + tens).to_f64().abs().log10() + f64::from(tens)
}

pub(crate) fn power(base: &Decimal, x: &Decimal) -> Result<Decimal> {
    let whole = x.with_scale(0);
    domain::power(base.signum().into(), x.signum().into(), whole.is_some())?;
    if let Some(Ok(count)) = whole.as_ref().map(|whole| i32::try_from(whole.unscaled())) {
        return integer_power(base, count);
    }
    let magnitude = abs(base);
    let result = if base.signum() == 0 {
        Decimal::new(0, SIGNIFICANT_DIGITS)
    } else if compare(&magnitude, &Decimal::new(1, 0)).is_eq() {
        magnitude.rounded(inexact_scale(0, &[base, x]), Down)
    } else {
        // The result's scale depends on this estimate, so it is rounded as in PostgreSQL.
        let rough = (8 - ln_exponent(&magnitude)).max(0);
        let estimate =
            (&fixed::ln(&magnitude, rough).rounded(rough, HalfUp) * x).rounded(rough, HalfUp);
        let argument = |scale: i32| &fixed::ln(&magnitude, scale + exponent(x).max(0)) * x;
        exponential(estimate.to_f64(), &[base, x], &argument)?
    };
    let is_negative = base.signum() < 0 && whole.is_some_and(|whole| whole.unscaled().bit(0));
    Ok(if is_negative { -&result } else { result })
}

/// Squares and multiplies, keeping only the digits that can affect the result.
fn integer_power(base: &Decimal, count: i32) -> Result<Decimal> {
    let scale = inexact_scale(0, &[base]);
    let digits = if count == 0 { 0.0 } else { rough_log10(base) * f64::from(count) };
    if digits > f64::from(WHOLE_DIGITS_MAX + 1) {
        return Err(overflow());
    } else if digits < f64::from(-scale - 2) {
        return Ok(Decimal::new(0, scale));
    }
    let kept = digits as i32 + scale + 3 * GUARD_DIGITS;
    let mut result = Decimal::new(1, 0);
    for bit in (0..u32::BITS - count.unsigned_abs().leading_zeros()).rev() {
        result = &result * &result;
        if (count.unsigned_abs() >> bit) & 1 == 1 {
            result = &result * base;
        }
        let excess = (result.unscaled().bits() as f64 * LOG10_2) as i32 - kept;
        result = result.rounded(result.scale() - excess.max(0), HalfUp);
    }
    if count < 0 {
        quotient(&Decimal::new(1, 0), &result, scale, HalfUp)
    } else {
        Ok(result.rounded(scale, HalfUp))
    }
}
