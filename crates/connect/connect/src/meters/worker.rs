//! The starts, rebalances and group client of a worker.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use client_core::Traffic;
use metrics::Text;
use metrics::table::connect as table;

use super::Recent;
use crate::store::State;

#[derive(Default)]
pub(crate) struct Starts {
    good: AtomicU64,
    failed: AtomicU64,
}

impl Starts {
    pub(crate) fn count(&self, first: State) {
        let counter = if first == State::Failed { &self.failed } else { &self.good };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

#[derive(Default)]
pub(crate) struct WorkerMeter {
    pub(crate) connectors: Starts,
    pub(crate) tasks: Starts,
    pub(crate) group: Arc<Traffic>,
    started_ms: i64,
    rebalances: AtomicU64,
    rebalanced_ms: AtomicI64,
    rebalance_times: Recent,
}

fn get(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

impl WorkerMeter {
    pub(crate) fn new(started_ms: i64) -> Self {
        Self { started_ms, ..Self::default() }
    }

    pub(crate) fn rebalanced(&self, time: Duration, now_ms: i64) {
        self.rebalanced_ms.store(now_ms, Ordering::Relaxed);
        self.rebalance_times.record_ms(time, now_ms);
        self.rebalances.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn write(&self, text: &mut Text) {
        text.one(&table::START_TIME, [], self.started_ms);
        text.one(&table::VERSION, [env!("CARGO_PKG_VERSION")], true);
        let (good, failed) = (get(&self.connectors.good), get(&self.connectors.failed));
        text.one(&table::CONNECTOR_STARTS, [], good + failed);
        text.one(&table::CONNECTOR_STARTS_GOOD, [], good);
        text.one(&table::CONNECTOR_STARTS_FAILED, [], failed);
        let (good, failed) = (get(&self.tasks.good), get(&self.tasks.failed));
        text.one(&table::TASK_STARTS, [], good + failed);
        text.one(&table::TASK_STARTS_GOOD, [], good);
        text.one(&table::TASK_STARTS_FAILED, [], failed);
    }

    /// Writes what only a distributed worker has.
    pub(crate) fn write_group(&self, text: &mut Text, now_ms: i64) {
        let (group, times) = (&self.group, &self.rebalance_times);
        for (metric, counter) in [
            (&table::REBALANCES, &self.rebalances),
            (&table::GROUP_CONNECTIONS, &group.connections),
            (&table::GROUP_BYTES_IN, &group.bytes_in),
            (&table::GROUP_BYTES_OUT, &group.bytes_out),
            (&table::GROUP_REQUESTS, &group.requests),
            (&table::GROUP_RESPONSES, &group.responses),
            (&table::GROUP_LOGINS, &group.logins),
            (&table::GROUP_LOGINS_FAILED, &group.failed_logins),
        ] {
            text.one(metric, [], get(counter));
        }
        text.one(&table::GROUP_TRANSFERS, [], get(&group.requests) + get(&group.responses));
        if get(&self.rebalances) > 0 {
            let since = now_ms - self.rebalanced_ms.load(Ordering::Relaxed);
            text.one(&table::SINCE_REBALANCE, [], since.max(0));
        }
        if let Some((average, max)) = times.average(now_ms).zip(times.max(now_ms)) {
            text.one(&table::REBALANCE_TIME_AVG, [], average);
            text.one(&table::REBALANCE_TIME_MAX, [], max);
        }
    }
}
