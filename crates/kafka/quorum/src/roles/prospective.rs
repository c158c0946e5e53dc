//! Prospective candidate: first asks whether it would be elected, so that a hopeless election
//! disturbs nobody (KIP-996).

use crate::election::Tally;
use crate::types::Millis;

#[derive(Debug)]
pub(crate) struct Prospective {
    /// The time when the pre-vote ends without a result.
    pub(crate) election_deadline: Millis,
    /// The pre-votes.
    pub(crate) tally: Tally,
}
