//! The subscription and the assignment of a member.

use std::collections::BTreeSet;

use sorting::CollectMap as _;
use wire::Str;
use wire::stored::group::share_group_current_member_assignment_value::TopicPartitions;
use wire::stored::group::{ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue};

use crate::classic::request::Client;
use crate::epoch::Partitions;
use crate::part::StoredAs;

/// The subscription of a member, and its client metadata.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Subscription {
    pub rack_id: Option<Str>,
    pub client: Client,
    /// The subscribed topics.
    pub topics: BTreeSet<Str>,
}

impl StoredAs<ShareGroupMemberMetadataValue> for Subscription {
    fn stored(&self) -> ShareGroupMemberMetadataValue {
        ShareGroupMemberMetadataValue {
            rack_id: self.rack_id.clone(),
            client_id: self.client.id.clone(),
            client_host: self.client.host.clone(),
            subscribed_topic_names: self.topics.iter().cloned().collect(),
            ..ShareGroupMemberMetadataValue::default()
        }
    }

    fn load(stored: ShareGroupMemberMetadataValue) -> Self {
        Self {
            rack_id: stored.rack_id.as_ref().map(Str::detach),
            client: Client { id: stored.client_id.detach(), host: stored.client_host.detach() },
            topics: stored.subscribed_topic_names.iter().map(Str::detach).collect(),
        }
    }
}

/// The state of a member in records. It is always the same, because members get their whole target
/// at once.
const STABLE: i8 = 0;

/// The assignment of a member.
#[derive(Clone, Debug, PartialEq)]
pub struct Current {
    pub epoch: i32,
    /// The previous epoch. A member that missed a response still uses it.
    pub previous_epoch: i32,
    pub assigned: Partitions,
}

impl Default for Current {
    /// A member that has just joined.
    fn default() -> Self {
        Self { epoch: 0, previous_epoch: -1, assigned: Partitions::new() }
    }
}

impl StoredAs<ShareGroupCurrentMemberAssignmentValue> for Current {
    fn stored(&self) -> ShareGroupCurrentMemberAssignmentValue {
        let topics = self.assigned.iter().map(|(topic_id, partitions)| TopicPartitions {
            topic_id: *topic_id,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartitions::default()
        });
        ShareGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: STABLE,
            assigned_partitions: topics.collect(),
            ..ShareGroupCurrentMemberAssignmentValue::default()
        }
    }

    fn load(stored: ShareGroupCurrentMemberAssignmentValue) -> Self {
        let topics = stored.assigned_partitions.iter();
        let assigned =
            topics.map(|topic| (topic.topic_id, topic.partitions.iter().copied().collect()));
        Self {
            epoch: stored.member_epoch,
            previous_epoch: stored.previous_member_epoch,
            assigned: assigned.collect_map(),
        }
    }
}
