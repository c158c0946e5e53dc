//! The producer of a stream thread, with its transaction.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{Header, Producer, ProducerConfig, Str, TopicPartition};
use env::Instant;
use streams_core::{BoxError, Collector, DeferredPartitioner, OutputRecord, Partitioning};

use super::output_topics::{self, OutputTopic, Writer};
use super::overruns::Overruns;
use crate::StreamsError;
use crate::config::is_legal_name;
use crate::error::{Fault, kafka};
use crate::group;
use crate::instance::Instance;
use crate::supervisor::Session;
use crate::watermark::stamp::Stamper;

/// How often a thread that waits for acknowledgements looks for the reason.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// It warns at every such check.
const STALL_WARNING_CHECKS: u32 = 10;

pub(crate) struct Output {
    instance: Arc<Instance>,
    thread: usize,
    pub(super) producer: Producer,
    writers: BTreeMap<Arc<str>, Writer>,
    /// Read again only when a timestamp seems too far ahead.
    wall_ms: i64,
    /// When the writers learn about added partitions and changed limits.
    refresh_due: Instant,
    /// Records for topics that have no writer yet, such as those that are chosen per record.
    deferred: Vec<Deferred>,
    /// The first record that could not be written, and that no handler may skip.
    failure: Option<Fault>,
    /// Records since the metrics were last updated, without changelogs.
    pub(super) produced: u64,
}

struct Deferred {
    topic: Arc<str>,
    partition: Option<i32>,
    hashed: Option<Vec<u8>>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    timestamp: i64,
    headers: streams_core::Headers,
    partitioner: Option<DeferredPartitioner>,
}

impl Output {
    /// Under exactly-once this fences the thread's previous producer, and aborts its transaction.
    pub(super) async fn open(
        session: &Session,
        member: &group::Member,
        thread: usize,
        overruns: Overruns,
    ) -> Result<Self, Fault> {
        let instance = Arc::clone(&session.instance);
        let transactional_id = instance
            .is_transactional()
            .then(|| group::transactional_id(instance.id(), &session.process_id, thread));
        let mut config = ProducerConfig { transactional_id, ..instance.config.producer() };
        config.transaction_timeout = overruns.timeout(config.transaction_timeout);
        let refresh_due = instance.env().now() + config.metadata_age_max;
        let producer = member.producer(&instance.cluster, config);
        if instance.is_transactional() {
            producer.init_transactions().await?;
            producer.begin_transaction()?;
        }
        let (writers, deferred) = (BTreeMap::new(), Vec::new());
        Ok(Self {
            instance,
            thread,
            producer,
            writers,
            wall_ms: 0,
            refresh_due,
            deferred,
            failure: None,
            produced: 0,
        })
    }

    /// Gets the writer of a topic of the topology, if it is missing.
    pub(super) async fn add_topic(&mut self, topic: &Arc<str>) -> Result<(), Fault> {
        Ok(self.try_add_topic(topic).await??)
    }

    /// The inner error says why the topic cannot be written.
    async fn try_add_topic(&mut self, topic: &Arc<str>) -> Result<Result<(), StreamsError>, Fault> {
        if !self.writers.contains_key(topic) {
            if let Err(error) = output_topics::find(&self.instance, self.thread, topic).await? {
                return Ok(Err(error));
            }
            let writer = match output_topics::writer(&self.instance, &self.producer, topic).await {
                // It was there a moment ago, so no broker may answer.
                Err(error @ client_core::Error::NotInMetadata { .. }) => {
                    return Err(Fault::Transient(kafka(&error)));
                }
                other => other?,
            };
            self.writers.insert(Arc::clone(topic), writer);
        }
        Ok(Ok(()))
    }

    /// Gets the writers for the records that have caused a rollback; see [`OutputTopic::Failed`].
    pub(super) async fn add_failed_topics(&mut self) -> Result<(), Fault> {
        let outputs = self.instance.outputs.lock().clone();
        for (topic, known) in outputs {
            if matches!(known, OutputTopic::Failed(None))
                && let Err(error) = self.try_add_topic(&topic).await?
            {
                self.instance.outputs.lock().insert(topic, OutputTopic::Failed(Some(error)));
            }
        }
        Ok(())
    }

