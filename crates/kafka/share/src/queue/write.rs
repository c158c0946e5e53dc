//! Stores the changes of a queue, one write at a time.

use super::entry::{Cause, Outcome, State};
use super::window::Queue;
use crate::batch::{StateBatch, combine};
use crate::partition::RecordState;

/// The stored state of a rejected record whose dead letter may be missing (KIP-1191). Other causes
/// follow from the record and its delivery count.
pub(super) const ARCHIVING: i8 = 3;

/// All finished records are stored as archived, with this count. So their ranges join, and the
/// stored state has at most two ranges for each unfinished record.
const FINISHED_COUNT: i16 = i16::MAX;

/// A write for the share coordinator. [`Queue::written`] gets its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueWrite {
    /// All records below are finished.
    pub start_offset: i64,
    /// The number of finished offsets from there on.
    pub delivery_complete_count: i32,
    /// What changed.
    pub batches: Vec<StateBatch>,
}

#[derive(Debug, Default)]
pub(super) struct Writes {
    /// The offsets for the next write.
    pub(super) changed: Vec<i64>,
    /// The offsets in the running write.
    running: Option<Vec<i64>>,
    /// The number of finished offsets in the last write, those below the start included. `None`
    /// if the next write is due whatever it holds.
    progress: Option<i64>,
}

impl Queue {
    /// The number of finished offsets in the whole partition.
    fn progress(&self) -> i64 {
        let offset = self.unscanned.offset();
        offset - self.unfinished_below(offset) + self.unscanned.finished()
    }

    /// Whether [`take_write`](Self::take_write) would return a write.
    pub fn has_write(&self) -> bool {
        let writes = &self.writes;
        writes.running.is_none()
            && (!writes.changed.is_empty() || writes.progress != Some(self.progress()))
    }

    /// Makes a write due. It fails if the stored state was reset or deleted.
    pub fn force_write(&mut self) {
        self.writes.progress = None;
    }

    /// Starts a write with all changes, unless one is running.
    pub fn take_write(&mut self) -> Option<QueueWrite> {
        if !self.has_write() {
            return None;
        }
        let (start_offset, progress) = (self.start_offset(), self.progress());
        let changed = std::mem::take(&mut self.writes.changed);
        let above_start = changed.iter().filter(|offset| **offset >= start_offset);
        let batches = combine(above_start.filter_map(|offset| self.stored(*offset)), start_offset);
        self.writes.running = Some(changed);
        self.writes.progress = Some(progress);
        let delivery_complete_count = i32::try_from(progress - start_offset).unwrap_or(i32::MAX);
        Some(QueueWrite { start_offset, delivery_complete_count, batches })
    }

    fn stored(&self, offset: i64) -> Option<StateBatch> {
        let entry = self.entries.get(&offset)?;
        let only = |delivery_state| StateBatch {
            first_offset: offset,
            last_offset: offset,
            delivery_state,
            delivery_count: entry.delivery_count,
        };
        Some(match entry.state {
            // The range takes in the offsets without records on both sides.
            State::Saving(Outcome::Finished) => {
                let before = self.entries.range(..offset).next_back().map(|(at, _)| *at);
                let after = self.entries.range(offset + 1..).next().map(|(at, _)| *at);
                StateBatch {
                    first_offset: before.map_or(offset, |before| before + 1),
                    last_offset: after.unwrap_or_else(|| self.unscanned.offset()) - 1,
                    delivery_state: RecordState::Archived.id(),
                    delivery_count: FINISHED_COUNT,
                }
            }
            State::Saving(Outcome::Dead(Cause::Rejected)) => only(ARCHIVING),
            _ => only(RecordState::Available.id()),
        })
    }

    /// Ends the running write. Its changes are never undone: after a failure, which may have stored
    /// them, the next write has them again.
    pub fn written(&mut self, is_written: bool) {
        let Some(mut offsets) = self.writes.running.take() else { return };
        if !is_written {
            self.writes.changed.append(&mut offsets);
            return self.force_write();
        }
        for offset in offsets {
            let state = self.entries.get(&offset).map(|entry| &entry.state);
            let Some(State::Saving(outcome)) = state else { continue };
            let can_copy = self.settings.has_dead_letters && offset >= self.log_start_offset;
            match *outcome {
                Outcome::Finished => self.remove(offset),
                Outcome::Retry => self.place(offset),
                Outcome::Dead(cause) if can_copy => self.set(offset, State::Dead(cause)),
                Outcome::Dead(_) => self.finish(offset),
            }
        }
    }
}
