//! Results that a task holds back: throttled final results, cached updates and asynchronous calls.

use std::task::Waker;

use super::{State, Task};
use crate::error::Result;
use crate::{Collector, Context};

/// Wakes the operators whose search for closed windows was throttled.
#[derive(Default)]
pub(crate) struct EmitTimer {
    /// Without the timer only a record starts a search, as in Kafka Streams.
    pub is_enabled: bool,
    pub due: Option<i64>,
    /// Suppression buffers that advance to a time, once they have the cached updates.
    pub suppressions: std::collections::BTreeMap<crate::topology::NodeId, i64>,
}

impl EmitTimer {
    pub(crate) fn set(&mut self, due: i64) {
        if self.is_enabled {
            self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        }
    }
}

/// The asynchronous calls of all operators of a task.
#[derive(Default)]
pub(crate) struct Calls {
    /// Records whose results are not forwarded yet.
    pub pending: usize,
    pub is_full: bool,
    /// Whether a join has further results of a record.
    pub is_within_record: bool,
    /// The wall-clock time of the next timeout or retry.
    pub due: Option<i64>,
}

impl Context<'_> {
    /// Returns whether the timer was due.
    pub(super) fn run_emit_timer(&mut self) -> Result<bool> {
        let State { emit_timer, now, metadata, .. } = &mut *self.task;
        if emit_timer.due.take_if(|due| *due <= *now).is_none() {
            return Ok(false);
        }
        for node in metadata.plan.order.clone() {
            if let Some(time) = self.task.emit_timer.suppressions.remove(&node) {
                self.flush_caches()?;
                self.run(node, |operator, cx| operator.advance(time, cx))?;
            }
            self.run(node, |operator, cx| operator.emit_overdue(cx))?;
        }
        Ok(true)
    }
}

impl Task {
    /// Lets [`punctuate`](Self::punctuate) emit the closed windows and unmatched records that an
    /// emit interval has delayed. Call it before [`init`](Self::init).
    pub fn enable_emit_timer(&mut self) {
        self.state.emit_timer.is_enabled = true;
    }

    /// Whether results of processed records wait in a record cache or for an asynchronous call.
    pub fn has_deferred_output(&self) -> bool {
        let State { owned, stores, calls, .. } = &self.state;
        calls.pending > 0
            || owned.iter().any(|owned| {
                self.state.forwards(owned)
                    && stores[owned.id].as_ref().is_some_and(crate::StateStore::has_pending)
            })
    }

    /// Whether records wait for asynchronous calls. Their offsets must not be committed.
    pub fn has_calls(&self) -> bool {
        self.state.calls.pending > 0
    }

    /// Whether the next record has to wait, for asynchronous calls or for a commit.
    pub fn is_saturated(&self) -> bool {
        self.state.calls.is_full || self.state.pieces.is_input_paused
    }

    /// The wall-clock time at which an asynchronous call times out or is retried.
    pub fn next_call_deadline(&self) -> Option<i64> {
        self.state.calls.due
    }

    /// Starts and polls the asynchronous calls, and forwards their results. Call it again when
    /// `waker` is woken, and at [`next_call_deadline`](Self::next_call_deadline).
    pub fn poll_calls(&mut self, waker: &Waker, now: i64, out: &mut dyn Collector) -> Result<()> {
        if !self.has_calls() {
            return Ok(());
        }
        let order = self.order.clone();
        let mut cx = self.enter(now, out)?;
        for node in order.iter().copied() {
            cx.run(node, |operator, cx| operator.poll(waker, cx))?;
        }
        cx.finish()?;
        let State { nodes, calls, .. } = &mut self.state;
        *calls = Calls::default();
        nodes.iter().flat_map(|slot| &slot.operator).for_each(|operator| operator.report(calls));
        Ok(())
    }
}
