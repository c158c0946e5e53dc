//! A member of a streams group.

use std::collections::BTreeMap;

use wire::Str;

use super::reconcile::CurrentAssignment;
use crate::classic::request::Client;

/// The address for interactive queries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoint {
    /// A host name or an address.
    pub host: Str,
    pub port: u16,
}

/// The metadata of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberMetadata {
    /// Set for static members.
    pub instance_id: Option<Str>,
    pub rack_id: Option<Str>,
    pub client: Client,
    /// The time allowed for revoking tasks.
    pub rebalance_timeout_ms: i32,
    pub topology_epoch: i32,
    /// The process of the member's thread.
    pub process_id: Str,
    /// The address for interactive queries.
    pub user_endpoint: Option<Endpoint>,
    /// For rack-aware assignments.
    pub client_tags: BTreeMap<Str, Str>,
}

impl Default for MemberMetadata {
    fn default() -> Self {
        Self {
            instance_id: None,
            rack_id: None,
            client: Client::default(),
            rebalance_timeout_ms: -1,
            topology_epoch: -1,
            process_id: Str::new(),
            user_endpoint: None,
            client_tags: BTreeMap::new(),
        }
    }
}

impl MemberMetadata {
    /// Whether the difference can change an assignment. A static member that restarts with another
    /// client ID, host or endpoint causes no rebalance.
    pub(super) fn is_assigned_unlike(&self, other: &Self) -> bool {
        self.topology_epoch != other.topology_epoch
            || self.rack_id != other.rack_id
            || self.client_tags != other.client_tags
            || self.process_id != other.process_id
    }
}

pub(super) type Member = crate::members::Member<MemberMetadata, CurrentAssignment>;
