//! The balancer's status, log lines and metrics.

use std::collections::BTreeMap;

use metrics::Text;
use metrics::table::balancer as table;
use reassignment::status::{MoveStatus, Status};

#[derive(Default)]
pub(super) struct Published {
    /// `None` unless this broker runs the balancer.
    pub(super) status: Option<Status>,
    moves: u64,
    moved_bytes: u64,
}

impl Published {
    pub(super) fn count(&mut self, ended: &[MoveStatus]) {
        for MoveStatus { topic, partition, from, to, bytes, reason, state } in ended {
            tracing::info!(
                "move of {topic}-{partition} from {from:?} to {to:?} is {state} ({reason})"
            );
            if state == "done" {
                self.moves += 1;
                self.moved_bytes += bytes;
            }
        }
    }

    pub(super) fn set(&mut self, status: Status) {
        let old = self.status.take().unwrap_or_default();
        if old.state != status.state || (status.state == "paused" && old.detail != status.detail) {
            tracing::info!("self-balancing: {} ({})", status.state, status.detail);
        }
        for new in
            status.problems.iter().filter(|new| old.problems.iter().all(|it| it.kind != new.kind))
        {
            tracing::warn!("{}. {}", new.title, new.advice);
        }
        self.status = Some(status);
    }

    pub(super) fn write_metrics(&self, text: &mut Text) {
        let Some(status) = &self.status else { return };
        text.one(&table::STATE, [&status.state], 1);
        text.one(&table::PENDING, [], status.pending);
        text.one(&table::MOVES, [], self.moves);
        text.one(&table::MOVED, [], self.moved_bytes);
        text.one(&table::THROTTLE, [], status.throttle.unwrap_or(0));
        let mut family = text.family(&table::IMBALANCE);
        status.imbalance.iter().for_each(|(resource, share)| family.sample([resource], *share));
        let mut kinds = BTreeMap::<&str, u64>::new();
        status.problems.iter().for_each(|it| *kinds.entry(&it.kind).or_default() += 1);
        let mut family = text.family(&table::PROBLEMS);
        kinds.into_iter().for_each(|(kind, count)| family.sample([kind], count));
        let mut family = text.family(&table::DISK_FULL);
        for (id, seconds) in
            status.brokers.iter().filter_map(|it| Some((it.id, it.disk_full_seconds?)))
        {
            family.sample([&id.to_string()], seconds);
        }
    }
}
