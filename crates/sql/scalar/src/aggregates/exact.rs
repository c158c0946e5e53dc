//! Sums without rounding, so that a retraction restores the earlier sum.
//!
//! A finite float is an integer times a power of two. It is kept in a [`Decimal`] whose scale
//! counts binary places. Multiplication and negation are the same in both radixes.

use std::borrow::Cow;

use crate::{Datum, Decimal, Value, numeric};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Radix {
    Two,
    Ten,
}

impl Radix {
    pub(super) fn add(self, a: &Decimal, b: &Decimal) -> Decimal {
        if self == Radix::Ten {
            return numeric::add(a, b);
        }
        let (coarse, fine) = if a.scale() < b.scale() { (a, b) } else { (b, a) };
        let sum = (coarse.unscaled() << (fine.scale() - coarse.scale())) + fine.unscaled();
        let zeros = sum.trailing_zeros().map_or_else(|| fine.scale(), |zeros| zeros as i32).max(0);
        Decimal::new(sum >> zeros, fine.scale() - zeros)
    }
}

/// Returns a number exactly, a boolean as 0 or 1, and zero for NaN and the infinities.
pub(super) fn number(value: &Value) -> Cow<'_, Decimal> {
    Cow::Owned(match value {
        Value::Decimal(number) => return Cow::Borrowed(number),
        Value::Double(x) => {
            let (mantissa, scale) = binary(*x).unwrap_or_default();
            Decimal::new(mantissa, scale)
        }
        _ => Decimal::new(small(value).unwrap_or(0), 0),
    })
}

/// Returns the mantissa and the binary scale of a finite float.
#[inline]
pub(super) fn binary(x: f64) -> Option<(i64, i32)> {
    if x == 0.0 {
        return Some((0, 0));
    }
    let bits = x.abs().to_bits() as i64;
    let exponent = (bits >> 52).max(1);
    let mantissa = bits - ((exponent - 1) << 52);
    x.is_finite().then_some((if x < 0.0 { -mantissa } else { mantissa }, 1075 - exponent as i32))
}

/// Returns the values that can be added without allocating.
#[inline]
pub(super) fn small(value: &Value) -> Option<i64> {
    match value {
        Value::Decimal(_) | Value::Double(_) => None,
        Value::Boolean(value) => Some((*value).into()),
        _ => Some(value.int()),
    }
}

/// Returns the float nearest to a number with a binary scale.
pub(super) fn to_float(number: &Decimal) -> f64 {
    let magnitude = number.unscaled().magnitude();
    let Some(zeros) = magnitude.trailing_zeros() else { return 0.0 };
    let dropped = magnitude.bits().saturating_sub(64);
    // The lowest bit records that something was dropped, which decides a tie.
    let top = u64::try_from(magnitude >> dropped).unwrap_or(0) | u64::from(zeros < dropped);
    // Two factors, because the whole power may not be a float.
    let exponent = dropped as i32 - number.scale();
    f64::from(number.signum())
        * top as f64
        * 2_f64.powi(exponent / 2)
        * 2_f64.powi(exponent - exponent / 2)
}
