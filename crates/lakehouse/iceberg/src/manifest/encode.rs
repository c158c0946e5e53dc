//! The building blocks of the Avro schemas and records that manifests and their lists have.

use file_formats::avro::{Codec, Writer, put_bytes, put_long};
use serde_json::{Value as Json, json};

use crate::Error;

pub(super) fn required(id: i32, name: &str, ty: impl Into<Json>) -> Json {
    Json::from_iter([("name", name.into()), ("type", ty.into()), ("field-id", id.into())])
}

pub(super) fn optional(id: i32, name: &str, ty: impl Into<Json>) -> Json {
    let mut field = required(id, name, vec![Json::from("null"), ty.into()]);
    field["default"] = Json::Null;
    field
}

pub(super) fn record(name: &str, fields: Vec<Json>) -> Json {
    Json::from_iter([
        ("type", Json::from("record")),
        ("name", name.into()),
        ("fields", fields.into()),
    ])
}

pub(super) fn list(element_id: i32, element: impl Into<Json>) -> Json {
    json!({"type": "array", "items": element.into(), "element-id": element_id})
}

/// A map from field IDs, which is an array of pairs because Avro's maps have only string keys.
pub(super) fn map(key_id: i32, value: &str) -> Json {
    let fields = vec![required(key_id, "key", "int"), required(key_id + 1, "value", value)];
    let pair = record(&format!("k{key_id}_v{}", key_id + 1), fields);
    json!({"type": "array", "items": pair, "logicalType": "map"})
}

/// Begins a file. Deflate is the codec that every reader has.
pub(super) fn container(schema: &Json, metadata: &[(&str, &str)], snapshot_id: i64) -> Writer {
    let marker = std::array::from_fn(|index| snapshot_id.to_le_bytes()[index % 8] ^ index as u8);
    Writer::new(&schema.to_string(), Codec::Deflate, metadata, marker)
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Error::Invalid(format!("cannot compress an Avro block: {error}"))
    }
}

/// A record that is being encoded.
#[derive(Default)]
pub(super) struct Output(pub(super) Vec<u8>);

impl Output {
    pub(super) fn long(&mut self, number: i64) {
        put_long(&mut self.0, number);
    }

    pub(super) fn int(&mut self, number: i32) {
        self.long(number.into());
    }

    pub(super) fn count(&mut self, number: u64) {
        self.long(number.try_into().unwrap_or(i64::MAX));
    }

    pub(super) fn boolean(&mut self, flag: bool) {
        self.0.push(flag.into());
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        put_bytes(&mut self.0, bytes);
    }

    pub(super) fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    pub(super) fn optional<T>(&mut self, value: Option<T>, put: impl FnOnce(&mut Self, T)) {
        self.long(value.is_some().into());
        if let Some(value) = value {
            put(self, value);
        }
    }

    pub(super) fn array<T>(&mut self, items: &[T], put: impl Fn(&mut Self, &T)) {
        if !items.is_empty() {
            self.count(items.len() as u64);
        }
        for item in items {
            put(self, item);
        }
        self.long(0);
    }

    /// Writes null in place of an empty array.
    pub(super) fn optional_array<T>(&mut self, items: &[T], put: impl Fn(&mut Self, &T)) {
        self.optional((!items.is_empty()).then_some(items), |out, items| out.array(items, put));
    }
}
