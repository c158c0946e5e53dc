//! The election state that must survive a restart, and the count of votes.

use std::collections::BTreeMap;

use sorting::CollectMap as _;

use crate::types::{LeaderEpoch, NodeId, ReplicaKey};
use crate::voters::VoterSet;

/// The content of `quorum-state`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ElectionState {
    /// The highest epoch seen.
    pub epoch: LeaderEpoch,
    /// The leader of the epoch, if known.
    pub leader: Option<NodeId>,
    /// The candidate that this replica voted for in the epoch.
    pub voted: Option<ReplicaKey>,
}

impl ElectionState {
    /// Returns the state of a new epoch without a known leader and without a vote.
    pub fn unknown_leader(epoch: LeaderEpoch) -> Self {
        Self { epoch, leader: None, voted: None }
    }
}

/// The votes for a candidate, or the pre-votes for a prospective candidate.
#[derive(Clone, Debug)]
pub(crate) struct Tally {
    votes: BTreeMap<NodeId, Option<bool>>,
    needed: usize,
}

impl Tally {
    /// Starts the count: `own` votes for itself, and the others have not voted yet.
    pub(crate) fn new(voters: &VoterSet, own: NodeId, needed: usize) -> Self {
        let votes = voters.ids().map(|id| (id, (id == own).then_some(true))).collect_map();
        Self { votes, needed }
    }

    /// Records a vote. Ignores nodes outside the voter set. A second vote replaces the first.
    pub(crate) fn record(&mut self, id: NodeId, granted: bool) {
        if let Some(vote) = self.votes.get_mut(&id) {
            *vote = Some(granted);
        }
    }

    pub(crate) fn is_undecided(&self, id: NodeId) -> bool {
        self.votes.get(&id) == Some(&None)
    }

    pub(crate) fn granting(&self) -> Vec<NodeId> {
        self.votes.iter().filter(|(_, v)| **v == Some(true)).map(|(id, _)| *id).collect()
    }

    pub(crate) fn is_won(&self) -> bool {
        self.granting().len() >= self.needed
    }

    /// Returns whether too many voters have rejected the candidate.
    pub(crate) fn is_lost(&self) -> bool {
        let rejected = self.votes.values().filter(|v| **v == Some(false)).count();
        self.votes.len() - rejected < self.needed
    }
}
