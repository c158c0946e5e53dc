//! Reads a payload straight into values, if its structs have all their fields in the order of the
//! schema, as `JsonConverter` writes them.
//!
//! This reader rejects nothing: it returns `None` for any other text, and [`read`] then has the value or
//! the error.

use std::collections::HashSet;

use ::schema::json::{self, Dialect, Reader, is_plain};
use connector::{Field, Kind, Schema, Value};

use super::{Options, read};
use crate::Item;
use crate::projection::Wanted;

/// A value takes two bytes at least, so a payload of this size stays within its [`crate::Allowance`].
const PAYLOAD_BYTES_MAX: usize = 1 << 20;

/// Returns whether [`value`] may be used with a schema. A field's name must be its own JSON text, and of
/// two fields with one name, both get the last value.
pub(super) fn suits(schema: &Schema) -> bool {
    match &schema.kind {
        Kind::Struct(fields) => {
            let names: HashSet<&str> = fields.iter().map(|it| &*it.name).collect();
            names.len() == fields.len()
                && fields.iter().all(|it| is_plain(&it.name) && suits(&it.schema))
        }
        Kind::Array(element) => suits(element),
        // A few bytes in a map could stand for a struct with thousands of missing fields.
        Kind::Map(key, element) => is_scalar(key) && is_scalar(element),
        _ => true,
    }
}

fn is_scalar(schema: &Schema) -> bool {
    !matches!(schema.kind, Kind::Struct(_) | Kind::Array(_) | Kind::Map(..))
}

/// Returns what [`read::value`] would, or `None`.
pub(super) fn value(schema: &Schema, text: &str, options: Options) -> Option<Value> {
    let mut direct = Direct::new(text, options)?;
    direct.value(schema).filter(|_| direct.reader.finish().is_ok())
}

/// As [`value`] for the wanted fields. The others only have to be JSON.
pub(super) fn project<'a>(
    schema: &Schema,
    text: &'a str,
    options: Options,
    wanted: &Wanted,
    items: &mut [Item<'a>],
) -> Option<()> {
    let mut direct = Direct::new(text, options)?;
    direct.project(schema, wanted, items)?;
    direct.reader.finish().ok()
}

struct Direct<'a> {
    reader: Reader<'a>,
    options: Options,
}

impl<'a> Direct<'a> {
    fn new(text: &'a str, options: Options) -> Option<Self> {
        (text.len() <= PAYLOAD_BYTES_MAX).then(|| Direct { reader: Reader::new(text), options })
    }

    fn value(&mut self, schema: &Schema) -> Option<Value> {
        match (&schema.kind, self.reader.peek().ok()?) {
            (Kind::Struct(fields), json::Kind::Object) => {
                let mut values = Vec::with_capacity(fields.len());
                self.fields(fields, |this, _, schema| {
                    this.value(schema).map(|it| values.push(it))
                })?;
                return Some(Value::Struct(values));
            }
            (Kind::Array(element), json::Kind::Array) => {
                self.reader.begin_array().ok()?;
                let mut values = Vec::new();
                while self.reader.next_item().ok()? {
                    values.push(self.value(element)?);
                }
                return Some(Value::Array(values));
            }
            (Kind::String, json::Kind::Text) => {
                return self.reader.text().ok().map(|text| Value::text(&*text));
            }
            (Kind::Int32 | Kind::Int64, json::Kind::Number) => match self.reader.integer() {
                Some(number) if matches!(schema.kind, Kind::Int64) => {
                    return Some(Value::Int64(number));
                }
                Some(number) => return number.try_into().ok().map(Value::Int32),
                None => {}
            },
            _ => {}
        }
        let json = self.reader.view(Dialect::Plain).ok()?;
        read::value(Some(schema), Some(&json), self.options).ok()
    }

