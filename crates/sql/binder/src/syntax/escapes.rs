//! The backslash escapes of `E'...'`.

use sql_scalar::{Error, Result, code};

use super::syntax_error;

pub(super) fn unescape(text: &str) -> Result<String> {
    let (mut rest, mut out) = (text.as_bytes(), Vec::new());
    while let [first, tail @ ..] = rest {
        rest = tail;
        match (*first, tail) {
            (b'\\', [b'0'..=b'7', ..]) => out.push(digits(&mut rest, 8, 3).0 as u8),
            (b'\\', [b'x', digit, ..]) if digit.is_ascii_hexdigit() => {
                rest = &tail[1..];
                out.push(digits(&mut rest, 16, 2).0 as u8);
            }
            (b'\\', [b'u' | b'U', ..]) => {
                out.extend(character(&mut rest)?.encode_utf8(&mut [0; 4]).bytes());
            }
            (b'\\' | b'\'', [next, tail @ ..]) => {
                let control = b"bfnrt".iter().position(|it| it == next);
                out.push(control.map_or(*next, |index| b"\x08\x0c\n\r\t"[index]));
                rest = tail;
            }
            _ => out.push(*first),
        }
    }
    String::from_utf8(out).ok().filter(|it| !it.contains('\0')).ok_or_else(|| {
        Error::new(code::CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\"")
    })
}

/// Takes up to `most` digits, and returns their value and their number.
fn digits(rest: &mut &[u8], radix: u32, most: usize) -> (u32, usize) {
    let digits = rest.iter().take(most).map_while(|&it| char::from(it).to_digit(radix));
    let (value, count) = digits.fold((0, 0), |(value, count), it| (value * radix + it, count + 1));
    *rest = &rest[count..];
    (value, count)
}

/// Takes `uXXXX` or `UXXXXXXXX`.
fn code_point(rest: &mut &[u8]) -> Result<u32> {
    let length = if rest.split_off_first() == Some(&b'u') { 4 } else { 8 };
    match digits(rest, 16, length) {
        (value, count) if count == length => Ok(value),
        _ => Err(Error::new(code::INVALID_ESCAPE_SEQUENCE, "invalid Unicode escape")),
    }
}

fn character(rest: &mut &[u8]) -> Result<char> {
    let mut value = code_point(rest)?;
    if let (0xd800..0xdc00, [b'\\', b'u' | b'U', ..]) = (value, *rest) {
        *rest = &rest[1..];
        if let low @ 0xdc00..0xe000 = code_point(rest)? {
            value = 0x1_0000 + ((value - 0xd800) << 10) + (low - 0xdc00);
        }
    }
    char::from_u32(value).ok_or_else(|| syntax_error("invalid Unicode escape value"))
}
