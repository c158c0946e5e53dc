//! What a source of changes counts for Debezium's metrics and its lag. An event takes no lock and reads
//! no clock.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A stream that has been silent for this long between two transactions has caught up.
const CAUGHT_UP_MS: i64 = 5_000;

/// Shared by a task's reader and the runtime.
#[derive(Debug, Default)]
pub struct CaptureMeter {
    rows: AtomicU64,
    changes: AtomicU64,
    filtered: AtomicU64,
    transactions: AtomicU64,
    /// Of the last change that was not observed yet; otherwise 0.
    happened_at: AtomicI64,
    /// When the transaction that is being read was committed; 0 between transactions.
    reading_ms: AtomicI64,
    /// The same for the last transaction or change that was not observed yet; otherwise 0.
    read_ms: AtomicI64,
    /// When the database's log was seen to end after what the stream has read; 0 once it has read that.
    unread_ms: AtomicI64,
    has_caught_up: AtomicBool,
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

/// How far behind the stream was when it last read something.
#[derive(Clone, Copy, Debug)]
struct LastRead {
    lag_ms: i64,
    time_ms: i64,
}

/// The log that a database keeps on its disk for a source, such as the WAL of a replication slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetainedLog {
    /// That of the slot.
    pub name: String,
    pub bytes: i64,
    /// What the database keeps at most without such a reader, and so has room for.
    pub usual_bytes: i64,
    /// How much more it writes before it drops what the source needs; `None` if it never does.
    pub bytes_left: Option<i64>,
    /// Whether somebody reads it now.
    pub is_active: bool,
    /// Why it is not the log that [`Self::OFFSET`] refers to, or has had another reader since.
    pub mismatch: Option<String>,
}

impl RetainedLog {
    /// The internal setting with a source offset as JSON, with which the log is to be compared.
    pub const OFFSET: &'static str = "ottla.retained.log.offset";
    /// The key of the assumption with the [`Self::identity`] of the slot that a task has created.
    pub const CREATED: &'static str = "created slot";

    /// Names a slot together with its database.
    pub fn identity(slot: &str, host: &str, port: &str, database: &str) -> String {
        format!("{slot} in {host}:{port}/{database}")
    }
}

/// What a [`CaptureMeter`] shows.
#[derive(Clone, Debug, Default)]
pub struct CaptureState {
    pub of_snapshot: CapturedEvents,
    pub of_stream: CapturedEvents,
    pub transactions: u64,
    pub behind_ms: Option<i64>,
    last_read: Option<LastRead>,
    pub is_connected: bool,
    pub snapshot: Option<SnapshotState>,
    /// Whether the stream goes on during that snapshot.
    is_beside_stream: bool,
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

    /// Notes that the stream is between two transactions, and has handed over all that the database had
    /// committed when it connected.
    pub fn caught_up(&self) {
        self.has_caught_up.store(true, Ordering::Relaxed);
    }

    /// Returns whether that has happened since the last call.
    pub fn take_caught_up(&self) -> bool {
        self.has_caught_up.swap(false, Ordering::Relaxed)
    }

    /// Fewer tables remain if the snapshot resumes.
    pub fn snapshot_started(&self, tables: usize, remaining: usize) {
        let mut state = self.state();
        state.snapshot = Some(SnapshotState::Running);
        (state.tables, state.remaining_tables) = (tables, remaining);
        state.rows_scanned.clear();
        state.is_beside_stream = false;
    }

    /// Notes how many tables of a snapshot remain, during which the stream goes on.
    pub fn loading(&self, tables: usize, remaining: usize) {
        let mut state = self.state();
        state.snapshot = Some(SnapshotState::Running);
        (state.tables, state.remaining_tables) = (tables, remaining);
        state.is_beside_stream = true;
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
        if self.reading_ms.load(Ordering::Relaxed) == 0 {
            self.read_ms.store(happened_at, Ordering::Relaxed);
        }
    }

    /// Notes when the transaction that is being read was committed, in ms since the Unix epoch, or
    /// that none is being read. Transactions of tables that are not captured count too.
    pub fn reading(&self, committed_ms: Option<i64>) {
        let before = self.reading_ms.swap(committed_ms.unwrap_or(0), Ordering::Relaxed);
        if before > 0 {
            self.read_ms.store(before, Ordering::Relaxed);
        }
    }

    /// Notes a time at which the database's log had more than the stream has read so far, or that the
    /// stream has read it. The server may take long to send a transaction, and says nothing meanwhile.
    pub fn unread_since(&self, time_ms: Option<i64>) {
        self.unread_ms.store(time_ms.unwrap_or(0), Ordering::Relaxed);
    }

    /// How long the oldest change that the stream has not read has waited in the database. It is 0 for
    /// an idle database, and `None` without a stream.
    pub fn lag_ms(&self, now_ms: i64) -> Option<i64> {
        let state = self.observe(now_ms);
        let is_paused = state.snapshot == Some(SnapshotState::Running) && !state.is_beside_stream;
        if !state.is_connected || is_paused {
            return None;
        }
        let reading_ms = self.reading_ms.load(Ordering::Relaxed);
        if reading_ms > 0 {
            return Some((now_ms - reading_ms).max(0));
        }
        let unread_ms = self.unread_ms.load(Ordering::Relaxed);
        let unread = if unread_ms > 0 { now_ms - unread_ms } else { 0 };
        let recent = state.last_read.filter(|it| now_ms - it.time_ms < CAUGHT_UP_MS);
        Some(recent.map_or(0, |it| it.lag_ms).max(unread))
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
        self.reading_ms.store(0, Ordering::Relaxed);
        self.unread_since(None);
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
        let read_ms = self.read_ms.swap(0, Ordering::Relaxed);
        if read_ms > 0 {
            state.last_read = Some(LastRead { lag_ms: (now_ms - read_ms).max(0), time_ms: now_ms });
        }
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_lags_while_it_reads_old_transactions_and_never_for_an_idle_database() {
        let meter = CaptureMeter::default();
        assert_eq!(meter.lag_ms(1_000), None);
        meter.connected();
        assert_eq!(meter.lag_ms(1_000), Some(0));
        meter.reading(Some(2_000));
        meter.changed(2_000);
        assert_eq!(meter.lag_ms(3_000), Some(1_000));
        assert_eq!(meter.lag_ms(602_000), Some(600_000), "no row has arrived since");
        meter.reading(None);
        assert_eq!(meter.lag_ms(603_000), Some(601_000), "the next transaction may be on its way");
        assert_eq!(meter.lag_ms(603_000 + CAUGHT_UP_MS), Some(0));
        assert_eq!(meter.observe(900_000).behind_ms, Some(1_000), "Debezium's metric stays");
        meter.reading(Some(4_000));
        meter.disconnected();
        assert_eq!(meter.lag_ms(900_000), None);
        meter.connected();
        assert_eq!(meter.lag_ms(900_000), Some(0));
    }

    #[test]
    fn a_silent_stream_lags_while_the_log_has_more() {
        let meter = CaptureMeter::default();
        meter.connected();
        meter.loading(2, 1);
        meter.unread_since(Some(1_000));
        assert_eq!(meter.lag_ms(32_000), Some(31_000));
        meter.unread_since(None);
        assert_eq!(meter.lag_ms(33_000), Some(0));
    }

    #[test]
    fn a_stream_without_transactions_lags_by_its_changes() {
        let meter = CaptureMeter::default();
        meter.connected();
        meter.changed(1_000);
        assert_eq!(meter.lag_ms(9_000), Some(8_000));
        meter.filtered();
        assert_eq!(meter.lag_ms(90_000), Some(0));
    }
}
