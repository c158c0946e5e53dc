//! The share of the loads between two transactions: one chunk, or one slice of a sweep.

use std::sync::Arc;
use std::time::Duration;

use connector::converge::{SnapshotTable, Step, StepOutcome, SweepGoal, SweepProgress};
use connector::{SnapshotState, Value};
use env::Instant;

use super::Loads;
use super::chunk::{CHUNK_BYTES_MAX, Chunk, ChunkError, LogMark};
use super::job::{Flight, Job, Stage};
use crate::converge::{self, GONE, NO_KEY, UNPUBLISHED};
use crate::feed::Outbox;
use crate::options::Options;
use crate::parking;
use crate::records::Recorder;
use crate::table::Table;

/// How often the progress is stored, which is about what a restart reads again.
const STORE_INTERVAL: Duration = Duration::from_secs(1);
/// The same while tables are complete. Each store waits for all records on their way.
const COMPLETE_INTERVAL: Duration = Duration::from_millis(200);
/// PostgreSQL flushes an asynchronous commit within 600 ms by default. What is left then is no commit.
const SETTLE_TIME: Duration = Duration::from_secs(1);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// A load that cannot read for so long says why.
pub(super) const WAIT_WARNING: Duration = Duration::from_secs(5);
/// Each takes up to 100 MB.
const SWEEPS_MAX: usize = 4;
/// The rows that go to the runtime together, unless they are large.
const ROWS_PER_PUSH: usize = 1_024;
const BYTES_PER_PUSH: usize = 1 << 20;
pub(super) const HIDDEN: &str =
    "a committed transaction is not visible yet; check the synchronous standbys";
pub(super) const OUTDATED: &str = "its columns or most of its rows change while a chunk is read";

/// Stops a connector that parks no tables.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {table}: {cause}. Correct that or exclude the table, and restart the task")]
pub(crate) struct Unreadable {
    table: String,
    cause: String,
}

/// Parks a table, or stops the task.
pub(super) fn fail(options: &Options, path: &[String; 2], cause: String) -> Result<(), Unreadable> {
    if parking::fail(options, path, &cause) {
        return Ok(());
    }
    Err(Unreadable { table: path.join("."), cause })
}

/// A stream between two transactions.
pub(crate) struct Turn<'a, P> {
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<P>,
    pub(crate) position: &'a P,
    /// How far the log is read.
    pub(crate) read: LogMark,
    /// Shows a position to people.
    pub(crate) shown: &'a (dyn Fn() -> String + Sync),
    /// See [`ChunkRequest::streamed`](super::chunk::ChunkRequest::streamed).
    pub(crate) streamed: &'a [u32],
    /// Makes the `source` of a table's rows.
    pub(crate) source: &'a (dyn Fn(&Table) -> Value + Sync),
}

impl Loads {
    /// Does the next piece of work. Returns whether the stream has to store its offset with the loads.
    pub(crate) async fn take_turn<P: Clone>(
        &mut self,
        turn: &mut Turn<'_, P>,
    ) -> Result<bool, Unreadable> {
        let env = turn.recorder.env.clone();
        let options = Arc::clone(&turn.recorder.options);
        if self.ticker.is_none() {
            self.start_ticker(&env, &options);
            turn.out.meter.time_snapshot(env.clock().wall_ms());
            turn.out.meter.loading(self.jobs.len(), self.jobs.len());
        }
        let began = env.now();
        self.request_chunks(&env, &options, turn.streamed);
        if self.yields_until.is_some_and(|until| began < until) {
            options.converge.requested.notify_one();
            return Ok(false);
        }
        self.settle(&options, turn.read, began);
        if let Some(at) = self.next_job(turn.read) {
            if !self.work(at, turn).await? {
                let job = self.jobs.remove(at);
                options.log.status().clear(&waiting_key(&job));
            }
            self.is_changed = true;
            // Under a steady load, changes get at least half of the time.
            self.yields_until = Some(env.now() + (env.now() - began));
            self.request_chunks(&env, &options, turn.streamed);
            options.converge.requested.notify_one();
        }
        Ok(self.store(turn).await)
    }

    /// Begins the sweeps of the tables whose rows are all written.
    fn settle(&mut self, options: &Options, read: LogMark, now: Instant) {
        for job in &mut self.jobs {
            let Stage::Settling(table, deadline) = &job.stage else { continue };
            if read < job.visible && now < *deadline {
                continue;
            }
            job.stage = match (&job.start, &job.refusal) {
                (Some(_), None) => Stage::Sweeping(Arc::clone(table), SweepProgress::default()),
                (Some(_), Some(reason)) => {
                    converge::report(options, &job.name(), StepOutcome::Refused(reason.clone()));
                    Stage::Complete
                }
                (None, _) if !converge::writes_deletes(options) => Stage::Complete,
                (None, _) => {
                    converge::report(options, &job.name(), StepOutcome::Clean);
                    Stage::Complete
                }
            };
        }
    }

