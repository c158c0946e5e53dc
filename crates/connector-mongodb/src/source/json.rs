//! Documents as JSON, in the forms that MongoDB's connector writes.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bson::{Bson, Document};
use convert::java_text;
use serde_json::Value as Json;

/// How types that JSON does not have are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// The older form, which knows every type but those of numbers.
    Default,
    /// Every type has its name.
    Extended,
    /// Texts and numbers alone.
    Simplified,
}

impl Style {
    pub(crate) fn document(self, document: &Document) -> String {
        let mut out = String::new();
        self.pairs(&mut out, document.iter());
        out
    }

    fn pairs<'a>(self, out: &mut String, pairs: impl Iterator<Item = (&'a String, &'a Bson)>) {
        out.push('{');
        for (at, (name, value)) in pairs.enumerate() {
            out.push_str(if at == 0 { "" } else { ", " });
            text(out, name);
            out.push_str(": ");
            self.value(out, value);
        }
        out.push('}');
    }

    fn value(self, out: &mut String, value: &Bson) {
        let is_simple = self == Style::Simplified;
        match value {
            Bson::Null => out.push_str("null"),
            Bson::Boolean(value) => out.push_str(if *value { "true" } else { "false" }),
            Bson::String(value) => text(out, value),
            Bson::Document(document) => self.pairs(out, document.iter()),
            Bson::Array(values) => {
                out.push('[');
                for (at, value) in values.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { ", " });
                    self.value(out, value);
                }
                out.push(']');
            }
            Bson::Int32(number) if self == Style::Extended => named(out, "$numberInt", number),
            Bson::Int32(number) => out.push_str(&number.to_string()),
            Bson::Int64(number) if is_simple => out.push_str(&number.to_string()),
            Bson::Int64(number) => named(out, "$numberLong", number),
            Bson::Double(number) => self.double(out, *number),
            Bson::Decimal128(number) if is_simple => text(out, &number.to_string()),
            Bson::Decimal128(number) => named(out, "$numberDecimal", number),
            Bson::ObjectId(id) if is_simple => text(out, &id.to_hex()),
            Bson::ObjectId(id) => named(out, "$oid", id.to_hex()),
            Bson::DateTime(at) => self.date(out, at.timestamp_millis()),
            Bson::Binary(binary) => {
                let bytes = BASE64_STANDARD.encode(&binary.bytes);
                let kind = u8::from(binary.subtype);
                out.push_str(&match self {
                    Style::Simplified => format!("\"{bytes}\""),
                    Style::Default => {
                        format!("{{\"$binary\": \"{bytes}\", \"$type\": \"{kind:02x}\"}}")
                    }
                    Style::Extended => format!(
                        "{{\"$binary\": {{\"base64\": \"{bytes}\", \"subType\": \"{kind:02x}\"}}}}"
                    ),
                });
            }
            Bson::Timestamp(at) => {
                let (time, increment) = (at.time, at.increment);
                out.push_str(&format!("{{\"$timestamp\": {{\"t\": {time}, \"i\": {increment}}}}}"));
            }
            Bson::Symbol(value) if is_simple => text(out, value),
            // Rare types, which have one form.
            other => plain(out, &other.clone().into_canonical_extjson()),
        }
    }

    fn double(self, out: &mut String, number: f64) {
        let shown = java_text(&connector::Data::plain(connector::Value::Float64(number)));
        match self == Style::Extended || !number.is_finite() {
            true => named(out, "$numberDouble", shown),
            false => out.push_str(&shown),
        }
    }

    fn date(self, out: &mut String, ms: i64) {
        match self {
            Style::Default => out.push_str(&format!("{{\"$date\": {ms}}}")),
            Style::Extended => {
                out.push_str(&format!("{{\"$date\": {{\"$numberLong\": \"{ms}\"}}}}"));
            }
            // Beyond the year 9999 it stays a number.
            Style::Simplified => match jiff::Timestamp::from_millisecond(ms) {
                Ok(at) => text(out, &at.to_string()),
                Err(_) => out.push_str(&ms.to_string()),
            },
        }
    }
}

fn text(out: &mut String, text: &str) {
    out.push_str(&Json::from(text).to_string());
}

fn named(out: &mut String, name: &str, value: impl std::fmt::Display) {
    out.push_str(&format!("{{\"{name}\": \"{value}\"}}"));
}

fn plain(out: &mut String, json: &Json) {
    out.push_str(&json.to_string());
}

/// Reads a document that this connector or MongoDB's own wrote, such as a token.
pub(crate) fn read(text: &str) -> Option<Document> {
    let json: Json = serde_json::from_str(text).ok()?;
    match Bson::try_from(json).ok()? {
        Bson::Document(document) => Some(document),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use bson::oid::ObjectId;
    use bson::{DateTime, doc};

    use super::*;

    #[test]
    fn documents_have_the_three_forms() {
        let id = ObjectId::parse_str("5f0000000000000000000001").expect("an id");
        let at = DateTime::from_millis(1_577_934_245_120);
        let document = doc! { "_id": id, "n": 5_i64, "x": 1.5, "at": at, "t": ["a\"", 1, null] };
        assert_eq!(
            Style::Default.document(&document),
            "{\"_id\": {\"$oid\": \"5f0000000000000000000001\"}, \"n\": {\"$numberLong\": \"5\"}, \
             \"x\": 1.5, \"at\": {\"$date\": 1577934245120}, \"t\": [\"a\\\"\", 1, null]}"
        );
        assert_eq!(
            Style::Simplified.document(&document),
            "{\"_id\": \"5f0000000000000000000001\", \"n\": 5, \"x\": 1.5, \
             \"at\": \"2020-01-02T03:04:05.12Z\", \"t\": [\"a\\\"\", 1, null]}"
        );
        assert_eq!(read(&Style::Extended.document(&document)), Some(document));
    }
}
