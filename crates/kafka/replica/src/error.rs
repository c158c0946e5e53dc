//! The errors with which a replica rejects requests and batches.

/// The reason why a replica rejects a request. Each variant is the protocol error of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// This replica is not the leader, or does not know the fetching follower.
    #[error("this broker is not the leader or a follower of the partition")]
    NotLeaderOrFollower,
    /// The client knows an older leader epoch (kafka-apis 39).
    #[error("the leader epoch in the request is older than the current one")]
    FencedLeaderEpoch,
    /// The client knows a newer leader epoch (kafka-apis 39).
    #[error("the leader epoch in the request is newer than the current one")]
    UnknownLeaderEpoch,
    /// Too few replicas are in sync for acks=-1 (kafka-semantics 38).
    #[error("the ISR has {isr} replicas, but min.insync.replicas requires {minimum}")]
    NotEnoughReplicas {
        /// The size of the ISR.
        isr: usize,
        /// `min.insync.replicas`, capped at the number of replicas.
        minimum: usize,
    },
    /// The offset is not in the log (kafka-semantics 74).
    #[error("the offset is not within the range of the log")]
    OffsetOutOfRange,
    /// The new leader does not know yet which records are committed (kafka-semantics 46).
    #[error("the high watermark is behind the start of the leader's epoch")]
    OffsetNotAvailable,
}

/// The reason why a producer's batch is rejected (kafka-semantics B).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    /// Sequence numbers are missing, or the batch is a duplicate too old to be recognised:
    /// `OUT_OF_ORDER_SEQUENCE_NUMBER` (kafka-semantics 28 to 30).
    #[error(
        "out of order sequence number for producer {producer_id}: {base_sequence} (incoming seq. \
         number), {last_sequence} (current end sequence number)"
    )]
    OutOfOrderSequence {
        producer_id: i64,
        /// The first sequence number of the batch.
        base_sequence: i32,
        /// The last sequence number in the log, -1 if the epoch has no batch yet.
        last_sequence: i32,
    },
    /// A producer with a higher epoch has replaced this one: `INVALID_PRODUCER_EPOCH`
    /// (kafka-semantics 31).
    #[error(
        "epoch of producer {producer_id} is {epoch}, which is smaller than the last seen epoch \
         {current}"
    )]
    InvalidEpoch {
        producer_id: i64,
        /// The epoch of the batch.
        epoch: i16,
        /// The last epoch in the log.
        current: i16,
    },
    /// The producer has an open transaction, and the batch is not part of it: `INVALID_TXN_STATE`.
    #[error("expected transactional write from producer {producer_id}")]
    NotTransactional { producer_id: i64 },
    /// The batch belongs to a transaction that was not verified with its coordinator:
    /// `INVALID_TXN_STATE` (kafka-semantics 142, 143).
    #[error("record of producer {producer_id} was not part of an ongoing transaction")]
    NotInTransaction { producer_id: i64 },
    /// The batch may be a delayed one of an aborted transaction. A new connection can retry it.
    #[error(
        "producer {producer_id} has moved to a newer connection since it aborted a transaction"
    )]
    SupersededConnection { producer_id: i64 },
    /// The producer is new to the partition, and the broker's budget for producer state is used up.
    #[error(
        "the broker has reached its limit of {limit} producer IDs and throttles new ones; reuse \
         producers instead of creating one per request"
    )]
    TooManyProducers { limit: usize },
    /// A newer coordinator has replaced the one that sent this marker:
    /// `TRANSACTION_COORDINATOR_FENCED`.
    #[error(
        "invalid coordinator epoch for producer {producer_id}: {epoch} (zombie), {current} \
         (current)"
    )]
    CoordinatorFenced {
        producer_id: i64,
        /// The coordinator epoch of the marker.
        epoch: i32,
        /// The last coordinator epoch in the log.
        current: i32,
    },
}
