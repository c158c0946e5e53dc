//! Unattached: knows the epoch, but no leader to fetch from.

use crate::types::Millis;

/// It looks for a leader, and starts an election after the election timeout.
#[derive(Debug)]
pub(crate) struct Unattached {
    /// The time when it starts an election; `None` for an observer.
    pub(crate) election_deadline: Option<Millis>,
}
