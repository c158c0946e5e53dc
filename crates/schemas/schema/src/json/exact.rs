//! Exact comparisons of numbers, however many digits they have.

use std::cmp::Ordering;

use num_bigint::BigUint;

use super::Number;

/// A number as 0.`digits` × 10^`exponent`. The digits neither begin nor end with 0; zero has none.
#[derive(Debug, PartialEq, Eq)]
struct Exact {
    is_negative: bool,
    exponent: i64,
    digits: String,
}

impl Exact {
    fn of(number: &Number) -> Self {
        let text = number.to_string();
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((&text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole.trim_start_matches('-'), fraction].concat();
        let significant = all.trim_start_matches('0');
        let digits = significant.trim_end_matches('0').to_owned();
        if digits.is_empty() {
            return Exact { is_negative: false, exponent: 0, digits };
        }
        let point = length(significant) - length(fraction);
        let exponent = exponent.parse::<i64>().unwrap_or_default().saturating_add(point);
        Exact { is_negative: text.starts_with('-'), exponent, digits }
    }

    /// The power of ten of the last digit.
    fn unit(&self) -> i64 {
        self.exponent.saturating_sub(length(&self.digits))
    }
}

fn length(text: &str) -> i64 {
    i64::try_from(text.len()).unwrap_or(i64::MAX)
}

impl Number {
    /// Compares the values: 1 equals 1.0.
    pub fn compare(&self, other: &Number) -> Ordering {
        if let (Number::Int(one), Number::Int(other)) = (self, other) {
            return one.cmp(other);
        }
        // Rounding never reverses an order.
        if let Some(order) = self.as_f64().partial_cmp(&other.as_f64()).filter(|it| it.is_ne()) {
            return order;
        }
        let (one, other) = (Exact::of(self), Exact::of(other));
        let size = |it: &Exact| (!it.digits.is_empty(), it.exponent);
        let by_size = size(&one).cmp(&size(&other)).then_with(|| one.digits.cmp(&other.digits));
        match (one.is_negative, other.is_negative) {
            (false, false) => by_size,
            (true, true) => by_size.reverse(),
            (one, other) => other.cmp(&one),
        }
    }

    /// A text that two numbers share if and only if they are equal.
    pub fn canonical(&self) -> String {
        let Exact { is_negative, exponent, digits } = Exact::of(self);
        format!("{}0.{digits}0e{exponent}", if is_negative { "-" } else { "" })
    }

    /// Whether it has no fraction, however it was written.
    pub fn is_whole(&self) -> bool {
        matches!(self, Number::Int(_) | Number::Big(_)) || Exact::of(self).unit() >= 0
    }

    /// Whether this number is an integer multiple of `other`.
    pub fn is_multiple_of(&self, other: &Number) -> bool {
        if let (Number::Int(value), Number::Int(divisor @ 1..)) = (self, other) {
            return value % divisor == 0;
        }
        let (value, divisor) = (Exact::of(self), Exact::of(other));
        let zeros = value.unit().checked_sub(divisor.unit()).and_then(|it| u64::try_from(it).ok());
        let (Some(zeros), Ok(divisor)) = (zeros, divisor.digits.parse::<BigUint>()) else {
            return value.digits.is_empty();
        };
        let remainder = value
            .digits
            .bytes()
            .filter(u8::is_ascii_digit)
            .fold(BigUint::ZERO, |rest, digit| (rest * 10_u8 + (digit - b'0')) % &divisor);
        let power = BigUint::from(10_u8).modpow(&BigUint::from(zeros), &divisor);
        remainder * power % divisor == BigUint::ZERO
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Dialect;

    fn number(text: &str) -> Number {
        Number::of(text, Dialect::Plain).expect(text)
    }

    #[test]
    fn numbers_are_ordered_by_all_their_digits() {
        let ascending = "-1e400 -10 -9.5 -1e-400 0 1e-400 0.1 0.10000000000000000001 0.2 1 \
                         1700000000000000000 1700000000000000001 99999999999999999999.99 1e20 1e400";
        let all: Vec<_> = ascending.split(' ').map(number).enumerate().collect();
        for ((at, one), (other_at, other)) in
            all.iter().flat_map(|a| all.iter().map(move |b| (a, b)))
        {
            assert_eq!(one.compare(other), at.cmp(other_at), "{one} {other}");
            assert_eq!(one.canonical() == other.canonical(), at == other_at);
        }
        for (one, other) in [("1", "1.0"), ("0", "-0.0"), ("100", "1e2"), ("0.5", "50e-2")] {
            assert_eq!(number(one).compare(&number(other)), Ordering::Equal);
            assert_eq!(number(one).canonical(), number(other).canonical());
        }
    }

    #[test]
    fn multiples_are_exact() {
        for (value, divisor, expected) in [
            ("0.3", "0.1", true),
            ("1.15", "0.05", true),
            ("1.16", "0.05", false),
            ("1e300", "1", true),
            ("1e300", "3", false),
            ("1e2000000000", "0.25", true),
            ("0", "20", true),
            ("7", "2", false),
        ] {
            assert_eq!(number(value).is_multiple_of(&number(divisor)), expected, "{value}");
        }
        assert!(number("1.0").is_whole() && !number("1.00000000000000000001").is_whole());
    }
}
