//! Hashes that are equal for equal values. They are never stored.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::{Json, Number, Object, Value};

pub(crate) fn fingerprint(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The order of the fields does not count.
pub(crate) fn object_fingerprint(object: &Object) -> u64 {
    let fields = object.iter().map(|(name, value)| fingerprint((name, json_fingerprint(value))));
    fields.fold(0, u64::wrapping_add)
}

pub(crate) fn json_fingerprint(json: &Json) -> u64 {
    match &json.value {
        Value::Null => 0,
        Value::Bool(value) => fingerprint(value),
        Value::Number(Number::Int(value)) => fingerprint(value),
        Value::Number(Number::Big(digits) | Number::Decimal(digits)) => fingerprint(digits),
        // These have several bit patterns.
        Value::Number(Number::Float(value)) if *value == 0.0 || value.is_nan() => 1,
        Value::Number(Number::Float(value)) => fingerprint(value.to_bits()),
        Value::Text(text) => fingerprint(text),
        Value::Array(values) => {
            values.iter().fold(2, |before, value| fingerprint((before, json_fingerprint(value))))
        }
        Value::Object(object) => object_fingerprint(object),
    }
}
