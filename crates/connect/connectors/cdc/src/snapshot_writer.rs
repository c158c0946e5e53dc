//! Merges the rows that the connections of a snapshot read into one sequence of records, with
//! Debezium's markers and notifications.
//!
//! A row's marker says whether it is the last one, so each row is held until another is read.

use std::sync::Arc;

use connector::{Record, SnapshotState};
use futures_util::future::try_join_all;
use tokio::sync::Mutex;

use crate::converge::{self, FILTERED, NO_KEY, Sweep};
use crate::feed::{Outbox, SourcePosition};
use crate::incremental::QUERY_REJECTED;
use crate::notifications::{INITIAL, Notice};
use crate::progress::{self, Progress};
use crate::records::Recorder;
use crate::table::Table;

/// After this many rows, a connection lets the others read.
const ROWS_PER_TURN: u64 = 128;
/// How often a table's count of rows is updated in the metrics, as in Debezium.
const ROWS_PER_REPORT: u64 = 10_000;

/// Runs the scans of all connections. Tokio's budget is off, because the first scan would use it up
/// in every poll and starve the others; [`SnapshotWriter::push`] yields instead.
pub(crate) async fn read_in_turns<E>(
    scans: Vec<impl Future<Output = Result<(), E>>>,
) -> Result<(), E> {
    tokio::task::unconstrained(try_join_all(scans)).await.map(drop)
}

/// Where the records of a snapshot go.
pub(crate) struct SnapshotOutput<'a, P> {
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<P>,
    /// The position to restart from while rows are missing.
    pub(crate) running: P,
    /// The position to restart from once all rows are written.
    pub(crate) complete: P,
    /// The signal that asked for the snapshot.
    pub(crate) signal: Option<String>,
    pub(crate) at_ms: i64,
}

impl<P: SourcePosition> SnapshotOutput<'_, P> {
    /// Gives up the missing rows.
    pub(crate) async fn abort(&mut self, tables: impl Iterator<Item = String>) {
        for table in tables {
            self.recorder.options.log.snapshot_missing(&table, QUERY_REJECTED);
        }
        self.running = self.complete.clone();
        self.out.meter.snapshot_ended(SnapshotState::Aborted);
        self.notify("ABORTED", Vec::new()).await;
    }

    async fn notify(&mut self, event: &'static str, data: Vec<(&'static str, String)>) {
        let notice = Notice { signal: self.signal.clone(), of: INITIAL, event, data };
        let record = self.recorder.notice(notice);
        self.out.push(record, self.running.clone(), self.at_ms, 256).await;
    }
}

/// What differs between databases.
pub(crate) trait RowEncoder {
    type Position: SourcePosition;
    type Row;

    fn records(&self, recorder: &mut Recorder, row: Self::Row, marker: &'static str)
    -> Vec<Record>;

    fn set_mark(position: &mut Self::Position, mark: Arc<str>);
}

struct HeldRow<R> {
    table: usize,
    row: R,
    bytes: usize,
    is_first: bool,
    key: Option<Vec<String>>,
}

/// A table that one connection reads.
pub(crate) struct Scan<R> {
    pub(crate) table: usize,
    rows: u64,
    held: Option<HeldRow<R>>,
    sweep: Option<Sweep>,
}

pub(crate) struct SnapshotWriter<'a, 'o, E: RowEncoder>(Mutex<State<'a, 'o, E>>);

struct State<'a, 'o, E: RowEncoder> {
    encoder: &'a E,
    output: &'a mut SnapshotOutput<'o, E::Position>,
    progress: Progress,
    is_first: bool,
    /// The last row of the table that ended last.
    held: Option<HeldRow<E::Row>>,
}

impl<'a, 'o, E: RowEncoder> SnapshotWriter<'a, 'o, E> {
    pub(crate) async fn start(
        encoder: &'a E,
        output: &'a mut SnapshotOutput<'o, E::Position>,
        progress: Progress,
    ) -> Self {
        output.out.meter.snapshot_started(progress.tables.len(), progress.waiting_tables());
        output.out.meter.time_snapshot(output.recorder.env.clock().wall_ms());
        if output.signal.is_none() && progress.is_at_start() && !progress.tables.is_empty() {
            converge::check_topics(&output.recorder.options, output.out).await;
        }
        output.notify("STARTED", Vec::new()).await;
        Self(Mutex::new(State {
            encoder,
            output,
            is_first: progress.is_at_start(),
            progress,
            held: None,
        }))
    }

    /// Takes a table that no other connection reads.
    pub(crate) async fn next_table(&self) -> Option<Scan<E::Row>> {
        let mut state = self.0.lock().await;
        let table = state.progress.take_table()?;
        let data = state.naming(table, "current_collection_in_progress");
        state.output.notify("IN_PROGRESS", data).await;
        Some(Scan { table, rows: 0, held: None, sweep: None })
    }

    /// See [`Progress::resume_key`].
    pub(crate) async fn resume_key(&self, table: usize, order: Option<String>) -> Vec<String> {
        self.0.lock().await.progress.resume_key(table, order)
    }

