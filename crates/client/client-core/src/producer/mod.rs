//! Sends records: groups them into batches by partition, compresses them, and retries in order.

mod claim;
mod config;
mod identity;
mod in_flight;
mod outbox;
mod partition_queue;
mod partitioner;
mod queues;
mod record;
mod sequence;
mod stats;
mod topics;
mod transaction;
mod transaction_offsets;
mod writer;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use records::{Header, layout};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use wire::Str;

pub use claim::Claim;
pub use config::{Acks, ProducerConfig};
pub use partitioner::{HashedKeys, Partitioner, partition_of_key};
pub use record::{Delivered, Delivery, ProducerRecord};
pub use stats::ProducerStats;
pub use writer::TopicWriter;

use crate::BoxFuture;
use crate::cluster::Cluster;
use crate::connection::within;
use crate::error::Error;
use crate::lease::Lease;
use identity::Identities;
use outbox::Outbox;
use partition_queue::{Memory, PartitionQueue, RECORD_OVERHEAD_MAX};
use partitioner::Sticky;
use queues::Queues;
use stats::Stats;
use topics::{Topic, Topics};
use transaction::Transaction;

/// The time between two warnings about a topic that a call waits for.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The data that all queues of a producer share.
struct Shared {
    cluster: Cluster,
    config: ProducerConfig,
    topics: Topics,
    identities: Identities,
    transaction: Option<Transaction>,
    lease: Option<Arc<Lease>>,
    stats: Stats,
    queues: Queues,
    outbox: Outbox,
    sticky: Mutex<Sticky>,
    /// The number of batches without a result.
    unsettled: AtomicUsize,
    /// The memory of the batches of writers, in bytes.
    written: AtomicUsize,
    /// Notified when a batch gets its result.
    settled: Notify,
    /// Why the first batch failed permanently.
    failure: Mutex<Option<Error>>,
    /// Why a batch was last retried.
    retried: Mutex<Option<Error>>,
}

impl Shared {
    /// Counts a batch as delivered or failed, and frees its memory.
    fn settled(&self, memory: Memory) {
        self.written.fetch_sub(memory.written, Ordering::AcqRel);
        drop(memory);
        self.unsettled.fetch_sub(1, Ordering::AcqRel);
        self.settled.notify_waiters();
    }

    /// Whether the next batch is part of a transaction.
    fn is_in_transaction(&self) -> bool {
        self.transaction.as_ref().is_some_and(|transaction| !transaction.is_bypassed())
    }

    fn failure(&self) -> MutexGuard<'_, Option<Error>> {
        self.failure.lock()
    }

    fn retried(&self) -> MutexGuard<'_, Option<Error>> {
        self.retried.lock()
    }

    fn check_size(&self, size: usize) -> Result<(), Error> {
        let size = size + layout::BATCH_OVERHEAD;
        let bounds = [
            ("max.request.size", self.config.request_size_max),
            ("buffer.memory", self.config.buffer_memory),
        ];
        match bounds.into_iter().find(|(_, allowed)| size > *allowed) {
            Some((setting, allowed)) => Err(Error::RecordTooLarge { size, allowed, setting }),
            None => Ok(()),
        }
    }

    fn partition(
        &self,
        topic: &Topic,
        (partition, key): (Option<i32>, Option<&[u8]>),
        size: usize,
    ) -> Result<i32, Error> {
        let count = topic.leaders.len();
        match (partition, self.config.hashed_keys.select(key)) {
            (Some(partition), _) if partition < 0 || partition as usize >= count => {
                Err(Error::NoSuchPartition { topic: topic.name.to_string(), partition })
            }
            (Some(partition), _) => Ok(partition),
            (None, Some(_)) if count == 1 => Ok(0),
            (None, Some(key)) => Ok(self.config.partitioner.partition_for_key(key, count) as i32),
            (None, None) => {
                let random = self.cluster.env().random();
                let mut sticky = self.sticky.lock();
                Ok(sticky.choose(topic, (size, self.config.batch_size), random))
            }
        }
    }
}

/// A producer. The records of a partition are stored in the order of the [`Producer::send`] calls.
pub struct Producer {
    shared: Arc<Shared>,
    memory: Arc<Semaphore>,
}

impl Producer {
    /// Creates a producer. It does not contact the cluster yet.
    pub fn new(cluster: &Cluster, config: ProducerConfig) -> Self {
        Self::with_lease(cluster, config, None)
    }

