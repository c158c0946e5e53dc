//! One partition of one stage of a materialized view.
//!
//! Its host commits the store, the output and the input offsets in one transaction. An unplanned
//! failover can still leave each of those topics at another transaction, so the store has its own
//! record of what was read and sent. Replayed input is skipped, and a gap stops the view.

mod changelog;
mod epochs;
mod exchange;
mod failing;
mod held;
mod indexes;
mod piece;
mod progress;
mod results;
mod suspension;
mod time;
mod upgrade;

use std::sync::Arc;

use budget::Account;
use sql_scalar::{Env, Error, Result, code};
use sql_types::Value;

pub use self::changelog::{Changelog, Logged};
pub use self::epochs::{Barrier, epoch_of};
use self::epochs::{Epochs, Stall};
use self::exchange::Outbox;
pub use self::failing::{Failing, UNKNOWN_FAILURE, first_failure};
use self::indexes::Indexes;
pub use self::indexes::look_up_index;
use self::piece::Piece;
pub use self::progress::failed_rows;
use self::progress::{Progress, inconsistent};
use self::results::Results;
pub use self::results::{look_up, scan};
use self::suspension::Suspension;
use self::time::Timing;
use crate::batch::BATCH_BYTES;
use crate::graph::{GATHERED_BYTES_MAX, Graph};
use crate::{Plan, Store, Unreadable, Upsert};

/// Input records that are queued before the operators run. Their rows should stay in the CPU cache.
const QUEUED_MAX: usize = 128;
/// The most that is loaded to recompute one partition, session or group.
const RECOMPUTED_BYTES_MAX: usize = 256 << 20;
/// The size of exchanged records and of stored pieces, if records may be twice as large.
const RECORD_BYTES: usize = 256 << 10;

/// What a task uses of the runtime.
pub trait Host: Store {
    /// The wall clock in milliseconds.
    fn now_ms(&self) -> i64;

    /// Returns the account from which the task reserves its memory.
    fn account(&self) -> Account {
        Account::unlimited()
    }

    /// Sends a batch to a task of the next stage.
    fn send(&mut self, partition: i32, batch: Vec<u8>) -> Result<()>;

    /// Writes a row to the view's topic, or the tombstone of its key. Returns the reason if the row
    /// cannot be written.
    fn publish(&mut self, row: &[Value], is_deleted: bool) -> Result<Option<Error>>;

    /// Returns the reason that [`Self::publish`] would return for a row.
    fn rejection(&self, row: &[Value]) -> Option<Error>;

    /// Records the error of a row that the view leaves out.
    fn skip(&mut self, message: &str) -> Result<()>;

    /// Adds the way out to the error of a row that nothing can correct.
    fn stop(&mut self, error: Error) -> Error {
        error
    }

    /// Whether no node of an earlier release can take the task over.
    fn are_nodes_upgraded(&self) -> bool {
        true
    }

    /// Sets the epoch of the rows that are published from now on.
    fn set_epoch(&mut self, _time: i64) {}

    /// Marks the rows until the next [`Self::set_epoch`] as those of an epoch with a later transaction.
    fn continue_epoch(&mut self) {}

    /// Returns the timestamp of the queued input records, or -1.
    fn timestamp(&self) -> i64 {
        -1
    }

    /// Sets that of the rows that are published from now on.
    fn set_timestamp(&mut self, _time_ms: i64) {}

    /// Writes to the processing log.
    fn log(&mut self, message: &str);

    /// Sets the warning with this key in the view's status.
    fn warn(&mut self, _key: &'static str, message: &str) {
        self.log(message);
    }
}

/// After an error it must be dropped, and its writes since the last commit undone.
pub struct Task {
    plan: Arc<Plan>,
    stage: usize,
    graph: Graph,
    progress: Progress,
    outbox: Outbox,
    results: Results,
    indexes: Indexes,
    epochs: Epochs,
    timing: Timing,
    piece: Piece,
    suspension: Suspension,
    queued: usize,
    has_changed: bool,
    /// False if the store is known to have no error.
    has_stored_failures: bool,
}

