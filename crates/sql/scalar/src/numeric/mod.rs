//! Arithmetic of `numeric`, with the result scales of PostgreSQL 15.

mod fixed;
pub(crate) mod powers;

use std::cmp::Ordering;

use num_bigint::BigInt;
use sql_types::Rounding;

use crate::{Decimal, Error, Result, Value, code, order, wire};

const WHOLE_DIGITS_MAX: i32 = 131_072;
const SCALE_MAX: i32 = 16_383;
/// An inexact result has at least this many significant digits, up to [`INEXACT_SCALE_MAX`].
const SIGNIFICANT_DIGITS: i32 = 16;
const INEXACT_SCALE_MAX: i32 = 1000;
/// Any number with so many digits fits an `i64`.
const SMALL_DIGITS: usize = 18;

pub(crate) fn overflow() -> Error {
    Error::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format")
}

pub(crate) fn not_finite() -> Error {
    Error::unsupported("NaN or Infinity of type numeric")
}

/// Returns the unscaled number, if it fits.
#[inline]
pub(crate) fn small(number: &Decimal) -> Option<i64> {
    i64::try_from(number.unscaled()).ok()
}

#[inline]
pub(crate) fn small_power_of_ten(exponent: i32) -> Option<i64> {
    const POWERS: [i64; SMALL_DIGITS + 1] = {
        let (mut powers, mut index) = ([1; SMALL_DIGITS + 1], 1);
        while index <= SMALL_DIGITS {
            powers[index] = powers[index - 1] * 10;
            index += 1;
        }
        powers
    };
    POWERS.get(usize::try_from(exponent).ok()?).copied()
}

/// Reads a short number without an exponent or spaces, which is most of them.
fn parse_small(text: &str) -> Option<Decimal> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    if digits.len() > SMALL_DIGITS || !digits.starts_with(|it: char| it.is_ascii_digit()) {
        return None;
    }
    let (mut unscaled, mut scale) = (0_i64, None);
    for (index, byte) in digits.bytes().enumerate() {
        match byte {
            b'0'..=b'9' => unscaled = unscaled * 10 + i64::from(byte - b'0'),
            b'.' if scale.is_none() => scale = Some((digits.len() - index - 1) as i32),
            _ => return None,
        }
    }
    let is_negative = digits.len() < text.len();
    Some(Decimal::new(if is_negative { -unscaled } else { unscaled }, scale.unwrap_or(0)))
}

pub(crate) fn parse(text: &str) -> Result<Decimal> {
    if let Some(number) = parse_small(text) {
        return Ok(number);
    }
    let trimmed = wire::trim(text);
    match trimmed.parse::<Decimal>() {
        Ok(number) if number.scale() > SCALE_MAX => Err(overflow()),
        Ok(number) => in_range(number),
        Err(_) if trimmed.parse::<f64>().is_err() => Err(Error::invalid_text("numeric", text)),
        Err(_) if trimmed.ends_with(char::is_alphabetic) => Err(not_finite()),
        Err(_) => Err(overflow()),
    }
}

/// Makes a value of a computed number, whose scale may be negative or too large.
pub(crate) fn value(number: Decimal) -> Result<Value> {
    in_range(number).map(Value::decimal)
}

fn in_range(number: Decimal) -> Result<Decimal> {
    // Counting digits is slow, and a digit takes more than three bits.
    let at_most = (number.unscaled().bits() / 3) as i32 + 1 - number.scale();
    if at_most > WHOLE_DIGITS_MAX && exponent(&number) >= WHOLE_DIGITS_MAX {
        return Err(overflow());
    }
    let scale = number.scale().clamp(0, SCALE_MAX);
    Ok(if scale == number.scale() { number } else { number.rounded(scale, Rounding::HalfUp) })
}

/// Returns the power of ten of the first digit, or 0 for zero.
fn exponent(number: &Decimal) -> i32 {
    if number.signum() == 0 { 0 } else { number.precision() as i32 - 1 - number.scale() }
}

/// Returns 1 for a negative exponent.
fn power_of_ten(exponent: i32) -> BigInt {
    let exponent = exponent.max(0).unsigned_abs();
    10_u128.checked_pow(exponent).map_or_else(|| BigInt::from(10).pow(exponent), BigInt::from)
}

/// Returns both unscaled numbers at the larger scale, if they are small. Their sum cannot overflow.
#[inline]
fn align_small(a: &Decimal, b: &Decimal) -> Option<(i128, i128, i32)> {
    let scale = a.scale().max(b.scale());
    let widen = |number: &Decimal| {
        let factor = small_power_of_ten(scale.checked_sub(number.scale())?)?;
        Some(i128::from(small(number)?) * i128::from(factor))
    };
    Some((widen(a)?, widen(b)?, scale))
}

