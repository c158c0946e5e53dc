//! The text format of `real` and `double precision`.

use std::fmt::Write;

use crate::{Error, Result, Type, Value, code};

/// Returns how many decimal digits survive a round trip through the type.
pub(crate) fn reliable_digits(ty: &Type) -> usize {
    (if *ty == Type::Float4 { f32::DIGITS } else { f64::DIGITS }) as usize
}

fn read(text: &str, ty: &Type) -> Option<f64> {
    if *ty == Type::Float4 { text.parse::<f32>().ok().map(f64::from) } else { text.parse().ok() }
}

pub(crate) fn parse(text: &str, ty: &Type) -> Result<Value> {
    let number = read(super::trim(text), ty).ok_or_else(|| Error::invalid_text(ty, text))?;
    let mut mantissa = text.chars().take_while(|c| !matches!(c, 'e' | 'E'));
    if (number == 0.0 || number.is_infinite()) && mantissa.any(|c| matches!(c, '1'..='9')) {
        let message = format!("\"{text}\" is out of range for type {ty}");
        return Err(Error::new(code::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    Ok(Value::Double(number))
}

pub(super) fn write(number: f64, ty: &Type, out: &mut String) {
    if number.is_nan() {
        return out.push_str("NaN");
    } else if number.is_sign_negative() {
        out.push('-');
    }
    if number.is_infinite() {
        return out.push_str("Infinity");
    }
    let (digits, exponent) = shortest(number.abs(), ty);
    let is_plain = (-4..reliable_digits(ty) as i32).contains(&exponent);
    let width = if is_plain { (exponent + 1).unsigned_abs() as usize } else { 1 };
    let _ = match digits.split_at(width.min(digits.len())) {
        _ if is_plain && exponent < 0 => write!(out, "0.{:0<width$}{digits}", ""),
        (whole, "") => write!(out, "{whole:0<width$}"),
        (whole, fraction) => write!(out, "{whole}.{fraction}"),
    };
    if !is_plain {
        let _ = write!(out, "e{exponent:+03}");
    }
}

/// Returns the fewest digits that identify the number, and the first one's power of ten.
fn shortest(number: f64, ty: &Type) -> (String, i32) {
    let found = split(&if *ty == Type::Float4 {
        format!("{:e}", number as f32)
    } else {
        format!("{number:e}")
    });
    // Unlike Rust, PostgreSQL breaks ties to even, and avoids digits that lie exactly between two
    // floats. Neither can happen unless the binary fraction is short.
    if (number * f64::from(1 << 30)).fract() != 0.0 {
        return found;
    }
    for places in found.0.len() - 1..17 {
        let text = format!("{number:.places$e}");
        let candidate = if read(&text, ty) == Some(number) { split(&text) } else { found.clone() };
        if !is_midpoint(&candidate, ty) {
            return candidate;
        }
    }
    found
}

fn split(scientific: &str) -> (String, i32) {
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or_default();
    (mantissa.replace('.', ""), exponent.parse().unwrap_or(0))
}

/// A midpoint has exactly one significant bit more than the type.
fn is_midpoint((digits, exponent): &(String, i32), ty: &Type) -> bool {
    let highest_bit = || {
        let zeros = u32::try_from(exponent + 1 - digits.len() as i32).ok()?;
        let bits = digits.parse::<u128>().ok()?.checked_mul(5_u128.checked_pow(zeros)?)?;
        Some(bits.checked_ilog2()? - bits.trailing_zeros())
    };
    highest_bit()
        == Some(if *ty == Type::Float4 { f32::MANTISSA_DIGITS } else { f64::MANTISSA_DIGITS })
}
