//! The errors of the quorum.

use thiserror::Error;

/// The reason why a replica rejects a request. Each stands for one of Kafka's error codes; the
/// driver converts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    /// The request's epoch is over.
    #[error("the request's epoch is older than the current epoch")]
    FencedLeaderEpoch,
    /// The request's epoch is newer than the one known here.
    #[error("the request's epoch is newer than the current epoch")]
    UnknownLeaderEpoch,
    /// Only the leader can do this.
    #[error("this replica is not the leader")]
    NotLeaderOrFollower,
    /// The replica is shutting down.
    #[error("this replica is shutting down")]
    BrokerNotAvailable,
    /// A field has an invalid value, or contradicts a known fact.
    #[error("the request is invalid or inconsistent with the quorum state")]
    InvalidRequest,
    /// The request is meant for another cluster.
    #[error("the request's cluster ID does not match")]
    InconsistentClusterId,
    /// The request is meant for another replica.
    #[error("the request's voter key does not match this replica")]
    InvalidVoterKey,
    /// The snapshot does not exist, or not any more.
    #[error("snapshot not found")]
    SnapshotNotFound,
    /// The position is beyond the end of the snapshot.
    #[error("the position is not within the snapshot")]
    PositionOutOfRange,
    /// The voter set already contains the node.
    #[error("the node is already a voter")]
    DuplicateVoter,
    /// The voter set does not contain this replica.
    #[error("voter not found")]
    VoterNotFound,
    /// The current `kraft.version` or the peer's protocol does not support this.
    #[error("the current version does not support this operation")]
    UnsupportedVersion,
    /// The change was not complete in time. The sender may retry.
    #[error("the request timed out")]
    RequestTimedOut,
    /// The feature cannot be set to that version.
    #[error("the feature cannot be set to that version")]
    InvalidUpdateVersion,
    /// The sender is not authorized.
    #[error("the sender is not authorized")]
    NotAuthorized,
    /// Any other error that a peer returned, as Kafka's error code.
    #[error("the peer returned error code {0}")]
    Other(i16),
}

/// The reason why records could not be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum AppendRefusal {
    /// This node does not lead, or leads in another epoch.
    #[error("this node is not the leader of that epoch")]
    NotLeader,
}

/// The log or a peer broke a rule of the consensus. The node must stop: otherwise committed
/// metadata could be lost, or differ between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Violation {
    /// The leader requests the truncation of committed records.
    #[error(
        "leader {leader} of epoch {epoch} requested truncation to offset {to}, below the high \
         watermark {high_watermark}"
    )]
    TruncationBelowHighWatermark {
        leader: i32,
        epoch: i32,
        /// The log end that the leader requests.
        to: i64,
        /// The end of the records that are committed here.
        high_watermark: i64,
    },
}
