//! Prospective candidate: holds a pre-vote first, so that an election it cannot win does not
//! disrupt the quorum (KIP-996).

use crate::election::Tally;
use crate::types::Millis;

#[derive(Debug)]
pub(crate) struct Prospective {
    /// The time when the pre-vote ends without a result.
    pub(crate) election_deadline: Millis,
    /// The pre-votes.
    pub(crate) tally: Tally,
}
