//! One consumer: a member of its group for as long as requests come.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use budget::{Reservation, Service};
use client_core::{
    ConsumedRecord, Consumer, ConsumerConfig, Isolation, OffsetReset, TopicPartition,
};
use env::Instant;
use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::{Anchored, Input};
use schema_client::Format;
use serde::Deserialize;
use wire::Str;

use super::media;
use crate::error::Error;
use crate::proxy::Proxy;

/// What a request asks of a new consumer. Numbers and flags may come as text.
#[derive(Debug, Default, Deserialize)]
pub(super) struct NewInstance {
    #[serde(default, alias = "id")]
    pub(super) name: Option<String>,
    #[serde(default)]
    format: Option<String>,
    #[serde(default, rename = "auto.offset.reset")]
    offset_reset: Option<String>,
    #[serde(default, rename = "auto.commit.enable", alias = "enable.auto.commit")]
    auto_commit: Option<serde_json::Value>,
    #[serde(default, rename = "fetch.min.bytes", alias = "responseMinBytes")]
    fetch_min_bytes: Option<serde_json::Value>,
    #[serde(default, rename = "consumer.request.timeout.ms", alias = "requestWaitMs")]
    request_timeout_ms: Option<serde_json::Value>,
    #[serde(default, rename = "isolation.level")]
    isolation_level: Option<String>,
    /// Programs that were written for Karapace pass on any consumer setting.
    #[serde(flatten)]
    others: BTreeMap<String, serde::de::IgnoredAny>,
}

pub(super) struct Instance {
    consumer: Consumer,
    /// The [`Proxy::id`] with whose client address the consumer fetches.
    creator: u64,
    pub(super) format: Format,
    /// How long a request waits for records.
    patience: Duration,
    pub(super) topics: Topics,
    /// Records that were fetched and not yet delivered.
    rest: VecDeque<ConsumedRecord>,
    /// For `rest` and the consumer's fetched batches.
    buffers: Reservation,
    /// Whether the last poll has found nothing.
    is_caught_up: bool,
    /// The offsets after the records that were delivered, and those that the client sought.
    given: BTreeMap<TopicPartition, i64>,
    /// When offsets are committed by themselves.
    commit_due: Option<Instant>,
}

/// What a consumer reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Topics {
    #[default]
    None,
    Subscribed(Vec<String>),
    Assigned(Vec<TopicPartition>),
}

const SUPPORTED: &str = "name, format, auto.offset.reset, auto.commit.enable, isolation.level, \
                         fetch.min.bytes or consumer.request.timeout.ms";
/// Kafka's consumer settings that do not change which records arrive. They are ignored.
const TUNING: &[&str] = &[
    "auto.commit.interval.ms",
    "check.crcs",
    "client.id",
    "client.rack",
    "connections.max.idle.ms",
    "consumer.request.max.bytes",
    "default.api.timeout.ms",
    "fetch.max.bytes",
    "fetch.max.wait.ms",
    "fetch.wait.max.ms",
    "heartbeat.interval.ms",
    "max.partition.fetch.bytes",
    "max.poll.interval.ms",
    "max.poll.records",
    "metadata.max.age.ms",
    "receive.buffer.bytes",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "request.timeout.ms",
    "retry.backoff.max.ms",
    "retry.backoff.ms",
    "send.buffer.bytes",
    "session.timeout.ms",
];
/// The bit of Read in "authorized operations".
const READ: i32 = 1 << 3;
/// The size of a fetch, and of the records of one poll.
const POLL_BYTES: usize = 1 << 20;
const POLL_BYTES_MIN: usize = 64 << 10;
const POLL_RECORDS: usize = 500;
/// A consumer holds the records of a poll, the rest of their fetch, and the next fetch.
const POLLS_HELD: usize = 3;
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// Memory of a compiled expression for names of topics.
const PATTERN_BYTES_MAX: usize = 1 << 18;

