//! The unfinished records of a queue, and their indexes.

use std::collections::{BTreeMap, BTreeSet};

use super::entry::{Cause, Entry, Outcome, State};
use super::settings::{Now, Settings};
use super::timers::Timers;
use super::unscanned::Unscanned;
use super::write::Writes;
use crate::lock::Lock;

/// The records of one partition that a queue has not finished, on the leader of the partition.
///
/// Whoever calls it reads the log, from [`scan_offset`](Self::scan_offset) on, stores what
/// [`take_write`](Self::take_write) returns, and writes the [`dead_letters`](Self::dead_letters).
/// It also runs the jobs of [`take_page_job`](Self::take_page_job), and reads the log from
/// [`rebuild_offset`](Self::rebuild_offset) on. Each change of a record takes logarithmic time.
#[derive(Debug)]
pub struct Queue {
    pub(super) settings: Settings,
    pub(super) now: Now,
    pub(super) entries: BTreeMap<i64, Entry>,
    pub(super) index: Index,
    /// The entries by key hash, with key order.
    pub(super) keys: BTreeSet<(u64, i64)>,
    pub(super) timers: Timers,
    pub(super) unscanned: Unscanned,
    /// The previous leader's locks by offset, until their records are entries.
    pub(super) inherited: BTreeMap<i64, Lock>,
    /// The scan offset of the checkpoint that was loaded.
    pub(super) checkpoint_offset: i64,
    pub(super) log_start_offset: i64,
    pub(super) writes: Writes,
    /// Records that were given up since they were last counted, by cause.
    pub(super) discarded: [u64; Cause::ALL.len()],
}

/// Offsets by state. Only [`Queue::set`] changes it.
#[derive(Debug, Default)]
pub(super) struct Index {
    /// By rank.
    pub(super) ready: BTreeSet<(u8, i64)>,
    /// Ends of locks, on the monotonic clock.
    pub(super) locks: BTreeSet<(i64, i64)>,
    /// Ends of back-offs, on the monotonic clock.
    pub(super) backoffs: BTreeSet<(i64, i64)>,
    /// Ends of delays, on the wall clock.
    pub(super) delays: BTreeSet<(i64, i64)>,
    /// When waiting records expire, on the wall clock.
    pub(super) expiries: BTreeSet<(i64, i64)>,
    pub(super) dead: BTreeSet<i64>,
    /// The number of entries that are finished, but not stored as such.
    pub(super) finished: usize,
}

impl Index {
    fn update(&mut self, offset: i64, entry: &Entry, settings: &Settings, adds: bool) {
        fn update<T: Ord>(set: &mut BTreeSet<T>, item: T, adds: bool) {
            let has_changed = if adds { set.insert(item) } else { set.remove(&item) };
            debug_assert!(has_changed, "the index of a queue does not match its entries");
        }
        match &entry.state {
            State::Ready => update(&mut self.ready, (settings.rank(&entry.record), offset), adds),
            State::Acquired { until_ms, .. } => update(&mut self.locks, (*until_ms, offset), adds),
            State::BackingOff => update(&mut self.backoffs, (entry.retry_ms, offset), adds),
            State::Delayed { wall_ms } => update(&mut self.delays, (*wall_ms, offset), adds),
            State::Dead(_) => update(&mut self.dead, offset, adds),
            State::Saving(Outcome::Finished) if adds => self.finished += 1,
            State::Saving(Outcome::Finished) => self.finished -= 1,
            State::Unplaced | State::Blocked | State::Saving(_) => {}
        }
        if entry.state.is_waiting()
            && let Some(wall_ms) = settings.expires_ms(&entry.record)
        {
            update(&mut self.expiries, (wall_ms, offset), adds);
        }
    }
}

/// A record for the dead letter topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    pub offset: i64,
    pub delivery_count: i16,
    pub cause: Cause,
}

impl Queue {
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Applies new settings to all records that are not acquired.
    pub fn reconfigure(&mut self, settings: Settings) {
        if settings == self.settings {
            return;
        }
        let waiting = self.offsets_where(State::is_waiting);
        waiting.iter().for_each(|offset| self.set(*offset, State::Unplaced));
        self.settings = settings;
        let key = |(offset, entry): (&i64, &Entry)| Some((settings.key(&entry.record)?, *offset));
        self.keys = self.entries.iter().filter_map(key).collect();
        waiting.into_iter().for_each(|offset| self.place(offset));
        if !settings.has_dead_letters {
            let dead = self.offsets_where(|state| matches!(state, State::Dead(_)));
            dead.into_iter().for_each(|offset| self.finish(offset));
        }
    }

    pub(super) fn offsets_where(&self, is_wanted: impl Fn(&State) -> bool) -> Vec<i64> {
        let wanted = self.entries.iter().filter(|(_, entry)| is_wanted(&entry.state));
        wanted.map(|(offset, _)| *offset).collect()
    }

    pub(super) fn set(&mut self, offset: i64, state: State) {
        let Some(entry) = self.entries.get_mut(&offset) else { return };
        self.index.update(offset, entry, &self.settings, false);
        if matches!(state, State::Saving(_)) {
            self.writes.changed.push(offset);
        }
        entry.state = state;
        self.index.update(offset, entry, &self.settings, true);
    }