impl Task {
    /// Continues from the host's store. `committed` is what [`Self::flush`] returned for the commit
    /// at whose offsets the input continues, if that is known.
    pub fn open(
        plan: Arc<Plan>,
        (stage, partition): (usize, i32),
        env: Env,
        record_bytes_max: usize,
        committed: Option<i64>,
        host: &mut dyn Host,
    ) -> Result<Self> {
        let piece_bytes = (record_bytes_max / 2).clamp(1, RECORD_BYTES);
        let account = host.account();
        let mut graph = Graph::new(&plan, stage, env, &account, RECOMPUTED_BYTES_MAX);
        graph.books.value_bytes_max = Some(piece_bytes);
        let progress = Progress::load(&mut graph.state(host))?;
        graph.failures.rows = progress.failed_rows;
        graph.failures.is_exact = stage > 0;
        let flushes = progress.flushes;
        if committed > Some(flushes) {
            return Err(inconsistent("its changelog ends before its committed offsets"));
        }
        let readers = if stage < plan.depth() { plan.parallelism } else { 0 };
        let outbox = Outbox::new(partition, readers, piece_bytes);
        let mut task = Self {
            epochs: Epochs::load(&mut graph.state(host))?,
            has_stored_failures: stage > 0 && progress.failed_rows > 0,
            plan,
            stage,
            graph,
            progress,
            outbox,
            results: Results::default(),
            indexes: Indexes::default(),
            timing: Timing::default(),
            piece: Piece::new(&account),
            suspension: Suspension::default(),
            queued: 0,
            has_changed: true,
        };
        task.load_time(host)?;
        task.load_suspension(host)?;
        if task.plan.has_epochs && readers == 0 && task.epochs.writing == 0 && task.is_blocked() {
            // Earlier releases wrote their epochs in spite of failing rows.
            task.epochs.stall.get_or_insert(Stall { time: task.epochs.done, is_current: false });
        }
        if flushes == 0 && partition == 0 {
            task.graph.seed();
        } else if readers == 0 && flushes > committed.unwrap_or(0) {
            task.verify_output(committed, host)?;
        }
        Ok(task)
    }

    /// The store is ahead of the offsets, so what the task wrote in between may be lost.
    fn verify_output(&mut self, committed: Option<i64>, host: &mut dyn Host) -> Result<()> {
        if self.plan.is_keyed() {
            self.republish(committed, host)?;
        } else {
            host.log(
                "The view skips input that it has already processed. After an unplanned failover, its \
                 topic may lack or repeat the rows of the last moments before it. To rule that out, \
                 drop the materialized view and create it again.",
            );
        }
        Ok(())
    }

    /// Takes a record in stage 0. Its row has only [`crate::Input::columns`].
    pub fn push(&mut self, input: usize, record: Upsert, host: &mut dyn Host) -> Result<()> {
        self.finish_suspended(host)?;
        // Sending a table's records again repairs an exchange topic that has lost them.
        if self.progress.advance(input, &record)? || self.plan.is_idempotent() {
            if self.is_timely(input, &record, host) {
                self.plan.inputs[input].push(record, &mut self.graph);
            }
            (self.queued, self.has_changed) = (self.queued + 1, true);
        }
        self.run_if_due(host)
    }

    /// Counts a record that cannot be decoded as a failed row, until a later one replaces it.
    pub fn reject(
        &mut self,
        input: usize,
        at: &Upsert,
        what: &Unreadable,
        reason: &str,
        host: &mut dyn Host,
    ) -> Result<()> {
        self.finish_suspended(host)?;
        let is_new = self.progress.advance(input, at)?;
        // The host reports a record that is skipped, and a change is no error yet.
        let stored = if self.plan.skips_failures || what.is_change() { "" } else { reason };
        if (is_new || self.plan.is_idempotent())
            && !self.plan.inputs[input].reject(at, what, stored, &mut self.graph)
        {
            if is_new && !self.plan.skips_failures {
                // The error of an earlier record comes first.
                self.run_all(host)?;
                return Err(host.stop(Error::new(code::DATA_EXCEPTION, reason)));
            }
            self.graph.failures.rows += i64::from(is_new);
        }
        (self.queued, self.has_changed) = (self.queued + 1, true);
        self.run_if_due(host)
    }

