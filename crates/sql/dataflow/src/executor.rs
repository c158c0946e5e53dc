//! Runs a plan on one thread, for ad hoc queries and subscriptions.

use std::collections::VecDeque;
use std::sync::Arc;

use budget::Reservation;
use sql_algebra::Query;
use sql_scalar::{Env, Error, Result, code};

use crate::batch::{BATCH_BYTES, BATCH_ROWS, Batch};
use crate::graph::Graph;
use crate::memory::{MEMORY_MIN, Memory};
use crate::operators::check_memory;
use crate::spill::{Disk, SpillStore};
use crate::time::Watermarks;
use crate::{Change, Input, Plan, Row, Unreadable, Upsert, row_bytes};

/// The most steps of one call of [`Executor::run`].
const STEPS_MAX: usize = 16;
/// Less is not spilled for the sake of the pool, unless the query would fail.
const RUN_BYTES_MIN: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Yields the final rows in their order, each with the weight 1.
    Once,
    /// Yields what has changed at each flush, with the retractions first.
    Changes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// There is more work without further input.
    Busy,
    /// It waits for input.
    Idle,
    /// The result is complete, perhaps before the end of the inputs.
    Done,
}

/// How far time and the inputs of a subscription have come.
pub struct Moment {
    pub now_ms: i64,
    /// All that was written to the inputs before this time has been queued.
    pub complete_ms: Option<i64>,
    /// By input: the number of its partitions.
    pub partitions: Vec<usize>,
}

/// A running query. Only [`Self::run`] does work, a slice at a time, so its caller can wait for a
/// slow client or cancel the query by dropping it.
pub struct Executor {
    inputs: Vec<Input>,
    graph: Graph,
    store: SpillStore,
    memory: Memory,
    disk: Option<Arc<dyn Disk>>,
    /// State beyond this spills even if the pool has room. The other half of the limit stays for what
    /// cannot be spilled.
    pub(crate) spill_above_bytes: usize,
    mode: Mode,
    results: VecDeque<Change>,
    knows_time: bool,
    watermarks: Watermarks,
    /// It takes effect with the next flush, after the queued records.
    next_time: Option<Moment>,
    is_flushing: bool,
    is_finished: bool,
}

/// Describes the operators of an optimized query, and the state of each.
pub fn explain(query: &Query, mode: Mode) -> Result<Vec<String>> {
    Ok(Plan::local(query, mode)?.explain())
}

impl Executor {
    /// What a query should wait for before it starts. With that much, it can sort, group and join any
    /// number of ordinary rows however full the pool becomes.
    pub const MEMORY_MIN: usize = MEMORY_MIN;

    /// Starts an optimized query. It grows `memory` as needed, and its state has at most `bytes_max`.
    pub fn new(
        query: &Query,
        mode: Mode,
        env: Env,
        memory: Reservation,
        bytes_max: usize,
    ) -> Result<Self> {
        let plan = Plan::local(query, mode)?;
        let mut graph = Graph::new(&plan, 0, env, memory.account(), bytes_max);
        graph.seed();
        graph.books.time.set_clock(graph.env.now / 1_000);
        Ok(Self {
            knows_time: plan.knows_time(),
            watermarks: Watermarks::default(),
            next_time: None,
            inputs: plan.inputs,
            graph,
            store: SpillStore::default(),
            memory: Memory::new(memory),
            disk: None,
            spill_above_bytes: bytes_max / 2,
            mode,
            results: VecDeque::new(),
            is_flushing: false,
            is_finished: false,
        })
    }

    /// Lets it move state to a disk, when that nears its limit or the pool has little to spare.
    pub fn spill_to(&mut self, disk: Arc<dyn Disk>) {
        self.disk = Some(disk);
    }

    #[cfg(test)]
    pub(crate) fn set_slice_work(&mut self, work: usize) {
        self.graph.slice_work = work;
    }

    pub fn inputs(&self) -> &[Input] {
        &self.inputs
    }

    /// Queues a whole row that will not change.
    pub fn insert(&mut self, input: usize, row: Row) {
        let input = &self.inputs[input];
        if let Some(node) = input.rows {
            self.graph.push(node, (input.narrow(row), 1));
        }
    }

