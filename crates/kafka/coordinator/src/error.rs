//! Why a coordinator gives no answer.

/// What a caller gets instead of an answer, and a shard instead of a committed write. Each variant
/// stands for the error code of its name (kafka-semantics 116).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The partition is led elsewhere, or its log directory failed: the client has to look for its
    /// coordinator.
    #[error("this broker is not the coordinator")]
    NotCoordinator,
    /// The shard reads its log.
    #[error("the coordinator is loading")]
    CoordinatorLoadInProgress,
    /// Too many requests are waiting, or too few replicas got the records in time.
    #[error("the coordinator is not available")]
    CoordinatorNotAvailable,
    /// A newer producer writes in the transaction.
    #[error("the producer is fenced by a newer producer epoch")]
    InvalidProducerEpoch,
    /// A newer transaction coordinator has ended the transaction.
    #[error("the transaction coordinator is fenced by a newer coordinator epoch")]
    TransactionCoordinatorFenced,
    /// The partition has no open transaction of the producer.
    #[error("the records are not part of an open transaction")]
    InvalidTxnState,
    /// The log refuses the records, also when they are sent again.
    #[error("the log rejected the records")]
    UnknownServerError,
}

impl Error {
    /// Whether another attempt can help: the coordinator may be elected or loaded by then.
    pub fn is_temporary(self) -> bool {
        matches!(
            self,
            Self::NotCoordinator | Self::CoordinatorLoadInProgress | Self::CoordinatorNotAvailable
        )
    }
}
