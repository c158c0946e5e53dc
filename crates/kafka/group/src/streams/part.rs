//! The records that a streams group consists of (kafka-storage 8.1, types 17 to 23).

use std::collections::BTreeMap;
use std::sync::Arc;

use wire::Str;
use wire::stored::group::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyValue,
};

use super::member::MemberMetadata;
use super::reconcile::CurrentAssignment;
use super::tasks::TaskSets;
use super::topology::Topology;
use crate::epoch::TargetEpoch;
use crate::part::parts;

parts! {
    /// The group itself; the group ends with its tombstone.
    Group(GroupHead) = 17 StreamsGroupMetadataValue;
    /// The subscription of a member, and its client metadata.
    Member[Str](Arc<MemberMetadata>) = 19 StreamsGroupMemberMetadataValue;
    /// The epoch of the target assignment.
    TargetEpoch(TargetEpoch) = 20 StreamsGroupTargetAssignmentMetadataValue;
    /// The target assignment of a member.
    Target[Str](Arc<TaskSets>) = 21 StreamsGroupTargetAssignmentMemberValue;
    /// The current assignment of a member.
    Current[Str](Arc<CurrentAssignment>) = 22 StreamsGroupCurrentMemberAssignmentValue;
    Topology(Arc<Topology>) = 23 StreamsGroupTopologyValue;
}

/// The epochs of a group, and the settings that its assignment follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupHead {
    /// Increases with every change.
    pub epoch: i32,
    /// A hash of the group's topics.
    pub metadata_hash: i64,
    /// The epoch of the topology whose topics all exist; -1 if some do not.
    pub validated_topology_epoch: i32,
    /// Settings by name.
    pub assignment_configs: BTreeMap<Str, Str>,
    /// The topology epoch whose description a plugin of Apache Kafka has stored; negative if none.
    /// Ottla only carries it along, so that the plugin can still find and delete the description.
    pub stored_description_epoch: i32,
    /// The topology epoch whose description such a plugin has rejected; -1 if none.
    pub failed_description_epoch: i32,
}

impl Default for GroupHead {
    /// A group before its first record.
    fn default() -> Self {
        Self {
            epoch: 1,
            metadata_hash: 0,
            validated_topology_epoch: 0,
            assignment_configs: BTreeMap::new(),
            stored_description_epoch: -1,
            failed_description_epoch: -1,
        }
    }
}
