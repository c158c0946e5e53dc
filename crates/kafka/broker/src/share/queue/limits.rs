//! Warns when a limit of a queue holds records back.

use share::queue::Limit;

use super::served::Served;
use crate::share::partition::SharedPartition;

/// How long a limit must last before the first warning, and the interval between warnings.
const WARNINGS_MS: (i64, i64) = (10_000, 300_000);

/// The label in metrics, and the explanation in the log.
pub(super) fn describe(limit: Limit) -> (&'static str, &'static str) {
    match limit {
        Limit::Locks => ("locks", "its consumers hold as many as queue.max.record.locks allows"),
        Limit::Window => (
            "window",
            "queue.window.records records wait for their key or for the dead letter topic",
        ),
        Limit::Memory => {
            ("memory", "too many are held, backing off, or delayed in memory; add partitions")
        }
        Limit::Timers => ("timers", "its timer index is full or cannot be written"),
        Limit::Rebuild => ("rebuild", "its timer index is being rebuilt from the log"),
    }
}

impl SharedPartition {
    pub(super) fn warn_of_limit(&self, served: &mut Served, now_ms: i64) {
        let Some(limit) = served.machine.limit(self.replica.high_watermark()) else {
            served.warns_at_ms = None;
            return;
        };
        if *served.warns_at_ms.get_or_insert(now_ms + WARNINGS_MS.0) <= now_ms {
            served.warns_at_ms = Some(now_ms + WARNINGS_MS.1);
            let (group, (_, reason)) = (&self.key.group_id, describe(limit));
            tracing::warn!(partition = ?self.replica, "records of queue {group} wait: {reason}");
        }
    }
}
