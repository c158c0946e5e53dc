//! The timer index: delayed records that are not entries of the queue.
//!
//! **Invariant:** a scanned record that is neither an entry nor listed as finished here is in the
//! index exactly if its timer is after the cursor. So the index is only a cache: the cursor and the
//! log are enough to rebuild it.

mod offsets;
mod pages;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use offsets::Offsets;
use pages::Pages;
pub use pages::{PAGE_TIMERS_MAX, Page, PageJob};

use super::entry::Record;

/// A time on the wall clock, and an offset.
pub(super) type Key = (i64, i64);

/// What a checkpoint stores of the index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) cursor: Key,
    /// All timers are within these offsets.
    pub(super) span: Range<i64>,
    pub(super) count: usize,
    pub(super) has_keys: bool,
}

#[derive(Debug, Default)]
pub(super) struct Timers {
    cursor: Key,
    /// It may still have timers of deleted records; `offsets` has not.
    pub(super) pages: Pages,
    offsets: Offsets,
    /// Finished ranges that the cursor has not passed: the last offset, by time and first offset.
    finished: BTreeMap<Key, i64>,
    /// The offsets that a rebuild has yet to read, in order. The cursor stands still meanwhile.
    unread: VecDeque<Range<i64>>,
    /// An estimate of the timers in them.
    unread_count: usize,
    /// A record in the index may have a key.
    pub(super) has_keys: bool,
}

impl Timers {
    /// An index that is rebuilt from the offsets that the stored state does not list.
    pub(super) fn new(stored: &Summary, unlisted: &[Range<i64>]) -> Self {
        let Summary { cursor, span, count, has_keys } = stored.clone();
        let unread = unlisted.iter().map(|it| it.start.max(span.start)..it.end.min(span.end));
        let unread: VecDeque<_> = unread.filter(|it| !it.is_empty()).collect();
        let unread_count = count.min(unread.iter().map(|it| (it.end - it.start) as usize).sum());
        let has_keys = has_keys && !unread.is_empty();
        Self { cursor, unread, unread_count, has_keys, ..Self::default() }
    }

    pub(super) fn summary(&self) -> Summary {
        let ends = self.first_from(0).zip(self.last_below(i64::MAX));
        let span = ends.map_or(0..0, |(first, last)| first..last + 1);
        Summary { cursor: self.cursor, span, count: self.len(), has_keys: self.has_keys }
    }

    /// An estimate during a rebuild, but never 0.
    pub(super) fn len(&self) -> usize {
        self.offsets.len() + if self.unread.is_empty() { 0 } else { self.unread_count.max(1) }
    }

    /// The offsets of the known timers, in ascending order.
    pub(super) fn offsets(&self) -> impl Iterator<Item = i64> + '_ {
        self.offsets.starting_at(0)
    }

    /// The first offset from `offset` on that has a timer, or may have one.
    pub(super) fn first_from(&self, offset: i64) -> Option<i64> {
        let unread = self.unread.get(self.unread.partition_point(|it| it.end <= offset));
        self.offsets.starting_at(offset).take(1).chain(unread.map(|it| it.start.max(offset))).min()
    }

    /// The last offset below `offset` that has a timer, or may have one.
    pub(super) fn last_below(&self, offset: i64) -> Option<i64> {
        let mut unread = self.unread.range(..self.unread.partition_point(|it| it.start < offset));
        self.offsets.last_below(offset).max(unread.next_back().map(|it| it.end.min(offset) - 1))
    }

    /// Adds a record if its timer is after the cursor. Returns whether it is.
    pub(super) fn insert(&mut self, offset: i64, record: Record) -> bool {
        let key = record.timer_ms().map(|at_ms| (at_ms, offset));
        let Some(key) = key.filter(|key| *key > self.cursor) else { return false };
        self.offsets.insert(offset);
        self.pages.push(key, record);
        self.has_keys |= record.key_hash.is_some();
        true
    }

    /// Takes the first timer, if it is in memory and due. No rebuild may be running.
    pub(super) fn pop(&mut self, until_ms: i64) -> Option<(i64, Record)> {
        loop {
            let (key @ (_, offset), record) = self.pages.pop(until_ms)?;
            self.cursor = key;
            if self.offsets.remove(offset) {
                self.clear_if_empty();
                return Some((offset, record));
            }
        }
    }

    /// Takes the cursor back from the future, after all timers were taken early.
    pub(super) fn rewind(&mut self, now_ms: i64) {
        self.cursor = self.cursor.min((now_ms, i64::MAX));
    }

    /// Lists a finished range, whose timers are not after `key`, until the cursor has passed it.
    pub(super) fn list_finished(&mut self, key: Key, last_offset: i64) {
        if key > self.cursor {
            self.finished.insert(key, last_offset);
        }
    }

    /// The first and last offsets of the listed ranges.
    pub(super) fn finished(&self) -> impl ExactSizeIterator<Item = (i64, i64)> + '_ {
        self.finished.iter().map(|((_, first), last)| (*first, *last))
    }

    /// Moves the cursor over the finished ranges before the first timer.
    pub(super) fn pass_finished(&mut self, now_ms: i64) {
        while self.unread.is_empty()
            && let Some(range) = self.finished.first_entry()
            && range.key().0 <= now_ms
            && self.pages.first().is_none_or(|(first, _)| *range.key() < first)
        {
            self.cursor = self.cursor.max(range.remove_entry().0);
        }
    }

    /// The offset that a running rebuild reads next.
    pub(super) fn rebuild_offset(&self) -> Option<i64> {
        self.unread.front().map(|it| it.start)
    }

    /// `records` are all delayed ones from the rebuild offset up to `end_offset`.
    pub(super) fn rebuilt(&mut self, records: &[(i64, Record)], end_offset: i64) {
        for (offset, record) in records.iter().copied() {
            self.skip_to(offset);
            if self.rebuild_offset() == Some(offset) && self.insert(offset, record) {
                self.unread_count = self.unread_count.saturating_sub(1);
            }
        }
        self.skip_to(end_offset);
        self.clear_if_empty();
    }

    fn skip_to(&mut self, offset: i64) {
        while self.unread.pop_front_if(|it| it.end <= offset).is_some() {}
        if let Some(first) = self.unread.front_mut() {
            first.start = first.start.max(offset);
        }
    }

    /// Forgets the timers of deleted records.
    pub(super) fn remove_below(&mut self, offset: i64) {
        self.skip_to(offset);
        self.offsets.remove_below(offset);
        self.clear_if_empty();
    }

    fn clear_if_empty(&mut self) {
        if self.len() == 0 {
            (self.pages, self.has_keys) = (Pages::default(), false);
        }
    }
}
