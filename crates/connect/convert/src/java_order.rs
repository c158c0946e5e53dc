//! The order of keys in Java's `HashMap`. Confluent's converters write schemas from such maps, and
//! a registry takes a schema for a known one only if its text is the same.

use java_compat::{hash_map_order, sort_by_bucket, string_hash};

/// Sorts items as an object of Java's JSON library has them that was made of such a map.
pub(crate) fn as_json_object<T>(items: Vec<T>, key: impl Fn(&T) -> &str) -> Vec<T> {
    let mut items = hash_map_order(items, &key);
    let capacity = items.len();
    sort_by_bucket(&mut items, capacity, |item| string_hash(key(item)));
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stand_where_java_has_them() {
        let keys = |text: &'static str| text.split(' ').collect::<Vec<_>>();
        let map = hash_map_order(keys("11 10 9 8 7 6 5 4 3 2 1 0"), |key| key);
        assert_eq!(map.join(" "), "11 0 1 2 3 4 5 6 7 8 9 10");
        let object = as_json_object(keys("alpha beta gamma delta epsilon"), |key| key);
        assert_eq!(object.join(" "), "epsilon delta beta gamma alpha");
        assert_eq!(as_json_object(keys("one two three"), |key| key).join(" "), "two three one");
    }
}
