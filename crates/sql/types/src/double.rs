//! Doubles as Java 17's `Double.toString` writes them, which is not always the shortest text.

use std::fmt::Write as _;

use num_bigint::BigUint;

const FRACTION_BITS: u32 = 52;

/// Appends a double: `1.0`, `0.001`, `1.0E-4`, `1.0E7`, `NaN`, `-Infinity`.
pub fn write_double(out: &mut String, number: f64) {
    if number.is_nan() {
        return out.push_str("NaN");
    }
    if number.is_sign_negative() {
        out.push('-');
    }
    let number = number.abs();
    let is_plain = (1e-3..1e7).contains(&number);
    if number.is_infinite() {
        out.push_str("Infinity");
    } else if number == 0.0 || (is_plain && !may_be_tie(number)) {
        // Rust's text of these is Java's.
        let _ = write!(out, "{number:?}");
    } else {
        let (digits, exponent) = digits(number);
        let digits = digits.trim_end_matches('0');
        let _ = match usize::try_from(exponent + 1) {
            _ if !is_plain => write!(out, "{}.{:0<1}E{exponent}", &digits[..1], &digits[1..]),
            Ok(whole @ 1..) => {
                let (before, after) = digits.split_at(whole.min(digits.len()));
                write!(out, "{before:0<whole$}.{after:0<1}")
            }
            _ => write!(out, "0.{}{digits}", "0".repeat(exponent.unsigned_abs() as usize - 1)),
        };
    }
}

/// Returns whether a number may lie exactly between two shortest texts, where Java takes the even
/// one. Its exact digits are then few, but more than 15.
fn may_be_tie(number: f64) -> bool {
    let has_bits = |count: i32| (number * 2f64.powi(count)).fract() == 0.0;
    (number >= 1e290 || has_bits(26)) && (number >= 1e7 || !has_bits(8))
}

/// Returns the digits of a positive number, and the power of ten of the first.
fn digits(number: f64) -> (String, i32) {
    if number.fract() == 0.0 && number < 2f64.powi(63) {
        return integer_digits(number as u64);
    }
    let shortest = format!("{number:e}");
    let (mantissa, exponent) = shortest.split_once('e').unwrap_or((&shortest, "0"));
    let exponent = exponent.parse().unwrap_or(0);
    let is_power_of_two = number.to_bits().trailing_zeros() >= FRACTION_BITS;
    if number.is_normal() && !is_power_of_two && !may_be_tie(number) {
        (mantissa.replace('.', ""), exponent)
    } else {
        generated_digits(number, exponent)
    }
}

/// Java writes an integer in full, except for the digits below a quarter of its last bit.
fn integer_digits(number: u64) -> (String, i32) {
    let unknown_bits = number.ilog2().saturating_sub(FRACTION_BITS + 2);
    let unit = 10u64.pow((1u64 << unknown_bits).ilog10());
    let digits = ((number + unit / 2) / unit * unit).to_string();
    let exponent = digits.len() as i32 - 1;
    (digits, exponent)
}

/// Steele and White's digit generation, with Java's margins: equal on both sides, and exclusive.
fn generated_digits(number: f64, estimate: i32) -> (String, i32) {
    let biased = (number.to_bits() >> FRACTION_BITS) as i32;
    let fraction = number.to_bits() & ((1 << FRACTION_BITS) - 1);
    let mantissa = if biased == 0 { fraction } else { fraction | 1 << FRACTION_BITS };
    // In quarters of the last bit, the number is `rest / unit` times 10 to the power `exponent`.
    let (twos, mut exponent) = (biased.max(1) - 1077, estimate);
    let scaled = |value: u64, twos: i32, tens: i32| {
        (BigUint::from(value) << twos.max(0)) * BigUint::from(10u8).pow(tens.max(0).unsigned_abs())
    };
    let mut rest = scaled(mantissa * 4, twos, -exponent);
    let mut margin = scaled(if mantissa.is_power_of_two() { 1 } else { 2 }, twos, -exponent);
    let unit = scaled(1, -twos, exponent);
    let (mut digits, mut count) = (0u64, 0);
    loop {
        digits = digits * 10 + u64::try_from(&rest / &unit).unwrap_or(0);
        rest %= &unit;
        count += 1;
        let (low, high) = (rest < margin, &rest + &margin > unit);
        // Scientific notation has at least two digits.
        if (low || high) && count > 1 {
            let twice = &rest * 2u8;
            let is_nearer_up = twice > unit || (twice == unit && digits % 2 == 1);
            let digits = (digits + u64::from(high && (!low || is_nearer_up))).to_string();
            exponent += digits.len() as i32 - count;
            return (digits, exponent);
        }
        rest *= 10u8;
        margin *= 10u8;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_are_written_as_java_17_writes_them() {
        for (number, expected) in [
            (0.0, "0.0"),
            (-0.0, "-0.0"),
            (1.0, "1.0"),
            (0.001, "0.001"),
            (0.0001, "1.0E-4"),
            (9_999_999.5, "9999999.5"),
            (1e7, "1.0E7"),
            (65.0 + 13_770.0 / 65_536.0, "65.21011352539062"),
            (1.0 / 512.0, "0.001953125"),
            (-12_345_678.9, "-1.23456789E7"),
            (2f64.powi(62), "4.6116860184273879E18"),
            (2e23, "1.9999999999999998E23"),
            (1e100, "1.0E100"),
            (f64::MAX, "1.7976931348623157E308"),
            (5e-324, "4.9E-324"),
            (f64::NEG_INFINITY, "-Infinity"),
        ] {
            let mut text = String::new();
            write_double(&mut text, number);
            assert_eq!(text, expected);
        }
    }
}
