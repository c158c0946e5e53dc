//! Requests about streams groups.

use wire::Str;

use super::configure::InternalTopic;
use super::member::Endpoint;
use super::tasks::{TaskSets, Tasks};
use super::topology::{Topology, TopologyError};
use crate::classic::request::Client;

/// Tasks in a request: subtopologies and their partitions.
pub type TaskList = Vec<(Str, Vec<i32>)>;

/// Task offsets in a request: subtopology, partition and offset.
pub type OffsetList = Vec<(Str, i32, i64)>;

/// The epoch of a static member that has left and intends to rejoin.
pub(super) const AWAY: i32 = -2;

/// StreamsGroupHeartbeat. Epoch 0 joins, -1 and -2 leave.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsHeartbeat {
    pub group_id: Str,
    /// Members choose their id.
    pub member_id: Str,
    pub member_epoch: i32,
    /// The epoch of the endpoints that the member knows.
    pub endpoint_epoch: i32,
    /// Set for static members.
    pub instance_id: Option<Str>,
    pub rack_id: Option<Str>,
    /// The time allowed for revoking tasks; -1 if unchanged.
    pub rebalance_timeout_ms: i32,
    pub client: Client,
    /// Only members that join send the topology.
    pub topology: Option<Topology>,
    /// The member's active tasks; `None` if unchanged.
    pub active_tasks: Option<TaskList>,
    /// The member's standby tasks; `None` if unchanged.
    pub standby_tasks: Option<TaskList>,
    /// The member's warm-up tasks; `None` if unchanged.
    pub warmup_tasks: Option<TaskList>,
    /// The process of the member's thread.
    pub process_id: Option<Str>,
    /// The address for interactive queries.
    pub user_endpoint: Option<Endpoint>,
    /// For rack-aware assignments.
    pub client_tags: Option<Vec<(Str, Str)>>,
    /// The changelog offsets of the member's local state; `None` if unchanged.
    pub task_offsets: Option<OffsetList>,
    /// The end offsets of those changelogs; `None` if unchanged.
    pub task_end_offsets: Option<OffsetList>,
    /// Version 1 and later support topology descriptions and the status for missing client tags.
    pub is_version_1: bool,
    /// The application requests a shutdown of all members.
    pub shutdown_application: bool,
}

/// StreamsGroupDescribe.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeStreamsGroups {
    pub group_ids: Vec<Str>,
}

/// The response to a heartbeat.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsBeat {
    pub member_id: Str,
    /// The new epoch of the member.
    pub member_epoch: i32,
    /// The time until the next heartbeat.
    pub heartbeat_interval_ms: i32,
    /// The time between two reports of task offsets.
    pub task_offset_interval_ms: i32,
    /// `None` for a member that leaves.
    pub acceptable_recovery_lag: Option<i64>,
    /// The member should send the description of its topology.
    pub needs_description: bool,
    /// The member's tasks; `None` if unchanged.
    pub tasks: Option<TaskSets>,
    pub endpoint_epoch: i32,
    /// Endpoints for interactive queries; `None` if unchanged.
    pub endpoints: Option<Vec<EndpointPartitions>>,
    pub statuses: Vec<(StreamsStatus, String)>,
    /// Internal topics to create for the application.
    pub missing_topics: Vec<InternalTopic>,
}

/// The partitions that a member can serve interactive queries for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointPartitions {
    pub endpoint: Endpoint,
    /// The partitions of active tasks.
    pub active: TaskList,
    /// The partitions of standby tasks.
    pub standby: TaskList,
}

/// A status of the group for its members (kafka-semantics 172, 173).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamsStatus {
    /// The group has a newer topology.
    StaleTopology,
    /// Source topics do not exist.
    MissingSourceTopics,
    /// Copartitioned topics have different partition counts.
    IncorrectlyPartitionedTopics,
    /// Internal topics do not exist yet.
    MissingInternalTopics,
    /// A member requested a shutdown of the application.
    ShutdownApplication,
    /// Tasks will be assigned after a delay.
    AssignmentDelayed,
    /// The member lacks client tags for rack-aware assignment.
    MissingClientTags,
}

/// Why a request is rejected. The texts are Apache Kafka's: responses carry them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamsRefused {
    /// The request contradicts itself, or needs something that is not supported.
    #[error("{0}")]
    InvalidRequest(String),
    /// The topology is not supported.
    #[error("{0}")]
    InvalidTopology(#[from] TopologyError),
    /// There is no such streams group.
    #[error("{0}")]
    GroupIdNotFound(String),
    /// There is no such member.
    #[error("Member {member_id} is not a member of group {group_id}.")]
    UnknownMemberId { member_id: Str, group_id: Str },
    /// The member has to revoke all tasks and rejoin.
    #[error("{0}")]
    FencedMemberEpoch(String),
    /// The group has its maximum number of members.
    #[error("The streams group has reached its maximum capacity of {0} members.")]
    GroupMaxSizeReached(usize),
    /// No member has the instance ID.
    #[error("Instance id {0} is unknown.")]
    UnknownInstanceId(Str),
    /// Another member has the instance ID.
    #[error("{0}")]
    FencedInstanceId(String),
    /// Another member has the instance ID and has not left.
    #[error("{0}")]
    UnreleasedInstanceId(String),
    /// A topology description exceeds a memory limit.
    #[error("{0}")]
    DescriptionNotKept(String),
}

