//! Streams groups (KIP-1071). The coordinator knows the topology of an application, checks its
//! internal topics, and assigns its tasks to members.

mod assign;
mod configure;
mod context;
mod copartition;
mod decide;
mod describe;
mod description;
mod endpoints;
mod heartbeat;
mod leave;
mod member;
mod offsets;
mod owners;
mod part;
mod process;
mod reconcile;
mod request;
mod serve;
mod settings;
mod state;
mod stored;
mod subject;
mod target;
mod task_offsets;
mod tasks;
mod topology;

pub(crate) use serve::{describe, expire_initial_delay, heartbeat, update_description};
pub(crate) use state::StreamsGroup;

pub use configure::InternalTopic;
pub use describe::{DescribedStreamsGroup, DescribedStreamsMember, DescribedSubtopology};
pub use description::{NodeKind, TopologyDescription, TopologyNode, UpdateDescription};
pub use member::{Endpoint, MemberMetadata};
pub use part::{GroupHead, Part};
pub use reconcile::{CurrentAssignment, MemberState};
pub use request::{
    DescribeStreamsGroups, EndpointPartitions, OffsetList, StreamsBeat, StreamsHeartbeat,
    StreamsRefused, StreamsStatus, TaskList,
};
pub use settings::StreamsSettings;
pub use task_offsets::{OffsetSums, TaskOffsets};
pub use tasks::{ActiveTasks, AssignedTasks, TaskSets, Tasks};
pub use topology::{CopartitionGroup, Subtopology, Topology, TopologyError, TopologyTopic};

#[cfg(test)]
mod tests;
