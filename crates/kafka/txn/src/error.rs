//! Why a transaction coordinator refuses a request.

/// Why a request is refused. The broker maps every variant to an error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The transactional id is empty (kafka-semantics 136).
    #[error("the transactional ID is empty")]
    InvalidRequest,
    /// `transaction.two.phase.commit.enable` is off (kafka-semantics 156).
    #[error("two-phase commit is not enabled")]
    TwoPhaseCommitDisabled,
    /// A prepared transaction cannot be kept (kafka-semantics 156).
    #[error("keeping prepared transactions is not supported")]
    KeepPreparedUnsupported,
    /// The timeout is not positive or above `transaction.max.timeout.ms` (kafka-semantics 136).
    #[error("the transaction timeout must be positive and at most transaction.max.timeout.ms")]
    InvalidTransactionTimeout,
    /// Another change of the same transaction is under way; asking again helps.
    #[error("another operation on the transaction is in progress")]
    ConcurrentTransactions,
    /// Another producer has the transactional id now (kafka-semantics 138, 140).
    #[error("the producer is fenced by a newer producer with the same transactional ID")]
    ProducerFenced,
    /// The transactional id is not known, or has another producer id (kafka-semantics 140).
    #[error("the producer ID is not assigned to the transactional ID")]
    InvalidProducerIdMapping,
    /// The transaction's state does not allow it (kafka-semantics 145).
    #[error("the operation is invalid in the current transaction state")]
    InvalidTxnState,
    /// The EndTxn may be a delayed copy of the previous transaction's. A new connection can retry it.
    #[error("the producer has moved to a newer connection")]
    SupersededConnection,
    /// The transactional id does not exist (kafka-semantics 155).
    #[error("unknown transactional ID")]
    TransactionalIdNotFound,
    /// The request has to be repeated with a new producer id.
    #[error("a new producer ID is needed")]
    ProducerIdNeeded,
    /// The epochs of the producer id are used up, and the request names another epoch than the last
    /// one. Apache Kafka fails here.
    #[error("the producer epoch is exhausted")]
    EpochExhausted,
}