    /// Returns the job that has waited longest among those with a chunk to write or a slice to run.
    fn next_job(&mut self, read: LogMark) -> Option<usize> {
        // The first sweeps in the list keep their places until they end.
        let mut sweeps = 0;
        let mut next: Option<(u64, usize)> = None;
        for (at, job) in self.jobs.iter_mut().enumerate() {
            sweeps += usize::from(job.is_sweeping());
            let has_slice = job.is_sweeping() && sweeps <= SWEEPS_MAX;
            let has_work = has_slice || job.flights.iter_mut().any(|it| it.is_due(read));
            if has_work && next.is_none_or(|it| job.last_turn < it.0) {
                next = Some((job.last_turn, at));
            }
        }
        next.map(|it| it.1)
    }

    /// Returns false if the load is given up.
    async fn work<P: Clone>(
        &mut self,
        at: usize,
        turn: &mut Turn<'_, P>,
    ) -> Result<bool, Unreadable> {
        let options = Arc::clone(&turn.recorder.options);
        let job = &mut self.jobs[at];
        if parking::is_parked(&options, &job.path) {
            return Ok(false);
        }
        self.turns += 1;
        job.last_turn = self.turns;
        let Some(due) = job.flights.iter_mut().position(|it| it.is_due(turn.read)) else {
            job.sweep(turn).await;
            return Ok(true);
        };
        let mut flight = job.flights.remove(due);
        let now = turn.recorder.env.now();
        match flight.result.take() {
            Some(Ok(chunk)) if chunk.table.key.is_none() => {
                job.give_up(&options, NO_KEY, NO_KEY);
                return Ok(false);
            }
            Some(Err(ChunkError::NoKey)) => {
                job.give_up(&options, NO_KEY, NO_KEY);
                return Ok(false);
            }
            Some(Err(ChunkError::Unpublished(cause))) => {
                job.give_up(&options, &cause, UNPUBLISHED);
                return Ok(false);
            }
            Some(Ok(chunk)) => {
                self.hidden.clear();
                job.take_chunk(flight, chunk, turn).await;
            }
            Some(Err(ChunkError::Unavailable(reason))) => job.wait(&options, flight, &reason, now),
            Some(Err(ChunkError::Hidden(transactions))) => {
                self.hidden = transactions;
                job.wait(&options, flight, HIDDEN, now);
            }
            Some(Err(ChunkError::Writers { horizon, reason })) => {
                job.horizon = Some(horizon);
                job.wait(&options, flight, &reason, now);
            }
            Some(Err(ChunkError::Reordered)) | None => *job = Job::new(job.path.clone()),
            Some(Err(ChunkError::Missing { is_wanted })) => {
                if is_wanted {
                    converge::report_difference(&options, &job.name(), GONE);
                }
                parking::forget_stale(&options, &job.name());
                return Ok(false);
            }
            Some(Err(ChunkError::Failed(cause) | ChunkError::Rejected(cause))) => {
                return fail(&options, &job.path, cause).map(|()| false);
            }
        }
        Ok(true)
    }

    /// Ends the complete loads, and returns whether the offset is due.
    async fn store<P>(&mut self, turn: &mut Turn<'_, P>) -> bool {
        let options = Arc::clone(&turn.recorder.options);
        let now = turn.recorder.env.now();
        let has_complete = self.has_complete();
        let interval = if has_complete { COMPLETE_INTERVAL } else { STORE_INTERVAL };
        let is_early = self.stored_at.is_some_and(|it| now < it + interval);
        if !self.jobs.is_empty() && (is_early || !self.is_changed && !has_complete) {
            return false;
        }
        if has_complete {
            options.converge.run(turn.out, Step::Flush).await;
        }
        // A table is live before the offset lacks its load, or a crash would leave it loading.
        for job in self.jobs.extract_if(.., |job| matches!(job.stage, Stage::Complete)) {
            tracing::info!("loaded {} rows of {}", job.rows_read, job.name());
            options.log.snapshot_ended(&job.name());
            parking::live(&options, &job.path, &(turn.shown)());
            self.ended += 1;
        }
        self.stored_at = Some(turn.recorder.env.now());
        self.is_changed = false;
        turn.out.meter.loading(self.ended + self.jobs.len(), self.jobs.len());
        if self.jobs.is_empty() {
            turn.out.meter.snapshot_ended(SnapshotState::Completed);
            self.ended = 0;
            self.ticker = None;
            self.hidden.clear();
            self.disconnect();
        }
        true
    }
}

fn waiting_key(job: &Job) -> String {
    format!("load {}", job.name())
}

/// Describes the table of a chunk to the runtime.
fn swept_table<P>(chunk: &Chunk, turn: &mut Turn<'_, P>) -> Arc<SnapshotTable> {
    let row = converge::example_row(&chunk.table, chunk.columns);
    let source = (turn.source)(&chunk.table);
    let mut records = converge::reread_records(turn.recorder, &chunk.table, row, true, source);
    let options = &turn.recorder.options;
    Arc::new(SnapshotTable {
        example: records.remove(0),
        captured: options.converge.captured(),
        has_tombstones: options.tombstones,
    })
}

