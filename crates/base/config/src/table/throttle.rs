//! Replication throttles: dynamic broker settings that a configuration file does not know.

use crate::setting::{Setting, long};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    long("follower.replication.throttled.rate", i64::MAX)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Follower-side replication throttle of this broker, in bytes per second."),
    long("leader.replication.throttled.rate", i64::MAX)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Leader-side replication throttle of this broker, in bytes per second."),
    long("replica.alter.log.dirs.io.max.bytes.per.second", i64::MAX)
        .at_least(0)
        .cluster_wide()
        .works()
        .doc("Throttle for replica moves between log directories, in bytes per second."),
];
