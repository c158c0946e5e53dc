//! JSON, in three forms that one parser reads.
//!
//! | Form | For | Cost |
//! |---|---|---|
//! | [`Reader`] | Records, in the order of their text | No allocation |
//! | [`View`] | Records whose values are looked at again, as by `anyOf` or an Avro union | An allocation for each container and fraction |
//! | [`Json`] | Schemas: it is owned, and has the offset of each value | An allocation for each value |
//!
//! The registry stores schemas as Java's Jackson prints them, so numbers and strings are written
//! exactly as it does.

mod exact;
mod fingerprint;
mod members;
mod number;
mod read;
mod reader;
mod strings;
mod syntax;
mod view;
mod write;

use indexmap::IndexMap;

pub(crate) use fingerprint::{fingerprint, json_fingerprint, object_fingerprint};
pub use members::Members;
pub use number::Number;
pub(crate) use read::{Build, whole};
pub use read::{Dialect, read, read_at_most, view_at_most};
pub use reader::{Kind, Reader};
pub use strings::{compact_into, is_plain, utf8};
pub use syntax::Syntax;
pub use view::View;
pub use write::{write_f32, write_f64, write_i64, write_text};

/// A JSON value and its offset in the source.
#[derive(Clone, Debug)]
pub struct Json {
    /// The offset of its first byte in the text.
    pub offset: u32,
    pub value: Value,
}

/// Fields in source order. A duplicate key has the last value, at the position of the first.
pub type Object = IndexMap<String, Json>;

/// The types of JSON values.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// An integer or a fractional number.
    Number(Number),
    Text(String),
    Array(Vec<Json>),
    Object(Box<Object>),
}

/// Equality ignores source offsets and the order of an object's fields.
impl PartialEq for Json {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl From<Value> for Json {
    fn from(value: Value) -> Self {
        Json { offset: 0, value }
    }
}

impl Json {
    /// The text of a string.
    pub fn as_text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    /// The fields of an object.
    pub fn as_object(&self) -> Option<&Object> {
        if let Value::Object(object) = &self.value { Some(object) } else { None }
    }

    /// The values of an array.
    pub fn as_array(&self) -> Option<&[Json]> {
        if let Value::Array(values) = &self.value { Some(values) } else { None }
    }

    pub fn as_number(&self) -> Option<&Number> {
        if let Value::Number(number) = &self.value { Some(number) } else { None }
    }

    /// `true` or `false`.
    pub fn as_bool(&self) -> Option<bool> {
        if let Value::Bool(value) = self.value { Some(value) } else { None }
    }

    /// The value of a field, if this is an object that has it.
    pub fn get(&self, field: &str) -> Option<&Json> {
        self.as_object()?.get(field)
    }

    /// The name of the value's type, for error messages.
    pub fn kind(&self) -> &'static str {
        match &self.value {
            Value::Null => "null",
            Value::Bool(_) => "a boolean",
            Value::Number(_) => "a number",
            Value::Text(_) => "a string",
            Value::Array(_) => "an array",
            Value::Object(_) => "an object",
        }
    }
}
