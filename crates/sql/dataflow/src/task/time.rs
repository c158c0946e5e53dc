//! The clock and the watermarks of a task, and how watermarks reach the next stage.
//!
//! A report is a change for the operator [`REPORT`]. It follows the changes that it covers, to every
//! receiver. Its row has the sender, the time at which that has work, its epoch, the number of
//! tasks in stage 0, and each input's watermark.

use std::collections::BTreeMap;

use sql_scalar::{Datum, Result};
use sql_types::{Value, binary};

use super::{Host, Task};
use crate::state::corrupt;
use crate::time::Watermarks;
use crate::{Upsert, keys};

pub(super) const REPORT: i64 = -1;
/// How often a task repeats its warning while rows keep causing it.
const WARNING_INTERVAL_MS: i64 = 60_000;

#[derive(Default)]
pub(super) struct Timing {
    watermarks: Watermarks,
    /// The latest epoch that a sender has begun, and the tasks of stage 0. Zero if not known.
    epoch: i64,
    senders: i64,
    /// By sender: its [`Task::due_ms`].
    due_ms: BTreeMap<i32, i64>,
    /// The last report since the task was opened.
    sent: Vec<i64>,
    /// When it last warned of a row in the future.
    warned_ms: Option<i64>,
}

fn array(numbers: &mut dyn Iterator<Item = i64>) -> Value {
    Value::Array(numbers.map(Value::Bigint).collect())
}

impl Task {
    pub(super) fn load_time(&mut self, host: &mut dyn Host) -> Result<()> {
        if !self.plan.knows_time() {
            return Ok(());
        }
        let Some(row) = self.graph.state(host).get(keys::TIME)? else { return Ok(()) };
        let [clock_ms, late_rows, watermarks, reports, due, ..] = &row[..] else {
            return Err(corrupt());
        };
        let (time, timing) = (&mut self.graph.books.time, &mut self.timing);
        (time.clock_ms, time.late_rows) = (clock_ms.int(), late_rows.int());
        time.watermarks = watermarks.items().iter().map(Datum::int).collect();
        timing.watermarks = Watermarks::from_stored(reports).ok_or_else(corrupt)?;
        timing.due_ms.extend(
            due.items().as_chunks::<2>().0.iter().map(|it| (it[0].int() as i32, it[1].int())),
        );
        Ok(())
    }

    pub(super) fn save_time(&mut self, host: &mut dyn Host) -> Result<()> {
        if !self.plan.knows_time() {
            return Ok(());
        }
        let (time, timing) = (&self.graph.books.time, &self.timing);
        let row = [
            Value::Bigint(time.clock_ms),
            Value::Bigint(time.late_rows),
            array(&mut time.watermarks.iter().copied()),
            timing.watermarks.to_stored(),
            array(&mut timing.due_ms.iter().flat_map(|(from, due)| [i64::from(*from), *due])),
        ];
        self.graph.state(host).put(keys::TIME, &[&row])
    }

    /// Returns false for a record that is behind the watermark of its partition.
    pub(super) fn is_timely(&mut self, input: usize, record: &Upsert, host: &mut dyn Host) -> bool {
        let (timing, time) = (&mut self.timing, &mut self.graph.books.time);
        let future_rows = time.future_rows;
        let now_ms = host.now_ms();
        let is_timely = timing.watermarks.admit(&self.plan.inputs, input, record, now_ms, time);
        // If all rows are like this one, nothing else tells why no window closes.
        if time.future_rows > future_rows
            && timing.warned_ms.is_none_or(|last| now_ms - last >= WARNING_INTERVAL_MS)
        {
            timing.warned_ms = Some(now_ms);
            let Upsert { offset, partition, .. } = record;
            let text = format!(
                "the row at offset {offset} of partition {partition} is more than a day ahead of its \
                 record's timestamp, so it has not moved the watermark or closed any window"
            );
            host.warn("future-row", &text);
        }
        is_timely
    }

    /// Announces the epoch that stage 0 is reading. Time then moves before that ends, so that a
    /// backfill does not pile up state that has expired already.
    pub fn expect_epoch(&mut self, time: i64, senders: i64) {
        let timing = &mut self.timing;
        (timing.epoch, timing.senders) = (timing.epoch.max(time), timing.senders.max(senders));
    }

    /// Moves the clock and the watermarks. No change may be queued, and all operators must be flushed
    /// next. At the end of an epoch, the task has received all that was written to the inputs before
    /// `complete_ms`.
    pub(super) fn advance_time(&mut self, complete_ms: Option<i64>, host: &dyn Host) {
        if !self.plan.knows_time() || self.stage == 0 {
            return;
        }
        let (time, timing) = (&mut self.graph.books.time, &mut self.timing);
        time.set_clock(if self.plan.has_epochs { timing.epoch } else { host.now_ms() });
        let senders = if self.stage == 1 { timing.senders as usize } else { self.plan.parallelism };
        if senders > 0 {
            for input in 0..self.plan.inputs.len() {
                timing.watermarks.follow_slowest(input, senders, time);
            }
        }
        if self.stage == 1 && complete_ms.is_some() {
            timing.watermarks.pass_idle(timing.epoch, complete_ms, time);
        }
    }

    /// Returns when this task or one before it has work without further input.
    pub fn due_ms(&self) -> Option<i64> {
        let before = self.timing.due_ms.values().copied().filter(|due| *due < i64::MAX);
        before.chain(self.timing.watermarks.awaited_ms()).chain(self.graph.books.time.due_ms).min()
    }

    /// Returns when the clock next changes a row of this task, unless epochs move the clock.
    pub fn timer_ms(&self) -> Option<i64> {
        self.graph.books.time.due_ms.filter(|_| !self.plan.has_epochs)
    }

    /// Returns the rows that this task has ever dropped because they were behind a watermark.
    pub fn late_rows(&self) -> i64 {
        self.graph.books.time.late_rows
    }

    /// Adds a report to the batches, if it has news. The operators must have been flushed.
    pub(super) fn send_watermarks(&mut self) {
        if !self.plan.knows_time() {
            return;
        }
        let Timing { epoch, senders, watermarks, .. } = &self.timing;
        let partition = self.outbox.partition;
        let inputs = self.plan.inputs.len();
        let due = self.due_ms().unwrap_or(i64::MAX);
        let mut report =
            vec![REPORT, 0, inputs as i64 + 4, i64::from(partition), due, *epoch, *senders];
        report.extend((0..inputs).map(|input| match self.stage {
            0 => watermarks.reports.get(&(input, partition)).copied().unwrap_or(i64::MIN),
            _ => self.graph.books.time.watermark(input),
        }));
        if report != self.timing.sent {
            let mut bytes = Vec::new();
            binary::write(&Vec::from_iter(report.iter().copied().map(Value::Bigint)), &mut bytes);
            self.outbox.broadcast(&bytes);
            self.timing.sent = report;
        }
    }

    pub(super) fn take_report(&mut self, row: &[Value]) -> Result<()> {
        let [from, due, epoch, senders, watermarks @ ..] = row else { return Err(corrupt()) };
        self.expect_epoch(epoch.int(), senders.int());
        self.timing.due_ms.insert(from.int() as i32, due.int());
        for (input, it) in watermarks.iter().enumerate().filter(|it| it.1.int() > i64::MIN) {
            self.timing.watermarks.report(input, from.int() as i32, it.int());
        }
        Ok(())
    }
}
