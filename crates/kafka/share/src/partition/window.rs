//! The records in flight.

use std::collections::BTreeMap;

use super::batch::Batch;
use super::record::{NEVER, RecordState};
use super::settings::Settings;
use super::write::Writes;

/// The records of one partition that a share group has out for delivery, on the leader of the
/// partition.
///
/// Whoever calls it reads the log and writes the state: [`acquire`](Self::acquire) is told what was
/// read from [`next_fetch_offset`](Self::next_fetch_offset) on; what returns a
/// [`StateWrite`](super::StateWrite) wants it written, and [`written`](Self::written) called.
#[derive(Debug)]
pub struct SharePartition {
    pub(super) leader_epoch: i32,
    pub(super) state_epoch: i32,
    /// Batches by first offset.
    pub(super) batches: BTreeMap<i64, Batch>,
    pub(super) start_offset: i64,
    /// The last acquired offset. Without batches, the next offset to fetch.
    pub(super) end_offset: i64,
    /// Records below the end may be available again.
    pub(super) looks_back: bool,
    pub(super) gap: Option<Gap>,
    /// The number of records in flight whose delivery is complete.
    pub(super) complete: i64,
    pub(super) writes: Writes,
    /// No lock expires before this time.
    pub(super) first_lock_ms: i64,
}

/// Offsets that are missing in the stored state: they were in flight when it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gap {
    /// This counts only while the end offset is the same.
    pub(super) end: i64,
    /// The first offset to check.
    pub(super) start: i64,
}

impl SharePartition {
    /// All records below are archived or acknowledged.
    pub fn start_offset(&self) -> i64 {
        self.start_offset
    }

    /// The last acquired offset. While nothing is in flight, the next offset to fetch.
    pub fn end_offset(&self) -> i64 {
        self.end_offset
    }

    /// The epoch of the partition's leader.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// Batches in flight.
    pub fn batch_count(&self) -> usize {
        self.batches.len()
    }

    /// The number of records in flight (kafka-semantics 165).
    pub fn in_flight(&self) -> i64 {
        if self.batches.is_empty() { 0 } else { self.end_offset - self.start_offset + 1 }
    }

    /// The number of records in flight whose delivery is complete.
    pub fn delivery_complete_count(&self) -> i64 {
        self.complete
    }

    /// No lock expires before this time. `None` without locks.
    pub fn next_expiry_ms(&self) -> Option<i64> {
        (self.first_lock_ms != NEVER).then_some(self.first_lock_ms)
    }

    /// Whether there is room for new records, or a record below the end can be delivered again.
    pub fn can_acquire(&mut self, settings: &Settings) -> bool {
        self.next_fetch_offset() != self.end_offset + 1
            || self.in_flight() < settings.max_record_locks
    }

    /// Whether the next record to deliver is at its last attempt.
    pub fn is_next_last(&mut self, settings: &Settings) -> bool {
        let offset = self.next_fetch_offset();
        let batch = self.batches.range(..=offset).next_back();
        batch.and_then(|(_, batch)| batch.at(offset)).is_some_and(|held| {
            held.is_available() && settings.is_last(held.delivery_count.saturating_add(1))
        })
    }

    /// The offset to read from: the first available record, or the end.
    pub fn next_fetch_offset(&mut self) -> i64 {
        let last = self.batches.last_key_value().map(|(_, batch)| batch.last);
        if last.is_none_or(|last| self.start_offset > last) {
            self.looks_back = false;
            return self.end_offset;
        }
        if self.looks_back {
            if let Some(offset) = self.first_available() {
                return offset;
            }
            self.looks_back = false;
            // The gap has no records, so the start can move over it. Apache Kafka does not move it,
            // and stops if too many records are in flight.
            if self.gap.take().is_some() && self.advance_start() && self.batches.is_empty() {
                return self.end_offset;
            }
        }
        self.end_offset + 1
    }

    fn first_available(&self) -> Option<i64> {
        let mut gap_start = self.active_gap().map(|gap| gap.start);
        for (first, batch) in &self.batches {
            if let Some(start) = &mut gap_start {
                if first > start {
                    return Some(*start);
                }
                *start = (batch.last + 1).max(*start);
            }
            let available = batch.runs().iter().find(|run| run.held.is_available());
            if let Some(run) = available {
                return Some(run.first);
            }
        }
        None
    }

