//! The settings of the source.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::{Importance, Setting, SettingError, Settings};
use sorting::CollectMap as _;

use crate::settings::{self as common, Address, map, short};

const TOPIC: Setting = Setting::string("kafka.topic", "Topic to write to.")
    .not_empty()
    .importance(Importance::High)
    .group("Kafka");
pub(super) const QUEUE: Setting =
    Setting::list("rabbitmq.queue", "Queues to consume from. All tasks share them.")
        .not_empty()
        .importance(Importance::High)
        .group("Source");
const TOPICS: Setting = Setting::string(
    "rabbitmq.queue.topic.map",
    r#"Other topics for single queues, as JSON: `{"queue": "topic"}`."#,
)
.or_nothing()
.group("Kafka");
const PREFETCH: Setting = Setting::int(
    "rabbitmq.prefetch.count",
    "Maximum number of unacknowledged messages per queue. 0 uses the connector's default.",
)
.default("0")
.between(0, 65_535)
.group("Source");
const PREFETCH_GLOBAL: Setting = Setting::boolean(
    "rabbitmq.prefetch.global",
    "Whether the prefetch count applies to all queues of a task together.",
)
.default("false")
.group("Source");

pub(super) const ALL: &[Setting] = &[
    TOPIC,
    QUEUE,
    TOPICS,
    PREFETCH,
    PREFETCH_GLOBAL,
    common::HOST,
    common::PORT,
    common::USERNAME,
    common::PASSWORD,
    common::VIRTUAL_HOST,
    common::PROTOCOL,
    common::TRUSTSTORE,
    common::TRUSTSTORE_PASSWORD,
    common::KEYSTORE,
    common::KEYSTORE_PASSWORD,
    common::CONNECT,
    common::HANDSHAKE,
    common::HEARTBEAT,
];

/// Without a limit RabbitMQ would send whole queues, and no other consumer would get anything.
const PREFETCH_USUAL: u16 = 2_000;

/// What a task does.
#[derive(Clone)]
pub(super) struct Config {
    pub(super) address: Address,
    pub(super) queues: Vec<String>,
    topic: Arc<str>,
    topics: BTreeMap<String, Arc<str>>,
    pub(super) prefetch: u16,
    pub(super) is_prefetch_global: bool,
}

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(super) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let mut queues = Vec::new();
        for queue in settings.list(&QUEUE)? {
            let queue = short(QUEUE.name, queue)?;
            if !queues.contains(&queue) {
                queues.push(queue);
            }
        }
        if queues.is_empty() {
            return Err(SettingError::new(QUEUE.name, "must list at least one queue"));
        }
        let topics = map(settings, &TOPICS)?;
        let prefetch = u16::try_from(settings.integer(&PREFETCH)?).unwrap_or(u16::MAX);
        Ok(Config {
            address: Address::read(settings)?,
            queues,
            topic: settings.required(&TOPIC)?.into(),
            topics: topics.into_iter().map(|(queue, topic)| (queue, topic.into())).collect_map(),
            prefetch: if prefetch == 0 { PREFETCH_USUAL } else { prefetch },
            is_prefetch_global: settings.boolean(&PREFETCH_GLOBAL)?,
        })
    }

    /// The topic for messages of a queue.
    pub(super) fn topic(&self, queue: &str) -> &Arc<str> {
        self.topics.get(queue).unwrap_or(&self.topic)
    }
}

/// Shares queues among tasks. Where there are more tasks than queues, several read the same one.
pub(super) fn share(settings: &Settings, tasks_max: usize) -> Result<Vec<Settings>, SettingError> {
    let queues = Config::read(settings)?.queues;
    let tasks = (0..tasks_max.max(1)).map(|task| {
        let own = queues.iter().skip(task % queues.len()).step_by(tasks_max.max(1));
        let own: Vec<&str> = own.map(String::as_str).collect();
        let mut values = settings.values().clone();
        values.insert(QUEUE.name.to_owned(), own.join(","));
        Settings::from(values)
    });
    Ok(tasks.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shared(queues: &str, tasks_max: usize) -> Vec<String> {
        let values = [("kafka.topic", "t"), (QUEUE.name, queues)];
        let values = values.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let tasks = share(&Settings::from(BTreeMap::from(values)), tasks_max).expect("valid");
        tasks.iter().map(|task| task.given(QUEUE.name).unwrap_or_default().to_owned()).collect()
    }

    #[test]
    fn every_queue_has_a_task_and_every_task_a_queue() {
        assert_eq!(shared("a, b,c,d,e,a", 2), ["a,c,e", "b,d"]);
        assert_eq!(shared("a,b", 3), ["a", "b", "a"]);
        assert_eq!(shared("a,b", 1), ["a,b"]);
    }
}
