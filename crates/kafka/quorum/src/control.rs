//! The control records of the metadata log that concern the quorum itself.

use crate::types::NodeId;
use crate::voters::VoterSet;

/// A control record. Leaders write them and all replicas read them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlRecord {
    /// The first record of a leader's epoch.
    LeaderChange {
        leader: NodeId,
        /// The voters at that time.
        voters: Vec<NodeId>,
        /// The voters that elected this leader.
        granting: Vec<NodeId>,
    },
    /// The new `kraft.version`, valid from this record on.
    KRaftVersion(i16),
    /// The new voters, valid from this record on.
    Voters(VoterSet),
}
