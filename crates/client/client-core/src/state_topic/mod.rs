//! A topic that stores a service's state, which the service rebuilds by replaying it.
//!
//! Kafka Connect, Schema Registry and the console keep their state this way. They own the format
//! of the records; creating, appending, replaying and following are here.

mod follower;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str};

use crate::{
    Admin, CallFuture, Cluster, ConsumedRecord, Consumer, ConsumerConfig, Error, Isolation,
    NewTopic, OffsetReset, Producer, ProducerConfig, ProducerRecord,
};
pub use follower::{Follow, Follower};

/// How long one poll of a replay waits.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// An offset for each partition.
pub type Offsets = BTreeMap<i32, i64>;

/// A topic with state. The methods that name no partition are for topics that have only one.
#[derive(Clone, Debug)]
pub struct StateTopic {
    cluster: Cluster,
    name: Str,
}

impl StateTopic {
    pub fn new(cluster: &Cluster, name: Str) -> Self {
        Self { cluster: cluster.clone(), name }
    }

    pub fn name(&self) -> &Str {
        &self.name
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns whether the topic exists. The request is not retried.
    ///
    /// # Errors
    /// The cluster is unavailable.
    pub async fn exists(&self) -> Result<bool, Error> {
        let metadata = self.cluster.metadata(Some(std::slice::from_ref(&self.name))).await?;
        Ok(metadata.topics.iter().any(|topic| topic.error_code == 0))
    }

    /// Returns whether the topic is encrypted and its leader cannot read it, as after its key was erased.
    pub async fn has_lost_key(&self) -> bool {
        let ends = self.end_offsets(vec![0], false).await;
        let (admin, names) = (Admin::new(&self.cluster), std::slice::from_ref(&self.name));
        matches!(ends, Err(Error::Refused { code: ErrorCode::KafkaStorageError, .. }))
            && matches!(admin.encryption_of(names).await, Ok(Some(_)))
    }

    /// Limits a replication factor to the number of brokers. Those that are down count, since the
    /// topic outlives the outage.
    ///
    /// # Errors
    /// The cluster is unavailable.
    pub fn replication_factor(&self, wanted: i16) -> CallFuture<'_, i16> {
        Box::pin(async move {
            let (cluster, admin) = (&self.cluster, Admin::new(&self.cluster));
            let brokers = match cluster.retrying(|| admin.describe_cluster(true)).await {
                Ok(described) => described.brokers.len(),
                // Before Apache Kafka 4.0, a cluster does not list its fenced brokers.
                Err(Error::Unsupported(_) | Error::Encode(_)) => {
                    cluster.metadata(Some(&[])).await?.brokers.len()
                }
                Err(error) => return Err(error),
            };
            Ok(wanted.min(brokers.try_into().unwrap_or(i16::MAX)).max(1))
        })
    }

