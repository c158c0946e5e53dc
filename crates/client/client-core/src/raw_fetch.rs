//! Fetches of record batches as the log has them. What a truncation or an error means is up to the
//! caller: a backup reads the partition again, and a mirror stops.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bytes::Bytes;
use records::{BatchView, EndTxnMarker};
use wire::messages::FetchRequest;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::fetch_response::{AbortedTransaction, PartitionData};
use wire::{ErrorCode, Str, Uuid};

use crate::consumer::fetched::Fetched;
use crate::{CallFuture, Cluster, ConsumerConfig, Error, Isolation, Record, check};

/// Why a broker did not read a partition.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("the preferred read replica is broker {0}")]
    Redirected(i32),
    #[error("the log diverges from the last fetched epoch")]
    Diverged,
    #[error("the fetch offset is out of range")]
    OutOfRange,
    #[error(transparent)]
    Failed(Error),
}

/// A larger control batch is invalid.
const MARKER_BYTES_MAX: usize = 1 << 20;

/// Tells which batches of a partition in a response belong to aborted transactions.
#[derive(Debug)]
pub struct Aborted {
    /// Those that have not begun. The one with the lowest first offset comes last.
    transactions: Vec<AbortedTransaction>,
    /// The producers whose batches are aborted up to their next marker.
    producers: BTreeSet<i64>,
}

impl Aborted {
    pub fn new(transactions: Option<Vec<AbortedTransaction>>) -> Self {
        let mut transactions = transactions.unwrap_or_default();
        transactions.sort_by_key(|transaction| Reverse(transaction.first_offset));
        Self { transactions, producers: BTreeSet::new() }
    }

    /// Takes the next batch, and returns whether it has aborted records.
    ///
    /// # Errors
    /// It is an invalid control batch.
    pub fn pass(&mut self, batch: &BatchView<'_>) -> Result<bool, records::Error> {
        // This must also happen before a marker: compaction may have removed all other records of the
        // transaction, and its start must be processed before its end.
        while let Some(begun) =
            self.transactions.pop_if(|it| it.first_offset <= batch.last_offset())
        {
            self.producers.insert(begun.producer_id);
        }
        if !batch.is_control() {
            return Ok(batch.is_transactional() && self.producers.contains(&batch.producer_id()));
        }
        let records = batch.records(MARKER_BYTES_MAX)?;
        if let Some(record) = records.iter().next().transpose()?
            && EndTxnMarker::read(&record)?.is_some_and(|marker| !marker.committed)
        {
            self.producers.remove(&batch.producer_id());
        }
        Ok(false)
    }
}

/// Returns a request without partitions that ends as soon as there is a batch.
pub fn request(max_wait_ms: i32) -> FetchRequest {
    FetchRequest { max_wait_ms, min_bytes: 1, ..FetchRequest::default() }
}

/// Returns where to read, without leader epochs. A response's first batch may exceed the limit.
pub fn position(partition: i32, fetch_offset: i64, partition_max_bytes: i32) -> FetchPartition {
    FetchPartition { partition, fetch_offset, partition_max_bytes, ..FetchPartition::default() }
}

/// Appends a partition; the broker fills its response in this order. With an empty `topic`, a broker
/// without topic IDs returns an error, and never the records of another topic of the same name.
pub fn add(request: &mut FetchRequest, topic: Str, topic_id: Uuid, position: FetchPartition) {
    match request.topics.last_mut().filter(|it| it.topic_id == topic_id && it.topic == topic) {
        Some(last) => last.partitions.push(position),
        None => {
            let partitions = vec![position];
            request.topics.push(FetchTopic { topic, topic_id, partitions, ..Default::default() });
        }
    }
}

/// Returns the batches of a partition in a response. The last one may be incomplete.
pub fn batches(data: &PartitionData) -> Bytes {
    data.records.as_ref().and_then(|records| records.as_bytes()).cloned().unwrap_or_default()
}

/// Interprets a partition in a response, and returns its [`batches`].
///
/// # Errors
/// The response has an error code, a preferred read replica or a diverging epoch, in this order.
pub fn read(data: &PartitionData) -> Result<Bytes, ReadError> {
    match check(data.error_code, None) {
        Err(Error::Refused { code: ErrorCode::OffsetOutOfRange, .. }) => Err(ReadError::OutOfRange),
        Err(error) => Err(ReadError::Failed(error)),
        Ok(()) if data.preferred_read_replica >= 0 => {
            Err(ReadError::Redirected(data.preferred_read_replica))
        }
        Ok(()) if data.diverging_epoch.epoch >= 0 => Err(ReadError::Diverged),
        Ok(()) => Ok(batches(data)),
    }
}

/// The committed records of a partition in a response, some whole batches at a time.
pub struct Committed {
    fetched: Fetched,
    topic: Str,
    partition: i32,
    config: ConsumerConfig,
}

/// The records of some batches.
pub struct Chunk {
    pub records: Vec<Record>,
    /// The offset after the batches.
    pub next_offset: i64,
    /// Of the last batch.
    pub leader_epoch: i32,
    /// Whether compaction has removed records from the response up to here.
    pub has_holes: bool,
}

impl Committed {
    /// `fetch_offset` is that of the request, which must have been `read_committed`.
    pub fn new(topic: &Str, fetch_offset: i64, data: PartitionData) -> Self {
        let bytes = batches(&data);
        Self {
            fetched: Fetched::new(bytes, fetch_offset, data.aborted_transactions),
            topic: topic.clone(),
            partition: data.partition_index,
            config: ConsumerConfig {
                isolation: Isolation::ReadCommitted,
                ..ConsumerConfig::default()
            },
        }
    }

    /// Returns `None` after the last batch.
    ///
    /// # Errors
    /// A batch is corrupt.
    pub fn next_chunk(&mut self) -> Result<Option<Chunk>, Error> {
        if self.fetched.is_exhausted() {
            return Ok(None);
        }
        let at = (&self.topic, self.partition);
        let (records, next_offset) = self.fetched.take(at, &self.config)?;
        let leader_epoch = self.fetched.leader_epoch();
        Ok(Some(Chunk { records, next_offset, leader_epoch, has_holes: self.fetched.has_holes }))
    }
}

/// Sends a request for one partition, without a rack or epochs, and returns its [`batches`].
///
/// # Errors
/// The request failed, or the partition has an error code.
pub fn fetch_one(cluster: &Cluster, leader: i32, request: FetchRequest) -> CallFuture<'_, Bytes> {
    Box::pin(async move {
        let response = cluster.broker(leader).await?.call(&request).await?;
        check(response.error_code, None)?;
        let data = response.responses.first().and_then(|topic| topic.partitions.first());
        data.map_or(Ok(Bytes::new()), |data| check(data.error_code, None).map(|()| batches(data)))
    })
}
