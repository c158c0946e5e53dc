//! Members acquire the records of a queue, and time passes.

use std::collections::BTreeSet;

use wire::Str;

use super::entry::{Cause, Outcome, State};
use super::settings::Now;
use super::window::Queue;
use crate::partition::AcquiredRange;

/// The offset of the first timer, if it is due.
fn due(timers: &BTreeSet<(i64, i64)>, now_ms: i64) -> Option<i64> {
    timers.first().filter(|(at, _)| *at <= now_ms).map(|(_, offset)| *offset)
}

impl Queue {
    /// Sets the clocks for the following calls, and ends the locks and waits that are over.
    pub fn tick(&mut self, now: Now) {
        self.now = now;
        while let Some(offset) = due(&self.index.locks, now.monotonic_ms) {
            self.fail(offset, true);
        }
        while let Some(offset) = due(&self.index.expiries, now.wall_ms)
            .or_else(|| due(&self.index.backoffs, now.monotonic_ms))
            .or_else(|| due(&self.index.delays, now.wall_ms))
        {
            self.place(offset);
        }
        self.fire_timers();
    }

    /// The time from the last tick until the next one has something to do.
    pub fn next_timer_ms(&self) -> Option<i64> {
        let (index, Now { monotonic_ms, wall_ms }) = (&self.index, self.now);
        let timers = [
            (&index.locks, monotonic_ms),
            (&index.backoffs, monotonic_ms),
            (&index.delays, wall_ms),
            (&index.expiries, wall_ms),
        ];
        let left = timers.into_iter().filter_map(|(timers, now_ms)| {
            timers.first().map(|(at, _)| at.saturating_sub(now_ms).max(0))
        });
        left.chain(self.next_indexed_ms()).min()
    }

    /// The number of records that members can still acquire.
    pub fn free_locks(&self) -> usize {
        let locks_max = usize::try_from(self.settings.share.max_record_locks).unwrap_or(0);
        locks_max.saturating_sub(self.index.locks.len())
    }

    /// Whether a member could acquire a scanned record.
    pub fn can_deliver(&self) -> bool {
        !self.index.ready.is_empty() && self.free_locks() > 0 && !self.awaits_keys()
    }

    /// Whether the next record to deliver is at its last attempt.
    pub fn is_next_last(&self) -> bool {
        self.index.ready.first().is_some_and(|(_, offset)| self.is_alone(*offset))
    }

    /// The offsets of the next delivery in ascending order, at most `count`.
    pub fn select(&self, count: usize) -> Vec<i64> {
        let mut offsets = Vec::new();
        let count = if self.awaits_keys() { 0 } else { count };
        for (_, offset) in self.index.ready.iter().take(count.min(self.free_locks())) {
            let is_alone = self.is_alone(*offset);
            if !is_alone || offsets.is_empty() {
                offsets.push(*offset);
            }
            if is_alone {
                break;
            }
        }
        offsets.sort_unstable();
        offsets
    }

    /// Adds the ready records up to `last_offset` to a selection, for a member that takes whole
    /// batches. They must not overtake higher priorities.
    pub fn extend_selection(&self, offsets: &mut Vec<i64>, last_offset: i64) {
        let Some(last) = offsets.last().copied().filter(|last| *last < last_offset) else { return };
        if self.settings.has_header_priority || self.is_alone(last) {
            return;
        }
        let rest = self.index.ready.range((0, last + 1)..=(0, last_offset)).map(|(_, at)| *at);
        let room = self.free_locks().saturating_sub(offsets.len());
        offsets.extend(rest.take(room).take_while(|offset| !self.is_alone(*offset)));
    }

    fn is_alone(&self, offset: i64) -> bool {
        let entry = self.entries.get(&offset);
        entry.is_some_and(|entry| self.settings.is_last_attempt(entry.delivery_count))
    }

    /// A member acquires selected records.
    pub fn acquire(&mut self, member: &Str, offsets: &[i64]) -> Vec<AcquiredRange> {
        let until_ms = self.lock_until_ms();
        let mut ranges: Vec<AcquiredRange> = Vec::new();
        for offset in offsets.iter().copied() {
            let entry = self.entries.get_mut(&offset).filter(|entry| entry.state == State::Ready);
            let Some(entry) = entry else { continue };
            entry.delivery_count = entry.delivery_count.saturating_add(1);
            let delivery_count = entry.delivery_count;
            self.set(offset, State::Acquired { member: member.clone(), until_ms });
            match ranges.last_mut() {
                Some(it) if it.last_offset + 1 == offset && it.delivery_count == delivery_count => {
                    it.last_offset = offset;
                }
                _ => ranges.push(AcquiredRange {
                    first_offset: offset,
                    last_offset: offset,
                    delivery_count,
                }),
            }
        }
        ranges
    }

    pub(super) fn lock_until_ms(&self) -> i64 {
        self.now.monotonic_ms.saturating_add(self.settings.share.record_lock_duration_ms)
    }

    /// Releases the records of a member that left. They count as delivered, but do not back off.
    pub fn release(&mut self, member: &Str) {
        let acquired = self.index.locks.iter().map(|(_, offset)| *offset);
        let offsets: Vec<i64> =
            acquired.filter(|offset| self.owner(*offset) == Some(member)).collect();
        offsets.into_iter().for_each(|offset| self.fail(offset, false));
    }

    pub(super) fn owner(&self, offset: i64) -> Option<&Str> {
        match &self.entries.get(&offset)?.state {
            State::Acquired { member, .. } => Some(member),
            _ => None,
        }
    }

    /// The attempt to deliver an acquired record has failed.
    pub(super) fn fail(&mut self, offset: i64, backs_off: bool) {
        let Some(entry) = self.entries.get_mut(&offset) else { return };
        if self.settings.is_exhausted(entry.delivery_count) {
            return self.discard(offset, Cause::DeliveryLimit);
        }
        if backs_off {
            let backoff_ms = self.settings.backoff_after(entry.delivery_count);
            entry.retry_ms = self.now.monotonic_ms.saturating_add(backoff_ms);
        }
        self.set(offset, State::Saving(Outcome::Retry));
    }
}
