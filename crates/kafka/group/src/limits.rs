//! Bounds that are not configurable.

/// The maximum number of members of a group that were given an id and have not joined with it yet.
/// Above it the group is full (kafka-semantics 101). Kafka has no bound.
pub const PENDING_MEMBERS_MAX: usize = 100_000;

/// The time after which a new member that waits in a rebalance is removed: it has no id and cannot
/// send heartbeats (Kafka's `group.new.member.join.timeout`, 5 minutes).
pub const NEW_MEMBER_JOIN_TIMEOUT_MS: i64 = 5 * 60_000;

/// The budget for the expired offsets of a partition of `__consumer_offsets`, in bytes.
pub(crate) const EXPIRED_BYTES_MAX: usize = 2 << 20;

/// The maximum number of subtopologies of a streams group. Kafka bounds only the size of the
/// record.
pub const SUBTOPOLOGIES_MAX: usize = 2_000;

/// The maximum number of topics, settings and indexes in the topology of a streams group.
pub const TOPOLOGY_ITEMS_MAX: usize = 100_000;

/// The maximum number of tasks of a streams group, without standbys.
pub const STREAMS_TASKS_MAX: i64 = 1_000_000;

/// The maximum number of task offsets, or task end offsets, in a heartbeat. Kafka has no bound.
pub(crate) const TASK_OFFSETS_MAX: usize = 100_000;

/// The maximum number of task offsets and end offsets that a group keeps for all its members.
pub(crate) const GROUP_TASK_OFFSETS_MAX: usize = 4 * TASK_OFFSETS_MAX;

/// The maximum memory for the topology description of a streams group, in bytes.
pub(crate) const DESCRIPTION_BYTES_MAX: usize = 1 << 20;

/// The maximum memory for the topology descriptions of a partition of `__consumer_offsets`, in
/// bytes.
pub(crate) const SHARD_DESCRIPTION_BYTES_MAX: usize = 4 << 20;
