//! The predicates of Apache Kafka.

use connector::{Record, Setting, SettingError};
use java_compat::Regex;

use crate::{Predicate, PredicatePlugin, TransformError};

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
            let pattern = Regex::new(settings.required(&PATTERN)?);
            let pattern = pattern.map_err(|e| SettingError::new(PATTERN.name, e.to_string()))?;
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
    fn test(&mut self, record: &Record) -> Result<bool, TransformError> {
        Ok(record.headers.iter().any(|header| *header.name == *self.0))
    }
}

struct RecordIsTombstone;

impl Predicate for RecordIsTombstone {
    fn test(&mut self, record: &Record) -> Result<bool, TransformError> {
        Ok(record.value.value.is_null())
    }
}

struct TopicNameMatches(Regex);

impl Predicate for TopicNameMatches {
    fn test(&mut self, record: &Record) -> Result<bool, TransformError> {
        Ok(self.0.matches(&record.topic)?)
    }
}
