//! Values of records.

use std::sync::Arc;

use bytes::Bytes;

/// A value in the form that its schema's [`crate::Kind`] says. Values with a logical meaning have
/// the form of their schema too: a timestamp is an `Int64`.
///
/// Without a schema, as in JSON, an object is a [`Value::Map`] with keys of text.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Boolean(bool),
    Int8(i8),
    Int16(i16),
    Int32(i32),
    Int64(i64),
    Float32(f32),
    Float64(f64),
    String(Arc<str>),
    Bytes(Bytes),
    Array(Vec<Value>),
    /// Pairs in the order in which they came.
    Map(Vec<(Value, Value)>),
    /// One value for each field of the schema, in its order.
    Struct(Vec<Value>),
}

impl Value {
    /// A text.
    pub fn text(text: impl Into<Arc<str>>) -> Self {
        Value::String(text.into())
    }

    /// Returns whether there is no value.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// Returns the text, if this is one.
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Value::String(text) => Some(text),
            _ => None,
        }
    }

    /// Returns any whole number.
    pub fn as_integer(&self) -> Option<i64> {
        match *self {
            Value::Int8(number) => Some(number.into()),
            Value::Int16(number) => Some(number.into()),
            Value::Int32(number) => Some(number.into()),
            Value::Int64(number) => Some(number),
            _ => None,
        }
    }
}