impl Job {
    /// Ends a load that cannot make the topic equal to its table. A copy parks the table for the
    /// `cause`; any other connector reports the `reason`, and stops if the table needs the load.
    fn give_up(&self, options: &Options, cause: &str, reason: &str) {
        if !parking::fail(options, &self.path, &cause) {
            // A table that is not published gets another load once it is.
            if reason == UNPUBLISHED {
                converge::report_difference(options, &self.name(), reason);
            } else {
                converge::report_shortfall(
                    options,
                    &self.name(),
                    crate::repair::Need::Rows,
                    reason,
                );
            }
            parking::forget_stale(options, &self.name());
        }
    }

    /// Has a chunk read again after a pause.
    fn wait(&mut self, options: &Options, flight: Flight, reason: &str, now: Instant) {
        self.ranges.push(flight.range);
        self.not_before = Some(now + RETRY_PAUSE);
        if now - *self.waiting_since.get_or_insert(now) >= WAIT_WARNING {
            let warning = format!("the load of {} waits: {reason}", self.name());
            options.log.report(&waiting_key(self), warning);
        }
    }

    async fn take_chunk<P: Clone>(
        &mut self,
        flight: Flight,
        mut chunk: Chunk,
        turn: &mut Turn<'_, P>,
    ) {
        let options = Arc::clone(&turn.recorder.options);
        if let Some(rows) = (CHUNK_BYTES_MAX / 2).checked_div(chunk.row_bytes) {
            self.limit = rows.max(1);
        }
        if !flight.window.fits(&chunk.table) {
            self.wait(&options, flight, OUTDATED, turn.recorder.env.now());
            return;
        }
        if self.waiting_since.take().is_some() {
            options.log.status().clear(&waiting_key(self));
        }
        if matches!(self.stage, Stage::Describing) && !converge::writes_deletes(&options) {
            self.stage = Stage::Reading;
        }
        if matches!(self.stage, Stage::Describing) {
            self.stage = Stage::Clearing(swept_table(&chunk, turn), SweepProgress::default());
            self.sweep(turn).await;
            // A row that is left out needs its change after the start, or the sweep would delete it.
            let is_usable = matches!(self.stage, Stage::Reading)
                && (self.start.is_none() || !flight.window.has_changes());
            if !is_usable {
                self.ranges.push(flight.range);
                return;
            }
        }
        let mut rows = std::mem::take(&mut chunk.rows);
        self.rows_read += rows.len() as u64;
        turn.out.meter.read(rows.len() as u64);
        flight.window.filter(&chunk.table, &mut rows);
        self.rows_written += rows.len() as u64;
        write(&chunk, rows, turn).await;
        self.ranges.append(&mut chunk.rest);
        self.visible = self.visible.max(chunk.visible);
        if self.ranges.is_empty() && self.flights.is_empty() {
            let deadline = turn.recorder.env.now() + SETTLE_TIME;
            self.stage = Stage::Settling(swept_table(&chunk, turn), deadline);
        }
        self.order = Some(chunk.order);
        self.save();
        turn.out.meter.scanned(&self.name(), self.rows_read);
        parking::progress(&options, &self.path, self.rows_read);
    }

    /// Runs one slice.
    async fn sweep<P>(&mut self, turn: &mut Turn<'_, P>) {
        let options = &turn.recorder.options;
        let (table, progress, goal) = match &self.stage {
            Stage::Clearing(table, progress) => (table, progress, SweepGoal::OldKeys),
            Stage::Sweeping(table, progress) => {
                let start = self.start.clone().unwrap_or_default();
                (table, progress, SweepGoal::Unwritten { start, rows: self.rows_written })
            }
            _ => return,
        };
        let is_first = goal == SweepGoal::OldKeys;
        let step = Step::Sweep { table: Arc::clone(table), goal, progress: progress.clone() };
        match options.converge.run(turn.out, step).await {
            StepOutcome::Unfinished => return,
            StepOutcome::HasRecords(start) => self.start = Some(start),
            StepOutcome::Clean if is_first => {}
            StepOutcome::Refused(reason) if is_first => {
                self.start = Some(Default::default());
                self.refusal = Some(reason);
            }
            outcome => drop(converge::report(options, &self.name(), outcome)),
        }
        self.stage = if is_first { Stage::Reading } else { Stage::Complete };
        self.save();
    }
}

/// The records have the stream's position, with the loads as they were last stored.
pub(super) async fn write<P: Clone>(chunk: &Chunk, rows: Vec<Vec<Value>>, turn: &mut Turn<'_, P>) {
    let source = (turn.source)(&chunk.table);
    let now_ms = turn.recorder.env.clock().wall_ms();
    let mut rows = rows.into_iter().peekable();

    let per_push = (BYTES_PER_PUSH / chunk.row_bytes.max(1)).clamp(1, ROWS_PER_PUSH);
    while rows.peek().is_some() {
        let events = turn.recorder.read(&chunk.table, rows.by_ref().take(per_push), &source);
        for (record, rows) in events {
            let bytes = (1 + rows.len()) * chunk.row_bytes;
            turn.out.push_rows(record, rows, turn.position.clone(), now_ms, bytes).await;
        }
    }
}
