//! Creates, configures and deletes the topics and share groups behind queues.

use std::time::Duration;

use amqp_core::arguments::Settings;
use client_core::{Admin, ConfigChange, Error, ErrorCode, NewTopic, Str, check};
use wire::messages::create_topics_request::CreatableTopic;
use wire::messages::delete_topics_request::DeleteTopicState;
use wire::messages::metadata_response::MetadataResponseTopic;
use wire::messages::{CreateTopicsRequest, DeleteTopicsRequest};
use wire::{Uuid, queue};

use crate::dead_letters;
use crate::error::is_code;
use crate::server::Config;

pub(crate) const GROUP_RESOURCE: i8 = 32;
const CONTROLLER_TIMEOUT_MS: i32 = 30_000;
/// What a record needs beside the body: properties of up to one frame, and `x-death`.
const RECORD_MARGIN: usize = 1 << 20;
/// Finished messages free the disk segment by segment.
const SEGMENT_BYTES: usize = 128 << 20;
/// A shorter TTL could pass while the message is replicated, although a consumer is waiting.
pub(crate) const TTL_MS_MIN: i64 = 50;
/// Limits the unacknowledged messages of a partition. Controllers of older releases reject it.
pub(crate) const LOCKS: &str = "queue.max.record.locks";
const LOCKS_MAX: &str = "200000";
/// The topic settings for which a tenant's lower limit is taken.
pub(crate) const BOUNDED_BY_TENANT: [&str; 2] = ["retention.ms", "max.message.bytes"];
/// How a broker's metadata is polled for a change that the controller has made.
const METADATA_POLL: Duration = Duration::from_millis(2);
const METADATA_TIMEOUT: Duration = Duration::from_secs(10);

impl Config {
    pub(crate) fn record_bytes_max(&self) -> usize {
        self.message_bytes_max + RECORD_MARGIN
    }