    /// The gaps in the stored state that are not checked yet.
    pub(super) fn active_gap(&self) -> Option<Gap> {
        let gap = self.gap.filter(|gap| gap.end == self.end_offset)?;
        Some(Gap { start: gap.start.max(self.start_offset), ..gap })
    }

    /// Notes that all offsets below `offset` were fetched.
    pub(super) fn close_gap_before(&mut self, offset: i64) {
        let gap = self.active_gap().filter(|gap| offset <= gap.end);
        self.gap = gap.map(|gap| Gap { start: offset, ..gap });
    }

    /// The number of offsets in flight in a range.
    pub(super) fn count_in_flight(&self, first: i64, last: i64) -> i64 {
        (last - first.max(self.start_offset) + 1).max(0)
    }

    /// Notes when a new lock expires.
    pub(super) fn locked_until(&mut self, until_ms: i64) {
        self.first_lock_ms = self.first_lock_ms.min(until_ms);
    }

    /// Whether the start offset is in the middle of a batch.
    pub(super) fn is_start_within(&self, first: i64, last: i64) -> bool {
        first < self.start_offset && last >= self.start_offset
    }

    /// Moves the start over completed records (kafka-semantics 165). Returns whether it moved.
    pub(super) fn advance_start(&mut self) -> bool {
        let has_moved = self.skip_hole();
        if !self.can_advance_start() {
            return has_moved;
        }
        let (done, complete) = self.done_prefix();
        let Some(done) = done else { return has_moved };
        let last = self.batches.last_key_value().map(|(_, batch)| batch.last);
        if last == Some(done) {
            self.start_offset = done + 1;
            self.end_offset = done + 1;
            self.batches.clear();
            self.complete = 0;
            return true;
        }
        let before = self.batches.range(..=done).next_back();
        let Some((first, batch)) = before else { return has_moved };
        let (first, ends_batch) = (*first, batch.last == done);
        let next = if ends_batch {
            // Offsets between batches hold no records.
            self.batches.range(done + 1..).next().map_or(done + 1, |(first, _)| *first)
        } else {
            done + 1
        };
        let gap_start = self.active_gap().filter(|_| ends_batch).map(|gap| gap.start);
        self.start_offset = self.start_offset.max(next);
        if let Some(gap_start) = gap_start {
            self.start_offset = self.start_offset.min(gap_start);
        }
        self.complete -= complete;
        let stays = if ends_batch { done + 1 } else { first };
        self.batches = self.batches.split_off(&stays);
        true
    }

    /// Moves the start over offsets without records before the first batch.
    fn skip_hole(&mut self) -> bool {
        let Some((first, _)) = self.batches.first_key_value() else { return false };
        let next = self.active_gap().map_or(*first, |gap| gap.start.min(*first));
        let is_hole = next > self.start_offset;
        self.start_offset = self.start_offset.max(next);
        is_hole
    }

    fn can_advance_start(&self) -> bool {
        let Some((_, batch)) = self.batches.range(..=self.start_offset).next_back() else {
            return false;
        };
        let held = batch.at(self.start_offset);
        let held = held.or_else(|| batch.runs().last().map(|run| &run.held));
        held.is_some_and(|held| held.is_done())
    }

    /// The last offset that the start can move over, and the number of records in flight up to
    /// there.
    fn done_prefix(&self) -> (Option<i64>, i64) {
        let (mut done, mut complete) = (None, 0);
        let gap = self.active_gap();
        for batch in self.batches.values() {
            if gap.is_some_and(|gap| batch.last >= gap.start) {
                break;
            }
            for run in batch.runs() {
                if !run.held.is_done() {
                    return (done, complete);
                }
                done = Some(run.last);
                complete += self.count_in_flight(run.first, run.last);
            }
        }
        (done, complete)
    }

    /// The states of all offsets in flight, for tests and tools.
    pub fn runs(&self) -> impl Iterator<Item = (i64, i64, RecordState, i16)> + '_ {
        self.batches.values().flat_map(Batch::runs).map(|run| {
            let held = &run.held;
            (run.first, run.last, held.state, held.delivery_count)
        })
    }
}
