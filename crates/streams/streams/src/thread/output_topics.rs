//! Finds the topics that a thread writes to, and notices when one of them is deleted.
//!
//! The producer never lets a broker create a topic. Only the first lookup of an output topic by an
//! instance does, since a topic that is created again has lost its records and its configuration.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, ErrorCode, Producer, ProducerConfig, Str, TOPIC_RESOURCE, TopicWriter};
use env::Backoff;
use sorting::CollectMap as _;

use crate::error::Fault;
use crate::instance::Instance;
use crate::{StreamsError, topics};

/// How long a topic may be missing without a warning, since it may just have been created.
const QUIET: Duration = Duration::from_secs(1);

/// What a batch with one changelog record adds to its key and value, at most.
const FRAMING_BYTES: usize = 96;

/// What an instance knows about a topic that it writes to.
#[derive(Clone)]
pub(crate) enum OutputTopic {
    /// It has existed.
    Found,
    /// A record that had waited for its writer could not be written. After the rollback a thread
    /// starts with the writer, or knows why there is none, so that a handler sees the record.
    Failed(Option<StreamsError>),
}

/// Waits for a topic for at most `max.block.ms`. The inner error says why it cannot be written.
pub(super) async fn find(
    instance: &Instance,
    thread: usize,
    topic: &Arc<str>,
) -> Result<Result<(), StreamsError>, Fault> {
    let (env, name) = (instance.env(), [Str::copy_from(topic)]);
    let is_internal = topics::internal(instance).any(|(_, own)| own.name == *topic);
    let is_new = !is_internal && !instance.outputs.lock().contains_key(topic);
    let may_create = is_new && instance.config.may_create_outputs;
    let (began, block_max) = (env.now(), instance.config.producer().block_max);
    let mut backoff = Backoff::new(Duration::from_millis(5), QUIET);
    let mut has_warned = false;
    let found = loop {
        let response = instance.cluster.metadata_creating(Some(&name), may_create).await?;
        let code = response.topics.first().map(|topic| topic.error_code);
        match client_core::check(code.unwrap_or(ErrorCode::UnknownTopicOrPartition.code()), None) {
            Ok(()) => break Ok(()),
            Err(error) if error.is_retriable() => {}
            Err(error) => {
                break Err(StreamsError::Kafka(format!("cannot write to {topic}: {error}")));
            }
        }
        let kind = if is_internal { "internal" } else { "output" };
        let hint = if is_new { "" } else { "; was it deleted?" };
        let missing =
            StreamsError::MissingTopic(format!("the {kind} topic {topic} does not exist{hint}"));
        let waited = env.now() - began;
        if waited >= block_max {
            break Err(missing);
        }
        if waited >= QUIET && !std::mem::replace(&mut has_warned, true) {
            let (id, ms) = (instance.id(), block_max.as_millis());
            tracing::warn!("application {id} waits for at most {ms} ms (max.block.ms): {missing}");
            instance.lifecycle.set_transient_error(thread, Some(missing));
        }
        env.sleep(backoff.next(env.random())).await;
    };
    if found.is_ok() {
        instance.outputs.lock().entry(Arc::clone(topic)).or_insert(OutputTopic::Found);
        if has_warned {
            instance.lifecycle.set_transient_error(thread, None);
        }
    }
    Ok(found)
}

/// The writer of a topic, and what the topic accepts.
pub(super) struct Writer {
    pub(super) records: TopicWriter,
    /// Of the key and the value of one record.
    pub(super) bytes_max: usize,
    /// How far a timestamp may be ahead of the wall clock.
    pub(super) ahead_max_ms: i64,
}

/// Returns the writer of a topic that exists. Without the `DescribeConfigs` permission it does not
/// know `max.message.bytes`, and learns of a record that is too large only from the broker.
pub(super) async fn writer(
    instance: &Instance,
    producer: &Producer,
    topic: &str,
) -> Result<Writer, client_core::Error> {
    let (admin, name) = (Admin::new(&instance.cluster), [Str::copy_from(topic)]);
    let (writer, configs) = tokio::join!(biased; producer.writer(&name[0]), admin.describe_configs(TOPIC_RESOURCE, &name));
    let entries: Vec<_> = configs?.into_iter().filter_map(|(_, it)| it.ok()).flatten().collect();
    let config = |name: &str| entries.iter().find(|entry| &*entry.name == name)?.value.as_deref();
    let limit = config("max.message.bytes").and_then(|it| it.parse().ok()).unwrap_or(usize::MAX);
    let ahead = config("message.timestamp.after.max.ms")
        .filter(|_| config("message.timestamp.type") == Some("CreateTime"));
    let own = instance.config.producer();
    let is_plain = own.codec.compression == ProducerConfig::default().codec.compression;
    let known = if is_plain { limit } else { usize::MAX };
    Ok(Writer {
        records: writer?.with_message_bytes_max(limit),
        bytes_max: known
            .min(own.request_size_max)
            .min(own.buffer_memory)
            .saturating_sub(FRAMING_BYTES),
        ahead_max_ms: ahead.and_then(|it| it.parse().ok()).unwrap_or(i64::MAX),
    })
}

/// Returns the partition counts of those topics that can be described: 0 if one does not exist.
pub(super) async fn partition_counts(
    instance: &Instance,
    topics: Vec<Str>,
) -> BTreeMap<Arc<str>, usize> {
    let response = instance.cluster.metadata(Some(&topics)).await;
    let codes = [ErrorCode::None, ErrorCode::UnknownTopicOrPartition].map(ErrorCode::code);
    let all = response.into_iter().flat_map(|response| response.topics);
    let known = all.filter(|topic| codes.contains(&topic.error_code));
    known
        .filter_map(|topic| Some((topic.name.as_deref()?.into(), topic.partitions.len())))
        .collect_map()
}
