//! Quotas: how rates are measured.

use crate::setting::{Setting, class, int};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    int("alter.log.dirs.replication.quota.window.num", 11)
        .at_least(1)
        .low()
        .works()
        .doc("Number of samples for the quota on replica moves between log directories."),
    int("alter.log.dirs.replication.quota.window.size.seconds", 1)
        .at_least(1)
        .low()
        .works()
        .doc("Sample length for the quota on replica moves between log directories."),
    class("client.quota.callback.class", "")
        .null()
        .low()
        .never()
        .doc("Callback class that determines client quotas. It stops the first start."),
    int("controller.quota.window.num", 11)
        .at_least(1)
        .low()
        .works()
        .doc("Number of samples for controller mutation quotas."),
    int("controller.quota.window.size.seconds", 1)
        .at_least(1)
        .low()
        .works()
        .doc("Sample length for controller mutation quotas."),
    int("quota.window.num", 11)
        .at_least(1)
        .low()
        .works()
        .doc("Number of samples for client quotas."),
    int("quota.window.size.seconds", 1)
        .at_least(1)
        .low()
        .works()
        .doc("Sample length for client quotas."),
    int("replication.quota.window.num", 11)
        .at_least(1)
        .low()
        .works()
        .doc("Number of samples for replication quotas."),
    int("replication.quota.window.size.seconds", 1)
        .at_least(1)
        .low()
        .works()
        .doc("Sample length for replication quotas."),
];
