//! The synchronous interface of a producer, for callers that write many records and wait for all of
//! them together.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use records::{Compression, Header, layout};
use wire::Str;

use super::partition_queue::{PartitionQueue, Pending, RECORD_OVERHEAD_MAX};
use super::queues::Queues;
use super::topics::Topic;
use super::{Delivery, Producer, Shared, size_of, varint_size};
use crate::CallFuture;
use crate::error::Error;

/// Adds records to the batches of one topic, without waiting and without a result for each record.
/// [`Producer::ready`] bounds the memory, and [`Producer::flush_checked`] reports failures.
pub struct TopicWriter {
    shared: Arc<Shared>,
    topic: Arc<Topic>,
    queues: Vec<OnceLock<Arc<PartitionQueue>>>,
    message_bytes_max: usize,
}

impl TopicWriter {
    /// Returns the number of partitions at the time when the writer was created.
    pub fn partition_count(&self) -> usize {
        self.queues.len()
    }

    /// Sets the topic's `max.message.bytes`. If the producer does not compress, no batch then needs
    /// to be split, and [`write`](Self::write) rejects what the broker would.
    #[must_use]
    pub fn with_message_bytes_max(self, message_bytes_max: usize) -> Self {
        match self.shared.config.codec.compression {
            Compression::None => Self { message_bytes_max, ..self },
            _ => self,
        }
    }

    fn check_size(&self, size: usize) -> Result<(), Error> {
        self.shared.check_size(size)?;
        // Alone in its batch, a record has one byte each for attributes, timestamp and offset.
        let body = size - RECORD_OVERHEAD_MAX + 3;
        let (size, allowed) =
            (layout::BATCH_OVERHEAD + varint_size(body) + body, self.message_bytes_max);
        if size > allowed {
            return Err(Error::RecordTooLarge { size, allowed, setting: "max.message.bytes" });
        }
        Ok(())
    }

    /// Adds a record. Without a partition, the key chooses one, or the producer if there is no key.
    ///
    /// # Errors
    /// The record is too large, the partition does not exist, or the producer was dropped.
    pub fn write(
        &self,
        partition: Option<i32>,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header],
    ) -> Result<(), Error> {
        let push = |batch: &mut Pending| batch.builder.push_parts(timestamp, key, value, headers);
        self.add(partition, key, size_of(key, value, headers), push)
    }

    /// Does the same as [`write`](Self::write), for a caller that needs each record's result. It can
    /// bound the memory by the number of results that it has not waited for.
    ///
    /// # Errors
    /// As for [`write`](Self::write).
    pub fn send(
        &self,
        partition: Option<i32>,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<Delivery, Error> {
        self.add(partition, key, size_of(key, value, &[]), |batch| {
            let at = batch.builder.record_count();
            batch.builder.push_parts(timestamp, key, value, &[]);
            Delivery { result: Arc::clone(&batch.result.result), at }
        })
    }

    fn add<T>(
        &self,
        partition: Option<i32>,
        key: Option<&[u8]>,
        size: usize,
        push: impl FnOnce(&mut Pending) -> T,
    ) -> Result<T, Error> {
        let shared = &self.shared;
        if shared.queues.is_closed() {
            return Err(Error::Closed);
        }
        self.check_size(size)?;
        let partition = shared.partition(&self.topic, (partition, key), size)?;
        let queue = self.queues[partition as usize].get_or_init(|| {
            let queue = Queues::open(shared, &self.topic.name, partition);
            queue.limit_batches(self.message_bytes_max);
            queue
        });
        Ok(queue.write(shared, size, push))
    }

    /// Returns the offset of the last record that the partition's leader has acknowledged to this
    /// producer.
    pub fn last_offset(&self, partition: i32) -> Option<i64> {
        self.shared.queues.get(&self.topic.name, partition)?.last_offset()
    }
}

impl Producer {
    /// Returns a writer for a topic. Waits for its metadata for at most `max.block.ms`.
    ///
    /// # Errors
    /// The topic does not exist or cannot be described.
    pub fn writer<'a>(&'a self, topic: &'a Str) -> CallFuture<'a, TopicWriter> {
        Box::pin(async move {
            let topic = self.topic(topic, self.shared.config.metadata_age_max).await?;
            let queues = topic.leaders.iter().map(|_| OnceLock::new()).collect();
            Ok(TopicWriter {
                shared: Arc::clone(&self.shared),
                topic,
                queues,
                message_bytes_max: usize::MAX,
            })
        })
    }

    /// Lets the producer's tasks run, and waits while the batches of writers exceed `buffer.memory`.
    ///
    /// # Errors
    /// The same as [`flush_checked`](Self::flush_checked).
    pub async fn ready(&self) -> Result<(), Error> {
        let shared = &self.shared;
        tokio::task::yield_now().await;
        loop {
            let mut settled = pin!(shared.settled.notified());
            settled.as_mut().enable();
            self.failure()?;
            if shared.written.load(Ordering::Acquire) <= shared.config.buffer_memory {
                return Ok(());
            }
            shared.queues.hurry();
            settled.await;
        }
    }

    /// Returns the memory of the batches that writers have filled and no broker has acknowledged.
    pub fn buffered_bytes(&self) -> usize {
        self.shared.written.load(Ordering::Relaxed)
    }

    /// Does the same as [`flush`](Self::flush), and returns whether all records were delivered.
    ///
    /// # Errors
    /// Why the first batch failed permanently. It is returned until the transaction, if any, has
    /// ended.
    pub async fn flush_checked(&self) -> Result<(), Error> {
        self.flush().await;
        self.failure()
    }

    /// Returns why the first batch since the last call failed permanently.
    pub fn take_failure(&self) -> Option<Error> {
        self.shared.failure().take()
    }

    /// Returns why a batch was last retried, if one was since the last call.
    pub fn take_retry_error(&self) -> Option<Error> {
        self.shared.retried().take()
    }

    fn failure(&self) -> Result<(), Error> {
        self.shared.failure().clone().map_or(Ok(()), Err)
    }
}
