//! The set of voters, and the offsets from which each set is valid.

use std::collections::BTreeMap;

use sorting::CollectMap as _;

use crate::control::ControlRecord;
use crate::types::{Endpoint, KRaftVersions, NodeId, Offset, ReplicaKey};

/// An entry of the voter set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    /// The node and its directory. With `kraft.version` 0 the directory is unknown.
    pub key: ReplicaKey,
    /// The listeners, in the order of `controller.listener.names`.
    pub endpoints: Vec<Endpoint>,
    pub kraft_versions: KRaftVersions,
}

impl Voter {
    /// Returns the endpoint of this listener. If no endpoint has that name, returns the first one:
    /// the endpoints from `controller.quorum.voters` have no names.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints.iter().find(|e| e.name == listener).or_else(|| self.endpoints.first())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VoterSet {
    voters: BTreeMap<NodeId, Voter>,
}

impl FromIterator<Voter> for VoterSet {
    /// If two voters have the same id, the later one is kept.
    fn from_iter<T: IntoIterator<Item = Voter>>(voters: T) -> Self {
        Self { voters: voters.into_iter().map(|v| (v.key.id, v)).collect_map() }
    }
}

impl VoterSet {
    pub fn len(&self) -> usize {
        self.voters.len()
    }

    /// Returns whether there are no voters. This is so on a node that has not received the set yet.
    pub fn is_empty(&self) -> bool {
        self.voters.is_empty()
    }

    /// Returns how many voters are a majority.
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    pub fn get(&self, id: NodeId) -> Option<&Voter> {
        self.voters.get(&id)
    }

    /// Returns whether the replica is a voter: the set contains its id, with the same directory or
    /// with none.
    pub fn contains(&self, replica: &ReplicaKey) -> bool {
        self.get(replica.id).is_some_and(|voter| voter.key.accepts(replica))
    }

    pub fn is_only(&self, replica: &ReplicaKey) -> bool {
        self.len() == 1 && self.contains(replica)
    }

    /// Returns all voters, ordered by id.
    pub fn iter(&self) -> impl Iterator<Item = &Voter> {
        self.voters.values()
    }

    /// Returns the ids in ascending order.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.voters.keys().copied()
    }

    /// Returns all voters except this node.
    pub fn others(&self, id: NodeId) -> impl Iterator<Item = &Voter> {
        self.voters.values().filter(move |voter| voter.key.id != id)
    }

    /// Returns the set with the voter added. It replaces an older entry with the same id.
    pub fn with(&self, voter: Voter) -> Self {
        let mut voters = self.voters.clone();
        voters.insert(voter.key.id, voter);
        Self { voters }
    }

    /// Returns the set without the node.
    pub fn without(&self, id: NodeId) -> Self {
        let mut voters = self.voters.clone();
        voters.remove(&id);
        Self { voters }
    }
}

/// `kraft.version` and the voter sets by offset, including uncommitted ones. Both are valid as soon
/// as they are appended, and a truncation of the log removes them again (KIP-853).
#[derive(Clone, Debug, Default)]
pub struct Membership {
    static_voters: VoterSet,
    voter_sets: BTreeMap<Offset, VoterSet>,
    kraft_versions: BTreeMap<Offset, i16>,
}

impl Membership {
    /// Returns the offset for data from a snapshot or from `format`: the one before `end_offset`.
    pub const fn before(end_offset: Offset) -> Offset {
        end_offset - 1
    }

    /// Starts with the voters of `controller.quorum.voters`; there may be none.
    pub fn new(static_voters: VoterSet) -> Self {
        Self { static_voters, ..Self::default() }
    }

    /// Returns the voter set in effect: the last one in the log, or else the static one.
    pub fn voters(&self) -> &VoterSet {
        self.voter_sets.values().next_back().unwrap_or(&self.static_voters)
    }

    /// Returns the voter set before the one in effect, if it is still known.
    pub fn previous_voters(&self) -> Option<&VoterSet> {
        self.voter_sets.values().rev().nth(1)
    }

    /// Returns the offset of the record with the current set; `None` for static voters.
    pub fn voters_offset(&self) -> Option<Offset> {
        self.voter_sets.keys().next_back().copied()
    }

    /// Returns the `kraft.version` in effect; 0 if no record has set it.
    pub fn kraft_version(&self) -> i16 {
        self.kraft_versions.values().next_back().copied().unwrap_or(0)
    }

    /// Returns the version and the voters at `end_offset`, for a snapshot. There are voters only
    /// from version 1 on.
    pub fn at(&self, end_offset: Offset) -> (i16, Option<&VoterSet>) {
        let version = self.kraft_versions.range(..end_offset).next_back().map_or(0, |(_, v)| *v);
        (version, self.voter_sets.range(..end_offset).next_back().map(|(_, set)| set))
    }

    /// Applies a record that the log has at `offset`.
    pub fn apply(&mut self, offset: Offset, record: &ControlRecord) {
        match record {
            ControlRecord::LeaderChange { .. } => {}
            ControlRecord::KRaftVersion(version) => {
                self.kraft_versions.insert(offset, *version);
            }
            ControlRecord::Voters(voters) => {
                self.voter_sets.insert(offset, voters.clone());
            }
        }
    }

    /// Removes the entries from `end_offset` on, after the log was truncated there.
    pub(crate) fn truncate_end(&mut self, end_offset: Offset) {
        self.voter_sets.split_off(&end_offset);
        self.kraft_versions.split_off(&end_offset);
    }

    /// Removes sets that were replaced before `start_offset`, after the log start moved there.
    pub(crate) fn truncate_start(&mut self, start_offset: Offset) {
        fn keep_last_below<T>(map: &mut BTreeMap<Offset, T>, start_offset: Offset) {
            if let Some(last) = map.range(..start_offset).next_back().map(|(offset, _)| *offset) {
                *map = map.split_off(&last);
            }
        }
        keep_last_below(&mut self.voter_sets, start_offset);
        keep_last_below(&mut self.kraft_versions, start_offset);
    }

    /// Replaces everything by the data of a snapshot that ends at `end_offset`.
    pub fn reset(&mut self, end_offset: Offset, version: i16, voters: Option<VoterSet>) {
        self.voter_sets.clear();
        self.kraft_versions.clear();
        let offset = Self::before(end_offset);
        if version > 0 {
            self.kraft_versions.insert(offset, version);
        }
        if let Some(voters) = voters {
            self.voter_sets.insert(offset, voters);
        }
    }
}
