//! Shows a Protobuf message without its schema, as JSON with field numbers for names.
//!
//! The wire format has no types. So integers are signed and not zigzag-decoded, fixed-size fields are
//! hex, and a field with a length is text if it is readable, else a message, else Base64.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

const DEPTH_MAX: usize = 16;
/// A field of two bytes takes far more as a JSON value.
const BYTES_MAX: usize = 1 << 20;
const FIELD_NUMBER_MAX: u64 = (1 << 29) - 1;

pub(super) fn to_json(bytes: &[u8]) -> Result<String, &'static str> {
    if bytes.len() > BYTES_MAX {
        return Err("the message exceeds 1 MiB");
    }
    Ok(message(bytes, DEPTH_MAX).ok_or("the bytes are not a valid message")?.to_string())
}

fn message(mut rest: &[u8], depth: usize) -> Option<Value> {
    let (mut fields, depth) = (Map::new(), depth.checked_sub(1)?);
    while !rest.is_empty() {
        let tag = varint(&mut rest).filter(|tag| (1..=FIELD_NUMBER_MAX).contains(&(tag >> 3)))?;
        let value = match tag & 7 {
            0 => Value::from(varint(&mut rest)? as i64),
            1 => fixed(take(&mut rest, 8)?),
            2 => {
                let length = usize::try_from(varint(&mut rest)?).ok()?;
                delimited(take(&mut rest, length)?, depth)
            }
            5 => fixed(take(&mut rest, 4)?),
            _ => return None,
        };
        let field = fields.entry((tag >> 3).to_string()).or_insert(Value::Null);
        match field {
            Value::Null => *field = value,
            Value::Array(earlier) => earlier.push(value),
            _ => *field = Value::Array(vec![field.take(), value]),
        }
    }
    Some(Value::Object(fields))
}

fn delimited(bytes: &[u8], depth: usize) -> Value {
    // A line break is also the tag of a message's first field.
    let text = str::from_utf8(bytes).ok();
    let line = text.filter(|text| !text.contains(char::is_control)).map(Value::from);
    line.or_else(|| message(bytes, depth))
        .or_else(|| text.filter(|text| crate::shown::is_readable(text)).map(Value::from))
        .unwrap_or_else(|| STANDARD.encode(bytes).into())
}

fn fixed(little_endian: &[u8]) -> Value {
    let bytes: Vec<u8> = little_endian.iter().rev().copied().collect();
    format!("0x{}", hex::encode(bytes)).into()
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (head, tail) = rest.split_at_checked(length)?;
    *rest = tail;
    Some(head)
}

fn varint(rest: &mut &[u8]) -> Option<u64> {
    let last = rest.iter().take(10).position(|byte| *byte < 0x80)?;
    let bytes = take(rest, last + 1)?.iter().rev();
    Some(bytes.fold(0_u64, |value, byte| (value << 7) | u64::from(byte & 0x7f)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_shown_by_number() {
        let bytes =
            b"\x08\x96\x01\x12\x02hi\x1a\x04\x08\x01\x08\x02\x25\x01\x00\x00\x00\x2a\x01\xff";
        let expected = r#"{"1":150,"2":"hi","3":{"1":[1,2]},"4":"0x00000001","5":"/w=="}"#;
        assert_eq!(to_json(bytes).as_deref(), Ok(expected));
        for invalid in [&b"\x00\x01"[..], b"\x08", b"\x12\x05hi", b"\x0f", &[0xff; 20]] {
            assert!(to_json(invalid).is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn nesting_is_bounded() {
        let bytes: Vec<u8> = (0..60_u8).rev().flat_map(|level| [0x0a, level * 2]).collect();
        assert_eq!(to_json(&bytes).unwrap().matches('{').count(), DEPTH_MAX);
    }
}
