//! The text and binary formats of PostgreSQL's protocol.

mod binary;
mod binary_numeric;
pub(crate) mod float;
mod input;
mod output;

pub use binary::{from_binary, write_binary};
pub use input::from_text;
pub use output::{to_text, write_text};

use crate::{Type, Value, Volatility};

/// PostgreSQL's epoch, 2000-01-01, since the Unix epoch.
const EPOCH_DAYS: i32 = 10_957;
pub(crate) const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * 86_400_000_000;

/// Returns what the text format of a type depends on.
pub(crate) fn volatility(ty: &Type) -> Volatility {
    if ty.contains(Type::needs_catalog) {
        Volatility::Stable
    } else if ty.contains(|ty| matches!(ty, Type::Timestamptz(_))) {
        Volatility::Zoned
    } else {
        Volatility::Immutable
    }
}

/// Whether reading this text depends on the statement's time.
pub(crate) fn reads_clock(text: &str, ty: &Type) -> bool {
    let has = |word: &&str| text.to_ascii_lowercase().contains(word);
    ty.contains(|ty| ty.category() == 'D')
        && ["now", "today", "tomorrow", "yesterday"].iter().any(has)
}

/// C's `isspace`.
fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t'..='\r')
}

pub(crate) fn trim(text: &str) -> &str {
    text.trim_matches(is_space)
}

pub(crate) fn uuid(bytes: [u8; 16]) -> Value {
    Value::string([0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode(&bytes[part])).join("-"))
}

/// Makes a value of type `"char"`.
pub(crate) fn byte_char(byte: u8) -> Value {
    match byte {
        0 => Value::string(""),
        1..0x80 => Value::string(char::from(byte).to_string()),
        _ => Value::string(format!("\\{byte:o}")),
    }
}

/// Reads the text of a `"char"`.
pub(crate) fn char_byte(text: &str) -> u8 {
    octal_escape(text.as_bytes()).or_else(|| text.bytes().next()).unwrap_or(0)
}

fn octal_escape(bytes: &[u8]) -> Option<u8> {
    let [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7'] = bytes else { return None };
    Some((a - b'0') * 64 + (b - b'0') * 8 + (c - b'0'))
}
