//! Tells the rows of a batch apart by their keys.

use std::collections::HashSet;
use std::hash::{Hash, Hasher};

use connector::Value;

/// The values of a key, for a map.
pub(crate) struct RowKey<'a>(pub(crate) &'a [Value]);

impl PartialEq for RowKey<'_> {
    fn eq(&self, other: &Self) -> bool {
        let is_same = |one: &Value, other: &Value| match (one, other) {
            (Value::String(_) | Value::Bytes(_), _) => one == other,
            _ if one.as_integer().is_some() => one.as_integer() == other.as_integer(),
            // A NaN is the same key as itself.
            _ => format!("{one:?}") == format!("{other:?}"),
        };
        self.0.len() == other.0.len()
            && self.0.iter().zip(other.0).all(|(one, other)| is_same(one, other))
    }
}

impl Eq for RowKey<'_> {}

impl Hash for RowKey<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for value in self.0 {
            match (value, value.as_integer()) {
                (_, Some(number)) => number.hash(state),
                (Value::String(text), _) => text.hash(state),
                (Value::Bytes(bytes), _) => bytes.hash(state),
                (other, _) => format!("{other:?}").hash(state),
            }
        }
    }
}

/// A text that is the same for the same key alone.
pub(crate) fn key_text(values: &[Value]) -> String {
    match (values, values.first().and_then(Value::as_integer)) {
        ([_], Some(number)) => number.to_string(),
        _ => format!("{values:?}"),
    }
}

/// Of rows with the same key keeps the last, in the order of the last ones.
pub(crate) fn last_of_each_key(rows: Vec<&[Value]>, keys: usize) -> Vec<&[Value]> {
    if keys == 0 || rows.len() < 2 {
        return rows;
    }
    let mut seen = HashSet::with_capacity(rows.len());
    let mut kept: Vec<_> =
        rows.into_iter().rev().filter(|&row| seen.insert(RowKey(&row[..keys]))).collect();
    kept.reverse();
    kept
}