    fn run_if_due(&mut self, host: &mut dyn Host) -> Result<()> {
        // The host runs all queued records at once before their timestamp changes, which such a
        // record must not wait for.
        let is_urgent = self.plan.multiplies_records && self.plan.keeps_timestamps();
        let is_full = self.queued >= QUEUED_MAX || self.graph.buffer_bytes >= BATCH_BYTES;
        if is_urgent || is_full { self.run(host) } else { Ok(()) }
    }

    /// Takes a batch from the stage before.
    pub fn receive(&mut self, batch: &[u8], host: &mut dyn Host) -> Result<()> {
        self.finish_suspended(host)?;
        // Until the nodes are upgraded, no batch waits in the store for dead letters to be written.
        if self.plan.has_epochs
            || self.is_busy() && (self.epochs.has_backlog() || host.are_nodes_upgraded())
        {
            self.admit(batch, host)
        } else {
            self.apply_batch(batch, host)
        }
    }

    fn apply_batch(&mut self, batch: &[u8], host: &mut dyn Host) -> Result<()> {
        self.has_changed |= self.unpack(batch, host)?;
        self.run(host)?;
        if self.graph.bytes + self.results.bytes() > 4 * GATHERED_BYTES_MAX {
            self.settle(host)?;
        }
        Ok(())
    }

    /// Takes the errors and the output of the operators.
    fn pass_on(&mut self, host: &mut dyn Host) -> Result<()> {
        self.record_failures(host)?;
        for (reader, batch) in std::mem::take(&mut self.graph.outputs) {
            self.graph.books.written_bytes += batch.bytes();
            match reader {
                Some(reader) => self.pack(reader, &batch, host)?,
                None => self.add_results(batch, host)?,
            }
        }
        self.charge()
    }

    /// Brings the results up to date with all input, unless the task is or becomes suspended.
    fn settle(&mut self, host: &mut dyn Host) -> Result<()> {
        self.graph.flush();
        self.run(host)?;
        if self.is_suspended() { Ok(()) } else { self.write_results(true, host) }
    }

    /// Empties the outbox, and tells the next stage of the failing rows.
    fn send_all(&mut self, host: &mut dyn Host) -> Result<()> {
        self.progress.failed_rows = self.graph.failures.rows;
        let is_flushed = !self.is_suspended();
        if is_flushed {
            self.send_watermarks();
        }
        self.outbox.flush(is_flushed, &mut self.progress, host)
    }

    /// Writes everything out before a commit. Returns a number to commit with the offsets.
    pub fn flush(&mut self, host: &mut dyn Host) -> Result<i64> {
        self.has_changed |= self.timer_ms().is_some_and(|due| due <= host.now_ms());
        if std::mem::take(&mut self.has_changed) || self.is_indexing() {
            self.run(host)?;
            // No new result may overtake the held ones.
            if !self.is_suspended() && (self.plan.has_epochs || self.epochs.writing == 0) {
                self.advance_time(None, host);
            }
            self.settle(host)?;
            self.save_suspension(host)?;
            if !self.is_suspended() {
                self.release(host)?;
            }
            self.save_time(host)?;
            self.record_failures(host)?;
            // In a later stage, the rest of the work may yet retract an error.
            if self.stage == 0 || !self.is_suspended() {
                self.skip_failures(host)?;
            }
            self.check_upgraded(host)?;
            self.send_all(host)?;
            if self.plan.has_epochs || self.epochs.done > 0 || self.epochs.has_backlog() {
                self.epochs.save(&mut self.graph.state(host))?;
            }
            self.progress.flushes += 1;
            self.indexes.flush(self.progress.flushes, &mut self.graph.state(host))?;
            self.progress.save(&mut self.graph.state(host))?;
        }
        self.end_piece();
        Ok(self.progress.flushes)
    }

    /// Returns a warning if a key's older row remains in another partition than its newest record.
    pub fn split_key(&self) -> Option<&str> {
        self.graph.books.split_key.as_deref()
    }
}
