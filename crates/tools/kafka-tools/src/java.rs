//! Imitates Java where the output depends on it: the order of entries in hash maps, and the format
//! of numbers.

use std::hash::Hash;

/// A value for which Java's hash code is known.
pub(crate) trait HashCode {
    fn hash_code(&self) -> i32;
}

impl HashCode for str {
    fn hash_code(&self) -> i32 {
        java_compat::string_hash(self)
    }
}

impl HashCode for i32 {
    fn hash_code(&self) -> i32 {
        *self
    }
}

impl HashCode for wire::Str {
    fn hash_code(&self) -> i32 {
        (**self).hash_code()
    }
}

impl HashCode for String {
    fn hash_code(&self) -> i32 {
        self.as_str().hash_code()
    }
}

/// Computes the hash code of Kafka's `TopicPartition`.
impl<T: HashCode + Hash> HashCode for (T, i32) {
    fn hash_code(&self) -> i32 {
        let hash = 31_i32.wrapping_add(self.1);
        hash.wrapping_mul(31).wrapping_add(self.0.hash_code())
    }
}

/// Returns the entries in the order of a `HashMap` to which they were added one by one.
pub(crate) fn hash_order<T, K: HashCode + ?Sized>(
    entries: Vec<T>,
    key: impl Fn(&T) -> &K,
) -> Vec<T> {
    sized_hash_order(16, entries, key)
}

/// Does the same as [`hash_order`], for a `HashMap` that was created with this capacity.
pub(crate) fn sized_hash_order<T, K: HashCode + ?Sized>(
    capacity: usize,
    mut entries: Vec<T>,
    key: impl Fn(&T) -> &K,
) -> Vec<T> {
    java_compat::sort_by_bucket(&mut entries, capacity, |entry| key(entry).hash_code());
    entries
}

/// Formats a number with this many decimals, like Java's `%.nf`.
pub(crate) fn decimal(value: f64, decimals: usize) -> String {
    if value.is_infinite() {
        return if value > 0.0 { "Infinity" } else { "-Infinity" }.to_owned();
    }
    format!("{value:.decimals$}")
}

/// Formats a number like a Java `double`.
pub(crate) fn double(value: f64) -> String {
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        return format!("{value:?}");
    }
    let text = format!("{value:E}");
    match text.split_once('E') {
        Some((digits, power)) if !digits.contains('.') => format!("{digits}.0E{power}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_come_as_java_gives_them_out() {
        // kafka-log-dirs of Apache Kafka 4.3.1 prints these partitions in this order.
        let topics = [("t", 0), ("t", 1), ("t", 2), ("u", 0), ("u", 1)];
        let keys: Vec<(String, i32)> = topics.map(|(t, p)| (t.to_owned(), p)).to_vec();
        let shown: Vec<String> =
            hash_order(keys, |key| key).iter().map(|(t, p)| format!("{t}-{p}")).collect();
        assert_eq!(shown, ["t-2", "t-1", "t-0", "u-1", "u-0"]);
    }

    #[test]
    fn doubles_are_written_as_java_does() {
        let check = |value: f64, text: &str| assert_eq!(double(value), text);
        check(1000.0, "1000.0");
        check(12_500_000.0, "1.25E7");
        check(1e7, "1.0E7");
        check(0.0, "0.0");
    }
}
