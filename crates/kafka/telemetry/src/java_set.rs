//! Computes the order of Java's sets. Apache Kafka derives the subscription id from the text of a
//! `HashSet`. A client that moves to another broker keeps its subscription only if both brokers
//! compute the same id.

use wire::Str;

/// The number of buckets in an empty set.
const BUCKETS: usize = 16;

/// Returns the texts without duplicates, in the order in which Java's `HashSet<String>` would list
/// them.
///
/// Texts in the same bucket keep their order. Java's order is the same, unless eight or more texts
/// share a bucket.
pub(crate) fn in_java_order(texts: impl IntoIterator<Item = Str>) -> Vec<Str> {
    let mut different: Vec<Str> = Vec::new();
    let mut seen = std::collections::HashSet::new();
    for text in texts {
        if seen.insert(text.clone()) {
            different.push(text);
        }
    }
    let mut buckets = BUCKETS;
    // A set doubles when it is more than three quarters full.
    while different.len() * 4 > buckets * 3 {
        buckets *= 2;
    }
    different.sort_by_key(|text| {
        let hash = hash_code(text);
        (hash ^ (hash >> 16)) as usize & (buckets - 1)
    });
    different
}

/// Computes `String.hashCode` of Java.
fn hash_code(text: &str) -> u32 {
    text.encode_utf16().fold(0, |hash: u32, unit| hash.wrapping_mul(31).wrapping_add(unit.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_of_java() {
        assert_eq!(hash_code("hello"), 99_162_322);
    }
}
