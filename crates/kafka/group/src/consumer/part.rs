//! The records that a consumer group consists of (kafka-storage 8.1, types 3 to 8 and 16).

use std::collections::BTreeSet;
use std::sync::Arc;

use wire::Str;
use wire::stored::group::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataValue, ConsumerGroupPartitionMetadataValue,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue,
};

use super::member::{Current, Subscription};
use crate::epoch::{Epoch, Partitions, TargetEpoch};
use crate::part::{StoredAs, parts};

/// The topics that a pattern matched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolved {
    pub topics: BTreeSet<Str>,
    /// The version of the cluster snapshot that was matched.
    pub version: i64,
    /// The time of the match, in milliseconds.
    pub timestamp_ms: i64,
}

parts! {
    /// The group's epoch; the group ends with its tombstone.
    Epoch(Epoch) = 3 ConsumerGroupMetadataValue;
    /// Brokers before 4.1 kept this instead of a hash. It is only ever removed.
    PartitionMetadata(Arc<ConsumerGroupPartitionMetadataValue>) = 4 ConsumerGroupPartitionMetadataValue;
    /// The subscription of a member, and its client metadata.
    Member[Str](Arc<Subscription>) = 5 ConsumerGroupMemberMetadataValue;
    /// The epoch of the target assignment.
    TargetEpoch(TargetEpoch) = 6 ConsumerGroupTargetAssignmentMetadataValue;
    /// The target assignment of a member.
    Target[Str](Arc<Partitions>) = 7 ConsumerGroupTargetAssignmentMemberValue;
    /// The current assignment of a member.
    Current[Str](Arc<Current>) = 8 ConsumerGroupCurrentMemberAssignmentValue;
    /// The topics of a pattern.
    Regex[Str](Arc<Resolved>) = 16 ConsumerGroupRegularExpressionValue;
}

impl StoredAs<Self> for ConsumerGroupPartitionMetadataValue {
    fn load(stored: Self) -> Self {
        stored
    }

    fn stored(&self) -> Self {
        self.clone()
    }
}

impl StoredAs<ConsumerGroupRegularExpressionValue> for Resolved {
    fn load(stored: ConsumerGroupRegularExpressionValue) -> Self {
        Self {
            topics: stored.topics.iter().map(Str::detach).collect(),
            version: stored.version,
            timestamp_ms: stored.timestamp,
        }
    }

    fn stored(&self) -> ConsumerGroupRegularExpressionValue {
        ConsumerGroupRegularExpressionValue {
            topics: self.topics.iter().cloned().collect(),
            version: self.version,
            timestamp: self.timestamp_ms,
            ..ConsumerGroupRegularExpressionValue::default()
        }
    }
}
