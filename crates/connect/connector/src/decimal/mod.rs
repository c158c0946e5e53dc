//! Decimal numbers of any size, as Java's `BigDecimal` has them.

mod arithmetic;

use std::fmt;
use std::str::FromStr;

use num_bigint::{BigInt, Sign};

pub use arithmetic::Rounding;

/// A whole number and the count of its digits after the point; negative for zeros before it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Decimal {
    unscaled: BigInt,
    scale: i32,
}

/// Digits beyond this are refused: PostgreSQL's largest number has 147,455.
const DIGITS_MAX: usize = 150_000;
/// The most zeros that an exponent is expanded into. The eight bytes of `1e149999` would otherwise
/// take 150 kB and milliseconds. A double needs 324, and PostgreSQL's `numeric(p, s)` 2,000.
const ZEROS_MAX: i64 = 2_500;
/// The most zeros after the point that are printed: the places of PostgreSQL's smallest number.
const LEADING_ZEROS_MAX: i64 = 16_383;

impl Decimal {
    /// Reads the bytes of a value with the schema [`crate::logical::DECIMAL`]. `None` if the number
    /// has too many digits.
    pub fn from_bytes(unscaled: &[u8], scale: i32) -> Option<Self> {
        let fits = unscaled.len() <= DIGITS_MAX / 2 && scale.unsigned_abs() as usize <= DIGITS_MAX;
        fits.then(|| Decimal { unscaled: BigInt::from_signed_bytes_be(unscaled), scale })
    }

    /// The bytes of a value with the schema [`crate::logical::DECIMAL`].
    pub fn to_bytes(&self) -> Vec<u8> {
        self.unscaled.to_signed_bytes_be()
    }

    pub fn scale(&self) -> i32 {
        self.scale
    }

    /// The same number with another count of digits after the point; `None` if it would lose any,
    /// or gain thousands.
    pub fn with_scale(&self, scale: i32) -> Option<Self> {
        let zeros = i64::from(scale) - i64::from(self.scale);
        if self.signum() == 0 {
            return Self::from_bytes(&[], scale);
        }
        // A number has fewer digits to lose than it has bits.
        if zeros > ZEROS_MAX || (zeros < 0 && zeros.unsigned_abs() > self.unscaled.bits()) {
            return None;
        }
        let factor = BigInt::from(10).pow(u32::try_from(zeros.unsigned_abs()).ok()?);
        let unscaled = if zeros >= 0 {
            &self.unscaled * factor
        } else {
            let shorter = &self.unscaled / &factor;
            if &shorter * factor != self.unscaled {
                return None;
            }
            shorter
        };
        Some(Decimal { unscaled, scale })
    }

    /// The number, if it is whole and fits. Its exponent costs no time, however large it is.
    pub fn to_i64(&self) -> Option<i64> {
        if self.signum() == 0 {
            return Some(0);
        }
        // The first would have 20 digits. The second has fewer digits than places after the point.
        if self.scale < -18 || u64::try_from(self.scale).is_ok_and(|it| it > self.unscaled.bits()) {
            return None;
        }
        i64::try_from(self.with_scale(0)?.unscaled).ok()
    }

    /// All digits without an exponent, as `BigDecimal.toPlainString`.
    pub fn plain(&self) -> String {
        let (sign, mut text) = self.digits();
        let scale = self.scale.unsigned_abs() as usize;
        if self.scale > 0 {
            if text.len() <= scale {
                text.insert_str(0, &"0".repeat(scale + 1 - text.len()));
            }
            text.insert(text.len() - scale, '.');
        } else if text != "0" {
            text.extend(std::iter::repeat_n('0', scale));
        }
        text.insert_str(0, sign);
        text
    }

    /// As [`plain`](Self::plain), but with an exponent in place of thousands of zeros. For numbers
    /// from records, whose scale nothing has bounded.
    pub fn plain_if_short(&self) -> String {
        if self.has_huge_exponent() { self.to_string() } else { self.plain() }
    }

    /// Whether [`plain`](Self::plain) would add thousands of zeros. No database prints such a number.
    pub fn has_huge_exponent(&self) -> bool {
        let has_trailing_zeros = self.signum() != 0 && i64::from(self.scale) < -ZEROS_MAX;
        has_trailing_zeros || self.magnitude() < -LEADING_ZEROS_MAX
    }

    /// The number of digits before the point, or minus the zeros after it. It may be one too
    /// high, and means nothing for zero.
    pub fn magnitude(&self) -> i64 {
        let digits = (self.unscaled.bits() as f64 * std::f64::consts::LOG10_2).ceil();
        digits as i64 - i64::from(self.scale)
    }

    fn digits(&self) -> (&'static str, String) {
        let sign = if self.unscaled.sign() == Sign::Minus { "-" } else { "" };
        let magnitude = self.unscaled.magnitude();
        let Ok(small) = u64::try_from(magnitude) else { return (sign, magnitude.to_string()) };
        // With room for a sign and a point.
        let mut digits = String::with_capacity(24);
        crate::logical::time::push_digits(&mut digits, small, 1);
        (sign, digits)
    }
}

