//! The requests that wait for a response. Each peer gets at most one fetch and one other request at
//! a time, and no request for some time after a failure.

use std::collections::BTreeMap;

use crate::message::RequestId;
use crate::types::{LeaderEpoch, Millis, NodeId, Offset, SnapshotId};

/// The parts of a sent request that are needed to handle its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sent {
    Vote { pre_vote: bool },
    BeginQuorumEpoch,
    EndQuorumEpoch,
    Fetch { offset: Offset },
    FetchSnapshot { id: SnapshotId, position: u64 },
    Membership,
    SupportedVersions,
}

/// The kind of request. A leader may hold a fetch for some time, so votes must not wait behind it:
/// each kind has its own slot per peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RequestKind {
    Fetch,
    Other,
}

impl Sent {
    pub(crate) fn kind(self) -> RequestKind {
        match self {
            Self::Fetch { .. } | Self::FetchSnapshot { .. } => RequestKind::Fetch,
            _ => RequestKind::Other,
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum SlotState {
    Waiting { request_id: RequestId, sent: Sent, epoch: LeaderEpoch, deadline: Millis },
    Backoff { until: Millis },
}

/// The state of all peers. A peer that is not in the map is ready.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    slots: BTreeMap<(NodeId, RequestKind), SlotState>,
    next_request_id: u64,
}

/// The request that a response belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Answered {
    pub(crate) peer: NodeId,
    pub(crate) sent: Sent,
    pub(crate) epoch: LeaderEpoch,
}

impl Peers {
    /// Marks requests without a response as failed once their deadline has passed.
    pub(crate) fn expire(&mut self, now: Millis, backoff: Millis) {
        for state in self.slots.values_mut() {
            if let SlotState::Waiting { deadline, .. } = state
                && *deadline <= now
            {
                *state = SlotState::Backoff { until: *deadline + backoff };
            }
        }
        self.slots.retain(|_, s| !matches!(s, SlotState::Backoff { until } if *until <= now));
    }

    /// Returns whether a request can be sent now.
    pub(crate) fn is_ready(&self, peer: NodeId, kind: RequestKind) -> bool {
        !self.slots.contains_key(&(peer, kind))
    }

    /// Returns whether the backoff after a failed request has not ended yet.
    pub(crate) fn is_backing_off(&self, peer: NodeId, kind: RequestKind) -> bool {
        matches!(self.slots.get(&(peer, kind)), Some(SlotState::Backoff { .. }))
    }

    /// Returns whether any fetch waits for its response.
    pub(crate) fn is_fetching(&self) -> bool {
        self.slots.iter().any(|((_, kind), s)| {
            *kind == RequestKind::Fetch && matches!(s, SlotState::Waiting { .. })
        })
    }

    /// Records a request that is sent now.
    pub(crate) fn sent(
        &mut self,
        peer: NodeId,
        sent: Sent,
        epoch: LeaderEpoch,
        deadline: Millis,
    ) -> RequestId {
        self.next_request_id += 1;
        let request_id = RequestId(self.next_request_id);
        let state = SlotState::Waiting { request_id, sent, epoch, deadline };
        self.slots.insert((peer, sent.kind()), state);
        request_id
    }

    /// Records a response, or the failure to get one. Returns the request, or `None` if it is not
    /// waiting any more.
    pub(crate) fn answered(
        &mut self,
        id: RequestId,
        failed_until: Option<Millis>,
    ) -> Option<Answered> {
        let (key, answered) = self.slots.iter().find_map(|(key, state)| match state {
            SlotState::Waiting { request_id, sent, epoch, .. } if *request_id == id => {
                Some((*key, Answered { peer: key.0, sent: *sent, epoch: *epoch }))
            }
            _ => None,
        })?;
        match failed_until {
            Some(until) => self.slots.insert(key, SlotState::Backoff { until }),
            None => self.slots.remove(&key),
        };
        Some(answered)
    }

    /// Sends a peer no requests of this kind until the given time, because its response was of no
    /// use.
    pub(crate) fn back_off(&mut self, peer: NodeId, kind: RequestKind, until: Millis) {
        self.slots.insert((peer, kind), SlotState::Backoff { until });
    }

    /// Returns when the next timeout or backoff ends.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.slots
            .values()
            .map(|state| match state {
                SlotState::Waiting { deadline, .. } => *deadline,
                SlotState::Backoff { until } => *until,
            })
            .min()
    }
}
