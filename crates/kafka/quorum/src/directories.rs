//! The directories of static voters, which `controller.quorum.voters` does not name.
//!
//! A voter may run on an empty directory for a while, and then get its old one back. The old one
//! looks like an ordinary restart, but it has forgotten the votes and records of the time between.
//! So the leader notes the directory that each voter uses and sends the list to its followers, and
//! elections count only those directories, as KIP-853 does for dynamic voters.

use crate::machine::Machine;
use crate::message::FetchRequest;
use crate::roles::Role;
use crate::types::{NodeId, ReplicaKey};

impl Machine {
    /// Returns the static voters whose directories are known, ordered by id. The driver stores them.
    pub fn voter_directories(&self) -> &[ReplicaKey] {
        &self.directories
    }

    fn known_directory(&self, id: NodeId) -> Option<ReplicaKey> {
        let known = self.directories.iter().find(|key| key.id == id).copied();
        known.filter(|_| self.kraft_version() == 0)
    }

    /// Returns the replica whose vote counts for a voter.
    pub(crate) fn voting_key(&self, voter: ReplicaKey) -> ReplicaKey {
        // A recovery needs the votes of new directories.
        let known = self.known_directory(voter.id).filter(|_| !self.voter_status().is_recovering);
        known.unwrap_or(voter)
    }

    /// Returns whether another directory has superseded this replica's.
    pub(crate) fn is_superseded(&self, replica: &ReplicaKey) -> bool {
        let known = self.known_directory(replica.id);
        !replica.directory_id.is_zero() && known.is_some_and(|known| known != *replica)
    }

    /// Records the directory of a voter that fetches from a valid position of this leader's log.
    pub(crate) fn note_fetching_directory(&mut self, request: &FetchRequest) {
        let Role::Leader(leader) = &self.role else { return };
        let has_caught_up = leader.high_watermark.is_some_and(|at| request.offset >= at);
        // An unverified directory is recorded at once, so that a majority knows of it before it
        // counts.
        if request.is_unverified || has_caught_up || !self.is_superseded(&request.replica) {
            self.note_directory(request.replica);
        }
    }

    pub(crate) fn note_directory(&mut self, key: ReplicaKey) {
        let is_static = self.kraft_version() == 0 && self.voters().len() > 1;
        if !is_static || key.directory_id.is_zero() || self.voters().get(key.id).is_none() {
            return;
        }
        match self.directories.binary_search_by_key(&key.id, |known| known.id) {
            Ok(at) => self.directories[at] = key,
            Err(at) => self.directories.insert(at, key),
        }
    }

    /// Adopts the leader's list of directories. Apache Kafka sends none, which clears the list.
    pub(crate) fn follow_directories(&mut self, mut directories: Vec<ReplicaKey>) {
        directories.retain(|key| self.voters().get(key.id).is_some());
        directories.sort_unstable();
        directories.dedup_by_key(|key| key.id);
        self.directories = directories;
    }
}