/// Writes the number as `BigDecimal.toString`, with an exponent where there would be many zeros.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, digits) = self.digits();
        let exponent = digits.len() as i64 - 1 - i64::from(self.scale);
        if self.scale == 0 || (self.scale > 0 && exponent >= -6) {
            return f.write_str(&self.plain());
        }
        let (first, rest) = digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        let exponent = if exponent == 0 { String::new() } else { format!("E{exponent:+}") };
        write!(f, "{sign}{first}{point}{rest}{exponent}")
    }
}

/// The text is no decimal number, or has too many digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid decimal number")]
pub struct NotDecimal;

impl FromStr for Decimal {
    type Err = NotDecimal;

    fn from_str(text: &str) -> Result<Self, NotDecimal> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent: i32 = exponent.parse().map_err(|_| NotDecimal)?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let unsigned = whole.strip_prefix(['-', '+']).unwrap_or(whole);
        let digits = unsigned.len() + fraction.len();
        let all = unsigned.bytes().chain(fraction.bytes());
        if digits == 0 || digits > DIGITS_MAX || !all.clone().all(|byte| byte.is_ascii_digit()) {
            return Err(NotDecimal);
        }
        let scale = i32::try_from(fraction.len()).map_err(|_| NotDecimal)?;
        let scale = scale.checked_sub(exponent).ok_or(NotDecimal)?;
        if scale.unsigned_abs() as usize > DIGITS_MAX {
            return Err(NotDecimal);
        }
        let magnitude: Vec<u8> = all.collect();
        let unscaled = BigInt::parse_bytes(&magnitude, 10).ok_or(NotDecimal)?;
        let unscaled = if whole.starts_with('-') { -unscaled } else { unscaled };
        Ok(Decimal { unscaled, scale })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_java_writes_them() {
        // text, BigDecimal.toString(), BigDecimal.toPlainString()
        let cases = [
            ("1.10", "1.10", "1.10"),
            ("1e3", "1E+3", "1000"),
            ("-12.5e1", "-125", "-125"),
            ("0.0000001", "1E-7", "0.0000001"),
            ("0.000001", "0.000001", "0.000001"),
            ("0e5", "0E+5", "0"),
            ("-0.0", "0.0", "0.0"),
            ("12345678901234567890.5", "12345678901234567890.5", "12345678901234567890.5"),
        ];
        for (text, shown, plain) in cases {
            let number: Decimal = text.parse().expect(text);
            assert_eq!((number.to_string(), number.plain()), (shown.to_owned(), plain.to_owned()));
            assert_eq!(Decimal::from_bytes(&number.to_bytes(), number.scale()), Some(number));
        }
        for wrong in ["", ".", "-", "1.2.3", "1e", "0x1", "1e999999999", "١"] {
            assert_eq!(wrong.parse::<Decimal>(), Err(NotDecimal), "{wrong}");
        }
    }

    #[test]
    fn a_scale_changes_only_without_loss() {
        let number: Decimal = "1.50".parse().expect("a number");
        assert_eq!(number.with_scale(4).expect("more zeros").to_string(), "1.5000");
        assert_eq!(number.with_scale(1).expect("a zero less").to_string(), "1.5");
        assert_eq!(number.with_scale(0), None);
    }

    #[test]
    fn a_huge_exponent_is_not_expanded() {
        let number = |text: &str| text.parse::<Decimal>().expect(text);
        for (text, short) in [("1e149999", "1E+149999"), ("-1e-149999", "-1E-149999")] {
            assert_eq!(number(text).with_scale(2), None);
            assert_eq!(number(text).plain_if_short(), short);
        }
        assert_eq!(number("0e149999").with_scale(2), Some(number("0.00")));
        assert_eq!(number("1e308").with_scale(1_000).expect("a double").plain().len(), 1_310);
        assert_eq!(number("5e-324").plain_if_short().len(), 326);
        let ascending = ["-1e149999", "-1", "-1e-149999", "0e999", "1e-149999", "9", "1e149999"];
        for (at, one) in ascending.iter().enumerate() {
            for (other_at, other) in ascending.iter().enumerate() {
                assert_eq!(number(one).compare(&number(other)), at.cmp(&other_at), "{one} {other}");
            }
        }
    }

    #[test]
    fn only_a_whole_number_in_range_is_an_i64() {
        for (text, expected) in [
            ("-12.00", Some(-12)),
            ("9e18", Some(9_000_000_000_000_000_000)),
            ("-9223372036854775808.0", Some(i64::MIN)),
            ("0e149999", Some(0)),
            ("0e-149999", Some(0)),
            ("9223372036854775808", None),
            ("1.5", None),
            ("1e19", None),
            ("1e149999", None),
            ("1e-149999", None),
        ] {
            assert_eq!(text.parse::<Decimal>().expect(text).to_i64(), expected, "{text}");
        }
    }
}
