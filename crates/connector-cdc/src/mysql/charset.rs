//! Texts of the log, which are in the character set of their column.

/// Reads a text; `None` if the set is not known or the bytes do not fit it.
pub(super) fn decode(charset: Option<&str>, bytes: &[u8]) -> Option<String> {
    if bytes.is_ascii() && !matches!(charset, Some("ucs2" | "utf16" | "utf16le" | "utf32")) {
        return std::str::from_utf8(bytes).ok().map(str::to_owned);
    }
    match charset.unwrap_or("utf8mb4") {
        "utf8mb4" | "utf8mb3" | "utf8" | "ascii" => {
            std::str::from_utf8(bytes).ok().map(str::to_owned)
        }
        "latin1" => Some(bytes.iter().map(|byte| latin1(*byte)).collect()),
        "ucs2" | "utf16" => utf16(bytes, u16::from_be_bytes),
        "utf16le" => utf16(bytes, u16::from_le_bytes),
        "utf32" => {
            let (characters, []) = bytes.as_chunks::<4>() else { return None };
            characters.iter().map(|c| char::from_u32(u32::from_be_bytes(*c))).collect()
        }
        _ => None,
    }
}

fn utf16(bytes: &[u8], unit: impl Fn([u8; 2]) -> u16) -> Option<String> {
    let (units, []) = bytes.as_chunks::<2>() else { return None };
    char::decode_utf16(units.iter().map(|pair| unit(*pair))).collect::<Result<_, _>>().ok()
}

/// MySQL's latin1 is what Windows calls 1252, with the five unused places as they are.
fn latin1(byte: u8) -> char {
    const FROM_80: [char; 32] = [
        '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž',
        '\u{8f}', '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}',
        'ž', 'Ÿ',
    ];
    match byte {
        0x80..=0x9f => FROM_80[usize::from(byte - 0x80)],
        _ => char::from(byte),
    }
}

#[cfg(test)]
mod tests {
    use super::decode;

    #[test]
    fn known_sets_are_read() {
        assert_eq!(decode(Some("latin1"), b"\xfc\x80").as_deref(), Some("ü€"));
        assert_eq!(decode(Some("utf16"), b"\0a").as_deref(), Some("a"));
        assert_eq!(decode(Some("utf8mb4"), b"\xff"), None);
        assert_eq!(decode(Some("big5"), b"\xa4\x40"), None);
    }
}
