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

pub(crate) fn overflow() -> Error {
    Error::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format")
}

pub(crate) fn not_finite() -> Error {
    Error::unsupported("NaN or Infinity of type numeric")
}

pub(crate) fn parse(text: &str) -> Result<Decimal> {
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
fn align_small(a: &Decimal, b: &Decimal) -> Option<(i128, i128, i32)> {
    let scale = a.scale().max(b.scale());
    let widen = |number: &Decimal| {
        let factor = 10_i64.checked_pow(scale.abs_diff(number.scale()))?;
        Some(i128::from(i64::try_from(number.unscaled()).ok()?) * i128::from(factor))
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
    out.push((number.signum() + 1) as u8);
    if number.signum() == 0 {
        return;
    }
    let (start, digits) = (out.len(), number.unscaled().magnitude().to_radix_be(10));
    order::integer_key(digits.len() as i64 - i64::from(number.scale()), out);
    let last = digits.iter().rposition(|digit| *digit != 0).unwrap_or(0);
    out.extend(digits[..=last].chunks(2).map(|pair| 1 + pair[0] * 10 + pair.get(1).unwrap_or(&0)));
    out.push(0);
    if number.signum() < 0 {
        order::invert(&mut out[start..]);
    }
}
