//! Decodes text files that people save with an editor.

use std::borrow::Cow;

/// The byte-order mark that some editors write in front of UTF-8.
pub const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Decodes UTF-8 or UTF-16, with or without a byte-order mark. Anything else is read as ISO-8859-1,
/// as Java reads properties files.
pub fn decode(bytes: &[u8]) -> Cow<'_, str> {
    match bytes {
        [0xff, 0xfe, rest @ ..] => return from_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => return from_utf16(rest, u16::from_be_bytes),
        // Such files begin with an ASCII character, of which one byte is 0 in UTF-16.
        [1..=u8::MAX, 0, ..] => return from_utf16(bytes, u16::from_le_bytes),
        [0, 1..=u8::MAX, ..] => return from_utf16(bytes, u16::from_be_bytes),
        _ => {}
    }
    let bytes = bytes.strip_prefix(UTF8_MARK).unwrap_or(bytes);
    match str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => bytes.iter().map(|byte| char::from(*byte)).collect(),
    }
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Cow<'_, str> {
    let (pairs, _) = bytes.as_chunks::<2>();
    let units = pairs.iter().map(|pair| unit(*pair));
    char::decode_utf16(units).map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_in_the_encodings_that_editors_write() {
        let utf16 = |mark: &[u8], bytes: fn(u16) -> [u8; 2]| {
            mark.iter().copied().chain("a=é".encode_utf16().flat_map(bytes)).collect::<Vec<u8>>()
        };
        let files = [
            "a=é".as_bytes().to_vec(),
            [UTF8_MARK, "a=é".as_bytes()].concat(),
            b"a=\xe9".to_vec(),
            utf16(b"\xff\xfe", u16::to_le_bytes),
            utf16(b"\xfe\xff", u16::to_be_bytes),
            utf16(b"", u16::to_le_bytes),
            utf16(b"", u16::to_be_bytes),
        ];
        for file in files {
            assert_eq!(decode(&file), "a=é", "{file:?}");
        }
        assert_eq!(decode(b""), "");
        assert_eq!(decode(b"\xff\xfe"), "");
    }
}