    #[cold]
    fn defer(
        &mut self,
        record: &OutputRecord<'_>,
        partitioner: Option<DeferredPartitioner>,
    ) -> Result<(), BoxError> {
        let topic = &**record.topic;
        if !is_legal_name(topic) {
            return Err(format!("{topic:?} is not a valid topic name").into());
        }
        if let Some(OutputTopic::Failed(Some(error))) = self.instance.outputs.lock().get(topic) {
            return Err(error.clone().into());
        }
        self.deferred.push(Deferred::of(record, partitioner));
        Ok(())
    }

    fn write(&mut self, record: &OutputRecord<'_>, stamp: Option<&Header>) -> Result<(), BoxError> {
        let Some(writer) = self.writers.get(record.topic) else { return self.defer(record, None) };
        let (timestamp, Writer { records: writer, ahead_max_ms, .. }) = (record.timestamp, writer);
        if timestamp.saturating_sub(self.wall_ms) > *ahead_max_ms {
            self.wall_ms = self.instance.env().clock().wall_ms();
            if timestamp.saturating_sub(self.wall_ms) > *ahead_max_ms {
                let limit = "message.timestamp.after.max.ms";
                return Err(format!("the timestamp {timestamp} is too far ahead ({limit})").into());
            }
        }
        let partition = match record.partition {
            Partitioning::Exact(partition) => Some(partition),
            Partitioning::Hash(key) => {
                Some(client_core::partition_of_key(key, writer.partition_count()))
            }
            Partitioning::Any => None,
        };
        let header = |header: &streams_core::Header| Header {
            key: Bytes::copy_from_slice(header.key.as_bytes()),
            value: header.value.clone(),
        };
        let headers = match stamp {
            Some(stamp) if record.headers.is_empty() => std::slice::from_ref(stamp),
            None if record.headers.is_empty() => &[],
            _ => &Vec::from_iter(record.headers.iter().map(header).chain(stamp.cloned()))[..],
        };
        writer.write(partition, timestamp, record.key, record.value, headers)?;
        self.produced += u64::from(record.changelog_of.is_none());
        Ok(())
    }

    fn write_deferred(&mut self, mut deferred: Deferred) -> Result<(), BoxError> {
        let count = self.writers.get(&deferred.topic).map(|it| it.records.partition_count());
        if let Some((partitioner, count)) = deferred.partitioner.take().zip(count) {
            deferred.partition = partitioner(count as i32)?;
        }
        self.write(&deferred.record(), None)
    }

    /// Hands all records to the producer, and waits while its buffer is full.
    pub(super) async fn ready(&mut self) -> Result<(), Fault> {
        for deferred in std::mem::take(&mut self.deferred) {
            let topic = Arc::clone(&deferred.topic);
            let (error, of_topic) = match Box::pin(self.try_add_topic(&topic)).await? {
                Err(error) => (error.clone(), Some(error)),
                Ok(()) => match self.write_deferred(deferred) {
                    Err(error) => (unwritable(&topic, &error), None),
                    Ok(()) => continue,
                },
            };
            self.instance.outputs.lock().insert(topic, OutputTopic::Failed(of_topic));
            return Err(Fault::Transient(error));
        }
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        if self.instance.env().now() >= self.refresh_due {
            Box::pin(self.refresh()).await;
        }
        self.watching(self.producer.ready()).await
    }

    /// Waits until all records are acknowledged.
    pub(super) async fn flush(&mut self) -> Result<(), Fault> {
        self.ready().await?;
        self.watching(self.producer.flush_checked()).await
    }

    /// Waits for the producer, tells why that takes long, and gives up on a topic that is gone.
    async fn watching(
        &self,
        delivery: impl Future<Output = Result<(), client_core::Error>>,
    ) -> Result<(), Fault> {
        let mut stalls = 0;
        let result = tokio::select! {
            biased;
            result = delivery => result.map_err(Fault::from),
            error = self.deleted_topic(&mut stalls) => Err(Fault::Transient(error)),
        };
        if stalls > 0 {
            self.instance.lifecycle.set_transient_error(self.thread, None);
        }
        result
    }

