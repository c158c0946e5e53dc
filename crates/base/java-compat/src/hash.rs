//! Hash codes, and the iteration order of `HashMap` and `HashSet`.

/// Computes `String.hashCode`.
pub fn string_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0, |hash: i32, unit| hash.wrapping_mul(31).wrapping_add(unit.into()))
}

/// Returns the items as `new HashMap<>()` iterates, after their keys were inserted in this order.
pub fn hash_map_order<T>(mut items: Vec<T>, key: impl Fn(&T) -> &str) -> Vec<T> {
    sort_by_bucket(&mut items, 16, |item| string_hash(key(item)));
    items
}

/// Sorts distinct items as `new HashMap<>(capacity)` iterates, after they were inserted in this order.
/// Java's order can differ if eight or more items share a bucket.
pub fn sort_by_bucket<T>(items: &mut [T], capacity: usize, hash_code: impl Fn(&T) -> i32) {
    // The table doubles when it is more than three quarters full.
    let buckets = (items.len() * 4).div_ceil(3).max(capacity).next_power_of_two();
    items.sort_by_key(|item| {
        let hash = hash_code(item).cast_unsigned();
        (hash ^ (hash >> 16)) as usize & (buckets - 1)
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_of_java() {
        assert_eq!(string_hash("hello"), 99_162_322);
    }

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
