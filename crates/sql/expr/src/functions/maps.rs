//! Functions of maps.

use sql_types::Value;

use crate::compare;
use crate::registry::Body::{Lenient, Strict};
use crate::registry::Builtin;
use crate::values::{Content, Outcome, array, map, structure};

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("as_map", &["(keys ARRAY<STRING>, values ARRAY<T>) -> MAP<STRING, T>"], "Pairs keys with values, as far as both arrays go.",
        Strict(|a| Ok(map(a[0].items().iter().cloned().zip(a[1].items().iter().cloned()))))),
    ("entries", &["(map MAP<K, V>, sorted BOOLEAN) -> ARRAY<STRUCT<K K, V V>>"], "The entries, sorted by key if asked.", Strict(entries)),
    ("map_keys", &["(map MAP<K, V>) -> ARRAY<K>"], "The keys.", Strict(|a| Ok(array(a[0].entries().iter().map(|entry| entry.0.clone()))))),
    ("map_union", &["(left MAP<K, V>, right MAP<K, V>) -> MAP<K, V>"],
        "The entries of both maps, the right one's value counting; NULL only if both are NULL.", Lenient(union)),
    ("map_values", &["(map MAP<K, V>) -> ARRAY<V>"], "The values.", Strict(|a| Ok(array(a[0].entries().iter().map(|entry| entry.1.clone()))))),
];

fn entries(arguments: &[Value]) -> Outcome {
    let mut entries = arguments[0].entries().to_vec();
    if arguments[1].is_true() {
        entries.sort_by(|a, b| compare(&a.0, &b.0));
    }
    Ok(array(entries.into_iter().map(|(key, value)| structure([key, value]))))
}

fn union(arguments: &[Value]) -> Outcome {
    if arguments.iter().all(Value::is_null) {
        return Ok(Value::Null);
    }
    Ok(map(arguments.iter().flat_map(Value::entries).cloned()))
}
