//! Paths and queries as text.

use std::borrow::Cow;

/// Decodes `%41` and its kin. None if what comes out is not UTF-8 or a sign is cut off.
pub fn decode(text: &str) -> Option<Cow<'_, str>> {
    if !text.contains('%') {
        return Some(Cow::Borrowed(text));
    }
    let mut decoded = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [first, after @ ..] = rest {
        rest = after;
        if *first != b'%' {
            decoded.push(*first);
            continue;
        }
        let [high, low, after @ ..] = rest else { return None };
        let digit = |byte: u8| char::from(byte).to_digit(16).and_then(|d| u8::try_from(d).ok());
        decoded.push(digit(*high)? << 4 | digit(*low)?);
        rest = after;
    }
    String::from_utf8(decoded).ok().map(Cow::Owned)
}

/// Encodes text as one segment of a path.
pub fn encode(text: &str) -> String {
    encode_but(text, b"")
}

/// Encodes every byte but letters, digits, `-._~` and those of `kept`.
pub fn encode_but(text: &str, kept: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) || kept.contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push('%');
            encoded.push(char::from(DIGITS[usize::from(byte >> 4)]));
            encoded.push(char::from(DIGITS[usize::from(byte & 15)]));
        }
    }
    encoded
}

/// The segments of a path, decoded. A slash at the end says nothing. None if one cannot be decoded.
pub fn segments(path: &str) -> Option<Vec<String>> {
    let path = path.strip_prefix('/').unwrap_or(path);
    let path = path.strip_suffix('/').unwrap_or(path);
    if path.is_empty() {
        return Some(Vec::new());
    }
    path.split('/').map(|segment| decode(segment).map(Cow::into_owned)).collect()
}

/// What follows the question mark.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query(Vec<(String, String)>);

impl Query {
    /// Reads a query. None if part of it cannot be decoded.
    pub fn read(text: &str) -> Option<Self> {
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let decoded = |text: &str| {
                if text.contains('+') {
                    decode(&text.replace('+', " ")).map(Cow::into_owned)
                } else {
                    decode(text).map(Cow::into_owned)
                }
            };
            Some((decoded(name)?, decoded(value)?))
        });
        pairs.collect::<Option<_>>().map(Self)
    }

    /// The first value of a name.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// All values of a name.
    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Replaces all values of a name.
    pub fn set(&mut self, name: &str, value: String) {
        self.0.retain(|(known, _)| known != name);
        self.0.push((name.to_owned(), value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_encoded_is_decoded() {
        for text in ["", "a", "a/b", "100 %", "ü+ñ", ":.ctx:s", "\u{1F980}"] {
            let encoded = encode(text);
            assert!(!encoded.contains('/') && encoded.is_ascii());
            assert_eq!(decode(&encoded).unwrap(), text);
        }
        assert_eq!(encode("a/ü"), "a%2F%C3%BC");
        for broken in ["%", "%4", "%zz", "%ff", "%é"] {
            assert_eq!(decode(broken), None, "{broken}");
        }
    }

    #[test]
    fn paths_and_queries_are_cut_before_they_are_decoded() {
        let segments = |path: &str| segments(path).unwrap();
        assert_eq!(segments("/subjects/a%2Fb/versions/"), ["subjects", "a/b", "versions"]);
        assert_eq!(segments("/subjects//versions"), ["subjects", "", "versions"]);
        assert!(segments("/").is_empty());
        let query = Query::read("a=1%262&b&a=x+y&c=").unwrap();
        assert_eq!(query.all("a").collect::<Vec<_>>(), ["1&2", "x y"]);
        assert_eq!((query.get("b"), query.get("d")), (Some(""), None));
    }
}
