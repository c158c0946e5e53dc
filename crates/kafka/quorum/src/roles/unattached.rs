//! Unattached: knows the epoch, but no leader to fetch from.

use crate::types::Millis;

/// An unattached replica looks for a leader, and starts an election after the election timeout.
#[derive(Debug)]
pub(crate) struct Unattached {
    /// The time when the replica starts an election; `None` for an observer.
    pub(crate) election_deadline: Option<Millis>,
}
