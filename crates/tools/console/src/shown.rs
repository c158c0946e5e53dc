//! Turns the bytes of keys, values and headers into text for people.

use std::fmt::Write;

use bytes::Bytes;
use client_core::ConsumedRecord;
use schema_client::{Decoded, Format, Part, Style};
use serde::Serialize;
use serde::de::IgnoredAny;
use wire::shape::{Pair, key_json};
use wire::stored::{group, share, txn};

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
    /// A subject that has the schema, with its context, and the version there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<i32>,
    /// The full name of a Protobuf message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
    /// Whether the text is only the beginning.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cut: bool,
    /// Why a schema could not be applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<String>,
    /// Whether the problem is that Schema Registry does not answer.
    #[serde(skip)]
    pub(crate) is_retriable: bool,
}

/// Larger values are not decoded by schema.
const DECODED_BYTES_MAX: usize = 8 << 20;
/// Bytes that a dump of binary data shows.
pub(crate) const DUMP_BYTES_MAX: usize = 512;

/// Shows keys and values by their schemas, or else by their look.
pub(crate) struct Decoder<'a>(schema_client::Decoder<'a>);

impl<'a> Decoder<'a> {
    pub(crate) fn new(registry: &'a schema_client::Registry) -> Self {
        Self(schema_client::Decoder::new(registry, Style::Readable))
    }

    /// See [`schema_client::Decoder::key_encodings`].
    pub(crate) async fn key_encodings(
        &mut self,
        topic: &str,
        id: i32,
        texts: &[String],
    ) -> Option<Vec<Bytes>> {
        self.0.key_encodings(topic, id, texts).await
    }

    /// Shows at most `bytes_max` of the text of a record's key or value.
    pub(crate) async fn show(
        &mut self,
        record: &ConsumedRecord,
        part: Part,
        bytes_max: usize,
    ) -> Shown {
        let bytes = if part == Part::Key { &record.key } else { &record.value };
        if let Some(types) = coordinator_types(&record.topic) {
            let Some(text) = coordinator_json(types, record, part) else {
                return without_schema(bytes.as_ref(), bytes_max);
            };
            return Shown { kind: "json", text, ..Shown::default() }.cut(bytes.as_ref(), bytes_max);
        }
        let decoded = match bytes {
            Some(bytes) if bytes.len() <= DECODED_BYTES_MAX => {
                self.0.decode(&record.topic, part, bytes, &record.headers).await
            }
            Some(bytes) => {
                match self.0.apply_rules(&record.topic, part, bytes, &record.headers).await {
                    Ok(Some(changed)) => return without_schema(Some(&changed), bytes_max),
                    unchanged => unchanged.map(|_| None),
                }
            }
            None => Ok(None),
        };
        match decoded {
            Ok(Some(Decoded { json, schema, record_name, .. })) => {
                let (subject, version) = schema.subject.clone().unzip();
                let (kind, schema_id) = (schema.language(), Some(schema.id));
                let shown =
                    Shown { kind, text: json, schema_id, subject, version, ..Shown::default() };
                let message = record_name.filter(|_| schema.format() == Format::Protobuf);
                Shown { message, ..shown }.cut(bytes.as_ref(), bytes_max)
            }
            Ok(None) => without_schema(bytes.as_ref(), bytes_max),
            Err(error) if error.is_of_rule() => {
                let problem = Some(error.message);
                Shown { kind: "binary", problem, ..Shown::default() }.cut(bytes.as_ref(), bytes_max)
            }
            Err(error) => {
                let shown = without_schema(bytes.as_ref(), bytes_max);
                // A large 64-bit number looks like the ID of a schema that does not exist.
                let is_number = shown.kind == "number" && error.code == 42207;
                let is_retriable = error.is_retriable();
                Shown { problem: (!is_number).then_some(error.message), is_retriable, ..shown }
            }
        }
    }
}

pub(crate) fn has_coordinator_records(topic: &str) -> bool {
    coordinator_types(topic).is_some()
}

/// The record types of a coordinator's topic. Their first bytes only look like a schema ID.
fn coordinator_types(topic: &str) -> Option<&'static [Pair]> {
    match topic {
        system_topics::CONSUMER_OFFSETS => Some(group::SHAPES),
        system_topics::TRANSACTION_STATE => Some(txn::SHAPES),
        system_topics::SHARE_GROUP_STATE => Some(share::SHAPES),
        _ => None,
    }
}

fn coordinator_json(types: &[Pair], record: &ConsumedRecord, part: Part) -> Option<String> {
    let (pair, key) = key_json(types, record.key.as_ref()?).ok()?.ok()?;
    if part == Part::Key {
        return Some(format!("{{\"type\":{},\"data\":{key}}}", pair.record_type));
    }
    let (version, value) = pair.value_json(record.value.as_ref()?).ok()?;
    Some(format!("{{\"version\":{version},\"data\":{value}}}"))
}

impl Shown {
    pub(crate) fn is_json(&self) -> bool {
        matches!(self.kind, "json" | "protobuf") || self.schema_id.is_some()
    }

    pub(crate) fn cut(mut self, bytes: Option<&Bytes>, bytes_max: usize) -> Self {
        if self.text.len() > bytes_max {
            self.text.truncate(self.text.floor_char_boundary(bytes_max));
            self.is_cut = true;
        }
        Self { size: bytes.map_or(0, Bytes::len), ..self }
    }
}

/// Shows bytes by their look, such as the value of a header.
pub(crate) fn without_schema(bytes: Option<&Bytes>, bytes_max: usize) -> Shown {
    match bytes {
        Some(some) => by_look(some, bytes_max).cut(bytes, bytes_max),
        None => Shown { kind: "null", ..Shown::default() },
    }
}

/// Whether text has no control characters besides white space and the color codes of log lines.
pub(crate) fn is_readable(text: &str) -> bool {
    let is_color = |rest: &str| {
        let parameters = rest.strip_prefix("\x1b[").unwrap_or_default();
        parameters.trim_start_matches(|it: char| it.is_ascii_digit() || it == ';').starts_with('m')
    };
    text.bytes().enumerate().all(|(at, byte)| {
        !byte.is_ascii_control() || matches!(byte, b'\t' | b'\n' | b'\r') || is_color(&text[at..])
    })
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
            (b"\x1b[1;31mfailed\x1b[0m", ("text", "\x1b[1;31mfailed\x1b[0m")),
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
