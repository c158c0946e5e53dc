//! Finds the first rows by timestamp or offset without reading the others.
//!
//! A scan reads in rounds, each from the most promising ends of its ranges. Once it has seen enough rows,
//! the last of those bounds its window. It ends when no range is left in that window, so the result is
//! exact for any order of timestamps: a good guess only makes it cheap.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use sorting::SharedSort as _;
use sql::table::{Top, TopKey};
use sql_scalar::Value;

use super::ranges::{OffsetRange, Window};

const FIRST_OFFSETS_MIN: i64 = 64;
/// Each round reads this many times as many ranges, and as many offsets of each.
const GROWTH: usize = 4;

pub(super) struct Ranking {
    top: Top,
    /// The best scores so far. A higher one comes earlier in the query's order.
    best: BinaryHeap<Reverse<i64>>,
    /// By partition, as [`Offsets::newest_ms`](crate::layout::Offsets::newest_ms).
    newest_ms: Vec<i64>,
    /// The size of the next round.
    ranges: usize,
    offsets: i64,
}

impl Ranking {
    pub(super) fn new(top: Top, newest_ms: Vec<i64>) -> Self {
        let offsets = FIRST_OFFSETS_MIN.max(top.count as i64);
        Self { top, best: BinaryHeap::new(), newest_ms, ranges: 1, offsets }
    }

    /// Turns a key into its score, and back.
    fn score(&self, key: i64) -> i64 {
        if self.top.is_descending { key } else { !key }
    }

    pub(super) fn observe(&mut self, row: &[Value]) {
        if let Some(key) = self.top.key_of(row) {
            self.best.push(Reverse(self.score(key)));
            if self.best.len() > self.top.count {
                self.best.pop();
            }
        }
    }

    /// Excludes the records that come after enough rows. Their ties stay.
    pub(super) fn tighten(&self, window: &mut Window) {
        let last = self.best.peek().filter(|_| self.best.len() == self.top.count);
        let Some(key) = last.map(|Reverse(score)| self.score(*score)) else { return };
        match (self.top.key, self.top.is_descending) {
            (TopKey::Timestamp, true) => {
                window.or_untimed |= self.top.untimed_first && window.min_ms < 0;
                window.min_ms = window.min_ms.max(key);
            }
            (TopKey::Timestamp, false) => window.max_ms = window.max_ms.min(key),
            (TopKey::Offset, true) => window.min_offset = window.min_offset.max(key),
            (TopKey::Offset, false) => window.max_offset = window.max_offset.min(key),
        }
    }

    /// Guesses the best score in a range.
    fn promise(&self, range: &OffsetRange) -> i64 {
        self.score(match (self.top.key, self.top.is_descending) {
            (TopKey::Timestamp, true) if range.bytes.is_none() => {
                self.newest_ms.get(range.partition as usize).copied().unwrap_or(i64::MAX)
            }
            (TopKey::Timestamp, true) => range.max_ms,
            (TopKey::Timestamp, false) => range.min_ms,
            (TopKey::Offset, true) => range.end,
            (TopKey::Offset, false) => range.start,
        })
    }

    /// Takes the offsets of the next round out of the `rest`.
    pub(super) fn next_round(&mut self, rest: &mut Vec<OffsetRange>) -> Vec<OffsetRange> {
        rest.shared_sort_by_key(|range| (Reverse(self.promise(range)), Reverse(range.end)));
        let mut round = Vec::new();
        for range in rest.iter_mut().take(self.ranges) {
            let count = if range.is_small() { range.len() } else { self.offsets.min(range.len()) };
            let mut taken = range.clone();
            if self.top.is_descending {
                taken.clip(range.end - count, i64::MAX);
                range.clip(i64::MIN, taken.start);
            } else {
                taken.clip(i64::MIN, range.start + count);
                range.clip(taken.end, i64::MAX);
            }
            round.push(taken);
        }
        rest.retain(|range| !range.is_empty());
        self.ranges = self.ranges.saturating_mul(GROWTH);
        self.offsets = self.offsets.saturating_mul(GROWTH as i64);
        round
    }
}
