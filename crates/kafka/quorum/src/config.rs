//! The settings of the quorum machine.

use crate::types::{Endpoint, KRaftVersions, Millis, ReplicaKey};
use crate::voters::Voter;

/// The settings of the node, and its timeouts.
#[derive(Clone, Debug)]
pub struct Config {
    pub local: ReplicaKey,
    /// True if the node has the controller role. Only then may it vote and be elected.
    pub can_be_voter: bool,
    /// The listeners that other controllers use to reach this node. The first one is that of the
    /// quorum.
    pub endpoints: Vec<Endpoint>,
    /// The listener that the quorum uses: the first of `controller.listener.names`.
    pub listener: String,
    /// `controller.quorum.bootstrap.servers`: the servers to query while no leader is known.
    pub bootstrap_servers: Vec<Endpoint>,
    /// `controller.quorum.auto.join.enable`: an observer with the controller role adds itself to
    /// the voters.
    pub auto_join: bool,
    pub timeouts: Timeouts,
    /// `controller.quorum.fetch.max.bytes`.
    pub fetch_max_bytes: u32,
    /// `controller.quorum.fetch.snapshot.max.bytes`.
    pub fetch_snapshot_max_bytes: u32,
}

impl Config {
    /// Returns this node's entry for the voter set.
    pub fn as_voter(&self) -> Voter {
        Voter {
            key: self.local,
            endpoints: self.endpoints.clone(),
            kraft_versions: KRaftVersions::SUPPORTED,
        }
    }
}

/// Timeouts, all in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// `controller.quorum.election.timeout.ms`: an election ends without a result after a random
    /// time between this and twice this.
    pub election: Millis,
    /// `controller.quorum.election.backoff.max.ms`: after a leader has resigned, its less preferred
    /// successors wait before they become candidates, but never longer than this. A candidate that
    /// was rejected waits for a random part of it.
    pub election_backoff_max: Millis,
    /// `controller.quorum.fetch.timeout.ms`: a voter that could not fetch for this time starts an
    /// election. A leader resigns if no majority has fetched for 1.5 times as long.
    pub fetch: Millis,
    /// `controller.quorum.request.timeout.ms`: the time to wait for a response.
    pub request: Millis,
    /// `controller.quorum.retry.backoff.ms`: the pause after a failed request.
    pub retry_backoff: Millis,
    /// The maximum time that a leader holds a fetch without new records. Not a setting in Kafka.
    pub fetch_wait_max: Millis,
    /// The time after which a voter change is aborted. Not a setting in Kafka.
    pub change: Millis,
    /// An observer that has not fetched for this time expires. Not a setting in Kafka.
    pub observer_session: Millis,
}

impl Default for Timeouts {
    /// Returns Kafka's defaults.
    fn default() -> Self {
        Self {
            election: 1_000,
            election_backoff_max: 1_000,
            fetch: 2_000,
            request: 2_000,
            retry_backoff: 20,
            fetch_wait_max: 500,
            change: 30_000,
            observer_session: 300_000,
        }
    }
}

/// Limits on the machine's memory, whatever other nodes send.
pub(crate) mod limits {
    /// The maximum number of observers whose state is kept. Further ones can fetch, but are not
    /// listed.
    pub(crate) const OBSERVERS_MAX: usize = 10_000;
    /// The maximum number of parked fetches. Further ones get an immediate response.
    pub(crate) const PARKED_FETCHES_MAX: usize = 10_000;
    /// The maximum number of decisions for one event. If there are more, two rules trigger each
    /// other forever.
    pub(crate) const ROUNDS_MAX: usize = 32;
    /// The longest wait that a fetch may request, in milliseconds.
    pub(crate) const FETCH_WAIT_MAX_MS: u32 = 60_000;
}
