//! Log cleaner metrics.

use std::time::Duration;

use log::{CleaningSummary, Survey};
use metrics::Counter;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::partition::Partition;

/// Log cleaner metrics since startup.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerFigures {
    /// Running cleaner threads.
    pub threads: usize,
    /// Configured threads that failed to start.
    pub missing_threads: usize,
    /// Completed cleanings.
    pub cleanings: u64,
    /// Total segment bytes before cleaning.
    pub bytes_before: u64,
    /// Total segment bytes after cleaning.
    pub bytes_after: u64,
    /// Time since a thread last looked for a log to compact.
    pub since_last_look: Duration,
    /// The highest dirty ratio in the last scan, 0 to 1.
    pub dirtiest_ratio: f64,
    /// How far the most overdue log was past `max.compaction.lag.ms` when a log was last selected.
    pub longest_overdue: Duration,
    /// How long the last cleaning took.
    pub last_took: Duration,
    /// Bytes after the last cleaning as a share of those before, 0 to 1.
    pub last_kept: f64,
    /// The share of the key table that the last cleaning used, 0 to 1.
    pub last_table_utilization: f64,
}

/// The counters behind [`CleanerFigures`].
#[derive(Debug)]
pub(super) struct Done {
    cleanings: Counter,
    bytes_before: Counter,
    bytes_after: Counter,
    last: Mutex<Last>,
}

/// The results of the last scan and the last cleaning.
#[derive(Debug)]
struct Last {
    look: Instant,
    dirtiest_ratio: f64,
    longest_overdue: Duration,
    took: Duration,
    kept: f64,
    table_utilization: f64,
}

impl Done {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            cleanings: Counter::default(),
            bytes_before: Counter::default(),
            bytes_after: Counter::default(),
            last: Mutex::new(Last {
                look: now,
                dirtiest_ratio: 0.0,
                longest_overdue: Duration::ZERO,
                took: Duration::ZERO,
                kept: 0.0,
                table_utilization: 0.0,
            }),
        }
    }

    pub(super) fn looked(&self, now: Instant, dirtiest_ratio: f64) {
        let mut last = self.last();
        (last.look, last.dirtiest_ratio) = (now, dirtiest_ratio);
    }

    /// Records the longest compaction delay at the time a log is selected.
    pub(super) fn chosen(&self, overdue_ms: i64) {
        self.last().longest_overdue = Duration::from_millis(u64::try_from(overdue_ms).unwrap_or(0));
    }

    pub(super) fn cleaned(&self, summary: &CleaningSummary, took: Duration) {
        self.cleanings.add(1);
        self.bytes_before.add(summary.bytes_before);
        self.bytes_after.add(summary.bytes_after);
        let mut last = self.last();
        last.took = took;
        last.kept = summary.bytes_after as f64 / summary.bytes_before.max(1) as f64;
        last.table_utilization = summary.table_utilization;
    }

    pub(super) fn figures(&self, now: Instant, threads: usize, wanted: usize) -> CleanerFigures {
        let last = self.last();
        CleanerFigures {
            threads,
            missing_threads: wanted.saturating_sub(threads),
            cleanings: self.cleanings.get(),
            bytes_before: self.bytes_before.get(),
            bytes_after: self.bytes_after.get(),
            since_last_look: now.saturating_duration_since(last.look),
            dirtiest_ratio: last.dirtiest_ratio,
            longest_overdue: last.longest_overdue,
            last_took: last.took,
            last_kept: last.kept,
            last_table_utilization: last.table_utilization,
        }
    }

    fn last(&self) -> MutexGuard<'_, Last> {
        self.last.lock()
    }
}

/// The cleanable bytes at `now_ms` (Unix time), or the log's size if they cannot be determined.
pub fn cleanable_bytes(partition: &Partition, now_ms: i64) -> u64 {
    let survey = Survey::of(&partition.lock().log, partition.last_stable_offset());
    match survey.cleanable(&partition.settings().cleanup, now_ms) {
        Ok(cleanable) => cleanable.cleanable_bytes,
        Err(_) => partition.place_and_size().1,
    }
}