    async fn deleted_topic(&self, stalls: &mut u32) -> StreamsError {
        let instance = &self.instance;
        loop {
            instance.env().sleep(STALL_CHECK_INTERVAL).await;
            let Some(error) = self.producer.take_retry_error() else { continue };
            *stalls += 1;
            if stalls.is_multiple_of(STALL_WARNING_CHECKS) {
                tracing::warn!("application {} waits for acknowledgements: {error}", instance.id());
            }
            instance.lifecycle.set_transient_error(self.thread, Some(kafka(&error)));
            let topics = self.writers.keys().map(|topic| Str::copy_from(topic)).collect();
            for (topic, count) in Box::pin(output_topics::partition_counts(instance, topics)).await
            {
                if self.writers.get(&topic).is_some_and(|own| count < own.records.partition_count())
                {
                    return StreamsError::MissingTopic(format!("the topic {topic} was deleted"));
                }
            }
        }
    }

    /// Renews the writers of the topics that exist, and gives those that had failed another try.
    async fn refresh(&mut self) {
        let instance = Arc::clone(&self.instance);
        self.refresh_due = instance.env().now() + instance.config.producer().metadata_age_max;
        let topics = instance.outputs.lock().keys().map(|topic| Str::copy_from(topic)).collect();
        let counts = output_topics::partition_counts(&instance, topics).await;
        for (topic, _) in counts.into_iter().filter(|(_, count)| *count > 0) {
            if let Some(OutputTopic::Failed(error)) = instance.outputs.lock().get_mut(&topic) {
                *error = None;
            }
            if let Some(writer) = self.writers.get_mut(&topic)
                && let Ok(fresh) = output_topics::writer(&instance, &self.producer, &topic).await
            {
                *writer = fresh;
            }
        }
    }

    /// Returns the offset of the last acknowledged record.
    pub(crate) fn last_offset(&self, (topic, partition): &TopicPartition) -> Option<i64> {
        self.writers.get(&**topic)?.records.last_offset(*partition)
    }
}

fn unwritable(topic: &str, error: &BoxError) -> StreamsError {
    StreamsError::Kafka(format!("cannot write to {topic}: {error}"))
}

impl Deferred {
    fn of(record: &OutputRecord<'_>, partitioner: Option<DeferredPartitioner>) -> Self {
        let (partition, hashed) = match record.partition {
            Partitioning::Exact(partition) => (Some(partition), None),
            Partitioning::Hash(key) => (None, Some(key.to_vec())),
            Partitioning::Any => (None, None),
        };
        Self {
            topic: Arc::clone(record.topic),
            partition,
            hashed,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            timestamp: record.timestamp,
            headers: record.headers.clone(),
            partitioner,
        }
    }

    fn record(&self) -> OutputRecord<'_> {
        let hashed = self.hashed.as_deref().map_or(Partitioning::Any, Partitioning::Hash);
        OutputRecord {
            topic: &self.topic,
            partition: self.partition.map_or(hashed, Partitioning::Exact),
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            timestamp: self.timestamp,
            headers: &self.headers,
            changelog_of: None,
        }
    }
}

/// The output as one task uses it.
pub(crate) struct TaskOutput<'a> {
    output: &'a mut Output,
    has_logged: &'a mut [bool],
    stamper: &'a mut Stamper,
}

impl<'a> TaskOutput<'a> {
    pub(crate) fn new(
        output: &'a mut Output,
        has_logged: &'a mut [bool],
        stamper: &'a mut Stamper,
    ) -> Self {
        Self { output, has_logged, stamper }
    }
}

impl Collector for TaskOutput<'_> {
    fn send(&mut self, record: OutputRecord<'_>) -> Result<(), BoxError> {
        let Some(store) = record.changelog_of else {
            return self.output.write(&record, self.stamper.stamp(record.topic, record.timestamp));
        };
        if self.output.instance.has_group() {
            self.has_logged[store] = true;
            if let Err(error) = self.output.write(&record, None) {
                self.output.failure.get_or_insert_with(|| unwritable(record.topic, &error).into());
            }
        }
        Ok(())
    }

    fn partition_count(&self, topic: &str) -> Option<i32> {
        Some(self.output.writers.get(topic)?.records.partition_count() as i32)
    }

    fn limits(&self, topic: &str) -> Option<(usize, i64)> {
        self.output.writers.get(topic).map(|writer| (writer.bytes_max, writer.ahead_max_ms))
    }

    fn defer(
        &mut self,
        record: OutputRecord<'_>,
        partitioner: DeferredPartitioner,
    ) -> Result<(), BoxError> {
        self.output.defer(&record, Some(partitioner))
    }
}
