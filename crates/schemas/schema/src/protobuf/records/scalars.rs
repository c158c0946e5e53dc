//! Scalar values: numbers, booleans, strings, bytes.

use crate::base64;
use crate::json::{Number, write_f32, write_f64, write_i64, write_text};
use crate::protobuf::binary::{Raw, WireType, from_zigzag, write_number, zigzag};
use crate::typed::{Datum, Decoded};

/// Writes a value as JSON; `None` if its wire type does not match.
pub(super) fn to_json(word: &str, raw: Raw<'_>, out: &mut String) -> Option<()> {
    match (word, raw) {
        ("bool", Raw::Number(value)) => out.push_str(if value == 0 { "false" } else { "true" }),
        ("float", Raw::Fixed32(bytes)) => write_f32(out, f32::from_le_bytes(bytes)),
        ("double", Raw::Fixed64(bytes)) => write_f64(out, f64::from_le_bytes(bytes)),
        ("bytes", Raw::Bytes(bytes)) => out.extend(["\"", &base64::encode(bytes), "\""]),
        ("string", Raw::Bytes(bytes)) => write_text(out, std::str::from_utf8(bytes).ok()?),
        // Numbers of 64 bits are strings in JSON, since many languages would round them.
        _ => {
            let quote = if word.ends_with("64") { "\"" } else { "" };
            let value = integer(word, raw)?;
            out.push_str(quote);
            match i64::try_from(value) {
                Ok(value) => write_i64(out, value),
                Err(_) => out.push_str(&value.to_string()),
            }
            out.push_str(quote);
        }
    }
    Some(())
}

/// Whether [`to_json`] can write a value.
pub(super) fn is_valid(word: &str, raw: Raw<'_>) -> bool {
    match (word, raw) {
        ("string", Raw::Bytes(bytes)) => std::str::from_utf8(bytes).is_ok(),
        _ => std::mem::discriminant(&raw) == std::mem::discriminant(&default(word)),
    }
}

/// Reads a value for a Rust type; `None` if its wire type does not match.
pub(super) fn decode(word: &str, raw: Raw<'_>) -> Option<Decoded> {
    Some(match (word, raw) {
        ("bool", Raw::Number(value)) => Decoded::Bool(value != 0),
        ("float", Raw::Fixed32(bytes)) => Decoded::Float(f32::from_le_bytes(bytes)),
        ("double", Raw::Fixed64(bytes)) => Decoded::Double(f64::from_le_bytes(bytes)),
        ("bytes", Raw::Bytes(bytes)) => Decoded::Bytes(bytes.into()),
        ("string", Raw::Bytes(bytes)) => Decoded::Text(std::str::from_utf8(bytes).ok()?.into()),
        _ if word.ends_with("64") => {
            let value = integer(word, raw)?;
            Decoded::Text(value.to_string()).or(Decoded::Int(value))
        }
        _ => Decoded::Int(integer(word, raw)?),
    })
}

/// A number with more bits than its type is truncated to the lower bits.
pub(super) fn integer(word: &str, raw: Raw<'_>) -> Option<i128> {
    Some(match (word, raw) {
        ("int32", Raw::Number(value)) => (value as i32).into(),
        ("uint32", Raw::Number(value)) => (value as u32).into(),
        ("sint32", Raw::Number(value)) => (from_zigzag(value) as i32).into(),
        ("int64", Raw::Number(value)) => value.cast_signed().into(),
        ("uint64", Raw::Number(value)) => value.into(),
        ("sint64", Raw::Number(value)) => from_zigzag(value).into(),
        ("fixed32", Raw::Fixed32(bytes)) => u32::from_le_bytes(bytes).into(),
        ("sfixed32", Raw::Fixed32(bytes)) => i32::from_le_bytes(bytes).into(),
        ("fixed64", Raw::Fixed64(bytes)) => u64::from_le_bytes(bytes).into(),
        ("sfixed64", Raw::Fixed64(bytes)) => i64::from_le_bytes(bytes).into(),
        _ => return None,
    })
}

/// The default of an absent value.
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

/// Appends the binary form of a value, without its key and length; none if it does not fit the type.
pub(super) fn write(word: &str, datum: &Datum<'_>, out: &mut Vec<u8>) -> Option<()> {
    let whole =
        |least: i128, most: i128| whole(datum).filter(|value| (least..=most).contains(value));
    let signed = |bits: u32| {
        let value = whole(-(1 << (bits - 1)), (1 << (bits - 1)) - 1)?;
        i64::try_from(value).ok()
    };
    let unsigned = |bits: u32| u64::try_from(whole(0, (1 << bits) - 1)?).ok();
    match word {
        "int32" => write_number(out, signed(32)?.cast_unsigned()),
        "int64" => write_number(out, signed(64)?.cast_unsigned()),
        "uint32" => write_number(out, unsigned(32)?),
        "uint64" => write_number(out, unsigned(64)?),
        "sint32" | "sint64" => {
            let value = signed(if word == "sint32" { 32 } else { 64 })?;
            write_number(out, zigzag(value));
        }
        "bool" => out.push(u8::from(datum.as_bool()?)),
        "fixed32" => out.extend(u32::try_from(unsigned(32)?).ok()?.to_le_bytes()),
        "sfixed32" => out.extend(i32::try_from(signed(32)?).ok()?.to_le_bytes()),
        "fixed64" => out.extend(unsigned(64)?.to_le_bytes()),
        "sfixed64" => out.extend(signed(64)?.to_le_bytes()),
        "double" => out.extend(float(datum)?.to_le_bytes()),
        "float" => {
            let value = float(datum)?;
            // The type is a 32-bit float, so the narrowing is intended.
            #[allow(clippy::cast_possible_truncation)]
            let short = value as f32;
            if short.is_infinite() && value.is_finite() {
                return None;
            }
            out.extend(short.to_le_bytes());
        }
        "string" => out.extend(datum.as_text()?.as_bytes()),
        _ => out.extend(base64::decode(datum.as_text()?)?),
    }
    Some(())
}

/// An integer, which may come as a string.
fn whole(datum: &Datum<'_>) -> Option<i128> {
    match datum {
        Datum::Text(text) => text.parse().ok(),
        Datum::Number(Number::Int(value)) => Some(i128::from(*value)),
        Datum::Number(Number::Big(digits)) => digits.parse().ok(),
        // Up to 2^53 a float is exact.
        #[allow(clippy::cast_possible_truncation)]
        Datum::Number(number) => {
            let value = number.as_f64();
            (value.fract() == 0.0 && value.abs() < 9e15).then_some(value as i128)
        }
        _ => None,
    }
}

fn float(datum: &Datum<'_>) -> Option<f64> {
    match (datum, datum.as_text()) {
        (Datum::Number(Number::Float(value)), _) => Some(*value),
        (Datum::Number(number), _) => Some(number.as_f64()).filter(|value| value.is_finite()),
        (_, Some("NaN")) => Some(f64::NAN),
        (_, Some("Infinity")) => Some(f64::INFINITY),
        (_, Some("-Infinity")) => Some(f64::NEG_INFINITY),
        (_, Some(text)) => text.parse().ok().filter(|value: &f64| value.is_finite()),
        _ => None,
    }
}
