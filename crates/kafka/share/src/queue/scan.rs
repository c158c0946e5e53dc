//! Brings records of the log into the window, with the state that was stored for them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::entry::{Cause, Entry, Record, State};
use super::settings::{Now, Settings};
use super::window::{Index, Queue, WINDOW};
use super::write::{ARCHIVING, Writes};
use crate::batch::StateBatch;
use crate::coordinator::ReadState;
use crate::partition::{RecordState, StartError};

/// One scan may exceed the window by this much, so that a large batch is not read again for each
/// record that is finished.
const WINDOW_SLACK: usize = 2_000;

/// The part of the partition that is not scanned yet.
#[derive(Debug)]
pub(super) struct Unscanned {
    offset: i64,
    /// The stored ranges from `offset` on. The first is not finished, or starts later.
    stored: VecDeque<StateBatch>,
    /// The number of finished offsets in them.
    finished: i64,
}

fn is_finished(batch: &StateBatch) -> bool {
    [RecordState::Acknowledged.id(), RecordState::Archived.id()].contains(&batch.delivery_state)
}

impl Unscanned {
    fn new(offset: i64, batches: &[StateBatch]) -> Result<Self, StartError> {
        let (mut last_offset, mut finished) = (offset - 1, 0);
        for batch in batches {
            if batch.first_offset <= last_offset {
                return Err(StartError::Overlap(batch.first_offset));
            }
            if batch.last_offset < batch.first_offset || batch.last_offset == i64::MAX {
                return Err(StartError::Backwards(batch.first_offset));
            }
            RecordState::from_stored(batch.delivery_state)
                .ok_or(StartError::UnknownState(batch.delivery_state))?;
            last_offset = batch.last_offset;
            if is_finished(batch) {
                finished += batch.last_offset - batch.first_offset + 1;
            }
        }
        let mut unscanned = Self { offset, stored: batches.iter().copied().collect(), finished };
        unscanned.advance(offset);
        Ok(unscanned)
    }

    pub(super) fn offset(&self) -> i64 {
        self.offset
    }

    pub(super) fn finished(&self) -> i64 {
        self.finished
    }

    /// Moves to `offset`, and on over finished ranges.
    fn advance(&mut self, offset: i64) {
        self.offset = self.offset.max(offset);
        while let Some(first) = self.stored.front_mut().filter(|it| it.first_offset <= self.offset)
        {
            if is_finished(first) {
                self.finished -= first.last_offset - first.first_offset + 1;
                self.offset = self.offset.max(first.last_offset + 1);
            } else if first.last_offset >= self.offset {
                first.first_offset = self.offset;
                return;
            }
            self.stored.pop_front();
        }
    }

    /// What is stored for the first offset.
    fn first(&self) -> Option<StateBatch> {
        self.stored.front().filter(|first| first.first_offset == self.offset).copied()
    }
}

impl Queue {
    /// A queue as a stored state says. `start_offset` is that of the state, or where the group
    /// wants to start if the state does not say.
    ///
    /// # Errors
    /// The state contradicts itself.
    pub fn new(
        state: &ReadState,
        start_offset: i64,
        settings: Settings,
        now: Now,
    ) -> Result<Self, StartError> {
        Ok(Self {
            settings,
            now,
            entries: BTreeMap::new(),
            index: Index::default(),
            keys: BTreeSet::new(),
            unscanned: Unscanned::new(start_offset, &state.batches)?,
            log_start_offset: 0,
            writes: Writes::default(),
            discarded: Default::default(),
        })
    }

    /// The offset to read the log from.
    pub fn scan_offset(&self) -> i64 {
        self.unscanned.offset
    }

    /// The ranges from the scan offset on that are stored as finished.
    pub fn finished_ahead(&self) -> impl Iterator<Item = (i64, i64)> + '_ {
        let finished = self.unscanned.stored.iter().filter(|batch| is_finished(batch));
        finished.map(|batch| (batch.first_offset, batch.last_offset))
    }

    /// Whether the window has room for more records.
    pub fn has_room(&self) -> bool {
        self.entries.len() < WINDOW
    }

    /// Whether the log should be read on, so that `wanted` records are ready. Any record in the
    /// window could have the highest priority, and any stored one could be a dead letter.
    pub fn wants_scan(&self, wanted: usize) -> bool {
        let is_short = self.index.ready.len() < wanted;
        let seeks_priority = wanted > 0 && self.settings.has_header_priority;
        self.has_room() && (is_short || seeks_priority || !self.unscanned.stored.is_empty())
    }

    /// Adds the next record of the log; offsets before it have none. Returns whether more fit.
    pub fn scanned(&mut self, offset: i64, record: Record) -> bool {
        if self.entries.len() >= WINDOW + WINDOW_SLACK {
            return false;
        }
        self.unscanned.advance(offset);
        if self.unscanned.offset != offset {
            return true;
        }
        let stored = self.unscanned.first();
        self.unscanned.advance(offset + 1);
        let delivery_count = stored.map_or(0, |stored| stored.delivery_count);
        // The end of a back-off is not stored. Starting it again is never too early.
        let backoff_ms = (delivery_count > 0).then(|| self.settings.backoff_after(delivery_count));
        let retry_ms = backoff_ms.map_or(i64::MIN, |ms| self.now.monotonic_ms.saturating_add(ms));
        self.entries
            .insert(offset, Entry { record, state: State::Unplaced, delivery_count, retry_ms });
        self.keys.extend(self.settings.key(&record).map(|key| (key, offset)));
        if stored.is_some_and(|stored| stored.delivery_state == ARCHIVING) {
            self.discard(offset, Cause::Rejected)
        } else {
            self.place(offset)
        }
        true
    }

    /// There are no more records below `offset`.
    pub fn scanned_until(&mut self, offset: i64) {
        self.unscanned.advance(offset);
    }

    /// Finishes the records that were deleted. Acquired ones stay with their members.
    pub fn log_start_moved(&mut self, log_start_offset: i64) {
        if log_start_offset <= self.log_start_offset {
            return;
        }
        self.log_start_offset = log_start_offset;
        self.unscanned.advance(log_start_offset);
        let deleted: Vec<i64> = self.entries.range(..log_start_offset).map(|(at, _)| *at).collect();
        deleted.into_iter().for_each(|offset| self.vanished(offset));
    }

    /// Finishes a waiting or dead record that is not in the log any more.
    fn vanished(&mut self, offset: i64) {
        let state = self.entries.get(&offset).map(|entry| &entry.state);
        if state.is_some_and(|state| state.is_waiting() || matches!(state, State::Dead(_))) {
            self.finish(offset);
        }
    }
}
