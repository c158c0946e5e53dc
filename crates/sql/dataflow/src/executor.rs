//! Runs a plan on one thread, for ad hoc queries and subscriptions.

use std::collections::VecDeque;
use std::sync::Arc;

use sql_algebra::Query;
use sql_scalar::{Env, Error, Result, code};

use crate::graph::Graph;
use crate::operators::check_memory;
use crate::spill::{Disk, SpillStore};
use crate::time::Watermarks;
use crate::{Change, Input, Plan, Row, Unreadable, Upsert, row_bytes};

/// The most steps of one call of [`Executor::run`].
const STEPS_MAX: usize = 16;
/// The most rows of one call of [`Executor::run`].
const ROWS_MAX: usize = 1_024;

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
    /// With the memory above which it is used.
    disk: Option<(Arc<dyn Disk>, usize)>,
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
    /// Starts an optimized query.
    pub fn new(query: &Query, mode: Mode, env: Env, memory_bytes_max: usize) -> Result<Self> {
        let plan = Plan::local(query, mode)?;
        let mut graph = Graph::new(&plan, 0, env, memory_bytes_max);
        graph.seed();
        graph.books.time.set_clock(graph.env.now / 1_000);
        Ok(Self {
            knows_time: plan.knows_time(),
            watermarks: Watermarks::default(),
            next_time: None,
            inputs: plan.inputs,
            graph,
            store: SpillStore::default(),
            disk: None,
            mode,
            results: VecDeque::new(),
            is_flushing: false,
            is_finished: false,
        })
    }

    /// Moves state to the disk whenever it takes more memory than `above_bytes`.
    pub fn spill_to(&mut self, disk: Arc<dyn Disk>, above_bytes: usize) {
        self.disk = Some((disk, above_bytes));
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

    /// Does a slice of the queued work, and appends its results to `out`.
    pub fn run(&mut self, out: &mut Vec<Change>) -> Result<Status> {
        for _ in 0..STEPS_MAX {
            if !self.results.is_empty() {
                self.hand_over(out);
                return Ok(Status::Busy);
            }
            if self.graph.is_complete() {
                return Ok(Status::Done);
            }
            if self.store.compact()? {
                continue;
            }
            let is_idle = !self.graph.step(&mut self.store)?;
            self.results.extend(self.graph.outputs.drain(..).flat_map(|(_, changes)| changes));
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
            self.spill()?;
            check_memory(self.memory_bytes(), self.graph.bytes_max)?;
            if is_idle {
                return Ok(if self.is_finished { Status::Done } else { Status::Idle });
            }
        }
        Ok(Status::Busy)
    }

    /// Spills the largest parts of the state, as far as they can be spilled.
    fn spill(&mut self) -> Result<()> {
        let Some((disk, above_bytes)) = &self.disk else { return Ok(()) };
        while self.memory_bytes() > *above_bytes {
            // Tiny runs would only slow down a query whose memory is held by something else.
            let is_urgent = self.memory_bytes() > self.graph.bytes_max;
            let least = if is_urgent { 0 } else { *above_bytes / 8 };
            if self.graph.spill(self.store.gathered_bytes.max(least), disk)? {
                continue;
            }
            if self.store.gathered_bytes <= least {
                break;
            }
            self.store.spill(disk)?;
        }
        Ok(())
    }

    fn hand_over(&mut self, out: &mut Vec<Change>) {
        for _ in 0..ROWS_MAX {
            match self.results.front_mut() {
                None => break,
                Some((row, weight)) if *weight > 1 && self.mode == Mode::Once => {
                    *weight -= 1;
                    out.push((row.clone(), 1));
                }
                Some(_) => out.extend(self.results.pop_front()),
            }
        }
    }

    pub fn memory_bytes(&self) -> usize {
        self.store.memory_bytes() + self.graph.bytes
    }

    /// Ends all inputs and returns the remaining rows, which count against the memory limit.
    pub fn collect(mut self) -> Result<Vec<Row>> {
        let (mut rows, mut changes, mut bytes) = (Vec::new(), Vec::new(), 0);
        self.finish();
        while self.run(&mut changes)? != Status::Done {
            bytes += changes.iter().map(|(row, _)| row_bytes(row)).sum::<usize>();
            check_memory(bytes, self.graph.bytes_max)?;
            rows.extend(changes.drain(..).map(|(row, _)| row));
        }
        Ok(rows)
    }
}