impl StreamsStatus {
    /// The number in responses.
    pub fn code(self) -> i8 {
        match self {
            Self::StaleTopology => 0,
            Self::MissingSourceTopics => 1,
            Self::IncorrectlyPartitionedTopics => 2,
            Self::MissingInternalTopics => 3,
            Self::ShutdownApplication => 4,
            Self::AssignmentDelayed => 5,
            Self::MissingClientTags => 6,
        }
    }
}

impl StreamsHeartbeat {
    /// Whether the member leaves.
    pub(super) fn leaves(&self) -> bool {
        self.member_epoch < 0
    }

    /// The error of a request that is invalid in any group state.
    pub(crate) fn refusal(&self) -> Option<StreamsRefused> {
        let unsupported =
            self.unsupported().map(|text| StreamsRefused::InvalidRequest(text.into()));
        unsupported.or_else(|| self.invalid())
    }

    fn unsupported(&self) -> Option<&'static str> {
        let has_regex = |topology: &Topology| {
            topology.subtopologies.iter().any(|part| !part.source_topic_regex.is_empty())
        };
        let is_unsupported = self.topology.as_ref().is_some_and(has_regex);
        is_unsupported.then_some("Regular expressions for source topics are not supported yet.")
    }

    fn invalid(&self) -> Option<StreamsRefused> {
        let blank = |text: &str| text.trim().is_empty();
        let filled =
            |tasks: &Option<TaskList>| tasks.as_ref().is_none_or(|tasks| !tasks.is_empty());
        let lists = [&self.active_tasks, &self.standby_tasks, &self.warmup_tasks];
        let given = lists.iter().filter(|tasks| tasks.is_some()).count();
        let joins = self.member_epoch == 0;
        if self.member_epoch < -2 {
            let epoch = self.member_epoch;
            let text = format!("MemberEpoch is {epoch}, but must be greater than or equal to -2.");
            return Some(StreamsRefused::InvalidRequest(text));
        }
        let checks = [
            (blank(&self.member_id), "MemberId can't be empty."),
            (blank(&self.group_id), "GroupId can't be empty."),
            (self.instance_id.as_deref().is_some_and(blank), "InstanceId can't be empty."),
            (self.rack_id.as_deref().is_some_and(blank), "RackId can't be empty."),
            (
                joins && self.rebalance_timeout_ms == -1,
                "RebalanceTimeoutMs must be provided in first request.",
            ),
            (joins && filled(&self.active_tasks), "ActiveTasks must be empty when (re-)joining."),
            (joins && filled(&self.standby_tasks), "StandbyTasks must be empty when (re-)joining."),
            (joins && filled(&self.warmup_tasks), "WarmupTasks must be empty when (re-)joining."),
            (joins && self.topology.is_none(), "Topology must be non-null when (re-)joining."),
            (self.member_epoch == AWAY && self.instance_id.is_none(), "InstanceId can't be null."),
        ];
        let text = first(&checks);
        let topology = || self.topology.as_ref().filter(|_| joins)?.check().err();
        let later = [
            (given != 0 && given != 3, "If one task-type is non-null, all must be non-null."),
            (!joins && self.topology.is_some(), "Topology can only be provided when (re-)joining."),
        ];
        let refuse = |text: &str| StreamsRefused::InvalidRequest(text.into());
        text.map(refuse)
            .or_else(|| topology().map(StreamsRefused::InvalidTopology))
            .or_else(|| first(&later).map(refuse))
    }

    /// The tasks that the member reports.
    pub(super) fn owned(&self) -> Option<TaskSets> {
        Some(TaskSets {
            active: task_set(self.active_tasks.as_ref()?),
            standby: task_set(self.standby_tasks.as_ref()?),
            warmup: task_set(self.warmup_tasks.as_ref()?),
        })
    }
}

fn first(checks: &[(bool, &'static str)]) -> Option<&'static str> {
    checks.iter().find(|(fails, _)| *fails).map(|(_, text)| *text)
}

fn task_set(list: &TaskList) -> Tasks {
    let mut tasks = Tasks::new();
    for (id, partitions) in list.iter().filter(|(_, partitions)| !partitions.is_empty()) {
        tasks.entry(id.clone()).or_default().extend(partitions);
    }
    tasks
}
