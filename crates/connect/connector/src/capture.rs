//! What a source of changes counts for Debezium's metrics. An event takes no lock and reads no clock.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Shared by a task's reader and the runtime.
#[derive(Debug, Default)]
pub struct CaptureMeter {
    rows: AtomicU64,
    changes: AtomicU64,
    filtered: AtomicU64,
    transactions: AtomicU64,
    /// Of the last change that was not observed yet; otherwise 0.
    happened_at: AtomicI64,
    state: Mutex<CaptureState>,
}

/// The state of an initial or blocking snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotState {
    Running,
    Completed,
    Aborted,
}

/// The events of the snapshots, or of the stream.
#[derive(Clone, Copy, Debug, Default)]
pub struct CapturedEvents {
    pub seen: u64,
    pub filtered: u64,
    /// In ms since the Unix epoch.
    pub last_at: Option<i64>,
}

/// What a [`CaptureMeter`] shows.
#[derive(Clone, Debug, Default)]
pub struct CaptureState {
    pub of_snapshot: CapturedEvents,
    pub of_stream: CapturedEvents,
    pub transactions: u64,
    pub behind_ms: Option<i64>,
    pub is_connected: bool,
    pub snapshot: Option<SnapshotState>,
    pub snapshot_ms: Option<i64>,
    /// When the snapshot began, until its end was observed.
    timed_since: Option<i64>,
    /// In records; `None` if the queue has no such limit.
    pub queue_capacity: Option<usize>,
    pub queued: usize,
    pub tables: usize,
    pub remaining_tables: usize,
    pub rows_scanned: BTreeMap<String, u64>,
}

impl CaptureMeter {
    fn state(&self) -> MutexGuard<'_, CaptureState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fewer tables remain if the snapshot resumes.
    pub fn snapshot_started(&self, tables: usize, remaining: usize) {
        let mut state = self.state();
        state.snapshot = Some(SnapshotState::Running);
        (state.tables, state.remaining_tables) = (tables, remaining);
        state.rows_scanned.clear();
    }

    /// Measures the snapshot that has just started.
    pub fn time_snapshot(&self, now_ms: i64) {
        self.state().timed_since = Some(now_ms);
    }

    /// Notes a new, empty queue between the reader and the runtime.
    pub fn queue_opened(&self, capacity: usize) {
        let mut state = self.state();
        (state.queue_capacity, state.queued) = (Some(capacity), 0);
    }

    pub fn enqueued(&self, records: usize) {
        self.state().queued += records;
    }

    pub fn dequeued(&self, records: usize) {
        let mut state = self.state();
        state.queued = state.queued.saturating_sub(records);
    }

    /// Counts rows of a snapshot.
    pub fn read(&self, rows: u64) {
        self.rows.fetch_add(rows, Ordering::Relaxed);
    }

    /// Notes all rows so far of a table. Not for every row.
    pub fn scanned(&self, table: &str, rows: u64) {
        self.state().rows_scanned.insert(table.to_owned(), rows);
    }

    pub fn table_ended(&self, table: &str, rows: u64) {
        self.scanned(table, rows);
        let mut state = self.state();
        state.remaining_tables = state.remaining_tables.saturating_sub(1);
    }

    pub fn snapshot_ended(&self, end: SnapshotState) {
        self.state().snapshot = Some(end);
    }

    pub fn connected(&self) {
        self.state().is_connected = true;
    }

    /// Counts a change, with its time in ms since the Unix epoch, or 0.
    pub fn changed(&self, happened_at: i64) {
        self.changes.fetch_add(1, Ordering::Relaxed);
        self.happened_at.store(happened_at, Ordering::Relaxed);
    }

    pub fn filtered(&self) {
        self.filtered.fetch_add(1, Ordering::Relaxed);
    }

    pub fn committed(&self) {
        self.transactions.fetch_add(1, Ordering::Relaxed);
    }

    /// Also aborts a running snapshot.
    pub fn disconnected(&self) {
        let mut state = self.state();
        state.is_connected = false;
        if state.snapshot == Some(SnapshotState::Running) {
            state.snapshot = Some(SnapshotState::Aborted);
        }
    }

    /// Dates the new events. The runtime calls it for each batch and each scrape.
    pub fn observe(&self, now_ms: i64) -> MutexGuard<'_, CaptureState> {
        let mut state = self.state();
        let update = |events: &mut CapturedEvents, taken: &AtomicU64, filtered: u64| {
            let seen = taken.load(Ordering::Relaxed) + filtered;
            if seen != events.seen {
                *events = CapturedEvents { seen, filtered, last_at: Some(now_ms) };
            }
        };
        update(&mut state.of_snapshot, &self.rows, 0);
        update(&mut state.of_stream, &self.changes, self.filtered.load(Ordering::Relaxed));
        state.transactions = self.transactions.load(Ordering::Relaxed);
        if let Some(since) = state.timed_since {
            state.snapshot_ms = Some((now_ms - since).max(0));
            state.timed_since = (state.snapshot == Some(SnapshotState::Running)).then_some(since);
        }
        let happened_at = self.happened_at.swap(0, Ordering::Relaxed);
        if happened_at > 0 {
            state.behind_ms = Some((now_ms - happened_at).max(0));
        }
        state
    }
}