    /// A topic of one partition for this server's records.
    pub(crate) fn topic(&self, name: &Str, own: &[(&'static str, &str)]) -> NewTopic {
        let min_isr = self.min_insync_replicas.map(|count| count.to_string());
        let bytes_max = self.record_bytes_max().to_string();
        let mut all =
            vec![("max.message.bytes", &*bytes_max), ("message.timestamp.type", "LogAppendTime")];
        all.extend(min_isr.as_deref().map(|count| ("min.insync.replicas", count)));
        let configs = all.iter().chain(own).map(|(key, it)| (Str::from(*key), Str::copy_from(it)));
        NewTopic {
            name: name.clone(),
            partitions: Some(1),
            replication_factor: self.replication_factor,
            assignment: Vec::new(),
            configs: configs.collect(),
        }
    }

    /// A topic whose records stay until its share group has finished them.
    pub(crate) fn queue_topic(&self, name: &Str) -> NewTopic {
        let segment_bytes = SEGMENT_BYTES.to_string();
        let configs = [
            ("cleanup.policy", "delete"),
            ("retention.ms", "-1"),
            ("retention.bytes", "-1"),
            ("segment.bytes", &segment_bytes),
        ];
        self.topic(name, &configs)
    }
}

/// Every group setting that the server manages, with its value for a queue.
pub(crate) fn group_settings(
    config: &Config,
    topic: &Str,
    (vhost, of): (&str, &Settings),
) -> Vec<(&'static str, Option<String>)> {
    let text = |text: &str| Some(text.to_owned());
    let has_exchange = of.dead_letter_exchange.is_some();
    let delivery_limit = of.delivery_limit.filter(|_| !of.parks_at_limit());
    let priority = if of.max_priority > 0 {
        text("partition")
    } else {
        text("header").filter(|_| of.is_quorum)
    };
    vec![
        ("share.auto.offset.reset", text("earliest")),
        ("share.isolation.level", text("read_committed")),
        ("share.partition.max.record.locks", Some(config.record_locks_max.to_string())),
        (LOCKS, text(LOCKS_MAX)),
        (queue::TOPICS, text(topic)),
        (queue::TRIM, text("true")),
        ("queue.headers.enable", text("true")),
        ("queue.delivery.limit", Some(delivery_limit.map_or(0, |it| it + 1).to_string())),
        ("queue.ttl.ms", of.message_ttl_ms.map(|ms| ms.max(TTL_MS_MIN).to_string())),
        ("queue.backoff.ms", of.retry_delay_ms.map(|(first, _)| first.to_string())),
        ("queue.backoff.max.ms", of.retry_delay_ms.map(|(_, longest)| longest.to_string())),
        (queue::PRIORITY, priority),
        (
            queue::DEAD_LETTER_TOPIC,
            text(&dead_letters::transit_topic(vhost)).filter(|_| has_exchange),
        ),
        // A redrive of parked messages needs it too.
        (queue::DEAD_LETTER_COPY, text("true")),
    ]
}

/// Sets up the share group of a queue's topic from its virtual host and settings, or with `None`
/// removes its settings.
pub(crate) async fn configure_group(
    admin: &Admin,
    config: &Config,
    topic: &Str,
    settings: Option<(&str, &Settings)>,
) -> Result<(), Error> {
    let none = Settings::default();
    let all = group_settings(config, topic, settings.unwrap_or(("", &none)));
    let change = |(name, value): (&'static str, Option<String>)| {
        let value = value.filter(|_| settings.is_some());
        (Str::from(name), value.map_or(ConfigChange::Delete, |it| ConfigChange::Set(it.into())))
    };
    alter_group(admin, topic, all.into_iter().map(change).collect()).await
}

/// During an upgrade this may leave out [`LOCKS`], which the next node that starts then sets.
pub(crate) async fn alter_group(
    admin: &Admin,
    group: &Str,
    mut changes: Vec<(Str, ConfigChange)>,
) -> Result<(), Error> {
    loop {
        match repeating(admin, || admin.alter_configs(GROUP_RESOURCE, group, changes.clone())).await
        {
            Err(error)
                if is_code(&error, ErrorCode::InvalidConfig)
                    && changes.iter().any(|it| it.0 == LOCKS) =>
            {
                changes.retain(|it| it.0 != LOCKS);
            }
            result => return result,
        }
    }
}

/// Retries a change that may be made twice, also after its broker has gone silent.
pub(crate) async fn repeating<T, F>(admin: &Admin, change: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    match admin.cluster().retrying(&change).await {
        Err(error) if error.is_in_doubt() => admin.cluster().retrying(&change).await,
        result => result,
    }
}

pub(crate) struct Ensured {
    pub(crate) id: Uuid,
    pub(crate) is_new: bool,
}

/// Creates a topic unless it exists, with at least `partitions` partitions. They all get the same
/// replicas, since priorities are strict only under one leader.
pub(crate) async fn ensure(
    admin: &Admin,
    topic: NewTopic,
    partitions: usize,
) -> Result<Ensured, Error> {
    let name = &topic.name;
    let create = || admin.create_topic_within_limits(topic.clone(), &BOUNDED_BY_TENANT);
    let created = match repeating(admin, create).await {
        Err(error) if is_code(&error, ErrorCode::TopicAlreadyExists) => None,
        created => Some(created?),
    };
    let found = describe(admin, name, |it| created.is_none_or(|id| id == it.topic_id)).await?;
    if let (Some(first), present) = (found.partitions.first(), found.partitions.len())
        && present < partitions
    {
        let assignment = vec![first.replica_nodes.clone(); partitions - present];
        match admin.create_partitions(name, partitions as i32, Some(assignment)).await {
            // Another node declares the same queue.
            Err(error) if is_code(&error, ErrorCode::InvalidPartitions) => {}
            result => result?,
        }
        describe(admin, name, |it| it.partitions.len() >= partitions).await?;
    }
    Ok(Ensured { id: found.topic_id, is_new: created.is_some() })
}

/// Waits until the broker's metadata has the topic as `is_current` expects it.
async fn describe(
    admin: &Admin,
    name: &Str,
    is_current: impl Fn(&MetadataResponseTopic) -> bool,
) -> Result<MetadataResponseTopic, Error> {
    let (cluster, env) = (admin.cluster(), admin.cluster().env());
    let deadline = env.now() + METADATA_TIMEOUT;
    loop {
        let topics =
            cluster.retrying(|| cluster.metadata(Some(std::slice::from_ref(name)))).await?;
        let found = topics.topics.into_iter().find(|it| it.error_code == 0 && is_current(it));
        match found {
            Some(found) => return Ok(found),
            None if env.now() < deadline => env.sleep(METADATA_POLL).await,
            None => {
                let timeout_ms = METADATA_TIMEOUT.as_millis() as u64;
                return Err(Error::NotInMetadata { topic: name.to_string(), timeout_ms });
            }
        }
    }
}

/// Deletes a topic by its ID, so that a later topic of the same name is safe.
pub(crate) async fn delete(admin: &Admin, topic_id: Uuid) -> Result<(), Error> {
    let request = DeleteTopicsRequest {
        topics: vec![DeleteTopicState { name: None, topic_id, ..DeleteTopicState::default() }],
        timeout_ms: CONTROLLER_TIMEOUT_MS,
        ..DeleteTopicsRequest::default()
    };
    let call = || async {
        let response = admin.cluster().call(&request).await?;
        let failures = response.responses.iter();
        let mut failures = failures.filter(|it| it.error_code != ErrorCode::UnknownTopicId.code());
        failures.try_for_each(|it| check(it.error_code, it.error_message.as_deref()))
    };
    admin.cluster().retrying(call).await
}

/// Asks the controller whether no topic has this name. A broker's metadata may be stale.
pub(crate) async fn is_absent(admin: &Admin, name: &Str) -> Result<bool, Error> {
    let topic = CreatableTopic {
        name: name.clone(),
        num_partitions: 1,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: CONTROLLER_TIMEOUT_MS,
        validate_only: true,
        ..CreateTopicsRequest::default()
    };
    // The controller checks policies only for a name that is free.
    let free = [0, ErrorCode::PolicyViolation.code()];
    Ok(admin.cluster().call(&request).await?.topics.iter().any(|it| free.contains(&it.error_code)))
}
