//! Bounds what one call of a task sends, so that its runtime can wait for the producer.
//!
//! A join can have any number of results for one record. Once the call has sent a piece, the join
//! keeps the rest, and continues when it is polled like an asynchronous call. Until then the task
//! takes no record, its time stands still, and it does not commit.

use std::collections::VecDeque;

use super::{Calls, Task};
use crate::error::Result;
use crate::record::RecordContext;
use crate::{Context, RawRecord};

const PIECE_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(crate) struct Pieces {
    is_enabled: bool,
    /// By all sinks, in all calls and before the current one.
    sent_bytes: u64,
    sent_before: u64,
    /// Whether a processor holds the input back.
    pub(super) is_input_paused: bool,
}

impl Pieces {
    pub(super) fn begin_call(&mut self) {
        self.sent_before = self.sent_bytes;
    }

    pub(crate) fn count(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) {
        const RECORD_BYTES: usize = 32;
        let bytes = RECORD_BYTES + key.map_or(0, <[u8]>::len) + value.map_or(0, <[u8]>::len);
        self.sent_bytes += bytes as u64;
    }

    fn is_full(&self) -> bool {
        self.is_enabled && self.sent_bytes - self.sent_before >= PIECE_BYTES as u64
    }
}

/// Forwards the next result of some work. Returns false if there was none.
type Advance<'a, W> = &'a dyn Fn(&mut W, &mut Context<'_>) -> Result<bool>;

/// The records of one operator that have further results, in their order.
pub(crate) struct Unfinished<W>(VecDeque<(W, RecordContext, Option<RawRecord>)>);

impl<W> Default for Unfinished<W> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

/// Returns true if the work is complete.
fn fill_piece<W>(work: &mut W, advance: Advance<'_, W>, cx: &mut Context<'_>) -> Result<bool> {
    while !cx.task.pieces.is_full() {
        if !advance(work, cx)? {
            return Ok(true);
        }
    }
    Ok(false)
}

impl<W> Unfinished<W> {
    /// Forwards the results of the current record, or keeps those that do not fit the piece.
    pub(crate) fn begin(
        &mut self,
        mut work: W,
        advance: Advance<'_, W>,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        if !self.0.is_empty() || !fill_piece(&mut work, advance, cx)? {
            self.0.push_back((work, cx.task.record.clone(), cx.task.raw.clone()));
            self.report(&mut cx.task.calls);
        }
        Ok(())
    }

    pub(crate) fn resume(&mut self, advance: Advance<'_, W>, cx: &mut Context<'_>) -> Result<()> {
        while let Some((work, record, raw)) = self.0.front_mut() {
            let is_complete = cx.with_record(record.clone(), |cx| {
                cx.task.raw = raw.clone();
                fill_piece(work, advance, cx).or_else(|error| cx.handle(Some(error)).map(|()| true))
            })?;
            if !is_complete {
                break;
            }
            self.0.pop_front();
        }
        Ok(())
    }

    pub(crate) fn report(&self, calls: &mut Calls) {
        if !self.0.is_empty() {
            calls.pending += 1;
            calls.is_full = true;
            calls.is_within_record = true;
            calls.due = Some(0);
        }
    }
}

impl Task {
    /// Lets joins keep the results of a record beyond a megabyte for [`Self::poll_calls`].
    pub fn enable_pieces(&mut self) {
        self.state.pieces.is_enabled = true;
    }

    /// Whether a join has kept such results. No punctuation may run then, and no time may advance.
    pub fn is_within_record(&self) -> bool {
        self.state.calls.is_within_record
    }

    /// The bytes that its sinks have sent since it was created, roughly.
    pub fn sent_bytes(&self) -> u64 {
        self.state.pieces.sent_bytes
    }
}

impl Context<'_> {
    /// While this is set, the runtime gives the task no record and no cut. Punctuations and commits
    /// go on. A processor clears it in its `flush`.
    #[doc(hidden)]
    pub fn set_input_paused(&mut self, is_paused: bool) {
        self.task.pieces.is_input_paused = is_paused;
    }
}
