//! Searches in JSON text, eight bytes at a time, and the escapes of its strings.

use super::syntax::{Cause, Syntax};

const ONES: u64 = u64::MAX / 255;

/// Checks that bytes are UTF-8, with the SIMD instructions that the processor has.
#[inline]
pub fn utf8(bytes: &[u8]) -> Option<&str> {
    simdutf8::basic::from_utf8(bytes).ok()
}

/// Whether a string is its own JSON text between quotes.
#[inline]
pub fn is_plain(text: &str) -> bool {
    plain_length(text.as_bytes()) == text.len()
}

/// Returns the number of bytes before the first quote, backslash or control character.
#[inline]
pub(super) fn plain_length(bytes: &[u8]) -> usize {
    let (words, rest) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        // A byte that is too small borrows, which sets its high bit. That only disturbs later bytes.
        let controls = word.wrapping_sub(ONES * 0x20);
        let quotes = (word ^ (ONES * 0x22)).wrapping_sub(ONES);
        let backslashes = (word ^ (ONES * 0x5c)).wrapping_sub(ONES);
        let found = (controls | quotes | backslashes) & !word & (ONES * 0x80);
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    let is_plain = |byte: &&u8| !matches!(**byte, 0..0x20 | b'"' | b'\\');
    words.len() * 8 + rest.iter().take_while(is_plain).count()
}

/// Returns the number of digits at the start. Numbers differ in length, so a branch for each digit
/// would often be mispredicted.
#[inline]
pub(super) fn digit_count(bytes: &[u8]) -> usize {
    let (words, rest) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        // Digits become 0 to 9. A larger byte has or gets its high bit, and only disturbs later bytes.
        let values = u64::from_le_bytes(*word) ^ (ONES * 0x30);
        let found = (values.wrapping_add(ONES * 0x76) | values) & (ONES * 0x80);
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    words.len() * 8 + rest.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

/// Reads the string whose opening quote is at `quote`, and returns the position after it. Without
/// `out`, it is only checked, and a surrogate needs no partner.
pub(super) fn unescape(
    text: &str,
    quote: usize,
    mut out: Option<&mut String>,
) -> Result<usize, Syntax> {
    let bytes = text.as_bytes();
    let mut at = quote + 1;
    loop {
        let end = at + plain_length(&bytes[at..]);
        if let Some(out) = &mut out {
            out.push_str(&text[at..end]);
        }
        match bytes.get(end) {
            Some(b'"') => return Ok(end + 1),
            Some(b'\\') => at = end + 2,
            Some(_) => return Err(Syntax { at: end, cause: Cause::Control }),
            None => return Err(Syntax { at, cause: Cause::OpenString }),
        }
        let character = match bytes.get(end + 1) {
            Some(letter @ (b'"' | b'\\' | b'/')) => char::from(*letter),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') if out.is_some() => unicode(bytes, &mut at)?,
            Some(b'u') => hex(bytes, &mut at).map(|_| char::REPLACEMENT_CHARACTER)?,
            _ => return Err(Syntax { at: end + 1, cause: Cause::Escape }),
        };
        if let Some(out) = &mut out {
            out.push(character);
        }
    }
}

/// The character after `\u`, which may be a surrogate pair.
fn unicode(bytes: &[u8], at: &mut usize) -> Result<char, Syntax> {
    let mut units = [hex(bytes, at)?, 0];
    let mut length = 1;
    if (0xD800..0xDC00).contains(&units[0]) && bytes[*at..].starts_with(b"\\u") {
        *at += 2;
        units[1] = hex(bytes, at)?;
        length = 2;
    }
    let mut characters = char::decode_utf16(units[..length].iter().copied());
    match (characters.next(), characters.next()) {
        (Some(Ok(character)), None) => Ok(character),
        _ => Err(Syntax { at: *at, cause: Cause::Surrogate }),
    }
}

fn hex(bytes: &[u8], at: &mut usize) -> Result<u16, Syntax> {
    let add = |unit: u16, digit: &u8| Some(unit * 16 + char::from(*digit).to_digit(16)? as u16);
    let unit = bytes.get(*at..*at + 4).and_then(|digits| digits.iter().try_fold(0, add));
    let unit = unit.ok_or(Syntax { at: *at, cause: Cause::Hex })?;
    *at += 4;
    Ok(unit)
}

/// Appends valid JSON without the white space between its tokens.
pub fn compact_into(json: &str, out: &mut Vec<u8>) {
    let bytes = json.as_bytes();
    let mut copied = 0;
    // Without an early exit, this search becomes SIMD instructions.
    let has_space = bytes.iter().fold(false, |found, byte| found | (*byte <= b' '));
    let mut at = if has_space { 0 } else { bytes.len() };
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => at = unescape(json, at, None).unwrap_or(bytes.len()),
            b' ' | b'\t' | b'\n' | b'\r' => {
                out.extend_from_slice(&bytes[copied..at]);
                at += 1;
                copied = at;
            }
            _ => at += 1,
        }
    }
    out.extend_from_slice(&bytes[copied..]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_special_byte_is_found_at_each_place() {
        for filler in [b' ', b'!', b'#', b']', 0x7f, 0x80, 0xa2, 0xdc, 0xff] {
            for byte in 0..=u8::MAX {
                for place in 0..19 {
                    let mut bytes = [filler; 19];
                    bytes[place] = byte;
                    let is_special = byte < 0x20 || byte == b'"' || byte == b'\\';
                    assert_eq!(plain_length(&bytes), if is_special { place } else { 19 });
                }
            }
        }
    }

    #[test]
    fn digits_end_at_any_other_byte() {
        for filler in *b"09" {
            for byte in 0..=u8::MAX {
                for place in 0..19 {
                    let mut bytes = [filler; 19];
                    bytes[place] = byte;
                    assert_eq!(digit_count(&bytes), if byte.is_ascii_digit() { 19 } else { place });
                }
            }
        }
    }
}
