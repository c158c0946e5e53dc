//! Names of subjects, under which the registry keeps the schemas of a topic.

use connector::{Setting, SettingError, Settings};

use crate::{Error, Side};

pub(crate) const KEY_STRATEGY: Setting = strategy("key.subject.name.strategy");
pub(crate) const VALUE_STRATEGY: Setting = strategy("value.subject.name.strategy");

const fn strategy(name: &'static str) -> Setting {
    Setting::class(
        name,
        "Subject name strategy: TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy.",
    )
    .default("io.confluent.kafka.serializers.subject.TopicNameStrategy")
}

/// How a converter names subjects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subjects {
    side: &'static str,
    strategy: Strategy,
}

#[derive(Clone, Copy, Debug)]
enum Strategy {
    Topic,
    Record,
    TopicRecord,
}

impl Subjects {
    pub(crate) fn new(settings: &Settings, side: Side) -> Result<Self, SettingError> {
        let (side, setting) = match side {
            Side::Key => ("key", KEY_STRATEGY),
            Side::Value | Side::Header => ("value", VALUE_STRATEGY),
        };
        let class = settings.required(&setting)?;
        let strategy = match class.rsplit('.').next().unwrap_or_default() {
            "TopicNameStrategy" => Strategy::Topic,
            "RecordNameStrategy" => Strategy::Record,
            "TopicRecordNameStrategy" => Strategy::TopicRecord,
            _ => {
                let reason =
                    "must be TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy";
                return Err(SettingError::new(setting.name, reason));
            }
        };
        Ok(Subjects { side, strategy })
    }

    /// The subject of a topic's records, if it does not depend on their name.
    pub(crate) fn of_topic(&self, topic: &str) -> Option<String> {
        self.of(topic, None).ok()
    }

    /// The subject of records with this name in a topic.
    pub(crate) fn of(&self, topic: &str, record: Option<&str>) -> Result<String, Error> {
        let record = || {
            record.ok_or_else(|| {
                Error::data(
                    "the subject name strategy needs a record name, but the schema has none",
                )
            })
        };
        Ok(match self.strategy {
            Strategy::Topic => [topic, "-", self.side].concat(),
            Strategy::Record => record()?.to_owned(),
            Strategy::TopicRecord => format!("{topic}-{}", record()?),
        })
    }
}