    /// Creates the topic with the partitions and configs of `spec`, whose name is ignored. Returns
    /// false if it exists already.
    ///
    /// # Errors
    /// The topic cannot be created.
    pub fn create(&self, spec: NewTopic) -> CallFuture<'_, bool> {
        Box::pin(async move {
            let topic = NewTopic { name: self.name.clone(), ..spec };
            let admin = Admin::new(&self.cluster);
            let created = match admin.create_topics(vec![topic.clone()]).await {
                // A second attempt does no harm, since the topic may exist.
                Err(error) if error.is_in_doubt() => admin.create_topics(vec![topic]).await,
                created => created,
            };
            match created?.pop() {
                Some((_, Ok(_))) => Ok(true),
                Some((_, Err(Error::Refused { code: ErrorCode::TopicAlreadyExists, .. })))
                | None => Ok(false),
                Some((_, Err(error))) => Err(error),
            }
        })
    }

    /// Creates a compacted topic with one partition, unless the topic exists. In a smaller cluster
    /// the replication factor is the number of brokers. Returns whether it was created.
    ///
    /// # Errors
    /// The topic cannot be created.
    pub fn ensure_compacted(&self, replication_factor: i16) -> CallFuture<'_, bool> {
        Box::pin(async move {
            if self.cluster.retrying(|| self.exists()).await? {
                return Ok(false);
            }
            let spec = NewTopic {
                partitions: Some(1),
                replication_factor: Some(self.replication_factor(replication_factor).await?),
                configs: vec![(Str::from_static("cleanup.policy"), Str::from_static("compact"))],
                ..NewTopic::default()
            };
            self.create(spec).await
        })
    }

    /// Appends one record with a producer of its own, and returns its offset once it is
    /// acknowledged. For rare writes.
    ///
    /// # Errors
    /// It was not acknowledged within `timeout`.
    pub fn append(
        &self,
        key: Bytes,
        value: Option<Bytes>,
        timeout: Duration,
    ) -> CallFuture<'_, Option<i64>> {
        Box::pin(async move {
            let config = ProducerConfig {
                linger: Duration::ZERO,
                block_max: timeout,
                delivery_timeout: timeout,
                ..ProducerConfig::default()
            };
            let (topic, partition, key) = (self.name.clone(), Some(0), Some(key));
            let record = ProducerRecord { topic, partition, key, value, ..Default::default() };
            let producer = Producer::new(&self.cluster, config);
            let delivered = producer.send(record).await?.settled().await;
            Ok(delivered.map_err(std::sync::Arc::unwrap_or_clone)?.offset)
        })
    }

    /// Returns the high watermarks of partitions, or with `read_committed` their last stable
    /// offsets.
    ///
    /// # Errors
    /// The topic does not exist, or a leader is unavailable.
    pub fn end_offsets(
        &self,
        partitions: Vec<i32>,
        read_committed: bool,
    ) -> CallFuture<'_, Offsets> {
        Box::pin(async move {
            let latest = partitions.into_iter().map(|index| ((self.name.clone(), index), LATEST));
            let latest = latest.collect();
            let ends = Admin::new(&self.cluster).list_offsets(latest, read_committed).await?;
            ends.into_iter().map(|((_, index), end)| Ok((index, end?.offset))).collect()
        })
    }

    /// Returns a reader at the start of the topic.
    pub fn replay(&self) -> Replay {
        self.replay_with(ConsumerConfig::default())
    }

    /// As [`StateTopic::replay`], without the records of open and aborted transactions.
    pub fn replay_committed(&self) -> Replay {
        let isolation = Isolation::ReadCommitted;
        self.replay_with(ConsumerConfig { isolation, ..ConsumerConfig::default() })
    }

    fn replay_with(&self, config: ConsumerConfig) -> Replay {
        let consumer = self.consumer(&self.cluster, &[0], config);
        Replay { consumer, partition: (self.name.clone(), 0) }
    }

    fn consumer(&self, cluster: &Cluster, partitions: &[i32], config: ConsumerConfig) -> Consumer {
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            auto_commit_interval: None,
            may_create_topics: false,
            // Services wait for their own writes, which a follower returns later.
            rack: Some(Str::new()),
            ..config
        };
        let mut consumer = Consumer::new(cluster, config);
        let partitions: Vec<_> = partitions.iter().map(|it| (self.name.clone(), *it)).collect();
        consumer.assign(&partitions);
        consumer
    }
}

/// Reads a topic with one partition on demand, up to a given offset.
pub struct Replay {
    consumer: Consumer,
    partition: (Str, i32),
}

impl Replay {
    /// The offset of the next record.
    pub fn position(&self) -> i64 {
        self.consumer.position(&self.partition).unwrap_or_default()
    }

    /// Seeks to an offset.
    pub fn seek(&mut self, offset: i64) {
        self.consumer.seek(&self.partition, offset);
    }

    /// Returns the next records, which may be none or go beyond `end`; `None` once every record
    /// below `end` was returned.
    ///
    /// # Errors
    /// The topic cannot be read.
    pub async fn next(&mut self, end: i64) -> Result<Option<Vec<ConsumedRecord>>, Error> {
        if self.position() >= end {
            return Ok(None);
        }
        self.consumer.poll_progress(POLL_TIMEOUT).await.map(Some)
    }
}
