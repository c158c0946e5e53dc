//! Logarithms and exponentials to any precision, by series in binary fixed point.

use num_bigint::BigInt;

use super::{exponent, power_of_ten};
use crate::Decimal;

/// Digits computed beyond those asked for, so that the caller's rounding is correct.
pub(super) const GUARD_DIGITS: i32 = 12;

/// A format with this many bits after the point.
#[derive(Clone, Copy)]
struct Fixed(u32);

impl Fixed {
    /// The 64 further bits absorb the errors of argument reduction.
    fn with_scale(scale: i32) -> Self {
        Fixed((scale.max(0) + GUARD_DIGITS).unsigned_abs() * 10 / 3 + 64)
    }

    fn one(self) -> BigInt {
        BigInt::from(1) << self.0
    }

    fn read(self, unscaled: &BigInt, scale: i32) -> BigInt {
        ((unscaled * power_of_ten(-scale)) << self.0) / power_of_ten(scale)
    }

    fn write(self, number: &BigInt, scale: i32) -> Decimal {
        let scale = scale.max(0) + GUARD_DIGITS;
        Decimal::new((number * power_of_ten(scale)) >> self.0, scale)
    }

    /// Takes square roots to get near 1, then sums the series of 2 artanh((x - 1) / (x + 1)).
    fn ln(self, mut x: BigInt) -> BigInt {
        const ROOTS: u32 = 8;
        for _ in 0..ROOTS {
            x = (x << self.0).sqrt();
        }
        let mut term = ((&x - self.one()) << self.0) / (x + self.one());
        let square = (&term * &term) >> self.0;
        let (mut sum, mut divisor) = (BigInt::ZERO, 1_u32);
        while term.bits() > 1 {
            sum += &term / divisor;
            term = (term * &square) >> self.0;
            divisor += 2;
        }
        sum << (ROOTS + 1)
    }
}

/// Returns the natural logarithm of a positive number, accurate to more than `scale` places.
pub(super) fn ln(x: &Decimal, scale: i32) -> Decimal {
    let (format, tens) = (Fixed::with_scale(scale), exponent(x));
    let mut sum = format.ln(format.read(x.unscaled(), x.scale() + tens));
    if tens != 0 {
        sum += format.ln(format.one() * 10) * tens;
    }
    format.write(&sum, scale)
}

/// Returns e to the power of `x`, accurate to more than `scale` places. `x` is within ±8,192, and
/// the result has about `whole_digits` digits before the point.
pub(super) fn exp(x: &Decimal, whole_digits: i32, scale: i32) -> Decimal {
    const HALVINGS: u32 = 24;
    let format = Fixed::with_scale(scale + whole_digits.max(0));
    let x = format.read(x.unscaled(), x.scale()) >> HALVINGS;
    let (mut sum, mut term, mut divisor) = (BigInt::ZERO, format.one(), 1_u32);
    while term.bits() > 1 {
        sum += &term;
        term = ((term * &x) >> format.0) / divisor;
        divisor += 1;
    }
    for _ in 0..HALVINGS {
        sum = (&sum * &sum) >> format.0;
    }
    format.write(&sum, scale)
}