fn text(value: &serde_json::Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn number(name: &str, value: Option<&serde_json::Value>, default: i32) -> Result<i32, Error> {
    let Some(value) = value else { return Ok(default) };
    let invalid = || Error::new(42204, format!("{name}: {value} is not a valid number"));
    text(value).parse().ok().filter(|number| *number >= -1).ok_or_else(invalid)
}

/// Fails unless the ACLs for a proxy's client address let its user read these records.
async fn check_read(proxy: &Proxy, records: &VecDeque<ConsumedRecord>) -> Result<(), Error> {
    let topics: BTreeSet<&str> = records.iter().map(|record| &*record.topic).collect();
    let allowed = proxy.cluster().topic_operations(&topics).await?;
    match topics.iter().find(|topic| allowed.get(**topic).is_none_or(|it| it & READ == 0)) {
        Some(topic) => {
            Err(Error::new(40301, format!("Not authorized to access topics: [{topic}]")))
        }
        None => Ok(()),
    }
}

impl Instance {
    pub(super) fn new(proxy: &Proxy, group: &str, new: &NewInstance) -> Result<Self, Error> {
        let name = new.format.as_deref().unwrap_or("binary");
        let unknown = || Error::new(42204, format!("Invalid format type: {name}"));
        let format = media::format(name).ok_or_else(unknown)?;
        let offset_reset = match new.offset_reset.as_deref() {
            None | Some("latest") => OffsetReset::Latest,
            Some("earliest") => OffsetReset::Earliest,
            Some("none") => OffsetReset::None,
            Some(other) => {
                let what =
                    format!("invalid auto.offset.reset '{other}'; expected earliest or latest");
                return Err(Error::new(42204, what));
            }
        };
        let timeout = "consumer.request.timeout.ms";
        let patience = number(timeout, new.request_timeout_ms.as_ref(), 1_000)?.max(0);
        let min_bytes = number("fetch.min.bytes", new.fetch_min_bytes.as_ref(), 1)?.max(1);
        let isolation = match new.isolation_level.as_deref() {
            Some("read_uncommitted") => Isolation::ReadUncommitted,
            None | Some("read_committed") => Isolation::ReadCommitted,
            Some(other) => {
                let what = format!(
                    "invalid isolation.level '{other}'; expected read_committed or read_uncommitted"
                );
                return Err(Error::new(42204, what));
            }
        };
        if let Some(name) = new.others.keys().find(|name| !TUNING.contains(&name.as_str())) {
            let what = format!("{name} is not a supported consumer setting; use {SUPPORTED}");
            return Err(Error::new(42204, what));
        }
        let config = ConsumerConfig {
            isolation,
            group_id: Some(Str::copy_from(group)),
            offset_reset,
            // Only what was given out counts, and the consumer does not know of it.
            auto_commit_interval: None,
            fetch_bytes_min: min_bytes.min(POLL_BYTES as i32),
            ..ConsumerConfig::default()
        };
        let commits = new.auto_commit.as_ref().map_or(Ok(true), |value| {
            let what = format!("auto.commit.enable must be true or false, not {value}");
            text(value).to_ascii_lowercase().parse().map_err(|_| Error::new(42204, what))
        })?;
        let now = proxy.cluster().env().now();
        // A fetch that waits holds up everything behind it on its connection.
        let own = proxy.cluster().separate();
        let account = own.env().memory_pool().account(Service::Rest, "consumer");
        Ok(Self {
            consumer: Consumer::new(&own, config),
            creator: proxy.id(),
            format,
            patience: Duration::from_millis(u64::from(patience.unsigned_abs())),
            topics: Topics::None,
            rest: VecDeque::new(),
            buffers: account.reservation(),
            is_caught_up: false,
            given: BTreeMap::new(),
            commit_due: commits.then(|| now + COMMIT_INTERVAL),
        })
    }

    pub(super) fn subscribe(&mut self, topics: Vec<String>) -> Result<(), Error> {
        self.check_free(false)?;
        let names: Vec<Str> = topics.iter().map(|topic| Str::copy_from(topic)).collect();
        self.consumer.subscribe(&names);
        self.read(Topics::Subscribed(topics));
        Ok(())
    }

    pub(super) fn subscribe_to_pattern(&mut self, pattern: &str) -> Result<(), Error> {
        self.check_free(false)?;
        let config = PikeVM::config();
        let compiler =
            regex_automata::nfa::thompson::Config::new().nfa_size_limit(Some(PATTERN_BYTES_MAX));
        let compiled = PikeVM::builder().configure(config).thompson(compiler).build(pattern);
        let invalid = |error| Error::new(42204, format!("topic_pattern {pattern}: {error}"));
        let compiled = compiled.map_err(invalid)?;
        self.consumer.subscribe_matching(move |topic| {
            let mut cache = Cache::new(&compiled);
            let input = Input::new(topic).anchored(Anchored::Yes);
            let mut slots = [None, None];
            compiled.search_slots(&mut cache, &input, &mut slots);
            slots[1].is_some_and(|end| end.get() == topic.len())
        });
        self.read(Topics::Subscribed(vec![pattern.to_owned()]));
        Ok(())
    }

    pub(super) fn assign(&mut self, partitions: Vec<TopicPartition>) -> Result<(), Error> {
        self.check_free(true)?;
        self.consumer.assign(&partitions);
        self.read(Topics::Assigned(partitions));
        Ok(())
    }

    pub(super) fn unsubscribe(&mut self) {
        self.consumer.assign(&[]);
        self.read(Topics::None);
    }

    fn read(&mut self, topics: Topics) {
        self.topics = topics;
        self.rest.clear();
        self.given.clear();
    }

    /// A group assigns partitions, or the client does, but not both.
    fn check_free(&self, to_assign: bool) -> Result<(), Error> {
        let is_taken = match &self.topics {
            Topics::None => false,
            Topics::Subscribed(_) => to_assign,
            Topics::Assigned(_) => !to_assign,
        };
        let what = "Subscription to topics, partitions and pattern are mutually exclusive";
        if is_taken { Err(Error::new(40903, what)) } else { Ok(()) }
    }

    pub(super) fn assignment(&self) -> Vec<TopicPartition> {
        self.consumer.assignment()
    }

    /// The records that are next. They stay so until [`Instance::delivered`] is called.
    pub(super) async fn poll(
        &mut self,
        proxy: &Proxy,
        patience: Option<Duration>,
    ) -> Result<&VecDeque<ConsumedRecord>, Error> {
        let now = proxy.cluster().env().now();
        if self.commit_due.is_some_and(|due| due <= now) {
            self.commit_due = Some(now + COMMIT_INTERVAL);
            if let Err(error) = self.commit().await {
                tracing::warn!("offset commit failed: {}", error.message);
            }
        }
        // With records left, the poll only keeps the consumer in its group.
        let is_paused = !self.rest.is_empty();
        self.consumer.set_paused(is_paused);
        let timeout = if is_paused { Duration::ZERO } else { patience.unwrap_or(self.patience) };
        if !is_paused {
            self.reserve_fetch()?;
        }
        let fetched = self.consumer.poll(timeout).await?;
        // After a rebalance a partition is another member's, or is fetched again.
        let consumer = &self.consumer;
        self.rest.retain(|record| {
            let position = consumer.position(&(record.topic.clone(), record.partition));
            position.is_some_and(|position| position > record.offset)
        });
        self.rest.extend(fetched);
        self.is_caught_up = self.rest.is_empty();
        // A record or a decompressed batch can be larger than a poll.
        let held: usize = self.rest.iter().map(ConsumedRecord::size).sum();
        let granted =
            if self.is_caught_up { POLLS_HELD * POLL_BYTES_MIN } else { self.buffers.bytes() };
        self.buffers.resize_anyway(granted.max(2 * held));
        let own = self.consumer.assignment();
        self.given.retain(|at, _| own.contains(at));
        if proxy.id() != self.creator && !self.rest.is_empty() {
            check_read(proxy, &self.rest).await?;
        }
        Ok(&self.rest)
    }

    /// Sizes the next fetch by what the pool grants. A consumer that has caught up asks for little,
    /// since it mostly waits.
    fn reserve_fetch(&mut self) -> Result<(), Error> {
        // The consumer may never poll again, so large buffers must not keep other work out.
        let missing = (POLLS_HELD * POLL_BYTES).saturating_sub(self.buffers.bytes());
        if !self.is_caught_up && self.buffers.try_grow_spare(missing).is_ok() {
            self.buffers.try_resize(POLLS_HELD * POLL_BYTES)?;
        } else {
            self.buffers.try_resize(POLLS_HELD * POLL_BYTES_MIN)?;
        }
        self.consumer.limit_polls(POLL_RECORDS, self.buffers.bytes() / POLLS_HELD);
        Ok(())
    }

    /// Moves past the first `count` records of the last poll.
    pub(super) fn delivered(&mut self, count: usize) {
        for record in self.rest.drain(..count.min(self.rest.len())) {
            self.given.insert((record.topic, record.partition), record.offset + 1);
        }
    }

    /// Commits everything that was given out.
    pub(super) async fn commit(&mut self) -> Result<(), Error> {
        if self.given.is_empty() {
            return Ok(());
        }
        let given = self.given.clone();
        self.commit_offsets(&given, BTreeMap::new()).await
    }

    pub(super) async fn commit_offsets(
        &mut self,
        offsets: &BTreeMap<TopicPartition, i64>,
        metadata: BTreeMap<TopicPartition, Str>,
    ) -> Result<(), Error> {
        Ok(self.consumer.commit_with_metadata(offsets, metadata).await?)
    }

    pub(super) fn seek(&mut self, at: &TopicPartition, offset: i64) -> Result<(), Error> {
        if !self.consumer.assignment().contains(at) {
            let what = format!("No current assignment for partition {}-{}", at.0, at.1);
            return Err(Error::new(40903, what));
        }
        if offset < 0 {
            return Err(Error::bad_request("an offset must not be negative"));
        }
        self.consumer.seek(at, offset);
        self.rest.retain(|record| (&record.topic, record.partition) != (&at.0, at.1));
        self.given.insert(at.clone(), offset);
        Ok(())
    }

    pub(super) async fn close(mut self) {
        if self.commit_due.is_some()
            && let Err(error) = self.commit().await
        {
            tracing::warn!("offset commit failed: {}", error.message);
        }
        if let Err(error) = self.consumer.close().await {
            tracing::debug!("failed to leave the consumer group: {error}");
        }
    }
}
