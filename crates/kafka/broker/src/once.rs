//! Deduplication of repeated items in requests.

use std::collections::HashSet;
use std::collections::hash_map::{Entry, HashMap};
use std::hash::Hash;

/// Keeps only the first item for each key.
///
/// A 100 MB request can name one group or topic millions of times; describing it each time would
/// exhaust memory.
pub(crate) fn each_once<T, K: Eq + Hash>(things: &mut Vec<T>, key: impl Fn(&T) -> K) {
    if things.len() < 2 {
        return;
    }
    let mut seen = HashSet::with_capacity(things.len());
    things.retain(|thing| seen.insert(key(thing)));
}

/// Merges topics with the same name into the first, concatenating their partitions.
pub(crate) fn join_topics<T, P, K: Eq + Hash>(
    topics: &mut Vec<T>,
    name: impl Fn(&T) -> K,
    partitions: impl Fn(&mut T) -> &mut Vec<P>,
) {
    let mut places = HashMap::with_capacity(topics.len());
    let mut joined: Vec<T> = Vec::with_capacity(topics.len());
    for mut topic in topics.drain(..) {
        match places.entry(name(&topic)) {
            Entry::Vacant(place) => {
                place.insert(joined.len());
                joined.push(topic);
            }
            Entry::Occupied(place) => {
                if let Some(first) = joined.get_mut(*place.get()) {
                    partitions(first).append(partitions(&mut topic));
                }
            }
        }
    }
    *topics = joined;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_each_stays_in_its_place() {
        let mut things = vec![("b", 1), ("a", 2), ("b", 3), ("c", 4), ("a", 5)];
        each_once(&mut things, |(name, _)| *name);
        assert_eq!(things, [("b", 1), ("a", 2), ("c", 4)]);
    }

    #[test]
    fn the_first_topic_of_a_name_gets_all_partitions() {
        let mut topics = vec![("b", vec![1]), ("a", vec![2]), ("b", vec![3, 1])];
        join_topics(&mut topics, |(name, _)| *name, |(_, partitions)| partitions);
        assert_eq!(topics, [("b", vec![1, 3, 1]), ("a", vec![2])]);
    }
}