    /// Has `read` take the value of each field, with its position and its schema.
    fn fields(
        &mut self,
        fields: &[Field],
        mut read: impl FnMut(&mut Self, usize, &Schema) -> Option<()>,
    ) -> Option<()> {
        self.reader.begin_object().ok()?;
        for (at, field) in fields.iter().enumerate() {
            self.reader.take_key(&field.name).then_some(())?;
            read(self, at, &field.schema)?;
        }
        self.reader.next_key().ok()?.is_none().then_some(())
    }

    fn project(&mut self, schema: &Schema, wanted: &Wanted, items: &mut [Item<'a>]) -> Option<()> {
        if let Kind::Struct(fields) = &schema.kind
            && wanted.fields.is_some()
            && self.reader.peek().ok()? == json::Kind::Object
        {
            items[wanted.item] = Item::entered();
            return self.fields(fields, |this, at, schema| match wanted.field(at) {
                Some(wanted) => this.project(schema, wanted, items),
                None => this.reader.skip().ok(),
            });
        }
        if matches!(schema.kind, Kind::String)
            && let Some(text) = self.reader.plain_text()
        {
            items[wanted.item] = Item::Text(text);
        } else {
            wanted.pick(self.value(schema)?, items);
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const PAYLOAD: &str = r#"{"a":-128,"b":9223372036854775807,"c":"é and more","d":"q\"\u0041",
        "e":[1,null],"f":{"g":true,"h":-0.5e1},"i":"AQI=","j":{"k}":1},"l":null,"m":[]}"#;

    fn schema() -> Schema {
        let optional = |kind| Schema::new(kind).optional();
        let numbers = || optional(Kind::Array(Arc::new(optional(Kind::Int32))));
        let inner = [("g", optional(Kind::Boolean)), ("h", optional(Kind::Float64))];
        let map = Kind::Map(Arc::new(Schema::new(Kind::String)), Arc::new(optional(Kind::Int16)));
        Schema::of_fields([
            ("a", Schema::new(Kind::Int8)),
            ("b", optional(Kind::Int64)),
            ("c", optional(Kind::String)),
            ("d", optional(Kind::String)),
            ("e", numbers()),
            ("f", Schema::of_fields(inner)),
            ("i", optional(Kind::Bytes)),
            ("j", optional(map)),
            ("l", optional(Kind::Int32).default_value(Value::Int32(7))),
            ("m", numbers()),
        ])
    }

    #[test]
    fn whatever_it_reads_the_general_reader_reads_alike() {
        let schema = schema();
        let payload = PAYLOAD.replace("\n        ", "");
        let replacing =
            Options { replace_null: true, keeps_explicit_null: false, ..Options::EXACT };
        let places = Vec::from_iter((0..=payload.len()).filter(|it| payload.is_char_boundary(*it)));
        let pieces = [
            "", "0", "9", "-", ".", "e", ",", ":", "\"", "\\", "{", "}", "[", "]", " ", "\u{1}",
            "é", "null",
        ];
        assert!(suits(&schema) && value(&schema, &payload, replacing).is_some());
        for options in [Options::EXACT, replacing] {
            for (index, start) in places.iter().enumerate() {
                for end in places[index..].iter().take(5) {
                    for piece in pieces {
                        let text = [&payload[..*start], piece, &payload[*end..]].concat();
                        let Some(found) = value(&schema, &text, options) else { continue };
                        let general = crate::json::view(&text)
                            .and_then(|json| read::value(Some(&schema), Some(&json), options));
                        assert_eq!(general, Ok(found), "{text}");
                    }
                }
            }
        }
    }

    #[test]
    fn names_with_escapes_and_repeated_names_are_left_to_the_general_reader() {
        let of =
            |names: [&str; 2]| Schema::of_fields(names.map(|it| (it, Schema::new(Kind::Int8))));
        assert!(suits(&of(["a", "ä"])));
        assert!(!suits(&of(["a", "a\\b"])) && !suits(&of(["a", "a"])));
    }
}
