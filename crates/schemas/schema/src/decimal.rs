//! Decimal logical types: an unscaled two's-complement integer and a scale, and their exact text.

use num_bigint::{BigInt, Sign};

use crate::json::Number;
use crate::typed::Datum;

/// The limit on the number of digits, and on the scale. Conversion takes quadratic time.
const MAX_DIGITS: usize = 2_500;
/// So many digits always fit into an `i64`.
const SMALL_DIGITS_MAX: usize = 18;

/// `unscaled` × 10^-`scale`.
#[derive(PartialEq)]
pub(crate) struct Decimal {
    unscaled: BigInt,
    pub(crate) scale: i64,
}

impl Decimal {
    /// Converts from big-endian two's-complement bytes. `None` if it is too large.
    pub(crate) fn from_bytes(bytes: &[u8], scale: i64) -> Option<Self> {
        let fits = bytes.len() <= MAX_DIGITS * 2 / 5 && scale.unsigned_abs() <= MAX_DIGITS as u64;
        fits.then(|| Decimal { unscaled: BigInt::from_signed_bytes_be(bytes), scale })
    }

    /// Converts from a number, or a string that contains one.
    pub(crate) fn from_datum(datum: &Datum<'_>) -> Option<Self> {
        match datum {
            Datum::Number(Number::Int(value)) => {
                Some(Decimal { unscaled: BigInt::from(*value), scale: 0 })
            }
            Datum::Number(Number::Big(text) | Number::Decimal(text)) => Self::parse(text),
            Datum::Number(Number::Float(value)) => Self::from_float(*value),
            Datum::Text(text) => Self::parse(text),
            _ => None,
        }
    }

    /// The shortest decimal that rounds to this float.
    pub(crate) fn from_float(value: f64) -> Option<Self> {
        Self::parse(&format!("{value:?}"))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = whole.strip_prefix('-').unwrap_or(whole).bytes().chain(fraction.bytes());
        if text.len() > MAX_DIGITS || !digits.clone().all(|digit| digit.is_ascii_digit()) {
            return None;
        }
        let scale = i64::try_from(fraction.len()).ok()? - i64::from(exponent.parse::<i32>().ok()?);
        let unscaled = if (1..=SMALL_DIGITS_MAX).contains(&digits.clone().count()) {
            let magnitude = digits.fold(0_i64, |sum, digit| sum * 10 + i64::from(digit - b'0'));
            BigInt::from(if whole.starts_with('-') { -magnitude } else { magnitude })
        } else {
            format!("{whole}{fraction}").parse().ok()?
        };
        (scale.unsigned_abs() <= MAX_DIGITS as u64).then_some(Decimal { unscaled, scale })
    }

    /// The same number with another scale. `None` if that would round it.
    pub(crate) fn with_scale(&self, scale: i64) -> Option<Self> {
        if scale == self.scale {
            return Some(Decimal { unscaled: self.unscaled.clone(), scale });
        }
        let places = u32::try_from(scale.abs_diff(self.scale)).ok();
        let factor = BigInt::from(10).pow(places.filter(|it| *it as usize <= 2 * MAX_DIGITS)?);
        if scale >= self.scale {
            return Some(Decimal { unscaled: &self.unscaled * factor, scale });
        }
        let is_exact = (&self.unscaled % &factor).sign() == Sign::NoSign;
        is_exact.then(|| Decimal { unscaled: &self.unscaled / factor, scale })
    }

    /// The number of digits of the unscaled value.
    pub(crate) fn precision(&self) -> i64 {
        i64::try_from(self.digits().len()).unwrap_or(i64::MAX)
    }

    /// The digits of the unscaled value, without a sign.
    fn digits(&self) -> String {
        let magnitude = self.unscaled.magnitude();
        u64::try_from(magnitude).map_or_else(|_| magnitude.to_string(), |it| it.to_string())
    }

    /// The unscaled value in as few bytes as possible, but at least `size`.
    pub(crate) fn to_bytes(&self, size: usize) -> Vec<u8> {
        let bytes = self.unscaled.to_signed_bytes_be();
        let sign = if self.unscaled.sign() == Sign::Minus { 0xFF } else { 0 };
        let mut padded = vec![sign; size.saturating_sub(bytes.len())];
        padded.extend(bytes);
        padded
    }

    /// A JSON number without an exponent.
    pub(crate) fn to_text(&self) -> String {
        let sign = if self.unscaled.sign() == Sign::Minus { "-" } else { "" };
        let digits = self.digits();
        let places = usize::try_from(self.scale.unsigned_abs()).unwrap_or_default();
        if self.scale <= 0 {
            let zeros = if digits == "0" { 0 } else { places };
            return format!("{sign}{digits}{}", "0".repeat(zeros));
        }
        let digits = if digits.len() > places {
            digits
        } else {
            format!("{digits:0>width$}", width = places + 1)
        };
        let (whole, fraction) = digits.split_at(digits.len() - places);
        [sign, whole, ".", fraction].concat()
    }
}
