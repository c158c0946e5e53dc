//! One member of a classic group.

use coordinator::Token;
use wire::{Bytes, Str};

use super::request::{Client, Protocol};

/// A member. Its strings are copied out of request frames, so that a small string does not keep a
/// large frame in memory.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) id: Str,
    pub(crate) group_instance_id: Option<Str>,
    pub(crate) client: Client,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    pub(crate) assignment: Bytes,
    /// The member joined in this rebalance, and learns its id from the response.
    pub(crate) is_new: bool,
    /// The preferred protocol comes first. Only [`Members`](super::members::Members) may change
    /// this field, because it counts protocols.
    pub(super) protocols: Vec<Protocol>,
    /// The pending JoinGroup request. Only `Members` may change this field, because it counts
    /// pending joins.
    pub(super) awaiting_join: Option<Token>,
    /// The pending SyncGroup request.
    pub(crate) awaiting_sync: Option<Token>,
}

impl Member {
    pub(crate) fn is_static(&self) -> bool {
        self.group_instance_id.is_some()
    }

    pub(crate) fn is_awaiting_join(&self) -> bool {
        self.awaiting_join.is_some()
    }

    /// A member with a waiting request cannot send heartbeats, so its session does not expire. A
    /// new member's does, because its client may have given up.
    pub(crate) fn needs_no_heartbeat(&self) -> bool {
        !self.is_new && (self.awaiting_join.is_some() || self.awaiting_sync.is_some())
    }

    /// Whether the member named the same protocols, in the same order and with the same metadata.
    pub(crate) fn matches(&self, protocols: &[Protocol]) -> bool {
        self.protocols == protocols
    }

    pub(crate) fn metadata(&self, protocol_name: &str) -> Option<&Bytes> {
        self.protocols
            .iter()
            .find(|protocol| protocol.name == *protocol_name)
            .map(|protocol| &protocol.metadata)
    }
}

impl Protocol {
    /// A copy that keeps no request frame in memory.
    pub(crate) fn detach(&self) -> Self {
        Self { name: self.name.detach(), metadata: Bytes::copy_from_slice(&self.metadata) }
    }
}