    /// Has the keys deleted that the table's topic has and this scan lacks. It follows
    /// [`resume_key`](Self::resume_key), and `example` is a made-up row.
    pub(crate) async fn delete_stale_keys(
        &self,
        scan: &mut Scan<E::Row>,
        table: &Table,
        example: E::Row,
        has_all_rows: bool,
    ) {
        let mut state = self.0.lock().await;
        let State { encoder, output, progress, .. } = &mut *state;
        if progress.is_resumed(scan.table) {
            return;
        }
        let example = encoder.records(output.recorder, example, "true").pop();
        let options = &*output.recorder.options;
        match example.filter(|_| table.key.is_some()) {
            None => Sweep::refuse(options, output.out, table, NO_KEY).await,
            Some(_) if !has_all_rows => Sweep::refuse(options, output.out, table, FILTERED).await,
            Some(example) => {
                scan.sweep = Sweep::begin(options, output.out, table.name(), example).await
            }
        }
        // Only a scan from the first row proves that a key is gone, so this one cannot resume.
        if scan.sweep.is_some() {
            progress.resume_key(scan.table, None);
        }
    }

    /// Adds a row of about `bytes`.
    pub(crate) async fn push(
        &self,
        scan: &mut Scan<E::Row>,
        row: E::Row,
        bytes: usize,
        key: Option<Vec<String>>,
    ) {
        scan.rows += 1;
        if scan.rows.is_multiple_of(ROWS_PER_TURN) {
            tokio::task::yield_now().await;
        }
        let next = HeldRow { table: scan.table, row, bytes, is_first: scan.rows == 1, key };
        let mut state = self.0.lock().await;
        state.output.out.meter.read(1);
        if scan.rows.is_multiple_of(ROWS_PER_REPORT) {
            state.output.out.meter.scanned(&state.progress.tables[scan.table], scan.rows);
        }
        state.release().await;
        if let Some(held) = scan.held.replace(next) {
            let marker = if held.is_first { "first_in_data_collection" } else { "true" };
            state.write(held, marker).await;
        }
    }

    pub(crate) async fn end_table(&self, Scan { table, rows, held, sweep }: Scan<E::Row>) {
        let mut state = self.0.lock().await;
        if let Some(sweep) = sweep {
            if let Some(held) = held {
                state.release().await;
                let is_last = state.progress.is_at_last_table();
                state.is_first &= !is_last;
                state.write(held, if is_last { "last" } else { "last_in_data_collection" }).await;
            }
            let output = &mut *state.output;
            sweep.end(&output.recorder.options, output.out, rows).await;
            state.progress.complete(table);
        } else if held.is_some() {
            state.release().await;
            state.held = held;
        } else {
            state.progress.complete(table);
        }
        state.output.recorder.options.log.snapshot_ended(&state.progress.tables[table]);
        state.output.out.meter.table_ended(&state.progress.tables[table], rows);
        tracing::info!("snapshot read {rows} rows of {}", state.progress.tables[table]);
        let mut data = state.naming(table, "scanned_collection");
        data.extend([("total_rows_scanned", rows.to_string()), ("status", "SUCCEEDED".to_owned())]);
        state.output.notify("TABLE_SCAN_COMPLETED", data).await;
    }

    /// Writes the last row, after all tables have ended.
    pub(crate) async fn finish(self) {
        let mut state = self.0.into_inner();
        state.output.running = state.output.complete.clone();
        state.is_first = false;
        if let Some(held) = state.held.take() {
            state.write(HeldRow { key: None, ..held }, "last").await;
        } else if state.output.recorder.options.converge.is_enabled {
            state.output.out.checkpoint(state.output.complete.clone()).await;
        }
        state.output.out.meter.snapshot_ended(SnapshotState::Completed);
        state.output.notify("COMPLETED", Vec::new()).await;
        state.output.out.flush().await;
    }
}

impl<R> Scan<R> {
    /// Tells whether the next row has to be pushed with its key.
    pub(crate) fn wants_key(&self) -> bool {
        progress::is_marked(self.rows + 1)
    }
}

impl<E: RowEncoder> State<'_, '_, E> {
    fn naming(&self, table: usize, field: &'static str) -> Vec<(&'static str, String)> {
        let tables = &self.progress.tables;
        vec![("data_collections", tables.join(",")), (field, tables[table].clone())]
    }

    /// Writes the last row of a table, now that it is known not to end the snapshot.
    async fn release(&mut self) {
        if let Some(held) = self.held.take() {
            let table = held.table;
            self.write(held, "last_in_data_collection").await;
            self.progress.complete(table);
        }
    }

    async fn write(&mut self, held: HeldRow<E::Row>, marker: &'static str) {
        let output = &mut *self.output;
        if let Some(mark) = self.progress.written(held.table, held.key) {
            E::set_mark(&mut output.running, mark);
        }
        let marker = if std::mem::take(&mut self.is_first) { "first" } else { marker };
        let records = self.encoder.records(output.recorder, held.row, marker);
        output.out.push(records, output.running.clone(), output.at_ms, held.bytes).await;
    }
}
