//! What a queue hands to its next leader, and takes from the previous one.

use super::entry::State;
use super::window::Queue;
use super::write::{finished, unfinished};
use crate::batch::{StateBatch, combine};
use crate::lock::Lock;

impl Queue {
    /// The locks of all members, one for each record.
    pub fn locks(&self) -> Vec<Lock> {
        let locks = self.index.locks.iter().filter_map(|&(until_ms, offset)| {
            Some(Lock {
                member: self.owner(offset)?.clone(),
                first_offset: offset,
                last_offset: offset,
                delivery_count: self.entries.get(&offset)?.delivery_count,
                until_ms,
            })
        });
        locks.collect()
    }

    /// The locks of the previous leader whose records are not scanned yet.
    pub fn inherited(&self) -> impl Iterator<Item = &Lock> {
        self.inherited.values()
    }

    /// The changes whose write has not ended.
    pub fn unwritten(&self) -> Vec<StateBatch> {
        let saving = self.entries.iter().filter(|(_, it)| matches!(it.state, State::Saving(_)));
        // A record that is not stored as parked gets its last attempt again.
        let saving = saving.filter(|(at, _)| !self.writes.parking.contains(at));
        combine(
            saving.map(|(at, it)| unfinished(*at, it).unwrap_or_else(|| finished((*at, *at)))),
            0,
        )
    }

    /// Takes one of the previous leader's [`locks`](Self::locks), before the first scan.
    pub fn inherit(&mut self, lock: Lock) {
        self.inherited.insert(lock.first_offset, lock);
    }

    /// Whether the scan or the timer index may still bring in a record with an inherited lock.
    pub fn is_inheriting(&self) -> bool {
        self.inherited().any(|lock| lock.until_ms > self.now.monotonic_ms)
            && (self.has_locks_ahead()
                || self.scan_offset() < self.checkpoint_offset
                || self.has_timer_work())
    }

    pub(super) fn has_locks_ahead(&self) -> bool {
        self.inherited.last_key_value().is_some_and(|(offset, _)| *offset >= self.scan_offset())
    }

    /// Gives a new entry its inherited lock, or else decides what it waits for.
    pub(super) fn lock_or_place(&mut self, offset: i64) {
        let Some(lock) = self.inherited.remove(&offset) else { return self.place(offset) };
        let Lock { member, delivery_count, until_ms, .. } = lock;
        if let Some(entry) = self.entries.get_mut(&offset) {
            // Its back-off had ended when it was acquired.
            (entry.delivery_count, entry.retry_ms) = (delivery_count, i64::MIN);
        }
        self.set(offset, State::Acquired { member, until_ms });
    }
}
