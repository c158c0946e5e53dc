//! The status that the quorum node publishes.

use quorum::{SnapshotId, VoterStatus};

/// This node's view of the quorum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub epoch: i32,
    /// The leader of the epoch, if known.
    pub leader: Option<i32>,
    /// Whether this node is the leader.
    pub is_leader: bool,
    /// Whether this node is the leader and has no followers or observers, so that no replica can
    /// lag.
    pub is_alone: bool,
    /// The start offset of this node's epoch; valid only on the leader.
    pub epoch_start_offset: i64,
    /// Records below this offset are committed; 0 while unknown.
    pub high_watermark: i64,
    /// The high watermark reported by the leader; `None` until the first report since startup. A
    /// node that reaches it has caught up with the cluster.
    pub leader_high_watermark: Option<i64>,
    /// Offset of the next record.
    pub log_end_offset: i64,
    /// Distinguishes the metadata log from that of another cluster with the same cluster ID.
    pub log_id: Option<u64>,
    /// `kraft.version` in effect.
    pub kraft_version: i16,
    /// The number of voters; 0 until this node knows them.
    pub voters: usize,
    pub voter_status: VoterStatus,
    /// The newest snapshot other than the formatter's.
    pub latest_snapshot: Option<SnapshotId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderAndEpoch {
    /// The leader, if known.
    pub leader: Option<i32>,
    pub epoch: i32,
}
