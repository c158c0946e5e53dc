//! Candidate: has voted for itself in a new epoch and requests the votes of the others.

use crate::election::Tally;
use crate::types::Millis;

#[derive(Debug)]
pub(crate) struct Candidate {
    /// The time when the election ends without a result, or the wait after a defeat.
    pub(crate) election_deadline: Millis,
    /// True once a majority has rejected the candidate.
    pub(crate) is_defeated: bool,
    pub(crate) tally: Tally,
}
