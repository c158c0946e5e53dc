//! Requests of the classic protocol.

use wire::{Bytes, Str, Uuid};

use crate::error::Error;

/// The client that sent a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Client {
    /// The client id of the request's header.
    pub id: Str,
    /// The client's address as Java writes one, `/127.0.0.1`.
    pub host: Str,
}

/// A protocol (assignor) that a member supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    pub name: Str,
    /// The coordinator reads nothing but the subscribed topics in it (kafka-storage 8.5).
    pub metadata: Bytes,
}

/// The features that depend on the JoinGroup version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JoinAbilities {
    /// The member can rejoin with the id that it was given (version 4, kafka-semantics 91).
    pub known_member_id: bool,
    /// A leader can be instructed to skip the assignment (version 9, kafka-semantics 99).
    pub skip_assignment: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct JoinGroup {
    pub group_id: Str,
    /// Empty for a new member.
    pub member_id: Str,
    /// Set for static members.
    pub group_instance_id: Option<Str>,
    pub client: Client,
    pub abilities: JoinAbilities,
    pub session_timeout_ms: i32,
    /// The time that the member may take to rejoin. Version 0 uses the session timeout.
    pub rebalance_timeout_ms: i32,
    /// `consumer`, `connect` and the like.
    pub protocol_type: Str,
    /// The preferred protocol comes first.
    pub protocols: Vec<Protocol>,
    /// Random bits for the id of a new member.
    pub random: Uuid,
}

/// The response to JoinGroup.
#[derive(Clone, Debug, PartialEq)]
pub struct Joined {
    pub member_id: Str,
    pub generation_id: i32,
    pub protocol_type: Option<Str>,
    /// The protocol that the members voted for.
    pub protocol_name: Option<Str>,
    pub leader: Str,
    /// The leader must not assign, because the members have their assignments (kafka-semantics 99).
    pub skip_assignment: bool,
    /// Only the leader gets the members.
    pub members: Vec<JoinedMember>,
}

/// A member in the response to the leader.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinedMember {
    pub member_id: Str,
    /// Set for static members.
    pub group_instance_id: Option<Str>,
    /// The member's metadata for the chosen protocol.
    pub metadata: Bytes,
}

/// A join that failed.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinRefused {
    /// The member id in the response; it may be empty.
    pub member_id: Str,
    pub error: Error,
}

#[derive(Clone, Debug, PartialEq)]
pub struct SyncGroup {
    pub group_id: Str,
    pub member_id: Str,
    /// Set for static members.
    pub group_instance_id: Option<Str>,
    pub generation_id: i32,
    /// Version 5 and later name the protocol type.
    pub protocol_type: Option<Str>,
    /// Version 5 and later name the protocol.
    pub protocol_name: Option<Str>,
    /// Member ids and assignments. Only the leader sends them.
    pub assignments: Vec<(Str, Bytes)>,
}

/// The assignment of a member.
#[derive(Clone, Debug, PartialEq)]
pub struct Synced {
    pub protocol_type: Option<Str>,
    pub protocol_name: Option<Str>,
    pub assignment: Bytes,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Heartbeat {
    pub group_id: Str,
    pub member_id: Str,
    /// Set for static members.
    pub group_instance_id: Option<Str>,
    pub generation_id: i32,
}

/// LeaveGroup. Administrators also use it to remove members.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaveGroup {
    pub group_id: Str,
    pub members: Vec<Leaving>,
}

/// A member that leaves.
#[derive(Clone, Debug, PartialEq)]
pub struct Leaving {
    /// Empty if the request names the member by its instance id (kafka-semantics 106).
    pub member_id: Str,
    /// Set for static members.
    pub group_instance_id: Option<Str>,
}

/// The result for a member that leaves.
#[derive(Clone, Debug, PartialEq)]
pub struct Left {
    pub member: Leaving,
    pub result: Result<(), Error>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct DescribeGroups {
    pub group_ids: Vec<Str>,
}

/// A classic group as DescribeGroups shows it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedGroup {
    pub group_id: Str,
    /// One of the states of kafka-semantics 88.
    pub state: &'static str,
    /// Empty for groups without a protocol.
    pub protocol_type: Str,
    /// Empty unless the group is stable.
    pub protocol_data: Str,
    /// Members in the order in which they joined.
    pub members: Vec<DescribedMember>,
}

/// A member as DescribeGroups shows it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedMember {
    pub member_id: Str,
    /// Set for static members.
    pub group_instance_id: Option<Str>,
    pub client: Client,
    /// The metadata for the group's protocol; empty unless the group is stable.
    pub metadata: Bytes,
    pub assignment: Bytes,
}
