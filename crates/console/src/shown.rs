//! Turns the bytes of keys, values and headers into text for people.

use std::collections::HashSet;
use std::fmt::Write;

use bytes::Bytes;
use serde::Serialize;
use serde::de::IgnoredAny;

/// What bytes hold, as text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Shown {
    /// `null`, `json`, `text`, `number`, `binary`, or the language of a schema.
    pub(crate) kind: &'static str,
    pub(crate) text: String,
    /// Bytes of the original.
    pub(crate) size: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) schema_id: Option<i32>,
    /// Whether the text is only the beginning.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cut: bool,
    /// Why a schema could not be applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<String>,
}

/// Larger values are not decoded by schema.
const DECODED_BYTES_MAX: usize = 8 << 20;
/// Bytes that a dump of binary data shows.
const DUMP_BYTES_MAX: usize = 512;
/// The byte before the id of a schema.
const SCHEMA_MAGIC: u8 = 0;

/// Shows bytes, and remembers which schemas do not exist.
pub(crate) struct Decoder<'a> {
    registry: &'a schema_client::Registry,
    unknown: HashSet<i32>,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(registry: &'a schema_client::Registry) -> Self {
        Self { registry, unknown: HashSet::new() }
    }

    /// Shows at most `bytes_max` of the text.
    pub(crate) async fn show(&mut self, bytes: Option<&Bytes>, bytes_max: usize) -> Shown {
        let Some(bytes) = bytes else { return Shown { kind: "null", ..Shown::default() } };
        let mut shown = match self.by_schema(bytes).await {
            Some(Ok(shown)) => shown,
            Some(Err(problem)) => Shown { problem: Some(problem), ..by_look(bytes, bytes_max) },
            None => by_look(bytes, bytes_max),
        };
        if shown.text.len() > bytes_max {
            shown.text.truncate(shown.text.floor_char_boundary(bytes_max));
            shown.is_cut = true;
        }
        shown.size = bytes.len();
        shown
    }

    async fn by_schema(&mut self, bytes: &Bytes) -> Option<Result<Shown, String>> {
        let [SCHEMA_MAGIC, a, b, c, d, payload @ ..] = &bytes[..] else { return None };
        let id = i32::from_be_bytes([*a, *b, *c, *d]);
        if id <= 0 || bytes.len() > DECODED_BYTES_MAX || self.unknown.contains(&id) {
            return None;
        }
        let known = match self.registry.by_id(id).await {
            Ok(known) => known,
            Err(error) => {
                self.unknown.insert(id);
                return Some(Err(format!("schema {id}: {error}")));
            }
        };
        let text = known.show(payload).map_err(|error| error.to_string());
        let kind = known.language();
        Some(text.map(|text| Shown { kind, text, schema_id: Some(id), ..Shown::default() }))
    }
}

/// Whether text can be read: no signs that steer a terminal.
fn is_readable(text: &str) -> bool {
    !text.bytes().any(|byte| byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r') || byte == 127)
}

/// Shows bytes that have no schema.
fn by_look(bytes: &[u8], bytes_max: usize) -> Shown {
    let head = &bytes[..bytes.len().min(bytes_max)];
    let is_cut = head.len() < bytes.len();
    let text = match std::str::from_utf8(head) {
        Ok(text) => Some(text),
        // The last character is cut off.
        Err(error) if is_cut && error.error_len().is_none() => {
            std::str::from_utf8(&head[..error.valid_up_to()]).ok()
        }
        Err(_) => None,
    };
    if let Some(text) = text.filter(|text| is_readable(text)) {
        let begins_json = text.trim_start().starts_with(['{', '[']);
        let is_json = begins_json && (is_cut || serde_json::from_str::<IgnoredAny>(text).is_ok());
        let kind = if is_json { "json" } else { "text" };
        return Shown { kind, text: text.to_owned(), is_cut, ..Shown::default() };
    }
    // Java's serializers write numbers like this.
    let number = match *bytes {
        [a, b, c, d] => Some(i64::from(i32::from_be_bytes([a, b, c, d]))),
        [a, b, c, d, e, f, g, h] => Some(i64::from_be_bytes([a, b, c, d, e, f, g, h])),
        _ => None,
    };
    if let Some(number) = number {
        return Shown { kind: "number", text: number.to_string(), ..Shown::default() };
    }
    let (text, is_cut) = (dump(bytes), bytes.len() > DUMP_BYTES_MAX);
    Shown { kind: "binary", text, is_cut, ..Shown::default() }
}

/// `00 9f 41`, as far as one wants to read it.
fn dump(bytes: &[u8]) -> String {
    let mut text = String::new();
    for (at, byte) in bytes.iter().take(DUMP_BYTES_MAX).enumerate() {
        if at > 0 {
            text.push(' ');
        }
        // Writing to a string does not fail.
        let _ = write!(text, "{byte:02x}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_shown_by_their_look() {
        for (bytes, expected) in [
            (&b"{\"a\":1}"[..], ("json", "{\"a\":1}")),
            (b"{\"a\":1", ("text", "{\"a\":1")),
            (b"<b>hello</b>", ("text", "<b>hello</b>")),
            (b"", ("text", "")),
            (&[0, 0, 0, 42], ("number", "42")),
            (&[0xff; 8], ("number", "-1")),
            (&[0, 0x9f, 0x41], ("binary", "00 9f 41")),
            (b"a\x1b[2J", ("binary", "61 1b 5b 32 4a")),
        ] {
            let shown = by_look(bytes, 100);
            assert_eq!((shown.kind, shown.text.as_str()), expected);
            assert!(!shown.is_cut);
        }
    }

    #[test]
    fn long_text_is_cut_between_characters() {
        let shown = by_look("aüü".as_bytes(), 4);
        assert_eq!((shown.text.as_str(), shown.is_cut), ("aü", true));
        let shown = by_look(&[0xff; 10_000], 100);
        assert!(shown.is_cut && shown.text.len() < 2_000);
    }
}