pub(crate) fn compare(a: &Decimal, b: &Decimal) -> Ordering {
    align_small(a, b).map_or_else(|| a.compare(b), |(a, b, _)| a.cmp(&b))
}

pub(crate) fn add(a: &Decimal, b: &Decimal) -> Decimal {
    align_small(a, b).map_or_else(|| a + b, |(a, b, scale)| Decimal::new(a + b, scale))
}

pub(crate) fn subtract(a: &Decimal, b: &Decimal) -> Decimal {
    align_small(a, b).map_or_else(|| a - b, |(a, b, scale)| Decimal::new(a - b, scale))
}

pub(crate) fn abs(number: &Decimal) -> Decimal {
    Decimal::new(number.unscaled().magnitude().clone(), number.scale())
}

/// The `/` operator.
pub(crate) fn divide(a: &Decimal, b: &Decimal) -> Result<Decimal> {
    let ((weight_a, first_a), (weight_b, first_b)) = (first_group(a), first_group(b));
    let weight = weight_a - weight_b - i32::from(first_a <= first_b);
    quotient(a, b, inexact_scale(weight * 4, &[a, b]), Rounding::HalfUp)
}

/// Rounds `HalfUp` or `Down`, for which one more digit is enough.
pub(crate) fn quotient(
    a: &Decimal,
    b: &Decimal,
    scale: i32,
    rounding: Rounding,
) -> Result<Decimal> {
    let shift = scale + 1 + b.scale() - a.scale();
    let digits =
        (a.unscaled() * power_of_ten(shift)).checked_div(&(b.unscaled() * power_of_ten(-shift)));
    Ok(Decimal::new(digits.ok_or_else(Error::division_by_zero)?, scale + 1)
        .rounded(scale, rounding))
}

/// Returns the position and the value of the first digit in base 10,000. PostgreSQL stores numbers
/// in that base, and derives result scales from it.
fn first_group(number: &Decimal) -> (i32, BigInt) {
    let weight = exponent(number).div_euclid(4);
    (weight, abs(number).rounded(-4 * weight, Rounding::Down).unscaled().clone())
}

/// Returns the scale of a result of about 10 to the power of `exponent`.
fn inexact_scale(exponent: i32, inputs: &[&Decimal]) -> i32 {
    let scales = inputs.iter().map(|input| input.scale());
    scales.fold(SIGNIFICANT_DIGITS - exponent, i32::max).clamp(0, INEXACT_SCALE_MAX)
}

/// Rounds to a number of places that the user chose.
pub(crate) fn round(number: &Decimal, places: i64, rounding: Rounding) -> Result<Value> {
    let places = places.clamp((-WHOLE_DIGITS_MAX - 1).into(), SCALE_MAX.into());
    value(number.rounded(places as i32, rounding))
}

/// Drops the zeros at the end of the fraction.
pub(crate) fn trim(number: &Decimal) -> Decimal {
    let zeros =
        number.unscaled().to_string().bytes().rev().take_while(|digit| *digit == b'0').count();
    let scale = if number.signum() == 0 { 0 } else { (number.scale() - zeros as i32).max(0) };
    number.rounded(scale, Rounding::Down)
}

/// Writes the sign, the exponent, and the digits without final zeros, two to a byte.
pub(crate) fn sort_key(number: &Decimal, out: &mut Vec<u8>) {
    let Some(unscaled) = small(number) else {
        let digits = number.unscaled().magnitude().to_radix_be(10);
        return write_digits(&digits, number.scale(), number.signum() < 0, out);
    };
    if unscaled == 0 {
        return out.push(1);
    }
    let mut digits = [0; SMALL_DIGITS + 1];
    let (mut rest, mut first) = (unscaled.unsigned_abs(), digits.len());
    while rest > 0 {
        first -= 1;
        digits[first] = (rest % 10) as u8;
        rest /= 10;
    }
    write_digits(&digits[first..], number.scale(), unscaled < 0, out);
}

/// Writes the sort key of a number other than zero.
#[inline]
fn write_digits(digits: &[u8], scale: i32, is_negative: bool, out: &mut Vec<u8>) {
    out.push(if is_negative { 0 } else { 2 });
    let start = out.len();
    order::integer_key(digits.len() as i64 - i64::from(scale), out);
    let last = digits.iter().rposition(|digit| *digit != 0).unwrap_or(0);
    out.extend(digits[..=last].chunks(2).map(|pair| 1 + pair[0] * 10 + pair.get(1).unwrap_or(&0)));
    out.push(0);
    if is_negative {
        order::invert(&mut out[start..]);
    }
}
