//! Numbers with a fixed point: from text to what Kafka Connect stores.

use bytes::Bytes;
use connector::{Kind, Schema, Value, logical};

use crate::modes::Decimals;

/// PostgreSQL's numbers have at most so many digits; longer texts are refused.
const DIGITS_MAX: usize = 131_072 + 16_383 + 2;

/// The schema of a decimal with a number of digits after the point.
pub(crate) fn schema(mode: Decimals, precision: Option<u32>, scale: i32) -> Schema {
    match mode {
        Decimals::Double => Schema::new(Kind::Float64),
        Decimals::Text => Schema::new(Kind::String),
        Decimals::Precise => {
            let schema = Schema::new(Kind::Bytes)
                .named(logical::DECIMAL)
                .version(1)
                .parameter("scale", scale.to_string());
            match precision {
                Some(precision) => {
                    schema.parameter("connect.decimal.precision", precision.to_string())
                }
                None => schema,
            }
        }
    }
}

/// The schema of a decimal whose digits after the point differ from value to value.
pub(crate) fn variable_schema(mode: Decimals) -> Schema {
    match mode {
        Decimals::Precise => {
            let fields = [("scale", Schema::new(Kind::Int32)), ("value", Schema::new(Kind::Bytes))];
            let mut schema =
                Schema::of_fields(fields).named("io.debezium.data.VariableScaleDecimal").version(1);
            schema.doc = Some("Variable scaled decimal".into());
            schema
        }
        other => schema(other, None, 0),
    }
}

/// Makes a value with this many digits after the point; `None` if the text is no finite number.
pub(crate) fn value(mode: Decimals, text: &str, scale: i32) -> Option<Value> {
    match mode {
        Decimals::Double => text.parse().ok().map(Value::Float64),
        Decimals::Text => Some(Value::text(text)),
        Decimals::Precise => Some(Value::Bytes(unscaled(text, scale)?)),
    }
}

/// Makes a value whose schema is [`variable_schema`].
pub(crate) fn variable_value(mode: Decimals, text: &str) -> Option<Value> {
    if mode != Decimals::Precise {
        return value(mode, text, 0);
    }
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let scale = fraction.trim_end_matches('0').len() as i32;
    Some(Value::Struct(vec![Value::Int32(scale), Value::Bytes(unscaled(text, scale)?)]))
}

/// Returns the number times ten to the power of `scale`, big-endian in two's complement with no
/// byte too many. Digits beyond the scale are cut off.
pub(crate) fn unscaled(text: &str, scale: i32) -> Option<Bytes> {
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if digits.len() > DIGITS_MAX || whole.len() + fraction.len() == 0 {
        return None;
    }
    let kept = whole.len() as i64 + i64::from(scale);
    let kept = usize::try_from(kept).unwrap_or(0).min(DIGITS_MAX);
    let all = whole.bytes().chain(fraction.bytes());
    if !all.clone().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let padded = all.chain(std::iter::repeat(b'0')).take(kept).map(|byte| byte - b'0');
    if kept <= 38 {
        let number = padded.fold(0i128, |number, digit| number * 10 + i128::from(digit));
        return Some(of_i128(if negative { -number } else { number }));
    }
    let digits: Vec<u8> = padded.skip_while(|digit| *digit == 0).collect();
    Some(of_digits(&digits, negative))
}

/// The shortest two's complement, big-endian.
pub(crate) fn of_i128(number: i128) -> Bytes {
    let bytes = number.to_be_bytes();
    Bytes::copy_from_slice(shortest(&bytes))
}

/// Leaves out leading bytes that only repeat the sign.
fn shortest(bytes: &[u8]) -> &[u8] {
    let mut start = 0;
    while start + 1 < bytes.len() {
        let repeats = match bytes[start] {
            0 => bytes[start + 1] < 0x80,
            0xff => bytes[start + 1] >= 0x80,
            _ => false,
        };
        if !repeats {
            break;
        }
        start += 1;
    }
    &bytes[start..]
}

/// For numbers of any length.
fn of_digits(digits: &[u8], negative: bool) -> Bytes {
    // Little-endian; nine digits at a time fit into 32 bits.
    let mut words: Vec<u32> = Vec::with_capacity(digits.len() / 9 + 1);
    let first = digits.len() % 9;
    let (head, rest) = digits.split_at(first);
    for chunk in std::iter::once(head).filter(|head| !head.is_empty()).chain(rest.chunks(9)) {
        let power = 10u64.pow(chunk.len() as u32);
        let mut carry = chunk.iter().fold(0, |number, digit| number * 10 + u64::from(*digit));
        for word in &mut words {
            let product = u64::from(*word) * power + carry;
            *word = product as u32;
            carry = product >> 32;
        }
        if carry > 0 {
            words.push(carry as u32);
        }
    }
    let mut bytes = vec![0];
    bytes.extend(words.iter().rev().flat_map(|word| word.to_be_bytes()));
    if negative {
        let mut carry = true;
        for byte in bytes.iter_mut().rev() {
            let (sum, over) = (!*byte).overflowing_add(u8::from(carry));
            (*byte, carry) = (sum, over);
        }
    }
    Bytes::copy_from_slice(shortest(&bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str, scale: i32) -> i128 {
        let bytes = unscaled(text, scale).expect("a number");
        let sign = if bytes[0] >= 0x80 { -1 } else { 0 };
        bytes.iter().fold(sign, |number, byte| (number << 8) | i128::from(*byte))
    }

    #[test]
    fn digits_after_the_point_follow_the_scale() {
        assert_eq!(number("1.23", 2), 123);
        assert_eq!(number("-1.5", 4), -15_000);
        assert_eq!(number("12300", -2), 123);
        assert_eq!(number("0.00", 2), 0);
        assert_eq!(&unscaled("128", 0).expect("a number")[..], [0, 128]);
        assert_eq!(&unscaled("-128", 0).expect("a number")[..], [128]);
        assert_eq!(unscaled("NaN", 0), None);
        assert_eq!(unscaled("", 0), None);
        assert_eq!(unscaled("1.2.3", 1), None);
    }

    #[test]
    fn long_numbers_are_exact() {
        // 2^200 and its negative, from the definition of two's complement.
        let text = "1606938044258990275541962092341162602522202993782792835301376";
        let mut expected = vec![1];
        expected.extend([0; 25]);
        assert_eq!(&unscaled(text, 0).expect("a number")[..], expected);
        let mut expected = vec![0xff];
        expected.extend([0; 25]);
        assert_eq!(&unscaled(&format!("-{text}"), 0).expect("a number")[..], expected);
    }

    #[test]
    fn variable_decimals_have_no_zeros_at_the_end() {
        let value = variable_value(Decimals::Precise, "123.4500").expect("a number");
        let bytes = Value::Bytes(Bytes::from_static(&[0x30, 0x39]));
        assert_eq!(value, Value::Struct(vec![Value::Int32(2), bytes]));
    }
}
