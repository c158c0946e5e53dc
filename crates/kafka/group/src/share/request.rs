//! Requests about share groups.

use wire::{Str, Uuid};

use crate::classic::request::Client;
use crate::epoch::Partitions;
use crate::error::Error;

/// The epoch of a member that joins, for the first time or again.
pub(crate) const JOINING: i32 = 0;
/// The epoch of a member that leaves.
pub(crate) const LEAVING: i32 = -1;

/// ShareGroupHeartbeat (kafka-semantics 158).
#[derive(Clone, Debug, PartialEq)]
pub struct ShareHeartbeat {
    pub group_id: Str,
    /// Members choose their id.
    pub member_id: Str,
    /// 0 joins, -1 leaves.
    pub member_epoch: i32,
    /// `None` if unchanged.
    pub rack_id: Option<Str>,
    /// `None` if unchanged.
    pub topics: Option<Vec<Str>>,
    pub client: Client,
}

impl ShareHeartbeat {
    pub(crate) fn is_join(&self) -> bool {
        self.member_epoch == JOINING
    }

    pub(crate) fn is_leave(&self) -> bool {
        self.member_epoch == LEAVING
    }

    /// The error of a request that is invalid in any group state.
    pub(crate) fn invalid(&self) -> Option<&'static str> {
        let is_blank = |text: &Str| text.trim().is_empty();
        if is_blank(&self.member_id) {
            Some("MemberId can't be empty.")
        } else if is_blank(&self.group_id) {
            Some("GroupId can't be empty.")
        } else if self.rack_id.as_ref().is_some_and(is_blank) {
            Some("RackId can't be empty.")
        } else if self.member_epoch == JOINING && self.topics.as_ref().is_none_or(Vec::is_empty) {
            Some("SubscribedTopicNames must be set in first request.")
        } else if self.member_epoch < LEAVING {
            Some("MemberEpoch is invalid.")
        } else {
            None
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct ShareBeat {
    pub member_id: Str,
    pub member_epoch: i32,
    /// The time until the next heartbeat.
    pub heartbeat_interval_ms: i32,
    /// `None` if unchanged.
    pub assignment: Option<Partitions>,
    /// States to initialize at share coordinators.
    pub begins: Option<BeginStates>,
}

/// States to initialize at share coordinators. [`StatesBegun`] reports the result to the group.
#[derive(Clone, Debug, PartialEq)]
pub struct BeginStates {
    pub group_id: Str,
    /// Increases with every initialization.
    pub state_epoch: i32,
    /// Topic, partition and start offset; with -1 the partition's leader chooses it.
    pub partitions: Vec<(Uuid, i32, i64)>,
    /// The offsets replace existing states, so the leaders must load the partitions again.
    pub is_reset: bool,
}

/// The result of [`BeginStates`].
#[derive(Clone, Debug, PartialEq)]
pub struct StatesBegun {
    pub group_id: Str,
    pub begun: Partitions,
    pub failed: Partitions,
    /// States that were initialized, and that share coordinators have lost in a power failure.
    pub lost: Partitions,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ListStates {
    pub group_id: Str,
}

/// A queue needs states for its `queue.topics`, with or without members.
#[derive(Clone, Debug, PartialEq)]
pub struct KeepStates {
    pub group_id: Str,
    pub topics: Vec<Str>,
}

/// AlterShareGroupOffsets, for an empty group (kafka-semantics 169).
#[derive(Clone, Debug, PartialEq)]
pub struct AlterStates {
    pub group_id: Str,
    /// Topics by name, and partitions with their offsets.
    pub topics: Vec<(Str, Vec<(i32, i64)>)>,
    /// The group is a queue. Its share partitions stay loaded without members, and only a new state
    /// epoch notifies them of the reset.
    pub is_queue: bool,
}

/// The result for a topic of [`AlterStates`].
#[derive(Clone, Debug, PartialEq)]
pub struct AlteredTopic {
    pub name: Str,
    /// Zero if there is no such topic.
    pub topic_id: Uuid,
    /// Partitions, and whether they exist.
    pub partitions: Vec<(i32, bool)>,
}

/// DeleteShareGroupOffsets, for an empty group (kafka-semantics 169).
#[derive(Clone, Debug, PartialEq)]
pub struct DeleteStates {
    pub group_id: Str,
    /// `None` means all topics, because the group itself will be deleted.
    pub topics: Option<Vec<Str>>,
}

/// States to delete at share coordinators. [`StatesDeleted`] reports the result to the group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EndStates {
    /// The topics by id and name, and the partitions.
    pub topics: Vec<(Uuid, Str, Vec<i32>)>,
    /// Topics whose states cannot be deleted.
    pub refused: Vec<(Str, NotDeleted)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotDeleted {
    /// There is no such topic.
    UnknownTopic,
    /// The group has no states of the topic.
    NoStates,
}

/// The states of topics are deleted.
#[derive(Clone, Debug, PartialEq)]
pub struct StatesDeleted {
    pub group_id: Str,
    pub topic_ids: Vec<Uuid>,
}

/// ShareGroupDescribe.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeShareGroups {
    pub group_ids: Vec<Str>,
}

/// The description of a share group.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedShareGroup {
    pub group_id: Str,
    pub state: &'static str,
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    pub members: Vec<DescribedShareMember>,
}

/// The description of a member.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedShareMember {
    pub member_id: Str,
    pub rack_id: Option<Str>,
    pub epoch: i32,
    pub client: Client,
    pub topics: Vec<Str>,
    /// Deleted topics are omitted.
    pub assigned: Vec<(Uuid, Str, Vec<i32>)>,
}

pub type Altered = Result<(Vec<AlteredTopic>, BeginStates), Error>;
