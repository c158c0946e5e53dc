//! Workers that share connectors: who leads, and who runs what.

mod assignor;
mod member;
mod protocol;
mod session_key;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};

pub(crate) use member::{MemberSettings, PROTOCOL_TYPE, take_part};
pub(crate) use protocol::{Unit, Units};
pub(crate) use session_key::{ALGORITHM, ALGORITHM_HEADER, SIGNATURE_HEADER, SessionKey};

const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// The worker that a request is forwarded to.
pub(crate) struct Peer {
    pub(crate) address: PeerAddress,
    /// Whether it may forward the request once more. As in Apache Kafka, only the leader knows
    /// where the tasks of standalone workers run.
    pub(crate) may_forward: bool,
}

pub(crate) enum PeerAddress {
    Node(web::Route),
    Url(String),
}

impl Peer {
    /// A worker that has to respond itself.
    pub(crate) fn last(address: PeerAddress) -> Self {
        Self { address, may_forward: false }
    }
}

/// The address of the worker that runs something.
pub(crate) type Owners = BTreeMap<Unit, Arc<str>>;

/// What this worker is in its group at present.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberStatus {
    /// Whether the group has agreed on something that still holds.
    pub(crate) is_member: bool,
    pub(crate) is_leader: bool,
    /// The address of the leader's REST interface.
    pub(crate) leader_url: String,
    /// The node that the leader runs in, if any.
    pub(crate) leader_node: Option<i32>,
    pub(crate) generation: i32,
    /// What this worker has to run.
    pub(crate) units: Units,
    /// Only the leader knows them.
    pub(crate) owners: Arc<Owners>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Member,
    /// It stops its tasks. No other worker may get them yet.
    Stopping,
    Leaving,
    Left,
}

/// This worker's place in its group, as the rest of the worker sees it.
#[derive(Clone)]
pub(crate) struct Group {
    standing: Arc<watch::Sender<Arc<MemberStatus>>>,
    /// Asks for a new round, since there is more or less to run.
    rejoin: Arc<Notify>,
    phase: watch::Sender<Phase>,
}

impl Group {
    pub(crate) fn new() -> Self {
        let standing = Arc::new(watch::Sender::default());
        Group {
            standing,
            rejoin: Arc::new(Notify::new()),
            phase: watch::Sender::new(Phase::Member),
        }
    }

    pub(crate) fn standing(&self) -> Arc<MemberStatus> {
        let is_member = *self.phase.borrow() == Phase::Member;
        if is_member { Arc::clone(&self.standing.borrow()) } else { Arc::default() }
    }

    /// Waits until this worker is a member, for no longer than `limit`.
    pub(crate) async fn joined(&self, limit: Duration) {
        let mut standing = self.standing.subscribe();
        let is_member = standing.wait_for(|standing| standing.is_member);
        if tokio::time::timeout(limit, is_member).await.is_err() {
            tracing::debug!("the worker group has not completed its first rebalance");
        }
    }

    /// Waits until the worker at `url` neither leads the group nor runs a task.
    pub(crate) async fn departed(&self, url: &str) {
        let has_departed = |standing: &Arc<MemberStatus>| {
            standing.is_member
                && standing.leader_url != url
                && standing.owners.values().all(|owner| &**owner != url)
        };
        _ = self.standing.subscribe().wait_for(has_departed).await;
    }

    /// From now on this worker has nothing to run, whatever it is assigned.
    pub(crate) fn resign(&self) {
        self.phase.send_replace(Phase::Stopping);
    }

    /// Tells the coordinator, so that the next rebalance does not wait for this worker.
    pub(crate) async fn leave(&self) {
        self.phase.send_replace(Phase::Leaving);
        _ = tokio::time::timeout(LEAVE_TIMEOUT, self.reached(Phase::Left)).await;
    }

    async fn reached(&self, phase: Phase) {
        _ = self.phase.subscribe().wait_for(|now| *now == phase).await;
    }

    /// Lets all workers share anew.
    pub(crate) fn rejoin(&self) {
        self.rejoin.notify_one();
    }
}
