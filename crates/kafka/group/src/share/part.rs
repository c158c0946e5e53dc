//! The records that a share group consists of (kafka-storage 8.1, types 10 to 15).

use std::sync::Arc;

use wire::Str;
use wire::stored::group::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue, ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataValue, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMetadataValue,
};

use super::member::{Current, Subscription};
use super::states::States;
use crate::epoch::{Epoch, Partitions, TargetEpoch};
use crate::part::parts;

parts! {
    /// The subscription of a member, and its client metadata.
    Member[Str](Arc<Subscription>) = 10 ShareGroupMemberMetadataValue;
    /// The group's epoch; the group ends with its tombstone.
    Epoch(Epoch) = 11 ShareGroupMetadataValue;
    /// The epoch of the target assignment.
    TargetEpoch(TargetEpoch) = 12 ShareGroupTargetAssignmentMetadataValue;
    /// The target assignment of a member.
    Target[Str](Arc<Partitions>) = 13 ShareGroupTargetAssignmentMemberValue;
    /// The current assignment of a member.
    Current[Str](Arc<Current>) = 14 ShareGroupCurrentMemberAssignmentValue;
    /// The partitions that have a state at a share coordinator.
    States(Arc<States>) = 15 ShareGroupStatePartitionMetadataValue;
}
