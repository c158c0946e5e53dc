//! The log of a shard.

use std::fmt::Debug;
use std::pin::Pin;

use bytes::Bytes;
use coordinator::Error;
use replica::{TransactionEnd, Verified};

/// A future of a [`ShardLog`].
pub type Wait<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The partition behind a shard, led or followed by this broker.
///
/// ```text
///  log start             high watermark       log end
///      v                       v                 v
///      | committed records ... | written ...     |
///      `------- read() --------------------------'
/// ```
///
/// Once the partition has another leader, `append`, `committed` and `read` fail with
/// [`LogError::NotLeader`].
pub trait ShardLog: Send + Sync + Debug + 'static {
    fn log_start_offset(&self) -> i64;

    /// The offset the next record gets.
    fn log_end_offset(&self) -> i64;

    /// Records below this offset are committed. It never decreases while this broker leads.
    fn high_watermark(&self) -> i64;

    /// A number that changes before the log is truncated. It is unique across logs.
    fn generation(&self) -> u64;

    /// The time to use instead of this node's, if most nodes disagree with its clock.
    fn corrected_wall_ms(&self) -> Option<i64> {
        None
    }

    /// The largest batch that `append` accepts, in bytes (`max.message.bytes`).
    fn max_batch_bytes(&self) -> usize;

    /// Appends one batch as leader of `leader_epoch`, and returns the offset of its first record.
    /// `verified` matters to batches of transactions. Must not block on anything but the page
    /// cache.
    fn append(&self, leader_epoch: i32, batch: Bytes, verified: Verified) -> Result<i64, LogError>;

    /// Appends the marker that ends a transaction, and returns its offset.
    fn append_end(&self, leader_epoch: i32, end: &TransactionEnd) -> Result<i64, LogError>;

    /// Waits until the high watermark is `offset` or above, and returns it.
    fn committed(&self, offset: i64) -> Wait<Result<i64, LogError>>;

    /// Reads whole batches from the one that holds `offset` on: at least one, further ones up to
    /// `max_bytes`, none at the end of the log. Includes uncommitted records. It waits at damage.
    fn read(&self, offset: i64, max_bytes: usize) -> Wait<Result<Bytes, LogError>>;

    /// Like `read`, but stops at the high watermark, fails at damage, and also works on a follower.
    fn read_committed(&self, offset: i64, max_bytes: usize) -> Wait<Result<Bytes, LogError>>;

    /// Makes the batch with `offset` count as damage, because a record of it cannot be decoded. Returns
    /// whether that has worked: no read returns the batch then.
    fn reject(&self, offset: i64, reason: String) -> Wait<bool>;
}

/// Why an operation on a shard's log failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// This broker does not lead the partition, or not in that leader epoch.
    #[error("this broker is not the partition leader in this epoch")]
    NotLeader,
    /// The partition does not exist here.
    #[error("unknown topic or partition")]
    UnknownPartition,
    /// Fewer replicas are in sync than `min.insync.replicas` requires.
    #[error("not enough in-sync replicas")]
    NotEnoughReplicas,
    /// The records were not replicated in time.
    #[error("the records were not replicated in time")]
    TimedOut,
    /// The batch exceeds the log's maximum batch size.
    #[error("the batch exceeds the maximum batch size of the log")]
    TooLarge,
    /// The producer was fenced by a newer epoch.
    #[error("the producer is fenced by a newer producer epoch")]
    InvalidProducerEpoch,
    /// The transaction coordinator was fenced by a newer one.
    #[error("the transaction coordinator is fenced by a newer coordinator epoch")]
    TransactionCoordinatorFenced,
    /// The records are not part of an open transaction.
    #[error("the records are not part of an open transaction")]
    InvalidTxnState,
    /// The log directory failed.
    #[error("the log directory failed: {0}")]
    Storage(String),
    /// The log contains invalid data, or rejects a batch for another reason.
    #[error("{0}")]
    Invalid(String),
}

impl From<&LogError> for Error {
    /// Maps a log error to the error in the coordinator's response (kafka-semantics 116).
    fn from(error: &LogError) -> Self {
        match error {
            LogError::UnknownPartition | LogError::NotEnoughReplicas | LogError::TimedOut => {
                Self::CoordinatorNotAvailable
            }
            LogError::NotLeader | LogError::Storage(_) => Self::NotCoordinator,
            LogError::InvalidProducerEpoch => Self::InvalidProducerEpoch,
            LogError::TransactionCoordinatorFenced => Self::TransactionCoordinatorFenced,
            LogError::InvalidTxnState => Self::InvalidTxnState,
            LogError::TooLarge | LogError::Invalid(_) => Self::UnknownServerError,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// kafka-semantics 116.
    #[test]
    fn log_errors_become_errors_of_coordinators() {
        for (error, told) in [
            (LogError::UnknownPartition, Error::CoordinatorNotAvailable),
            (LogError::NotEnoughReplicas, Error::CoordinatorNotAvailable),
            (LogError::TimedOut, Error::CoordinatorNotAvailable),
            (LogError::NotLeader, Error::NotCoordinator),
            (LogError::Storage(String::new()), Error::NotCoordinator),
            (LogError::InvalidProducerEpoch, Error::InvalidProducerEpoch),
            (LogError::TransactionCoordinatorFenced, Error::TransactionCoordinatorFenced),
            (LogError::InvalidTxnState, Error::InvalidTxnState),
            (LogError::TooLarge, Error::UnknownServerError),
            (LogError::Invalid(String::new()), Error::UnknownServerError),
        ] {
            assert_eq!(Error::from(&error), told, "{error}");
        }
    }
}
