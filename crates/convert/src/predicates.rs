//! The predicates of Apache Kafka.

use connector::{Record, Setting, SettingError};

use crate::pattern::Pattern;
use crate::{Predicate, PredicatePlugin};

/// The predicates of Apache Kafka.
pub const PREDICATES: &[PredicatePlugin] = &[
    PredicatePlugin {
        class: "org.apache.kafka.connect.transforms.predicates.HasHeaderKey",
        settings: &[NAME],
        make: |settings| Ok(Box::new(HasHeaderKey(settings.required(&NAME)?.to_owned()))),
    },
    PredicatePlugin {
        class: "org.apache.kafka.connect.transforms.predicates.RecordIsTombstone",
        settings: &[],
        make: |_| Ok(Box::new(RecordIsTombstone)),
    },
    PredicatePlugin {
        class: "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
        settings: &[PATTERN],
        make: |settings| {
            let pattern = Pattern::new(settings.required(&PATTERN)?);
            let pattern = pattern.map_err(|reason| SettingError::new(PATTERN.name, reason))?;
            Ok(Box::new(TopicNameMatches(pattern)))
        },
    },
];

const NAME: Setting = Setting::string("name", "Name of the header.").not_empty();
const PATTERN: Setting =
    Setting::string("pattern", "Regular expression that must match the whole topic name.")
        .not_empty();

struct HasHeaderKey(String);

impl Predicate for HasHeaderKey {
    fn test(&mut self, record: &Record) -> bool {
        record.headers.iter().any(|header| *header.name == *self.0)
    }
}

struct RecordIsTombstone;

impl Predicate for RecordIsTombstone {
    fn test(&mut self, record: &Record) -> bool {
        record.value.value.is_null()
    }
}

struct TopicNameMatches(Pattern);

impl Predicate for TopicNameMatches {
    fn test(&mut self, record: &Record) -> bool {
        self.0.matches(&record.topic)
    }
}
