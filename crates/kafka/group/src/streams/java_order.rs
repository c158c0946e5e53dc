//! The order of Java's hash maps.
//!
//! Apache Kafka decides the sizes of repartition topics, and names missing topics, in this order.
//! With another order, topics that Kafka created could count as incorrectly partitioned.

/// Sorts items like a `java.util.HashMap` that got them in this order. All keys must be different.
pub(super) fn hash_map_order<T>(mut items: Vec<T>, key: impl Fn(&T) -> &str) -> Vec<T> {
    let mut capacity: u32 = 16;
    while items.len() as u64 > u64::from(capacity) * 3 / 4 && capacity < 1 << 30 {
        capacity *= 2;
    }
    items.sort_by_key(|item| bucket(key(item), capacity));
    items
}

fn bucket(key: &str, capacity: u32) -> u32 {
    let hash =
        key.encode_utf16().fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    (hash ^ (hash >> 16)) & (capacity - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Printed by `new HashSet<>(List.of(...))` and `new HashMap<>()` of Java 17.
    #[test]
    fn walks_as_java_does() {
        let order = |keys: &str| hash_map_order(keys.split(' ').collect(), |key| key).join(" ");
        assert_eq!(order("2 1 0"), "0 1 2");
        assert_eq!(order("0 1 2 3 4 5 6 7 8 9 10 11"), "0 11 1 2 3 4 5 6 7 8 9 10");
        assert_eq!(
            order("0 1 2 3 4 5 6 7 8 9 10 11 12 13 14"),
            "11 12 13 14 0 1 2 3 4 5 6 7 8 9 10"
        );
    }
}