    /// Queues rows that will not change, and have only [`Input::columns`]. They are the records of an
    /// input that [takes batches](Input::takes_batches), or the current rows of a table.
    pub fn push_batch(&mut self, input: usize, batch: Batch) {
        if let Some(node) = self.inputs[input].rows.filter(|_| !batch.is_empty()) {
            self.graph.push_batch(node, batch);
        }
    }

    /// Queues so many copies of a row, as [`Self::push_batch`] would.
    pub fn push_copies(&mut self, input: usize, row: Row, count: i64) {
        if let Some(node) = self.inputs[input].rows.filter(|_| count > 0) {
            self.graph.push(node, (row, count));
        }
    }

    /// Queues a record with a whole row.
    pub fn upsert(&mut self, input: usize, record: Upsert) {
        let row = record.row.map(|row| self.inputs[input].narrow(row));
        self.push(input, Upsert { row, ..record });
    }

    /// Queues a record whose row has only [`Input::columns`].
    pub fn push(&mut self, input: usize, record: Upsert) {
        let time = &mut self.graph.books.time;
        if self.watermarks.admit(&self.inputs, input, &record, time.clock_ms, time) {
            self.inputs[input].push(record, &mut self.graph);
        }
    }

    /// Takes a record that cannot be decoded. It fails the query, unless a later one replaces it.
    pub fn reject(
        &mut self,
        input: usize,
        at: &Upsert,
        what: &Unreadable,
        reason: String,
    ) -> Result<()> {
        if self.inputs[input].reject(at, what, &reason, &mut self.graph) {
            return Ok(());
        }
        Err(Error::new(code::DATA_EXCEPTION, reason))
    }

    /// Declares an input complete. A join keeps no rows that arrive after its other side has ended,
    /// so small inputs should be read first.
    pub fn end(&mut self, input: usize) {
        let Input { rows, records, .. } = &self.inputs[input];
        if self.mode == Mode::Once {
            rows.iter().chain(records).for_each(|node| self.graph.end(*node));
        }
    }

    /// Makes the next flush move `now()` and the watermarks.
    pub fn set_time(&mut self, moment: Moment) {
        self.next_time = self.knows_time.then_some(moment);
    }

    /// Returns when the clock next changes a row.
    pub fn timer_ms(&self) -> Option<i64> {
        self.graph.books.time.due_ms
    }

    /// Returns the [`Moment::complete_ms`] that would let a watermark pass an idle partition.
    pub fn awaited_ms(&self) -> Option<i64> {
        self.watermarks.awaited_ms()
    }

    /// Returns the rows that were dropped because they were behind a watermark.
    pub fn late_rows(&self) -> i64 {
        self.graph.books.time.late_rows
    }

    /// Returns the rows that were too far in the future to move a watermark.
    pub fn future_rows(&self) -> i64 {
        self.graph.books.time.future_rows
    }

    /// Returns a warning if a key's older row remains in another partition than its newest record.
    pub fn split_key(&self) -> Option<&str> {
        self.graph.books.split_key.as_deref()
    }

    fn advance(&mut self, to: &Moment) {
        let time = &mut self.graph.books.time;
        time.set_clock(to.now_ms);
        for (input, partitions) in to.partitions.iter().enumerate() {
            self.watermarks.follow_slowest(input, *partitions, time);
        }
        self.watermarks.pass_idle(to.now_ms, to.complete_ms, time);
        self.graph.flush();
    }

    /// Makes a subscription yield what has changed. No input may be queued until it is idle again.
    pub fn flush(&mut self) {
        if self.mode == Mode::Changes {
            if self.next_time.is_none() {
                self.graph.flush();
            }
            self.is_flushing = true;
        }
    }

    /// Ends all inputs.
    pub fn finish(&mut self) {
        (0..self.inputs.len()).for_each(|input| self.end(input));
        self.flush();
        self.is_finished = true;
    }

