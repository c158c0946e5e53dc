//! Settings of streams groups.

use wire::Str;

use crate::bounded::Bounded;
use crate::cluster::Cluster;

/// Settings of streams groups, `group.streams.*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsSettings {
    /// `max.size`
    pub max_size: usize,
    /// `session.timeout.ms`
    pub session_timeout_ms: Bounded,
    /// `heartbeat.interval.ms`
    pub heartbeat_interval_ms: Bounded,
    /// `assignment.interval.ms`: the shortest time between two assignments.
    pub assignment_interval_ms: Bounded,
    /// `num.standby.replicas`: the standbys of each task with state.
    pub num_standby_replicas: Bounded,
    /// `initial.rebalance.delay.ms`: the time that an empty group waits for more members.
    pub initial_rebalance_delay_ms: i32,
    /// `task.offset.interval.ms`: how often members report the offsets of their tasks.
    pub task_offset_interval_ms: Bounded,
    /// `acceptable.recovery.lag`, in records.
    pub acceptable_recovery_lag: i64,
    /// `rack.aware.assignment.tags`: the client tags over whose values standbys are spread.
    pub rack_aware_tags: Vec<Str>,
}

/// The settings of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupSettings {
    pub(crate) max_size: usize,
    pub(crate) session_timeout_ms: i32,
    pub(crate) heartbeat_interval_ms: i32,
    pub(crate) assignment_interval_ms: i32,
    pub(crate) num_standby_replicas: u32,
    pub(crate) initial_rebalance_delay_ms: i32,
    pub(crate) task_offset_interval_ms: i32,
    pub(crate) acceptable_recovery_lag: i64,
    pub(crate) rack_aware_tags: Vec<Str>,
}

impl StreamsSettings {
    pub(crate) fn of_group(&self, cluster: &dyn Cluster, group_id: &str) -> GroupSettings {
        let bounded = |name: &str, of_all: Bounded| of_all.of_group(cluster, group_id, name);
        let standbys = bounded("streams.num.standby.replicas", self.num_standby_replicas);
        let delay_ms = cluster.group_setting(group_id, "streams.initial.rebalance.delay.ms");
        let delay_ms = delay_ms.and_then(|own| own.parse().ok());
        let lag = cluster.group_setting(group_id, "streams.acceptable.recovery.lag");
        let lag = lag.and_then(|own| own.trim().parse().ok());
        let tags = cluster.group_setting(group_id, "streams.rack.aware.assignment.tags");
        GroupSettings {
            max_size: self.max_size,
            session_timeout_ms: bounded("streams.session.timeout.ms", self.session_timeout_ms),
            heartbeat_interval_ms: bounded(
                "streams.heartbeat.interval.ms",
                self.heartbeat_interval_ms,
            ),
            assignment_interval_ms: bounded(
                "streams.assignment.interval.ms",
                self.assignment_interval_ms,
            ),
            num_standby_replicas: u32::try_from(standbys).unwrap_or(0),
            initial_rebalance_delay_ms: delay_ms.unwrap_or(self.initial_rebalance_delay_ms),
            task_offset_interval_ms: bounded(
                "streams.task.offset.interval.ms",
                self.task_offset_interval_ms,
            ),
            acceptable_recovery_lag: lag.unwrap_or(self.acceptable_recovery_lag),
            rack_aware_tags: tags.map_or_else(|| self.rack_aware_tags.clone(), |own| list(&own)),
        }
    }
}

/// Splits the value of a list setting.
pub(super) fn list(text: &str) -> Vec<Str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(Str::copy_from).collect()
}

impl Default for StreamsSettings {
    /// Kafka's defaults.
    fn default() -> Self {
        let bounded = |value, min, max| Bounded { value, min, max };
        Self {
            max_size: i32::MAX as usize,
            session_timeout_ms: bounded(45_000, 45_000, 60_000),
            heartbeat_interval_ms: bounded(5_000, 5_000, 15_000),
            assignment_interval_ms: bounded(1_000, 0, 15_000),
            num_standby_replicas: bounded(0, 0, 2),
            initial_rebalance_delay_ms: 3_000,
            task_offset_interval_ms: bounded(60_000, 15_000, i32::MAX),
            acceptable_recovery_lag: 10_000,
            rack_aware_tags: Vec::new(),
        }
    }
}
