//! Computes the order of Java's sets. Apache Kafka derives the subscription id from the text of a
//! `HashSet`. A client that moves to another broker keeps its subscription only if both brokers
//! compute the same id.

use wire::Str;

/// Returns the texts without duplicates, in the order of Java's `HashSet<String>`.
pub(crate) fn in_java_order(texts: impl IntoIterator<Item = Str>) -> Vec<Str> {
    let mut seen = std::collections::HashSet::new();
    let distinct = texts.into_iter().filter(|text| seen.insert(text.clone()));
    java_compat::hash_map_order(distinct.collect(), Str::as_str)
}
