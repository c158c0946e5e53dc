//! The subscription and the assignment of a member.

use std::collections::{BTreeMap, BTreeSet};

use sorting::CollectMap as _;
use wire::stored::group::consumer_group_current_member_assignment_value::TopicPartitions as CurrentPartitions;
use wire::stored::group::consumer_group_member_metadata_value::ClassicMemberMetadata;
use wire::stored::group::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue,
};
use wire::{Str, Uuid};

use crate::classic::request::Client;
use crate::members;
use crate::part::StoredAs;

/// Partitions by topic id, each with the epoch in which it was assigned (KIP-1251).
pub type EpochPartitions = BTreeMap<Uuid, BTreeMap<i32, i32>>;

/// The subscription of a member, and its client metadata.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Subscription {
    /// Set for static members.
    pub instance_id: Option<Str>,
    pub rack_id: Option<Str>,
    pub client: Client,
    pub topics: BTreeSet<Str>,
    /// A pattern for topics; an empty one does not count.
    pub regex: Option<Str>,
    /// The time allowed for revoking partitions; -1 if unknown.
    pub rebalance_timeout_ms: i32,
    /// The preferred assignor.
    pub server_assignor: Option<Str>,
    /// Set for members that use the classic protocol.
    pub classic: Option<ClassicMemberMetadata>,
}

impl Subscription {
    /// The pattern, if there is one.
    pub fn pattern(&self) -> Option<&Str> {
        self.regex.as_ref().filter(|regex| !regex.is_empty())
    }
}

impl StoredAs<ConsumerGroupMemberMetadataValue> for Subscription {
    fn stored(&self) -> ConsumerGroupMemberMetadataValue {
        ConsumerGroupMemberMetadataValue {
            instance_id: self.instance_id.clone(),
            rack_id: self.rack_id.clone(),
            client_id: self.client.id.clone(),
            client_host: self.client.host.clone(),
            subscribed_topic_names: self.topics.iter().cloned().collect(),
            subscribed_topic_regex: self.regex.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            server_assignor: self.server_assignor.clone(),
            classic_member_metadata: self.classic.clone(),
            ..ConsumerGroupMemberMetadataValue::default()
        }
    }

    fn load(stored: ConsumerGroupMemberMetadataValue) -> Self {
        let detach = |text: Option<Str>| text.as_ref().map(Str::detach);
        Self {
            instance_id: detach(stored.instance_id),
            rack_id: detach(stored.rack_id),
            client: Client { id: stored.client_id.detach(), host: stored.client_host.detach() },
            topics: stored.subscribed_topic_names.iter().map(Str::detach).collect(),
            regex: detach(stored.subscribed_topic_regex),
            rebalance_timeout_ms: stored.rebalance_timeout_ms,
            server_assignor: detach(stored.server_assignor),
            classic: stored.classic_member_metadata,
        }
    }
}

/// The reconciliation state of a member (kafka-semantics 129).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// The member has its target assignment.
    Stable,
    /// The member has to revoke partitions.
    UnrevokedPartitions,
    /// Other members have to revoke partitions.
    UnreleasedPartitions,
    /// A state of a newer broker.
    Unknown,
}

impl MemberState {
    fn code(self) -> i8 {
        match self {
            Self::Stable => 0,
            Self::UnrevokedPartitions => 1,
            Self::UnreleasedPartitions => 2,
            Self::Unknown => 127,
        }
    }

    fn from_code(code: i8) -> Self {
        match code {
            0 => Self::Stable,
            1 => Self::UnrevokedPartitions,
            2 => Self::UnreleasedPartitions,
            _ => Self::Unknown,
        }
    }
}

/// The current assignment of a member.
#[derive(Clone, Debug, PartialEq)]
pub struct Current {
    /// The member epoch; -2 while a static member has left temporarily.
    pub epoch: i32,
    /// The previous epoch. A member that missed a response still uses it.
    pub previous_epoch: i32,
    pub state: MemberState,
    pub assigned: EpochPartitions,
    /// Partitions that the member has to give back.
    pub revoking: EpochPartitions,
}

impl Default for Current {
    /// A member that has just joined.
    fn default() -> Self {
        Self {
            epoch: 0,
            previous_epoch: -1,
            state: MemberState::Stable,
            assigned: EpochPartitions::new(),
            revoking: EpochPartitions::new(),
        }
    }
}

impl Current {
    /// Whether the member has its target assignment of this epoch.
    pub(crate) fn is_reconciled_to(&self, epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch == epoch
    }

    /// All partitions that the member may still read.
    pub(crate) fn owned(&self) -> impl Iterator<Item = (Uuid, i32)> {
        [&self.assigned, &self.revoking].into_iter().flatten().flat_map(|(topic_id, partitions)| {
            partitions.keys().map(move |index| (*topic_id, *index))
        })
    }

    /// The epoch in which the member got a partition.
    pub(crate) fn assignment_epoch(&self, topic_id: Uuid, index: i32) -> Option<i32> {
        let of = |partitions: &EpochPartitions| partitions.get(&topic_id)?.get(&index).copied();
        of(&self.assigned).or_else(|| of(&self.revoking))
    }
}

impl StoredAs<ConsumerGroupCurrentMemberAssignmentValue> for Current {
    fn stored(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state.code(),
            assigned_partitions: stored_partitions(&self.assigned),
            partitions_pending_revocation: stored_partitions(&self.revoking),
            ..ConsumerGroupCurrentMemberAssignmentValue::default()
        }
    }

    fn load(stored: ConsumerGroupCurrentMemberAssignmentValue) -> Self {
        let load = |topics: &[CurrentPartitions]| load_partitions(topics, stored.member_epoch);
        Self {
            epoch: stored.member_epoch,
            previous_epoch: stored.previous_member_epoch,
            state: MemberState::from_code(stored.state),
            assigned: load(&stored.assigned_partitions),
            revoking: load(&stored.partitions_pending_revocation),
        }
    }
}

fn stored_partitions(partitions: &EpochPartitions) -> Vec<CurrentPartitions> {
    let topics = partitions.iter().map(|(topic_id, partitions)| CurrentPartitions {
        topic_id: *topic_id,
        partitions: partitions.keys().copied().collect(),
        assignment_epochs: Some(partitions.values().copied().collect()),
        ..CurrentPartitions::default()
    });
    topics.collect()
}

/// Records of brokers before 4.3 have no epochs by partition, so the member's epoch counts.
fn load_partitions(topics: &[CurrentPartitions], member_epoch: i32) -> EpochPartitions {
    let load = |topic: &CurrentPartitions| {
        let epochs = topic.assignment_epochs.as_deref().unwrap_or_default();
        let epochs = epochs.iter().copied().chain(std::iter::repeat(member_epoch));
        (topic.topic_id, topic.partitions.iter().copied().zip(epochs).collect())
    };
    topics.iter().map(load).collect_map()
}

pub(super) type Member = members::Member<Subscription, Current>;

impl Member {
    /// The assignment; a new member has an empty one.
    pub(crate) fn current(&self) -> Current {
        self.current.as_deref().cloned().unwrap_or_default()
    }

    /// Whether the member has its target assignment of this epoch.
    pub(crate) fn is_reconciled_to(&self, epoch: i32) -> bool {
        match &self.current {
            Some(current) => current.is_reconciled_to(epoch),
            None => epoch == 0,
        }
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.current.as_ref().map_or(0, |current| current.epoch)
    }
}
