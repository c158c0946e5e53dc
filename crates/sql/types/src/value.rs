//! Values of columns and expressions.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use smol_str::SmolStr;

use crate::Decimal;

/// A value of some [`crate::SqlType`]. Cloning never copies more than a few words.
///
/// `Eq` and `Hash` are those of Java's `equals`, not SQL's `=`: null equals null, doubles compare by
/// their bits, decimals with their scale, and maps regardless of their order.
#[derive(Clone, Debug, Default)]
pub enum Value {
    #[default]
    Null,
    Boolean(bool),
    Integer(i32),
    Bigint(i64),
    Double(f64),
    /// Has the scale of its type.
    Decimal(Arc<Decimal>),
    String(SmolStr),
    Bytes(Arc<[u8]>),
    /// Milliseconds since midnight.
    Time(i32),
    /// Days since 1970-01-01.
    Date(i32),
    /// Milliseconds since 1970-01-01T00:00 UTC.
    Timestamp(i64),
    Array(Arc<[Value]>),
    /// Entries with distinct keys.
    Map(Arc<[(Value, Value)]>),
    /// A value for each field of the type, in the type's order.
    Struct(Arc<[Value]>),
}

impl Value {
    /// Stands for a column that an update has left out. No type of standard SQL has maps.
    pub fn unchanged() -> Self {
        Value::Map(Vec::new().into())
    }

    /// In standard SQL, whether this is [`Value::unchanged`].
    pub fn is_unchanged(&self) -> bool {
        matches!(self, Value::Map(_))
    }

    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    pub fn string(text: impl Into<SmolStr>) -> Self {
        Value::String(text.into())
    }

    pub fn decimal(number: Decimal) -> Self {
        Value::Decimal(Arc::new(number))
    }

    /// Returns roughly the memory that it takes, with all that it contains.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        let content = match self {
            Value::String(text) => text.len(),
            Value::Bytes(bytes) => bytes.len(),
            Value::Decimal(number) => {
                let digits = number.unscaled().magnitude().iter_u64_digits().len();
                size_of::<Decimal>() + 8 * (1 + digits)
            }
            Value::Array(_) | Value::Struct(_) | Value::Map(_) => self.nested_bytes(),
            _ => 0,
        };
        size_of::<Value>() + content
    }

    /// The recursion is apart, so that [`Self::memory_bytes`] can be inlined.
    fn nested_bytes(&self) -> usize {
        match self {
            Value::Array(items) | Value::Struct(items) => {
                items.iter().map(Value::memory_bytes).sum()
            }
            Value::Map(entries) => {
                entries.iter().map(|(key, value)| key.memory_bytes() + value.memory_bytes()).sum()
            }
            _ => 0,
        }
    }

    pub fn as_str(&self) -> Option<&str> {
        match self {
            Value::String(text) => Some(text),
            _ => None,
        }
    }
}

/// Java's `doubleToLongBits`, which has one NaN.
fn bits(number: f64) -> u64 {
    if number.is_nan() { f64::NAN.to_bits() } else { number.to_bits() }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        use Value as V;
        match (self, other) {
            (V::Null, V::Null) => true,
            (V::Boolean(a), V::Boolean(b)) => a == b,
            (V::Integer(a), V::Integer(b))
            | (V::Time(a), V::Time(b))
            | (V::Date(a), V::Date(b)) => a == b,
            (V::Bigint(a), V::Bigint(b)) | (V::Timestamp(a), V::Timestamp(b)) => a == b,
            (V::Double(a), V::Double(b)) => bits(*a) == bits(*b),
            (V::Decimal(a), V::Decimal(b)) => a == b,
            (V::String(a), V::String(b)) => a == b,
            (V::Bytes(a), V::Bytes(b)) => a == b,
            (V::Array(a), V::Array(b)) | (V::Struct(a), V::Struct(b)) => a == b,
            (V::Map(a), V::Map(b)) => {
                a == b || (a.len() == b.len() && a.iter().all(|entry| b.contains(entry)))
            }
            _ => false,
        }
    }
}

impl Eq for Value {}

impl Hash for Value {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Value::Null => {}
            Value::Boolean(value) => value.hash(state),
            Value::Integer(value) | Value::Time(value) | Value::Date(value) => value.hash(state),
            Value::Bigint(value) | Value::Timestamp(value) => value.hash(state),
            Value::Double(value) => bits(*value).hash(state),
            Value::Decimal(value) => value.hash(state),
            Value::String(value) => value.hash(state),
            Value::Bytes(value) => value.hash(state),
            Value::Array(values) | Value::Struct(values) => values.hash(state),
            // Equal maps may differ in order.
            Value::Map(entries) => entries.len().hash(state),
        }
    }
}
