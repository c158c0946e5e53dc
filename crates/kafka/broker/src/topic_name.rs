//! Names of topics (kafka-semantics 85, kafka-storage §8).

use metadata::controller::validate_topic_name;

/// Topics the broker itself writes; clients may read but not write them.
pub(crate) fn is_internal(name: &str) -> bool {
    system_topics::is_of_coordinator(name)
}

pub(crate) fn is_valid(name: &str) -> bool {
    validate_topic_name(name).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_checked_as_kafka_does() {
        // kafka-semantics 85
        for name in ["a", "a.b_c-D9", &"x".repeat(249)] {
            assert!(is_valid(name), "{name}");
        }
        for name in ["", ".", "..", "a b", "ü", "a/b", &"x".repeat(250)] {
            assert!(!is_valid(name), "{name}");
        }
    }
}
