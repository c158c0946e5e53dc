//! The properties that are passed on to the clients and to internal topics.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Acks, ClientConfig, ConsumerConfig, Isolation, OffsetReset, ProducerConfig};

/// The prefixes of client properties. A longer one takes precedence.
const PREFIXES: [&str; 5] =
    ["main.consumer.", "restore.consumer.", "global.consumer.", "consumer.", "producer."];
pub(super) const TOPIC_PREFIX: &str = "topic.";

/// Client properties by their full names.
#[derive(Clone, Default)]
pub(super) struct ClientProperties(pub(super) BTreeMap<String, String>);

/// Splits a property's name into its prefix, which may be empty, and the client's name for it.
pub(super) fn split(name: &str) -> (&str, &str) {
    let prefix = PREFIXES.iter().find(|prefix| name.starts_with(*prefix));
    name.split_at(prefix.map_or(0, |prefix| prefix.len()))
}

/// Tells whether a client knows the property; an error is about its value.
pub(super) fn check(name: &str, value: &str) -> Result<bool, String> {
    if name.strip_prefix(TOPIC_PREFIX).is_some_and(|rest| !rest.is_empty()) {
        // The broker checks these when it creates the topics.
        return Ok(true);
    }
    let (prefix, name) = split(name);
    if ClientConfig::ignores(name, value).map_err(|error| error.to_string())? {
        return Ok(true);
    }
    let producer = || ProducerConfig::default().set(name, value).map_err(|e| e.to_string());
    let consumer = || ConsumerConfig::default().set(name, value).map_err(|e| e.to_string());
    match prefix {
        "" => Ok(ClientConfig::is_property(name) | producer()? | consumer()?),
        "producer." => Ok(name == "client.rack" || producer()?),
        _ => consumer(),
    }
}

impl ClientProperties {
    /// Returns the properties with these prefixes, in the order of the prefixes.
    fn under<'a>(&'a self, prefixes: &'a [&str]) -> impl Iterator<Item = (&'a str, &'a str)> {
        prefixes.iter().flat_map(|prefix| {
            let all = self.0.iter().map(|(name, value)| (split(name), value.as_str()));
            all.filter(move |((own, _), _)| own == prefix).map(|((_, name), value)| (name, value))
        })
    }

    /// Returns the value that the main consumer has for a property, if one was set.
    pub(super) fn of_main_consumer(&self, name: &str) -> Option<&str> {
        let all = self.under(&["", "consumer.", "main.consumer."]);
        all.filter(|(own, _)| *own == name).last().map(|(_, value)| value)
    }

    pub(super) fn consumer(&self, prefix: &str, exactly_once: bool) -> ConsumerConfig {
        let mut config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: if exactly_once { Isolation::ReadCommitted } else { Isolation::default() },
            // Records end the wait at once, so a long one only makes an idle application cheaper.
            fetch_wait_max: Duration::from_secs(5),
            ..ConsumerConfig::default()
        };
        for (name, value) in self.under(&["", "consumer.", prefix]) {
            // Checked when it was set.
            _ = config.set(name, value);
        }
        ConsumerConfig { auto_commit_interval: None, may_create_topics: false, ..config }
    }

    pub(super) fn producer(&self) -> ProducerConfig {
        let mut config = ProducerConfig {
            linger: Duration::from_millis(100),
            batch_size: 128 << 10,
            buffer_memory: 8 << 20,
            transaction_timeout: Duration::from_secs(10),
            may_create_topics: false,
            ..ProducerConfig::default()
        };
        for (name, value) in self.under(&["", "producer."]) {
            _ = config.set(name, value);
        }
        config
    }

    /// Returns the first setting that contradicts exactly-once processing.
    pub(super) fn against_exactly_once(&self) -> Option<&'static str> {
        let (producer, consumer) = (self.producer(), self.consumer("main.consumer.", true));
        let checks = [
            (producer.acks != Acks::All, "acks=all"),
            (!producer.idempotent, "enable.idempotence=true"),
            (consumer.isolation != Isolation::ReadCommitted, "isolation.level=read_committed"),
        ];
        checks.into_iter().find(|(fails, _)| *fails).map(|(_, needed)| needed)
    }
}
