//! The state of the quorum, as DescribeQuorum returns it.

use crate::types::{Endpoint, LeaderEpoch, NodeId, Offset, ReplicaKey};

/// The quorum as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumDescription {
    /// The leader, which is the node that responds.
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
    /// `None` until a high watermark is known in this epoch.
    pub high_watermark: Option<Offset>,
    /// The voters, ordered by id.
    pub voters: Vec<ReplicaState>,
    /// The observers, ordered by id and directory.
    pub observers: Vec<ReplicaState>,
    /// The endpoints of the voters.
    pub nodes: Vec<(NodeId, Vec<Endpoint>)>,
}

/// The progress of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaState {
    pub key: ReplicaKey,
    /// The log end at its last fetch, -1 if unknown.
    pub log_end_offset: Offset,
    /// The leader's wall time at the replica's last fetch, -1 if unknown. For the leader itself,
    /// the current time.
    pub last_fetch_timestamp: i64,
    /// The leader's wall time when the replica last had all records, -1 if unknown. For the leader
    /// itself, the current time.
    pub last_caught_up_timestamp: i64,
}
