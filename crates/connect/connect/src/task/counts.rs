//! What a task has done, for metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use client_core::Traffic;
use env::Instant;
use parking_lot::Mutex;

use super::errors::ErrorCounts;
use super::record::RecordState;
use crate::meters::{Capture, Recent, StateTimes};

/// Counts of one task. Times are in microseconds.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) errors: Arc<ErrorCounts>,
    /// Records from the source or from topics.
    pub(crate) records_in: AtomicU64,
    /// Records that were sent to topics or put into the sink.
    pub(crate) records_out: AtomicU64,
    pub(crate) batches: AtomicU64,
    pub(crate) batch_sizes: Recent,
    /// Of a source's polls or a sink's puts, in milliseconds.
    pub(crate) call_times: Recent,
    /// A source's records that Kafka has not acknowledged.
    pub(crate) active: Recent,
    pub(crate) states: Mutex<StateTimes>,
    /// Of a source's producer or a sink's consumer.
    pub(crate) traffic: Arc<Traffic>,
    pub(crate) capture: Mutex<Option<Capture>>,
    /// Those of the runtime.
    pub(crate) warnings: connector::Warnings,
    pub(super) record: RecordState,
    /// Of a CDC source, while it runs.
    pub(crate) converge: Mutex<Option<Arc<dyn connector::converge::Converge>>>,
    /// The key and value of a made-up insert for each topic of a copy.
    pub(crate) examples: Mutex<BTreeMap<Arc<str>, [Bytes; 2]>>,
    pub(crate) verification: crate::verify::Verification,
    pub(crate) commits: AtomicU64,
    pub(crate) commits_failed: AtomicU64,
    pub(crate) commit_time: AtomicU64,
    pub(crate) partitions: AtomicU64,
    /// When the last record happened at the source, and how late it was then, in milliseconds.
    pub(crate) last_event: AtomicI64,
    pub(crate) lag: AtomicI64,
    /// Since when its status has said why it waits, in ms since the Unix epoch; 0 while it does not.
    pub(super) waiting_since: AtomicI64,
}

impl Counts {
    /// By key: the warnings of the runtime, and those of the source or sink that are not in its record.
    pub(crate) fn conditions(&self) -> BTreeMap<String, String> {
        let mut all = self.warnings.entries();
        all.extend(self.errors.warnings().conditions());
        all
    }

    pub(crate) fn waiting_seconds(&self, now_ms: i64) -> f64 {
        match self.waiting_since.load(Ordering::Relaxed) {
            0 => 0.0,
            since_ms => (now_ms - since_ms).max(0) as f64 / 1_000.0,
        }
    }

    pub(super) fn polled(&self, records: usize, now_ms: i64) {
        let records = records as u64;
        self.records_in.fetch_add(records, Ordering::Relaxed);
        self.batches.fetch_add(1, Ordering::Relaxed);
        self.batch_sizes.record(records as f64, now_ms);
        if let Some(capture) = &*self.capture.lock() {
            drop(capture.meter.observe(now_ms));
        }
    }

    /// Notes a record that went on; `happened_at` and `now` are in milliseconds since 1970.
    pub(super) fn written(&self, happened_at: Option<i64>, now: impl FnOnce() -> i64) {
        self.records_out.fetch_add(1, Ordering::Relaxed);
        if let Some(happened_at) = happened_at {
            self.last_event.store(happened_at, Ordering::Relaxed);
            self.lag.store(now().saturating_sub(happened_at).max(0), Ordering::Relaxed);
        }
    }

    /// Notes the rows of a record that went on.
    pub(super) fn written_rows(&self, rows: usize) {
        self.records_out.fetch_add(rows as u64, Ordering::Relaxed);
    }

    pub(super) fn disconnected(&self) {
        *self.converge.lock() = None;
        if let Some(capture) = &*self.capture.lock() {
            capture.meter.disconnected();
        }
    }

    pub(super) fn committed(&self, began: Instant, now: Instant, is_good: bool) {
        let counter = if is_good { &self.commits } else { &self.commits_failed };
        counter.fetch_add(1, Ordering::Relaxed);
        let time = now.saturating_duration_since(began);
        self.commit_time.fetch_add(micros(time), Ordering::Relaxed);
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
