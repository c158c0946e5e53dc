//! Exact arithmetic, rounding and conversions of decimal numbers.

use std::cmp::Ordering;
use std::ops::{Add, Mul, Neg, Sub};

use num_bigint::{BigInt, Sign};

use super::Decimal;

/// How digits are dropped, by the names of Java's `RoundingMode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rounding {
    Down,
    Floor,
    Ceiling,
    HalfUp,
    HalfDown,
}

fn power_of_ten(exponent: i64) -> BigInt {
    BigInt::from(10).pow(u32::try_from(exponent).unwrap_or(0))
}

impl Decimal {
    /// The caller bounds the scale: arithmetic takes time and memory in proportion to it.
    pub fn new(unscaled: impl Into<BigInt>, scale: i32) -> Self {
        Decimal { unscaled: unscaled.into(), scale }
    }

    pub fn unscaled(&self) -> &BigInt {
        &self.unscaled
    }

    /// The number of digits of the unscaled value; 1 for zero.
    pub fn precision(&self) -> u32 {
        match u128::try_from(self.unscaled.magnitude()) {
            Ok(small) => small.checked_ilog10().unwrap_or(0) + 1,
            Err(_) => self.unscaled.magnitude().to_string().len() as u32,
        }
    }

    /// -1, 0 or 1.
    pub fn signum(&self) -> i32 {
        match self.unscaled.sign() {
            Sign::Minus => -1,
            Sign::NoSign => 0,
            Sign::Plus => 1,
        }
    }

    /// Compares the numbers regardless of their scales.
    pub fn compare(&self, other: &Decimal) -> Ordering {
        if self.scale == other.scale {
            return self.unscaled.cmp(&other.unscaled);
        }
        let sign = self.signum();
        if sign == 0 || sign != other.signum() {
            return sign.cmp(&other.signum());
        }
        // Numbers that are far apart are not aligned, which would expand an exponent.
        let gap = self.magnitude() - other.magnitude();
        if gap.abs() > 1 {
            return (gap * i64::from(sign)).cmp(&0);
        }
        let (a, b, _) = self.aligned(other);
        a.cmp(&b)
    }

    /// Returns the number with the given scale, rounded if that drops digits.
    pub fn rounded(&self, scale: i32, rounding: Rounding) -> Decimal {
        let dropped = i64::from(self.scale) - i64::from(scale);
        if self.signum() == 0 {
            return Decimal::new(0, scale);
        }
        if dropped <= 0 {
            return Decimal { unscaled: &self.unscaled * power_of_ten(-dropped), scale };
        }
        // A larger divisor would round the same way.
        let divisor = power_of_ten(dropped.min(i64::from(self.precision()) + 1));
        let (quotient, remainder) = (&self.unscaled / &divisor, &self.unscaled % &divisor);
        let half = (remainder.magnitude() * 2u8).cmp(divisor.magnitude());
        let is_away_from_zero = match rounding {
            Rounding::Down => false,
            Rounding::Floor => remainder.sign() == Sign::Minus,
            Rounding::Ceiling => remainder.sign() == Sign::Plus,
            Rounding::HalfUp => half.is_ge(),
            Rounding::HalfDown => half.is_gt(),
        };
        Decimal { unscaled: quotient + if is_away_from_zero { self.signum() } else { 0 }, scale }
    }

    /// Returns the quotient with the given scale; `None` if it is inexact or the divisor is zero.
    pub fn divide_exact(&self, divisor: &Decimal, scale: i32) -> Option<Decimal> {
        let shift = i64::from(scale) + i64::from(divisor.scale) - i64::from(self.scale);
        let dividend = &self.unscaled * power_of_ten(shift);
        let divisor = &divisor.unscaled * power_of_ten(-shift);
        let quotient = dividend.checked_div(&divisor)?;
        (&quotient * divisor == dividend).then_some(Decimal { unscaled: quotient, scale })
    }

    /// Returns the remainder, which has the dividend's sign; `None` if the divisor is zero.
    pub fn remainder(&self, divisor: &Decimal) -> Option<Decimal> {
        let (a, b, scale) = self.aligned(divisor);
        (b.sign() != Sign::NoSign).then(|| Decimal { unscaled: a % b, scale })
    }

    /// Returns the nearest double.
    pub fn to_f64(&self) -> f64 {
        format!("{}e{}", self.unscaled, -i64::from(self.scale)).parse().unwrap_or(f64::NAN)
    }

    /// Returns the low 64 bits of the integer part, as `BigDecimal.longValue`.
    pub fn wrapping_i64(&self) -> i64 {
        let whole = self.rounded(0, Rounding::Down).unscaled;
        let low = whole.iter_u64_digits().next().unwrap_or(0) as i64;
        if whole.sign() == Sign::Minus { low.wrapping_neg() } else { low }
    }

    /// Returns both unscaled values at the larger scale, and that scale.
    fn aligned(&self, other: &Decimal) -> (BigInt, BigInt, i32) {
        let scale = self.scale.max(other.scale);
        let widened = |number: &Decimal| number.rounded(scale, Rounding::Down).unscaled;
        (widened(self), widened(other), scale)
    }
}

impl Add for &Decimal {
    type Output = Decimal;

    fn add(self, other: &Decimal) -> Decimal {
        let (a, b, scale) = self.aligned(other);
        Decimal { unscaled: a + b, scale }
    }
}

impl Sub for &Decimal {
    type Output = Decimal;

    fn sub(self, other: &Decimal) -> Decimal {
        let (a, b, scale) = self.aligned(other);
        Decimal { unscaled: a - b, scale }
    }
}

impl Mul for &Decimal {
    type Output = Decimal;

    fn mul(self, other: &Decimal) -> Decimal {
        let scale = self.scale.saturating_add(other.scale);
        Decimal { unscaled: &self.unscaled * &other.unscaled, scale }
    }
}

impl Neg for &Decimal {
    type Output = Decimal;

    fn neg(self) -> Decimal {
        Decimal { unscaled: -&self.unscaled, scale: self.scale }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Decimal {
        text.parse().expect(text)
    }

    #[test]
    fn rounding_modes_are_those_of_java() {
        use Rounding::{Ceiling, Down, Floor, HalfDown, HalfUp};
        for (text, expected) in [
            ("2.5", ["2", "2", "3", "3", "2"]),
            ("-2.5", ["-2", "-3", "-2", "-3", "-2"]),
            ("0.0009", ["0", "0", "1", "0", "0"]),
            ("7.0", ["7"; 5]),
        ] {
            let modes = [Down, Floor, Ceiling, HalfUp, HalfDown];
            assert_eq!(modes.map(|mode| number(text).rounded(0, mode).plain()), expected);
        }
    }

    #[test]
    fn arithmetic_is_exact() {
        let (a, b) = (number("-7.50"), number("0.4"));
        let results = [&a + &b, &a - &b, &a * &b].map(|result| result.plain());
        assert_eq!(results, ["-7.10", "-7.90", "-3.000"]);
        assert_eq!(a.divide_exact(&b, 3), Some(number("-18.750")));
        assert_eq!((a.divide_exact(&b, 1), a.divide_exact(&number("0"), 9)), (None, None));
        assert_eq!(a.remainder(&b), Some(number("-0.30")));
        assert_eq!((a.to_f64(), a.wrapping_i64(), a.precision()), (-7.5, -7, 3));
        assert_eq!(number("1.0").compare(&number("1.00")), Ordering::Equal);
    }
}