    pub(crate) fn with_lease(
        cluster: &Cluster,
        config: ProducerConfig,
        lease: Option<Lease>,
    ) -> Self {
        let transaction = config.transactional_id.clone().map(Transaction::new);
        Self::with_transaction(cluster, config, transaction, lease)
    }

    fn with_transaction(
        cluster: &Cluster,
        config: ProducerConfig,
        transaction: Option<Transaction>,
        lease: Option<Lease>,
    ) -> Self {
        let memory = config.buffer_memory.min(u32::MAX as usize).min(Semaphore::MAX_PERMITS);
        let idempotent = (config.idempotent || transaction.is_some()) && config.acks == Acks::All;
        let most = if idempotent { config::IN_FLIGHT_MAX } else { usize::MAX };
        let in_flight_max = config.in_flight_max.clamp(1, most);
        let shared = Shared {
            cluster: cluster.clone(),
            topics: Topics::new(config.may_create_topics),
            config: ProducerConfig { idempotent, in_flight_max, buffer_memory: memory, ..config },
            identities: Identities::default(),
            transaction,
            lease: lease.map(Arc::new),
            stats: Stats::default(),
            unsettled: AtomicUsize::new(0),
            settled: Notify::new(),
            queues: Queues::default(),
            outbox: Outbox::default(),
            sticky: Mutex::default(),
            written: AtomicUsize::new(0),
            failure: Mutex::default(),
            retried: Mutex::default(),
        };
        Self { shared: Arc::new(shared), memory: Arc::new(Semaphore::new(memory)) }
    }

