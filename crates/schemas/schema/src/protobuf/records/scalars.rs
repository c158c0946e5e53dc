//! Single values: numbers, booleans, strings, bytes.

use crate::base64;
use crate::json::{Json, Number, Value, write_f32, write_f64, write_text};
use crate::protobuf::binary::{Raw, WireType, from_zigzag, write_number, zigzag};

/// Writes a value as JSON; none if it is not written as this type is.
pub(super) fn to_json(word: &str, raw: Raw<'_>, out: &mut String) -> Option<()> {
    // Numbers of 64 bits are strings in JSON, since many languages would round them.
    // Where a number is written with more bits than its type has, the lower ones count.
    #[allow(clippy::cast_possible_truncation)]
    let number = match (word, raw) {
        ("int32", Raw::Number(value)) => (value as i32).to_string(),
        ("uint32", Raw::Number(value)) => (value as u32).to_string(),
        ("sint32", Raw::Number(value)) => (from_zigzag(value) as i32).to_string(),
        ("int64", Raw::Number(value)) => format!("\"{}\"", value.cast_signed()),
        ("uint64", Raw::Number(value)) => format!("\"{value}\""),
        ("sint64", Raw::Number(value)) => format!("\"{}\"", from_zigzag(value)),
        ("bool", Raw::Number(value)) => (value != 0).to_string(),
        ("fixed32", Raw::Fixed32(bytes)) => u32::from_le_bytes(bytes).to_string(),
        ("sfixed32", Raw::Fixed32(bytes)) => i32::from_le_bytes(bytes).to_string(),
        ("fixed64", Raw::Fixed64(bytes)) => format!("\"{}\"", u64::from_le_bytes(bytes)),
        ("sfixed64", Raw::Fixed64(bytes)) => format!("\"{}\"", i64::from_le_bytes(bytes)),
        ("float", Raw::Fixed32(bytes)) => {
            write_f32(out, f32::from_le_bytes(bytes));
            return Some(());
        }
        ("double", Raw::Fixed64(bytes)) => {
            write_f64(out, f64::from_le_bytes(bytes));
            return Some(());
        }
        ("bytes", Raw::Bytes(bytes)) => format!("\"{}\"", base64::encode(bytes)),
        ("string", Raw::Bytes(bytes)) => {
            write_text(out, std::str::from_utf8(bytes).ok()?);
            return Some(());
        }
        _ => return None,
    };
    out.push_str(&number);
    Some(())
}

/// What stands for a value that was not written.
pub(super) fn default(word: &str) -> Raw<'static> {
    match word {
        "string" | "bytes" => Raw::Bytes(&[]),
        "fixed32" | "sfixed32" | "float" => Raw::Fixed32([0; 4]),
        "fixed64" | "sfixed64" | "double" => Raw::Fixed64([0; 8]),
        _ => Raw::Number(0),
    }
}

pub(super) fn wire_type(word: &str) -> WireType {
    match default(word) {
        Raw::Number(_) => WireType::Number,
        Raw::Fixed64(_) => WireType::Fixed64,
        Raw::Bytes(_) | Raw::Group(_) => WireType::Bytes,
        Raw::Fixed32(_) => WireType::Fixed32,
    }
}

/// The binary form of a value, without its key and length; none if it does not fit the type.
pub(super) fn from_json(word: &str, json: &Json) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let whole =
        |least: i128, most: i128| whole(json).filter(|value| (least..=most).contains(value));
    let signed = |bits: u32| {
        let value = whole(-(1 << (bits - 1)), (1 << (bits - 1)) - 1)?;
        i64::try_from(value).ok()
    };
    let unsigned = |bits: u32| u64::try_from(whole(0, (1 << bits) - 1)?).ok();
    match word {
        "int32" => write_number(&mut out, signed(32)?.cast_unsigned()),
        "int64" => write_number(&mut out, signed(64)?.cast_unsigned()),
        "uint32" => write_number(&mut out, unsigned(32)?),
        "uint64" => write_number(&mut out, unsigned(64)?),
        "sint32" | "sint64" => {
            let value = signed(if word == "sint32" { 32 } else { 64 })?;
            write_number(&mut out, zigzag(value));
        }
        "bool" => out.push(u8::from(json.as_bool()?)),
        "fixed32" => out.extend(u32::try_from(unsigned(32)?).ok()?.to_le_bytes()),
        "sfixed32" => out.extend(i32::try_from(signed(32)?).ok()?.to_le_bytes()),
        "fixed64" => out.extend(unsigned(64)?.to_le_bytes()),
        "sfixed64" => out.extend(signed(64)?.to_le_bytes()),
        "double" => out.extend(float(json)?.to_le_bytes()),
        "float" => {
            let value = float(json)?;
            // A float of 32 bits is what the type holds.
            #[allow(clippy::cast_possible_truncation)]
            let short = value as f32;
            if short.is_infinite() && value.is_finite() {
                return None;
            }
            out.extend(short.to_le_bytes());
        }
        "string" => out.extend(json.as_text()?.as_bytes()),
        _ => out = base64::decode(json.as_text()?)?,
    }
    Some(out)
}

/// A whole number, which may come as a string.
fn whole(json: &Json) -> Option<i128> {
    match &json.value {
        Value::Text(text) => text.parse().ok(),
        Value::Number(Number::Int(value)) => Some(i128::from(*value)),
        Value::Number(Number::Big(digits)) => digits.parse().ok(),
        // Up to 2^53 a float is exact.
        #[allow(clippy::cast_possible_truncation)]
        Value::Number(number) => {
            let value = number.as_f64();
            (value.fract() == 0.0 && value.abs() < 9e15).then_some(value as i128)
        }
        _ => None,
    }
}

fn float(json: &Json) -> Option<f64> {
    match (&json.value, json.as_text()) {
        (Value::Number(number), _) => Some(number.as_f64()).filter(|value| value.is_finite()),
        (_, Some("NaN")) => Some(f64::NAN),
        (_, Some("Infinity")) => Some(f64::INFINITY),
        (_, Some("-Infinity")) => Some(f64::NEG_INFINITY),
        (_, Some(text)) => text.parse().ok().filter(|value: &f64| value.is_finite()),
        _ => None,
    }
}
