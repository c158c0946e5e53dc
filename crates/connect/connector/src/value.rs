//! Values of records.

use std::sync::Arc;

use bytes::Bytes;

use crate::Decimal;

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
    /// The text of a JSON number whose digits neither an `Int64` nor a `Float64` keeps. It never has a
    /// schema.
    Number(Arc<str>),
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

    /// A JSON number that is not a 64-bit integer: a `Float64` if that keeps its digits.
    pub fn number(text: &str) -> Self {
        let is_integer = !text.contains(['.', 'e', 'E']);
        let is_kept = |double: &f64| {
            // A double keeps any 15 digits.
            let is_short = text.len() <= 16 && double.is_normal();
            is_short || has_value(text, &format!("{double:e}"))
        };
        match text.parse().ok().filter(|it| !is_integer && is_kept(it)) {
            Some(double) => Value::Float64(double),
            None => Value::Number(text.into()),
        }
    }

    /// Returns a floating-point number, or the double that a [`Value::Number`] spells with 17 digits,
    /// as C and PHP write 19.99 as 19.989999999999998.
    pub fn as_double(&self) -> Option<f64> {
        match self {
            Value::Float32(number) => Some((*number).into()),
            Value::Float64(number) => Some(*number),
            Value::Number(text) if text.contains(['.', 'e', 'E']) => {
                text.parse().ok().filter(|it: &f64| has_value(text, &format!("{it:.16e}")))
            }
            _ => None,
        }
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

/// Whether two texts spell the same finite number.
fn has_value(one: &str, other: &str) -> bool {
    match (one.parse::<Decimal>(), other.parse::<Decimal>()) {
        (Ok(one), Ok(other)) => one.compare(&other).is_eq(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_a_double_only_if_that_keeps_its_digits() {
        for text in
            ["1.50", "-0.0", "0E+9", "0.30000000000000004", "1.0000000000000000000", "1E+300"]
        {
            assert_eq!(Value::number(text), Value::Float64(text.parse().unwrap()));
        }
        for text in ["1.000000000000000001", "10000000000000000000", "1E+400", "1E-400"] {
            assert_eq!(Value::number(text), Value::Number(text.into()));
            assert_eq!(Value::number(text).as_double(), None);
        }
        assert_eq!(Value::number("19.989999999999998").as_double(), Some(19.99));
    }
}
