//! Numbers as Java keeps them: integers exactly, others as 64-bit floats or as decimals.

use super::read::Dialect;
use super::write::{write_f64, write_i64};

/// A JSON number.
#[derive(Clone, Debug, PartialEq)]
pub enum Number {
    /// A 64-bit integer.
    Int(i64),
    /// An integer beyond 64 bits: its digits, after a minus if it is negative.
    Big(Box<str>),
    /// A number that was written with a decimal point or an exponent, rounded.
    Float(f64),
    /// Such a number exactly: as it was written, or in the notation of Java's `BigDecimal`.
    Decimal(Box<str>),
}

impl Number {
    /// Parses a JSON number; `None` if its exponent is beyond 32 bits.
    pub(super) fn of(text: &str, dialect: Dialect) -> Option<Self> {
        if !text.bytes().any(|byte| matches!(byte, b'.' | b'e' | b'E')) {
            return Some(text.parse().map_or_else(|_| Number::Big(text.into()), Number::Int));
        }
        match dialect {
            // Rust parses every JSON number; one that overflows becomes infinite.
            Dialect::Avro | Dialect::Floats => {
                Some(Number::Float(text.parse().unwrap_or(f64::NAN)))
            }
            Dialect::Verbatim => Some(Number::Decimal(text.into())),
            Dialect::Plain if is_java_notation(text) => Some(Number::Decimal(text.into())),
            Dialect::Plain => Some(Number::Decimal(Decimal::of(text)?.to_string().into())),
        }
    }

    /// The nearest 64-bit float.
    pub fn as_f64(&self) -> f64 {
        match self {
            // The format requires rounding when an integer is converted to a float.
            #[allow(clippy::cast_precision_loss)]
            Number::Int(value) => *value as f64,
            Number::Big(digits) | Number::Decimal(digits) => digits.parse().unwrap_or(f64::NAN),
            Number::Float(value) => *value,
        }
    }

    /// The value, if it was written as a 64-bit integer.
    pub fn as_i64(&self) -> Option<i64> {
        if let Number::Int(value) = self { Some(*value) } else { None }
    }

    pub(super) fn write(&self, out: &mut String) {
        match self {
            Number::Int(value) => write_i64(out, *value),
            Number::Big(digits) | Number::Decimal(digits) => out.push_str(digits),
            Number::Float(value) => write_f64(out, *value),
        }
    }
}

/// Whether `BigDecimal` surely prints a fraction as it is. It gives a tiny one an exponent, and a zero
/// no sign.
fn is_java_notation(text: &str) -> bool {
    !text.starts_with("0.000000")
        && !text.starts_with("-0.0")
        && !text.bytes().any(|byte| matches!(byte, b'e' | b'E'))
}

impl std::fmt::Display for Number {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut text = String::new();
        self.write(&mut text);
        f.write_str(&text)
    }
}

/// A number as digits times a power of ten, like Java's `BigDecimal`.
struct Decimal<'a> {
    is_negative: bool,
    /// The digits before and after the point.
    digits: (&'a str, &'a str),
    /// The number of digits after the decimal point; negative for implied trailing zeros.
    scale: i64,
}

impl<'a> Decimal<'a> {
    fn of(text: &'a str) -> Option<Self> {
        let (is_negative, text) = text.strip_prefix('-').map_or((false, text), |text| (true, text));
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent = i64::from(exponent.parse::<i32>().ok()?);
        let digits = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let scale = i64::try_from(digits.1.len()).ok()? - exponent;
        Some(Decimal { is_negative, digits, scale })
    }

    /// The digits without leading zeros; `0` for zero.
    fn unscaled(&self) -> String {
        let all = format!("{}{}", self.digits.0, self.digits.1);
        let digits = all.trim_start_matches('0');
        if digits.is_empty() { "0".to_owned() } else { digits.to_owned() }
    }
}

impl std::fmt::Display for Decimal<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let digits = self.unscaled();
        if self.is_negative && digits != "0" {
            f.write_str("-")?;
        }
        let length = i64::try_from(digits.len()).unwrap_or(i64::MAX);
        let exponent = length - 1 - self.scale;
        if self.scale < 0 || exponent < -6 {
            let (first, rest) = digits.split_at(1);
            let point = if rest.is_empty() { "" } else { "." };
            return write!(f, "{first}{point}{rest}E{exponent:+}");
        }
        // Here the scale is at most the digits' count and a few zeros.
        let scale = usize::try_from(self.scale).unwrap_or_default();
        let digits = "0".repeat((scale + 1).saturating_sub(digits.len())) + &digits;
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        write!(f, "{whole}{}{fraction}", if scale > 0 { "." } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_are_written_as_java_writes_them() {
        // What `new BigDecimal(text).toString()` gives.
        let cases = [
            ("1.10", "1.10"),
            ("1e3", "1E+3"),
            ("1.5e10", "1.5E+10"),
            ("12.5e1", "125"),
            ("0.0000001", "1E-7"),
            ("0.000001", "0.000001"),
            ("-0.0", "0.0"),
            ("0e5", "0E+5"),
            ("100.0", "100.0"),
            ("-1.50E-3", "-0.00150"),
            ("0.00000000", "0E-8"),
        ];
        for (text, expected) in cases {
            assert_eq!(Decimal::of(text).expect(text).to_string(), expected, "{text}");
            assert_eq!(Number::of(text, Dialect::Plain), Some(Number::Decimal(expected.into())));
        }
    }

    #[test]
    fn a_decimal_can_have_any_number_of_places() {
        let text = format!("0.{}", "7".repeat(70_000));
        assert_eq!(Decimal::of(&text).unwrap().to_string(), text);
    }
}
