//! Why a share coordinator refuses a request.

/// Why a request is refused. The broker maps every variant to an error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A partition below 0.
    #[error("The partition id cannot be a negative number.")]
    NegativePartition,
    /// The request writes a state that was never initialized.
    #[error("Write operation on uninitialized share partition not allowed.")]
    WriteUninitialized,
    /// The request reads a state that was never initialized.
    #[error("Read operation on uninitialized share partition not allowed.")]
    ReadUninitialized,
    /// The state would have more ranges than a coordinator keeps.
    #[error("The share partition state has too many state batches.")]
    TooManyBatches,
    /// A newer leader of the partition has read the state (kafka-semantics 168).
    #[error("fenced by a newer leader epoch of the partition")]
    FencedLeaderEpoch,
    /// The state was initialized again since (kafka-semantics 168).
    #[error("fenced by a newer state epoch")]
    FencedStateEpoch,
    /// The cluster has no such partition.
    #[error("unknown topic or partition")]
    UnknownTopicOrPartition,
}
