//! Confluent's Connect Reporter: topics with the responses that a sink got for its records.
//!
//! The runtime writes them for a sink that lists these settings.

use crate::Setting;

/// The settings of one topic.
pub struct ReporterTopic {
    pub name: Setting,
    pub partitions: Setting,
    pub replication_factor: Setting,
    pub value_format: Setting,
}

/// For records that were accepted.
pub const RESULTS: ReporterTopic = ReporterTopic {
    name: name(
        "reporter.result.topic.name",
        "Topic for the response to each accepted record. ${connector} is the connector's name.",
    ),
    partitions: partitions("reporter.result.topic.partitions"),
    replication_factor: replication_factor("reporter.result.topic.replication.factor"),
    value_format: value_format("reporter.result.topic.value.format"),
};

/// For records that were rejected.
pub const ERRORS: ReporterTopic = ReporterTopic {
    name: name(
        "reporter.error.topic.name",
        "Topic for the response to each rejected record. ${connector} is the connector's name.",
    ),
    partitions: partitions("reporter.error.topic.partitions"),
    replication_factor: replication_factor("reporter.error.topic.replication.factor"),
    value_format: value_format("reporter.error.topic.value.format"),
};

const fn name(name: &'static str, doc: &'static str) -> Setting {
    Setting::string(name, doc).or_nothing().group("Reporter")
}

const fn partitions(name: &'static str) -> Setting {
    Setting::int(name, "Partitions of the topic, if it is created.").default("1").group("Reporter")
}

const fn replication_factor(name: &'static str) -> Setting {
    let doc = "Replication factor of the topic, if it is created; -1 is the broker's default.";
    Setting::int(name, doc).default("-1").group("Reporter")
}

const fn value_format(name: &'static str) -> Setting {
    Setting::string(name, "json writes the response as a JSON string, and string as it is.")
        .default("json")
        .group("Reporter")
}

/// What the other system responded.
#[derive(Clone, Debug)]
pub struct Reply<'a> {
    pub is_error: bool,
    pub text: &'a [u8],
    pub headers: &'a [(&'static str, &'a [u8])],
}
