//! Requests about consumer groups.

use wire::{Str, Uuid};

use crate::classic::request::Client;
use crate::epoch::Partitions;
use crate::error::Error;
use crate::settings::Settings;

/// The epoch of a member that joins, for the first time or again.
pub(crate) const JOINING: i32 = 0;
/// The epoch of a member that leaves.
pub(crate) const LEAVING: i32 = -1;
/// The epoch of a static member that leaves temporarily.
pub(crate) const AWAY: i32 = -2;

/// ConsumerGroupHeartbeat (kafka-semantics 123).
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerHeartbeat {
    pub group_id: Str,
    /// Empty for a new member of version 0.
    pub member_id: Str,
    /// From version 1 on, members choose their own id.
    pub needs_member_id: bool,
    /// 0 joins, -1 leaves, -2 leaves temporarily.
    pub member_epoch: i32,
    /// Set for static members.
    pub instance_id: Option<Str>,
    pub rack_id: Option<Str>,
    /// The time allowed for revoking partitions; -1 if unchanged.
    pub rebalance_timeout_ms: i32,
    /// `None` if unchanged.
    pub topics: Option<Vec<Str>>,
    /// `None` if unchanged.
    pub regex: Option<Str>,
    /// `None` if unchanged.
    pub server_assignor: Option<Str>,
    /// The partitions that the member has; `None` if unchanged.
    pub owned: Option<Vec<(Uuid, Vec<i32>)>>,
    pub client: Client,
    /// The sender's principal, such as `User:alice`.
    pub principal: Str,
    /// Random bits for the id of a member without one.
    pub random: Uuid,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerBeat {
    pub member_id: Str,
    pub member_epoch: i32,
    /// The time until the next heartbeat.
    pub heartbeat_interval_ms: i32,
    /// The member's partitions; `None` if unchanged.
    pub assignment: Option<Partitions>,
}

/// ConsumerGroupDescribe.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeConsumerGroups {
    pub group_ids: Vec<Str>,
}

/// The description of a consumer group.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedConsumerGroup {
    pub group_id: Str,
    pub state: &'static str,
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    pub assignor: Str,
    pub members: Vec<DescribedConsumer>,
}

/// The description of a member.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedConsumer {
    pub member_id: Str,
    pub epoch: i32,
    pub subscription: super::Subscription,
    /// Topic id, name and partitions.
    pub assignment: Vec<(Uuid, Str, Vec<i32>)>,
    /// The target assignment.
    pub target: Vec<(Uuid, Str, Vec<i32>)>,
}

impl ConsumerHeartbeat {
    pub(crate) fn is_join(&self) -> bool {
        self.member_epoch == JOINING
    }

    /// Whether the member leaves, permanently or temporarily.
    pub(crate) fn is_leave(&self) -> bool {
        self.member_epoch == LEAVING || self.member_epoch == AWAY
    }

    /// Whether the request has all fields, as after an error.
    pub(crate) fn is_full(&self) -> bool {
        self.rebalance_timeout_ms != -1
            && (self.topics.is_some() || self.regex.is_some())
            && self.owned.is_some()
    }

    /// Whether the request leaves the subscription unchanged.
    pub(crate) fn says_nothing_new(&self, before: &super::Subscription) -> bool {
        let Self { rack_id, topics, regex, server_assignor, .. } = self;
        let says_nothing = rack_id.is_none()
            && self.rebalance_timeout_ms == -1
            && topics.is_none()
            && regex.is_none()
            && server_assignor.is_none();
        says_nothing
            && self.instance_id == before.instance_id
            && self.client == before.client
            && before.classic.is_none()
    }

    /// The error of a request that is invalid in any group state.
    pub(crate) fn refusal(&self, settings: &Settings) -> Option<Error> {
        let invalid = |reason| Some(Error::InvalidRequest(reason));
        let is_blank = |text: &Str| text.trim().is_empty();
        let must_have_id =
            self.needs_member_id || self.member_epoch > 0 || self.member_epoch == LEAVING;
        if must_have_id && is_blank(&self.member_id) {
            return invalid("MemberId can't be empty.");
        }
        if is_blank(&self.group_id) {
            return invalid("GroupId can't be empty.");
        }
        if self.instance_id.as_ref().is_some_and(is_blank) {
            return invalid("InstanceId can't be empty.");
        }
        if self.rack_id.as_ref().is_some_and(is_blank) {
            return invalid("RackId can't be empty.");
        }
        match self.member_epoch {
            JOINING if self.rebalance_timeout_ms == -1 => {
                return invalid("RebalanceTimeoutMs must be provided in first request.");
            }
            JOINING if !self.owned.as_ref().is_some_and(Vec::is_empty) => {
                return invalid("TopicPartitions must be empty when (re-)joining.");
            }
            JOINING if self.topics.is_none() && self.regex.is_none() => {
                return invalid(
                    "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when \
                     (re-)joining.",
                );
            }
            AWAY if self.instance_id.is_none() => return invalid("InstanceId can't be null."),
            ..AWAY => return invalid("MemberEpoch is invalid."),
            _ => {}
        }
        let assignor = self.server_assignor.as_ref()?;
        let known = &settings.consumer.assignors;
        if known.iter().any(|known| *assignor == *known.name()) {
            return None;
        }
        let known: Vec<&str> = known.iter().map(|known| known.name()).collect();
        Some(Error::UnsupportedAssignor(format!(
            "ServerAssignor {assignor} is not supported. Supported assignors: {}.",
            known.join(", ")
        )))
    }
}