    /// Adds a record to its batch. Waits for metadata and memory for at most `max.block.ms`. The
    /// [`Delivery`] returns the result.
    ///
    /// # Errors
    /// The record is too large, its topic or partition does not exist, or the buffer stays full.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, Error> {
        let size = size_of(record.key.as_deref(), record.value.as_deref(), &record.headers);
        self.shared.check_size(size)?;
        let config = &self.shared.config;
        let env = self.shared.cluster.env();
        let now = env.now();
        let known = self.shared.topics.known(&record.topic, config.metadata_age_max, now);
        let lacks =
            |topic: &Topic| record.partition.is_some_and(|it| it >= topic.leaders.len() as i32);
        let topic = match known {
            Some(topic) if !lacks(&topic) => topic,
            Some(_) => Box::pin(self.grown(&record.topic)).await?,
            None => Box::pin(self.topic(&record.topic, config.metadata_age_max)).await?,
        };
        let memory = match Arc::clone(&self.memory).try_acquire_many_owned(size as u32) {
            Ok(memory) => memory,
            Err(_) => {
                let waited = env.now().duration_since(now);
                Box::pin(self.room(size, config.block_max.saturating_sub(waited))).await?
            }
        };
        let partition =
            self.shared.partition(&topic, (record.partition, record.key.as_deref()), size)?;
        let queue = Queues::open(&self.shared, &topic.name, partition);
        let timestamp = record.timestamp.unwrap_or_else(|| env.clock().wall_ms());
        let ProducerRecord { key, value, headers, .. } = record;
        Ok(queue.push(&self.shared, size, memory, |batch| {
            batch.push_parts(timestamp, key.as_deref(), value.as_deref(), &headers);
        }))
    }

    /// Does what a [`send`](Self::send) of each key and value would, but looks the topic up and waits
    /// for memory only once.
    ///
    /// # Errors
    /// As `send`, or all of them together exceed `buffer.memory`. None is sent then.
    pub async fn send_all(
        &self,
        topic: &Str,
        timestamp: Option<i64>,
        headers: &[Header],
        records: &[[&[u8]; 2]],
    ) -> Result<Vec<Delivery>, Error> {
        let shared = &self.shared;
        let config = &shared.config;
        let topic = Box::pin(self.topic(topic, config.metadata_age_max)).await?;
        let mut places = Vec::with_capacity(records.len());
        let mut total = 0;
        for &[key, value] in records {
            let size = size_of(Some(key), Some(value), headers);
            shared.check_size(size)?;
            places.push((size, shared.partition(&topic, (None, Some(key)), size)?));
            total += size;
        }
        if total > config.buffer_memory {
            let allowed = config.buffer_memory;
            return Err(Error::RecordTooLarge { size: total, allowed, setting: "buffer.memory" });
        }
        let mut memory = Box::pin(self.room(total, config.block_max)).await?;
        let timestamp = timestamp.unwrap_or_else(|| shared.cluster.env().clock().wall_ms());
        let mut deliveries = Vec::with_capacity(records.len());
        let mut last: Option<Arc<PartitionQueue>> = None;
        for (&[key, value], (size, partition)) in records.iter().zip(places) {
            last.take_if(|queue| queue.partition != partition);
            let queue = last.get_or_insert_with(|| Queues::open(shared, &topic.name, partition));
            let permit = memory.split(size).ok_or(Error::Closed)?;
            deliveries.push(queue.push(shared, size, permit, |batch| {
                batch.push_parts(timestamp, Some(key), Some(value), headers);
            }));
        }
        Ok(deliveries)
    }

    async fn room(&self, size: usize, timeout: Duration) -> Result<OwnedSemaphorePermit, Error> {
        let asked = Arc::clone(&self.memory).acquire_many_owned(size as u32);
        match within(self.shared.cluster.env(), timeout, asked).await {
            Some(Ok(permit)) => Ok(permit),
            Some(Err(_)) => Err(Error::Closed),
            None => Err(Error::NoRoom {
                size,
                timeout_ms: self.shared.config.block_max.as_millis() as u64,
            }),
        }
    }

    /// Looks up a topic again, which may have got partitions a moment ago.
    async fn grown(&self, name: &Str) -> Result<Arc<Topic>, Error> {
        const RECENT: Duration = Duration::from_secs(1);
        let Shared { cluster, config, topics, .. } = &*self.shared;
        if topics.known(name, RECENT, cluster.env().now()).is_none() {
            cluster.env().sleep(config.retry_backoff).await;
        }
        self.topic(name, RECENT).await
    }

    async fn topic(&self, name: &Str, age_max: Duration) -> Result<Arc<Topic>, Error> {
        let Shared { cluster, config, topics, .. } = &*self.shared;
        let env = cluster.env();
        let (deadline, mut warning_due) = (env.now() + config.block_max, env.now());
        loop {
            let timeout = deadline.saturating_duration_since(env.now());
            let asked = topics.get(cluster, name, age_max);
            let missing = || Error::NotInMetadata {
                topic: name.to_string(),
                timeout_ms: config.block_max.as_millis() as u64,
            };
            match within(env, timeout, asked).await {
                None => return Err(missing()),
                Some(Err(error)) if error.may_pass() => {
                    if env.now() + config.retry_backoff >= deadline {
                        return Err(missing());
                    }
                    if env.now() >= warning_due {
                        warning_due = env.now() + WARNING_INTERVAL;
                        tracing::warn!("metadata of topic {name} is not available yet: {error}");
                    }
                    env.sleep(config.retry_backoff).await;
                }
                Some(result) => return result,
            }
        }
    }

    /// Sends all records without lingering. Waits until all of them have a result, including those
    /// that are sent in the meantime.
    pub async fn flush(&self) {
        loop {
            let mut settled = pin!(self.shared.settled.notified());
            settled.as_mut().enable();
            self.shared.queues.hurry();
            if self.shared.unsettled.load(Ordering::Acquire) == 0 {
                return;
            }
            settled.await;
        }
    }

    /// Returns the statistics so far.
    pub fn stats(&self) -> ProducerStats {
        self.shared.stats.now()
    }

    /// Does the same as [`flush`](Self::flush), and then ends the producer.
    pub fn close(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.flush().await;
        })
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.shared.queues.close();
    }
}

/// Returns the size of a zigzag number with seven bits per byte. Lengths double because of the sign
/// bit.
fn varint_size(value: usize) -> usize {
    (usize::BITS - (value << 1 | 1).leading_zeros()).div_ceil(7) as usize
}

/// Returns the maximum size of a record in a batch.
fn size_of(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> usize {
    let part = |bytes: Option<&[u8]>| match bytes {
        Some(bytes) => varint_size(bytes.len()) + bytes.len(),
        None => 1,
    };
    let header = |header: &Header| part(Some(&header.key)) + part(header.value.as_deref());
    let of_headers: usize = headers.iter().map(header).sum();
    RECORD_OVERHEAD_MAX + part(key) + part(value) + varint_size(headers.len()) + of_headers
}
