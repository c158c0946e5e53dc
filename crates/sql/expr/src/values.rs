//! Access to values whose type the compiler has checked, and the limits on their size.

use std::borrow::Cow;

use sql_types::{Decimal, Value};

use crate::EvalError;

pub(crate) type Outcome = Result<Value, EvalError>;

/// The limit on a string or bytes that a function makes.
pub(crate) const BYTES_MAX: usize = 16 << 20;
/// The limit on an array that a function makes.
pub(crate) const ITEMS_MAX: usize = 1_000_000;

pub(crate) fn check_bytes(bytes: usize) -> Result<(), EvalError> {
    if bytes > BYTES_MAX {
        return Err(EvalError::new(format!("The result is longer than {BYTES_MAX} bytes")));
    }
    Ok(())
}

pub(crate) fn check_items(items: usize) -> Result<(), EvalError> {
    if items > ITEMS_MAX {
        return Err(EvalError::new(format!("The result has more than {ITEMS_MAX} elements")));
    }
    Ok(())
}

/// The content of a value. Null has the empty or zero content.
pub(crate) trait Content {
    fn text(&self) -> &str;
    /// Of BYTES, or of a STRING in UTF-8.
    fn bytes(&self) -> &[u8];
    /// Of an integer or a time type.
    fn long(&self) -> i64;
    fn double(&self) -> f64;
    /// Of an integer or a decimal.
    fn exact(&self) -> Cow<'_, Decimal>;
    /// Of an array or a struct.
    fn items(&self) -> &[Value];
    fn entries(&self) -> &[(Value, Value)];
    fn is_true(&self) -> bool;
    /// About the bytes in memory, without those of nested values.
    fn shallow_size(&self) -> usize;
    /// About the bytes in memory, as if nothing were shared.
    fn deep_size(&self) -> usize;
}

impl Content for Value {
    fn text(&self) -> &str {
        self.as_str().unwrap_or_default()
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Value::Bytes(bytes) => bytes,
            other => other.text().as_bytes(),
        }
    }

    fn long(&self) -> i64 {
        match self {
            Value::Integer(number) | Value::Time(number) | Value::Date(number) => (*number).into(),
            Value::Bigint(number) | Value::Timestamp(number) => *number,
            _ => 0,
        }
    }

    fn double(&self) -> f64 {
        match self {
            Value::Double(number) => *number,
            Value::Decimal(number) => number.to_f64(),
            other => other.long() as f64,
        }
    }

    fn exact(&self) -> Cow<'_, Decimal> {
        match self {
            Value::Decimal(number) => Cow::Borrowed(number),
            other => Cow::Owned(Decimal::new(other.long(), 0)),
        }
    }

    fn items(&self) -> &[Value] {
        match self {
            Value::Array(items) | Value::Struct(items) => items,
            _ => &[],
        }
    }

    fn entries(&self) -> &[(Value, Value)] {
        match self {
            Value::Map(entries) => entries,
            _ => &[],
        }
    }

    fn is_true(&self) -> bool {
        matches!(self, Value::Boolean(true))
    }

    fn shallow_size(&self) -> usize {
        self.bytes().len()
            + size_of::<Value>() * (1 + self.items().len() + 2 * self.entries().len())
    }

    fn deep_size(&self) -> usize {
        self.memory_bytes()
    }
}

/// Returns roughly the memory that a value takes, with all that it contains.
pub fn deep_size(value: &Value) -> usize {
    value.deep_size()
}

pub(crate) fn array(items: impl IntoIterator<Item = Value>) -> Value {
    Value::Array(items.into_iter().collect())
}

pub(crate) fn structure(fields: impl IntoIterator<Item = Value>) -> Value {
    Value::Struct(fields.into_iter().collect())
}

/// Makes a map. Of entries with the same key, the last value stays.
pub(crate) fn map(entries: impl IntoIterator<Item = (Value, Value)>) -> Value {
    let mut indexes = std::collections::HashMap::new();
    let mut distinct: Vec<(Value, Value)> = Vec::new();
    for (key, value) in entries {
        let index = *indexes.entry(key.clone()).or_insert(distinct.len());
        match distinct.get_mut(index) {
            Some(entry) => entry.1 = value,
            None => distinct.push((key, value)),
        }
    }
    Value::Map(distinct.into())
}

pub(crate) fn string_or_null(text: Option<&str>) -> Value {
    text.map_or(Value::Null, Value::string)
}

/// Quotes a text for a message, cut short if it is long.
pub(crate) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(100) {
        Some((end, _)) => format!("\"{}...\"", &text[..end]),
        None => format!("\"{text}\""),
    }
}
