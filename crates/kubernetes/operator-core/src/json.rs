//! Compares, merges and hashes JSON values.

use std::hash::Hasher as _;

use serde_json::{Map, Value};
use siphasher::sip::SipHasher13;

/// Applies a JSON merge patch (RFC 7386).
pub fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(patch) = patch else { return target.clone_from(patch) };
    if !target.is_object() {
        *target = Value::Object(Map::new());
    }
    let Value::Object(target) = target else { return };
    for (name, value) in patch {
        if value.is_null() {
            target.remove(name);
        } else {
            merge(target.entry(name).or_insert(Value::Null), value);
        }
    }
}

/// Returns the merge patch that turns `old` into `new`.
pub fn diff(old: &Value, new: &Value) -> Value {
    let (Value::Object(old), Value::Object(new)) = (old, new) else { return new.clone() };
    let removed = old.keys().filter(|name| !new.contains_key(*name));
    let mut patch: Map<String, Value> = removed.map(|name| (name.clone(), Value::Null)).collect();
    for (name, value) in new {
        let old = old.get(name).unwrap_or(&Value::Null);
        if old != value {
            patch.insert(name.clone(), diff(old, value));
        }
    }
    Value::Object(patch)
}

/// Tells whether `actual` has everything that `wanted` has. The API server adds defaults, and
/// omits empty values.
pub fn contains(actual: &Value, wanted: &Value) -> bool {
    match (actual, wanted) {
        (_, Value::Object(wanted)) => {
            wanted.iter().all(|(name, value)| contains(&actual[name], value))
        }
        (Value::Array(actual), Value::Array(wanted)) => {
            actual.len() == wanted.len() && actual.iter().zip(wanted).all(|(a, w)| contains(a, w))
        }
        (Value::Null, Value::Array(wanted)) => wanted.is_empty(),
        (Value::Null, Value::Bool(wanted)) => !wanted,
        (Value::Null, Value::String(wanted)) => wanted.is_empty(),
        _ => actual == wanted,
    }
}

/// Removes the fields that are null, so that `json!` can take an `Option`.
pub fn prune(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(prune);
        }
        Value::Array(items) => items.iter_mut().for_each(prune),
        _ => {}
    }
}

/// Returns a hash that stays the same in later versions, since pods restart when theirs changes.
pub fn hash(value: &Value) -> String {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    let mut hasher = SipHasher13::new();
    hasher.write(sorted.to_string().as_bytes());
    format!("{:016x}", hasher.finish())
}

/// Returns the items of an array; none if the value is something else.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns a string; an empty one if the value is something else.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the `data` of a Secret with these entries.
pub fn secret_data<'a>(entries: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Value {
    use base64::Engine as _;
    let encode = |bytes| base64::engine::general_purpose::STANDARD.encode(bytes);
    entries.into_iter().map(|(name, bytes)| (name, encode(bytes))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_diff_merges_into_the_new_value() {
        let old = json!({"a": {"b": 1, "c": [1, 2]}, "d": "x", "e": {"f": 1}});
        let new = json!({"a": {"c": [2]}, "e": 3, "g": {"h": true}});
        let mut merged = old.clone();
        merge(&mut merged, &diff(&old, &new));
        assert_eq!(merged, new);
    }

    #[test]
    fn defaults_are_no_drift_but_changes_are() {
        let wanted = json!({"ports": [{"port": 1}], "off": false, "labels": {}});
        assert!(contains(&json!({"ports": [{"port": 1, "protocol": "TCP"}]}), &wanted));
        assert!(!contains(&json!({"ports": [{"port": 2}]}), &wanted));
        assert!(!contains(&json!({"ports": [{"port": 1}, {"port": 2}]}), &wanted));
    }
}
