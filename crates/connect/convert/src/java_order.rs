//! The order of keys in Java's `HashMap`. Confluent's converters write schemas from such maps, and
//! a registry takes a schema for a known one only if its text is the same.

/// Sorts items as a map has them that has grown with them.
pub(crate) fn as_map<T>(mut items: Vec<T>, key: impl Fn(&T) -> &str) -> Vec<T> {
    sort(&mut items, 16, key);
    items
}

/// Sorts items as an object of Java's JSON library has them that was made of such a map.
pub(crate) fn as_json_object<T>(items: Vec<T>, key: impl Fn(&T) -> &str) -> Vec<T> {
    let mut items = as_map(items, &key);
    let buckets = items.len().next_power_of_two();
    sort(&mut items, buckets, key);
    items
}

/// The table doubles when more than three quarters of it are taken.
fn sort<T>(items: &mut [T], mut buckets: usize, key: impl Fn(&T) -> &str) {
    while items.len() * 4 > buckets * 3 {
        buckets *= 2;
    }
    items.sort_by_key(|item| {
        let units = key(item).encode_utf16();
        let hash = units.fold(0_u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
        (hash ^ hash >> 16) as usize & (buckets - 1)
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stand_where_java_has_them() {
        let keys = |text: &'static str| text.split(' ').collect::<Vec<_>>();
        let map = as_map(keys("11 10 9 8 7 6 5 4 3 2 1 0"), |key| key);
        assert_eq!(map.join(" "), "11 0 1 2 3 4 5 6 7 8 9 10");
        let object = as_json_object(keys("alpha beta gamma delta epsilon"), |key| key);
        assert_eq!(object.join(" "), "epsilon delta beta gamma alpha");
        assert_eq!(as_json_object(keys("one two three"), |key| key).join(" "), "two three one");
    }
}
