//! Epochs and target assignments, which are the same for consumer, share and streams groups.

use std::collections::{BTreeMap, BTreeSet};

use wire::Uuid;
use wire::stored::group::{
    ConsumerGroupMetadataValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue, ShareGroupMetadataValue,
    ShareGroupTargetAssignmentMemberValue, ShareGroupTargetAssignmentMetadataValue,
    StreamsGroupTargetAssignmentMetadataValue, consumer_group_target_assignment_member_value,
    share_group_target_assignment_member_value,
};

use crate::part::StoredAs;

/// Partitions by topic id.
pub type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// The epoch of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Epoch {
    /// Increases when subscriptions or topics change.
    pub epoch: i32,
    /// A hash of the topics that the group is subscribed to.
    pub metadata_hash: i64,
}

impl Epoch {
    /// The epoch of a consumer or share group before its first record.
    pub(crate) const FIRST: Self = Self { epoch: 1, metadata_hash: 0 };
}

/// The epoch of a target assignment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TargetEpoch {
    /// The group epoch that the assignment is for.
    pub epoch: i32,
    /// When the assignment was made, in milliseconds; 0 if unknown.
    pub timestamp_ms: i64,
}

impl TargetEpoch {
    /// The epoch before the first target assignment of a group.
    pub(crate) const FIRST: Self = Self { epoch: 1, timestamp_ms: 0 };
    /// The epoch after the target assignment was removed.
    pub(crate) const GONE: Self = Self { epoch: -1, timestamp_ms: 0 };

    /// The epoch after the last member has left. An empty group needs no assignor, and the next
    /// member does not wait for the assignment interval.
    pub(crate) fn of_empty_group(epoch: i32) -> Self {
        Self { epoch, timestamp_ms: 0 }
    }
}

// Each kind of group has stored types of its own, whose fields are the same.

macro_rules! stored_epoch {
    ($($stored:ident)*) => {$(
        impl StoredAs<$stored> for Epoch {
            fn load(stored: $stored) -> Self {
                Self { epoch: stored.epoch, metadata_hash: stored.metadata_hash }
            }

            fn stored(&self) -> $stored {
                let Self { epoch, metadata_hash } = *self;
                $stored { epoch, metadata_hash, ..$stored::default() }
            }
        }
    )*};
}

macro_rules! stored_target_epoch {
    ($($stored:ident)*) => {$(
        impl StoredAs<$stored> for TargetEpoch {
            fn load(stored: $stored) -> Self {
                Self { epoch: stored.assignment_epoch, timestamp_ms: stored.assignment_timestamp }
            }

            fn stored(&self) -> $stored {
                $stored {
                    assignment_epoch: self.epoch,
                    assignment_timestamp: self.timestamp_ms,
                    ..$stored::default()
                }
            }
        }
    )*};
}

macro_rules! stored_target {
    ($($stored:ident of $topics:ident)*) => {$(
        impl StoredAs<$stored> for Partitions {
            fn load(stored: $stored) -> Self {
                let topics = stored.topic_partitions.into_iter();
                topics.map(|topic| (topic.topic_id, topic.partitions.into_iter().collect())).collect()
            }

            fn stored(&self) -> $stored {
                let topics = self.iter().map(|(topic_id, partitions)| $topics::TopicPartition {
                    topic_id: *topic_id,
                    partitions: partitions.iter().copied().collect(),
                    ..Default::default()
                });
                $stored { topic_partitions: topics.collect(), ..$stored::default() }
            }
        }
    )*};
}

stored_epoch! { ConsumerGroupMetadataValue ShareGroupMetadataValue }

stored_target_epoch! {
    ConsumerGroupTargetAssignmentMetadataValue
    ShareGroupTargetAssignmentMetadataValue
    StreamsGroupTargetAssignmentMetadataValue
}

stored_target! {
    ConsumerGroupTargetAssignmentMemberValue of consumer_group_target_assignment_member_value
    ShareGroupTargetAssignmentMemberValue of share_group_target_assignment_member_value
}
