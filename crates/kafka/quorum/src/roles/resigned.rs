//! Resigned: led in this epoch and does not lead any more, until another node starts the next
//! epoch.

use std::collections::BTreeSet;

use crate::types::{Millis, NodeId, ReplicaKey};

/// The state of a leader that has resigned. It notifies the voters that its epoch is over.
#[derive(Debug)]
pub(crate) struct Resigned {
    /// The time when the replica starts an election, or looks for a leader if it is not a voter any
    /// more.
    pub(crate) election_deadline: Millis,
    /// The voters that have not confirmed the end of the epoch.
    pub(crate) unacknowledged: BTreeSet<NodeId>,
    /// The voters, those with the longest logs first.
    pub(crate) preferred: Vec<ReplicaKey>,
}
