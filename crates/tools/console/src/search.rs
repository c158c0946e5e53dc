//! Finds text in bytes, ignoring case in any script.

use std::borrow::Cow;

/// The text that a search looks for, case-folded.
#[derive(Clone, Debug)]
pub(crate) struct Finder(String);

impl Finder {
    /// None for a text that is empty, which is everywhere.
    pub(crate) fn new(text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| Self(fold(text)))
    }

    /// Also finds text that JSON has escaped, as Python's `json.dumps` does with all but ASCII.
    pub(crate) fn is_in(&self, bytes: &[u8]) -> bool {
        let text = match std::str::from_utf8(bytes) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) => String::from_utf8_lossy(bytes),
        };
        fold(&text).contains(&self.0) || text.contains('\\') && self.is_in_strings(&text)
    }

    /// Looks into the JSON strings of `text` that have escapes.
    fn is_in_strings(&self, mut text: &str) -> bool {
        while let Some(start) = text.find('"') {
            let mut strings = serde_json::Deserializer::from_str(&text[start..]).into_iter();
            let Some(Ok::<String, _>(string)) = strings.next() else { return false };
            if fold(&string).contains(&self.0) {
                return true;
            }
            text = &text[start + strings.byte_offset()..];
        }
        false
    }
}

/// Maps texts that differ only in case to the same text, such as `Straße` and `STRASSE`.
pub(crate) fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut folded = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            _ if letter.is_ascii() => folded.push(letter.to_ascii_lowercase()),
            // Its lower case is an i with a combining dot, which nobody types.
            'İ' => folded.push('i'),
            _ => {
                let upper = letter.to_lowercase().flat_map(char::to_uppercase);
                folded.extend(upper.flat_map(char::to_lowercase));
            }
        }
    }
    folded
}

#[cfg(test)]
mod tests {
    use super::Finder;

    fn is_in(text: &str, bytes: impl AsRef<[u8]>) -> bool {
        Finder::new(text).unwrap().is_in(bytes.as_ref())
    }

    #[test]
    fn text_is_found_in_any_case() {
        assert!(is_in("Order", b"\x00\xffan oRDER"));
        assert!(is_in("aab", "aaab"));
        for (text, within) in [
            ("örebro", "Örebro"),
            ("москва", "в Москва"),
            ("ΟΔΟΣ", "οδος"),
            ("strasse", "Straße"),
            ("istanbul", "İstanbul"),
        ] {
            assert!(is_in(text, within), "{text}");
        }
        assert!(!is_in("orebro", "Örebro"));
        assert!(!is_in("order", "an orde"));
        assert!(!is_in("a", ""));
        assert!(Finder::new("").is_none());
    }

    #[test]
    fn text_is_found_behind_json_escapes() {
        assert!(is_in("örebro", r#"{"a": "\"", "city": "\u00d6rebro"}"#));
        assert!(is_in("😀 a/b", r#"["\ud83d\ude00 a\/b"]"#));
        assert!(!is_in("örebro", r#"{"city": "\u00d6reb"#));
    }
}