    /// Does a slice of the queued work, and appends its results to `out`, also if it is then done.
    pub fn run(&mut self, out: &mut Vec<Change>) -> Result<Status> {
        for _ in 0..STEPS_MAX {
            if !self.results.is_empty() {
                self.hand_over(out);
                let is_done = self.results.is_empty() && self.graph.is_complete();
                return Ok(if is_done { Status::Done } else { Status::Busy });
            }
            if self.graph.is_complete() {
                return Ok(Status::Done);
            }
            if self.store.compact()? {
                continue;
            }
            let is_idle = !self.graph.step(&mut self.store)?;
            self.results.extend(self.graph.outputs.drain(..).flat_map(|(_, it)| it.into_changes()));
            if is_idle
                && self.is_flushing
                && let Some(moment) = self.next_time.take()
            {
                self.advance(&moment);
                continue;
            }
            let is_flushed = is_idle && std::mem::take(&mut self.is_flushing);
            // Within a flush, an error may still be retracted.
            if self.mode == Mode::Once || is_flushed || !self.results.is_empty() {
                let error = self.graph.failures.take().next();
                if self.graph.failures.rows > 0 {
                    return Err(error.unwrap_or_else(|| Error::internal("an expression failed")));
                }
            }
            self.fit_memory()?;
            if is_idle {
                if self.mode == Mode::Changes {
                    self.memory.rest(self.memory_bytes());
                }
                return Ok(if self.is_finished { Status::Done } else { Status::Idle });
            }
        }
        Ok(Status::Busy)
    }

    /// Spills until the state is within its limit and the pool covers it, or fails.
    fn fit_memory(&mut self) -> Result<()> {
        loop {
            // Tiny runs would only slow down a query whose memory is held by something else.
            let least = if self.state_bytes() > self.spill_above_bytes {
                self.spill_above_bytes / 8
            } else if !self.memory.has_room(self.memory_bytes()) {
                RUN_BYTES_MIN
            } else {
                break;
            };
            if !self.spill_largest(least)? {
                break;
            }
        }
        loop {
            let fits = check_memory(self.state_bytes(), self.graph.bytes_max)
                .and_then(|()| self.memory.cover(self.memory_bytes()).map_err(Error::from));
            if fits.is_ok() || !self.spill_largest(0)? {
                return fits;
            }
        }
    }

    /// Spills the largest part of the state that can be spilled. Returns false unless that exceeds
    /// `least` bytes.
    fn spill_largest(&mut self, least: usize) -> Result<bool> {
        let Some(disk) = &self.disk else { return Ok(false) };
        if self.graph.spill(self.store.gathered_bytes.max(least), disk)? {
            return Ok(true);
        }
        if self.store.gathered_bytes <= least {
            return Ok(false);
        }
        self.store.spill(disk).map(|()| true)
    }

    fn hand_over(&mut self, out: &mut Vec<Change>) {
        let (end, mut bytes) = (out.len() + BATCH_ROWS, 0);
        while out.len() < end
            && bytes < BATCH_BYTES
            && let Some((row, weight)) = self.results.front_mut()
        {
            bytes += row_bytes(row);
            if *weight > 1 && self.mode == Mode::Once {
                *weight -= 1;
                out.push((row.clone(), 1));
            } else {
                out.extend(self.results.pop_front());
            }
        }
    }

    /// Returns the memory that counts against its limit.
    fn state_bytes(&self) -> usize {
        self.store.memory_bytes() + self.graph.bytes
    }

    pub fn memory_bytes(&self) -> usize {
        self.state_bytes() + self.store.buffer_bytes() + self.graph.buffer_bytes
    }

    /// Ends all inputs and returns the remaining rows, which count against the memory limit.
    pub fn collect(mut self) -> Result<Vec<Row>> {
        let (mut rows, mut changes, mut bytes) = (Vec::new(), Vec::new(), 0);
        self.finish();
        let mut status = Status::Busy;
        while status != Status::Done {
            status = self.run(&mut changes)?;
            bytes += changes.iter().map(|(row, _)| row_bytes(row)).sum::<usize>();
            check_memory(bytes, self.graph.bytes_max)?;
            rows.extend(changes.drain(..).map(|(row, _)| row));
        }
        Ok(rows)
    }
}