    /// Decides what a record waits for. No member has it, and no change of it is being stored.
    pub(super) fn place(&mut self, offset: i64) {
        let Some(entry) = self.entries.get(&offset) else { return };
        let (settings, record, now) = (&self.settings, &entry.record, self.now);
        let is_blocked = |key| self.keys.range((key, i64::MIN)..(key, offset)).next().is_some();
        if offset < self.log_start_offset {
            self.finish(offset);
        } else if settings.has_dead_letters && settings.is_invalid(record) {
            self.discard(offset, Cause::InvalidHeader);
        } else if settings.is_exhausted(entry.delivery_count) {
            self.discard(offset, Cause::DeliveryLimit);
        } else if settings.expires_ms(record).is_some_and(|at| at <= now.wall_ms) {
            self.discard(offset, Cause::Expired);
        } else if settings.key(record).is_some_and(is_blocked) {
            self.set(offset, State::Blocked);
        } else if entry.retry_ms > now.monotonic_ms {
            self.set(offset, State::BackingOff);
        } else if let Some(wall_ms) = settings.due_ms(record).filter(|at| *at > now.wall_ms) {
            self.set(offset, State::Delayed { wall_ms });
        } else {
            self.set(offset, State::Ready);
        }
    }

    /// Gives a record up.
    pub(super) fn discard(&mut self, offset: i64, cause: Cause) {
        self.discarded[cause as usize] += 1;
        if self.settings.has_dead_letters {
            return self.set(offset, State::Saving(Outcome::Dead(cause)));
        }
        let is_retained = offset >= self.log_start_offset;
        if cause == Cause::DeliveryLimit && self.settings.share.parks && is_retained {
            self.writes.parking.insert(offset);
        }
        self.finish(offset);
    }

    pub(super) fn finish(&mut self, offset: i64) {
        // A timer that is ignored could stay listed for years.
        let is_timed = |at_ms: &i64| self.settings.has_header_times || *at_ms <= self.now.wall_ms;
        let timer_ms = self.entries.get(&offset).and_then(|entry| entry.record.timer_ms());
        if let Some(at_ms) = timer_ms.filter(is_timed)
            && offset >= self.log_start_offset
        {
            self.timers.list_finished((at_ms, offset), offset);
        }
        self.set(offset, State::Saving(Outcome::Finished));
    }

    /// Forgets a finished record, which lets the next one with its key go.
    pub(super) fn remove(&mut self, offset: i64) {
        let Some(entry) = self.entries.remove(&offset) else { return };
        self.index.update(offset, &entry, &self.settings, false);
        self.writes.parking.remove(&offset);
        let Some(key) = self.settings.key(&entry.record) else { return };
        self.keys.remove(&(key, offset));
        let first = self.keys.range((key, i64::MIN)..=(key, i64::MAX)).next();
        if let Some((_, next)) = first.copied()
            && self.entries.get(&next).is_some_and(|entry| entry.state == State::Blocked)
        {
            self.place(next);
        }
    }

    /// All records below are finished, or being stored as finished.
    pub fn start_offset(&self) -> i64 {
        let entry = self.entries.iter().find(|(_, entry)| !entry.state.is_finished());
        let first = entry.map_or_else(|| self.unscanned.offset(), |(offset, _)| *offset);
        self.timers.first_from(0).map_or(first, |timer| timer.min(first))
    }

    /// The number of unfinished offsets below `end_offset`, which is the scan offset or above.
    pub(super) fn unfinished_below(&self, end_offset: i64) -> i64 {
        let scanned = (self.entries.len() - self.index.finished + self.timers.len()) as i64;
        scanned.saturating_add(end_offset - self.unscanned.offset())
    }

    /// The records from `offset` on that wait for the dead letter topic.
    pub fn dead_letters(&self, offset: i64) -> impl Iterator<Item = DeadLetter> + '_ {
        self.index.dead.range(offset..).filter_map(|offset| {
            let entry = self.entries.get(offset)?;
            let State::Dead(cause) = entry.state else { return None };
            Some(DeadLetter { offset: *offset, delivery_count: entry.delivery_count, cause })
        })
    }

    /// The dead letter topic has this record.
    pub fn dead_letter_written(&mut self, offset: i64) {
        if self.index.dead.contains(&offset) {
            self.finish(offset);
        }
    }

    /// The numbers of records given up since the last call, in the order of [`Cause::ALL`].
    pub fn take_discarded(&mut self) -> [u64; Cause::ALL.len()] {
        std::mem::take(&mut self.discarded)
    }

    /// Whether the stored state is enough to go on later. A back-off would start again, and a
    /// large timer index would be rebuilt.
    pub fn can_unload(&self) -> bool {
        let is_at_rest = |entry: &Entry| {
            entry.state.is_waiting() && (entry.delivery_count == 0 || self.settings.backoff_ms == 0)
        };
        !self.has_write() && !self.has_pages() && self.entries.values().all(is_at_rest)
    }
}
