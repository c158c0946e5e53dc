//! The settings of a producer.

use std::time::Duration;

use records::{Codec, Compression};
use wire::Str;

use super::partitioner::{HashedKeys, Partitioner};

/// A broker remembers the last five batches of an idempotent producer in a partition.
pub(super) const IN_FLIGHT_MAX: usize = 5;

/// `acks`: the replicas that must have a batch before it counts as delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Acks {
    /// None. The broker does not respond, so the offset is unknown.
    None,
    /// Only the leader.
    Leader,
    /// All in-sync replicas.
    #[default]
    All,
}

impl Acks {
    /// Returns the number in a Produce request.
    pub(crate) fn code(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Leader => 1,
            Self::All => -1,
        }
    }
}

/// The settings of a producer, with the names and defaults of the Java client.
#[derive(Debug, Clone)]
pub struct ProducerConfig {
    /// `acks`. Idempotence needs [`Acks::All`].
    pub acks: Acks,
    /// `compression.type` and its level.
    pub codec: Codec,
    /// `batch.size`: a batch with this many uncompressed bytes is sent without waiting for more
    /// records.
    pub batch_size: usize,
    /// `linger.ms`: the time that a batch waits for more records.
    pub linger: Duration,
    /// `buffer.memory`: the maximum size of the records that wait for their delivery, in bytes.
    pub buffer_memory: usize,
    /// `max.request.size`: the maximum size of a record.
    pub request_size_max: usize,
    /// `max.block.ms`: the time that a send waits for metadata and memory.
    pub block_max: Duration,
    /// `delivery.timeout.ms`: the time limit for the delivery of a batch.
    pub delivery_timeout: Duration,
    /// `retries`: the maximum number of retries for a batch.
    pub retries_max: u32,
    /// `retry.backoff.ms`: the backoff between attempts.
    pub retry_backoff: Duration,
    /// `enable.idempotence`: each record is stored once and in order, even after retries.
    pub idempotent: bool,
    /// `max.in.flight.requests.per.connection`, but for each partition: the maximum number of
    /// batches without a response. An idempotent producer must not use more than 5.
    pub in_flight_max: usize,
    /// `transactional.id`: records are sent in transactions.
    pub transactional_id: Option<Str>,
    /// `transaction.timeout.ms`: the time after which the coordinator aborts a transaction.
    pub transaction_timeout: Duration,
    /// `metadata.max.age.ms`: the maximum age of the known partitions and leaders.
    pub metadata_age_max: Duration,
    /// The hash of `partitioner`.
    pub partitioner: Partitioner,
    /// The keys that `partitioner` hashes.
    pub hashed_keys: HashedKeys,
    /// Whether a broker with `auto.create.topics.enable` may create a missing topic.
    pub may_create_topics: bool,
    /// Whether a batch that is rejected for one record's content is split, so that only that one fails.
    pub isolates_invalid_records: bool,
}

impl Default for ProducerConfig {
    fn default() -> Self {
        Self {
            acks: Acks::All,
            codec: Compression::None.into(),
            batch_size: 16 << 10,
            linger: Duration::from_millis(5),
            buffer_memory: 32 << 20,
            request_size_max: 1 << 20,
            block_max: Duration::from_secs(60),
            delivery_timeout: Duration::from_secs(120),
            retries_max: u32::MAX,
            retry_backoff: Duration::from_millis(100),
            idempotent: true,
            in_flight_max: IN_FLIGHT_MAX,
            transactional_id: None,
            transaction_timeout: Duration::from_secs(60),
            metadata_age_max: Duration::from_secs(300),
            partitioner: Partitioner::Murmur2,
            hashed_keys: HashedKeys::NonNull,
            may_create_topics: true,
            isolates_invalid_records: false,
        }
    }
}
