//! What everyone may know of the node at any time.

use quorum::{SnapshotId, VoterStatus};

/// A look at the quorum from this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The epoch.
    pub epoch: i32,
    /// Its leader, if known.
    pub leader: Option<i32>,
    /// Whether that is this node.
    pub is_leader: bool,
    /// Whether it leads and nobody else follows the log: then nobody can lag behind.
    pub is_alone: bool,
    /// Where this node's epoch began in the log; only as leader.
    pub epoch_start_offset: i64,
    /// Everything below is committed; 0 while nothing is known to be.
    pub high_watermark: i64,
    /// How far the metadata is committed as the leader has said since this node started; `None`
    /// until then. Who has everything below has caught up with the cluster.
    pub leader_high_watermark: Option<i64>,
    /// Offset of the next record.
    pub log_end_offset: i64,
    /// Tells the metadata log from that of another cluster with the same cluster ID.
    pub log_id: Option<u64>,
    /// `kraft.version` in effect.
    pub kraft_version: i16,
    /// The number of voters; 0 until this node knows them.
    pub voters: usize,
    pub voter_status: VoterStatus,
    /// The newest snapshot other than the formatter's.
    pub latest_snapshot: Option<SnapshotId>,
}

/// Who leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderAndEpoch {
    /// The leader, if known.
    pub leader: Option<i32>,
    /// The epoch.
    pub epoch: i32,
}
