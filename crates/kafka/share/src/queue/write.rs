//! Stores the changes of a queue, one write at a time.

use std::collections::BTreeSet;
use std::ops::Range;

use super::checkpoint::Body;
use super::entry::{Cause, Entry, Outcome, State, Status};
use super::unscanned::is_finished;
use super::window::Queue;
use crate::batch::{StateBatch, combine};
use crate::checkpoint::Checkpoint;
use crate::coordinator::ReadState;
use crate::partition::RecordState;

/// The stored state of a rejected record whose dead letter may be missing (KIP-1191). Other causes
/// follow from the record and its delivery count.
pub(super) const ARCHIVING: i8 = 3;

/// All finished records are stored as archived, with this count. So their ranges join, and the
/// stored state has at most two ranges for each unfinished record.
const FINISHED_COUNT: i16 = i16::MAX;

/// The most ranges that are sent beside a checkpoint, for a share coordinator that ignores it.
const FALLBACK_RANGES_MAX: usize = 25_000;

pub(crate) fn finished((first_offset, last_offset): (i64, i64)) -> StateBatch {
    StateBatch {
        first_offset,
        last_offset,
        delivery_state: RecordState::Archived.id(),
        delivery_count: FINISHED_COUNT,
    }
}

/// The stored state of an entry, unless it is finished. An acquisition is not stored.
pub(super) fn unfinished(offset: i64, entry: &Entry) -> Option<StateBatch> {
    let status = entry.state.status()?;
    let is_rejected = status == Status::Dead(Cause::Rejected);
    Some(StateBatch {
        first_offset: offset,
        last_offset: offset,
        delivery_state: if is_rejected { ARCHIVING } else { RecordState::Available.id() },
        delivery_count: entry.delivery_count - i16::from(status == Status::Acquired),
    })
}

/// A write for the share coordinator. [`Queue::written`] gets its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueWrite {
    /// All records below are finished.
    pub start_offset: i64,
    /// The number of finished offsets from there on.
    pub delivery_complete_count: i32,
    /// What changed.
    pub batches: Vec<StateBatch>,
    /// The whole state, which replaces the stored ranges.
    pub checkpoint: Option<Checkpoint>,
    /// The offsets to [park](crate::parked). The other fields count them as finished.
    pub exhausted: Vec<Range<i64>>,
}

#[derive(Debug, Default)]
pub(super) struct Writes {
    /// The offsets for the next write.
    pub(super) changed: Vec<i64>,
    /// The entries that are finished because they are being parked.
    pub(super) parking: BTreeSet<i64>,
    /// The offsets in the running write.
    running: Option<Vec<i64>>,
    /// The number of finished offsets in the last write, those below the start included. `None`
    /// if the next write is due whatever it holds.
    progress: Option<i64>,
    /// The ranges that were written since the last checkpoint. They are combined now and then.
    ranges: Vec<StateBatch>,
    /// How many records have entered or left the timer index since the last checkpoint.
    pub(super) timer_changes: usize,
    /// That of the last checkpoint; 0 without one.
    generation: i64,
    has_failed: bool,
}

impl Writes {
    pub(super) fn new(state: &ReadState) -> Self {
        let generation = state.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.generation);
        Self { ranges: state.batches.clone(), generation, ..Self::default() }
    }

    /// Adds the ranges of a write. Returns whether the share coordinator has too many.
    fn add_ranges(&mut self, batches: &[StateBatch], start_offset: i64, max: usize) -> bool {
        self.ranges.extend(batches);
        if self.ranges.len() <= 2 * max {
            return false;
        }
        self.ranges = combine(self.ranges.drain(..), start_offset);
        self.ranges.len() > max
    }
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
            && (!writes.changed.is_empty()
                || writes.progress != Some(self.progress())
                || self.has_many_timer_changes())
    }

    /// A new leader scans the timers since the last checkpoint before it reaches new records.
    fn has_many_timer_changes(&self) -> bool {
        self.writes.timer_changes >= self.settings.window().max(self.tracked())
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
        let mut batches =
            combine(above_start.filter_map(|offset| self.stored(*offset)), start_offset);
        // A checkpoint takes time in proportion to the tracked records, so it is as much rarer.
        let ranges_max = (self.settings.window() / 10).max(self.tracked() / 64);
        // A failed checkpoint may still arrive, and must then be outdated. The failure may also be
        // that of a share coordinator that ignores checkpoints, and has no room for more ranges.
        let is_retry = self.writes.has_failed && self.writes.generation > 0;
        let is_due = self.writes.add_ranges(&batches, start_offset, ranges_max)
            || self.has_many_timer_changes();
        let checkpoint = (is_due || is_retry).then(|| self.take_checkpoint(start_offset));
        if is_retry || (is_due && batches.len() > FALLBACK_RANGES_MAX) {
            batches.clear();
        }
        let parked = changed.iter().filter(|offset| self.writes.parking.contains(offset));
        let exhausted = parked.map(|offset| *offset..offset + 1).collect();
        self.writes.running = Some(changed);
        self.writes.progress = Some(progress);
        let delivery_complete_count =
            i32::try_from((progress - start_offset).max(0)).unwrap_or(i32::MAX);
        Some(QueueWrite { start_offset, delivery_complete_count, batches, checkpoint, exhausted })
    }

    fn take_checkpoint(&mut self, start_offset: i64) -> Checkpoint {
        let scan_offset = self.scan_offset().max(self.checkpoint_offset);
        let entries = self.entries.iter().filter_map(|(offset, entry)| unfinished(*offset, entry));
        // Below the scan offset, the ranges that the scan skips include timers.
        let ahead = self.unscanned.stored.iter().map(|it| {
            let from = if is_finished(it) { scan_offset } else { start_offset };
            StateBatch { first_offset: it.first_offset.max(from), ..*it }
        });
        let listed =
            combine(entries.chain(ahead).chain(self.timers.finished().map(finished)), start_offset);
        let writes = &mut self.writes;
        (writes.ranges, writes.timer_changes) = (Vec::new(), 0);
        writes.generation = writes.generation.saturating_add(1);
        Body { scan_offset, timers: self.timers.summary(), listed }.encode(writes.generation)
    }

    fn stored(&self, offset: i64) -> Option<StateBatch> {
        Some(
            unfinished(offset, self.entries.get(&offset)?)
                .unwrap_or_else(|| self.finished_around(offset)),
        )
    }

    /// The range of a finished record takes in the offsets up to its neighbors on both sides.
    fn finished_around(&self, offset: i64) -> StateBatch {
        let before = self.entries.range(..offset).next_back().map(|(at, _)| *at);
        let before = before.max(self.timers.last_below(offset));
        let after = self
            .entries
            .range(offset + 1..)
            .next()
            .map_or_else(|| self.scan_offset(), |(at, _)| *at);
        let after = self.timers.first_from(offset).map_or(after, |timer| timer.min(after));
        finished((before.map_or(offset, |before| before + 1), after - 1))
    }

    /// Ends the running write. Its changes are never undone: after a failure, which may have stored
    /// them, the next write has them again.
    pub fn written(&mut self, is_written: bool) {
        let Some(mut offsets) = self.writes.running.take() else { return };
        self.writes.has_failed = !is_written;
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
