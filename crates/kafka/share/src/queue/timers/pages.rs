//! A priority queue of timers, most of which are in pages on disk.
//!
//! When memory holds too many timers, the latest are written as a sorted run of pages. A page is
//! read back whole when its first timer is next. Its other timers may be written again, together
//! with those of other runs. So runs merge as they become due, and there is no compaction.

use std::collections::BTreeMap;

use super::Key;
use crate::queue::entry::Record;

/// The most timers in a page.
pub const PAGE_TIMERS_MAX: usize = 128;
/// The most pages that one job reads.
const READ_PAGES_MAX: usize = 16;

/// Delayed records with their offsets, in the order of their timers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The page's place in the file. Slots are used again.
    pub slot: u32,
    pub timers: Vec<(i64, Record)>,
}

/// Disk I/O for the timer index. One job runs at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PageJob {
    Write(Vec<Page>),
    /// The slots to read.
    Read(Vec<u32>),
}

#[derive(Debug)]
struct OnDisk {
    slot: u32,
    count: u32,
    last_ms: i64,
}

#[derive(Debug, Default)]
pub(in crate::queue) struct Pages {
    memory: BTreeMap<Key, Record>,
    /// By first timer. Pages that are being written or read are included.
    disk: BTreeMap<Key, OnDisk>,
    /// All other slots below `disk.len() + free.len()` are in use.
    free: Vec<u32>,
}

fn key_of((offset, record): &(i64, Record)) -> Key {
    (record.timer_ms().unwrap_or(i64::MIN), *offset)
}

impl Pages {
    pub(super) fn push(&mut self, key: Key, record: Record) {
        self.memory.insert(key, record);
    }

    /// The first timer, and whether it is on disk.
    pub(in crate::queue) fn first(&self) -> Option<(Key, bool)> {
        let in_memory = self.memory.keys().next().map(|key| (*key, false));
        in_memory.into_iter().chain(self.disk.keys().next().map(|key| (*key, true))).min()
    }

    /// Takes the first timer, if it is in memory and due.
    pub(super) fn pop(&mut self, until_ms: i64) -> Option<(Key, Record)> {
        self.first().filter(|((at_ms, _), is_on_disk)| *at_ms <= until_ms && !is_on_disk)?;
        self.memory.pop_first()
    }

    pub(in crate::queue) fn uses_disk(&self) -> bool {
        !self.disk.is_empty()
    }

    pub(in crate::queue) fn needs_write(&self, window: usize) -> bool {
        self.memory.len() > 2 * window
    }

    /// Whether new timers have to wait for the disk.
    pub(in crate::queue) fn is_congested(&self, window: usize) -> bool {
        self.memory.len() >= 4 * window
    }

    /// Moves all timers but the first `window` into pages.
    pub(in crate::queue) fn take_write(&mut self, window: usize) -> Option<PageJob> {
        let first = *self.memory.keys().nth(window)?;
        let run = self.memory.split_off(&first).into_iter();
        let run: Vec<_> = run.map(|((_, offset), record)| (offset, record)).collect();
        let pages = run.chunks(window.min(PAGE_TIMERS_MAX)).filter_map(|timers| {
            let (first, (last_ms, _)) = (key_of(timers.first()?), key_of(timers.last()?));
            let slot = self.free.pop().unwrap_or(self.disk.len() as u32);
            self.disk.insert(first, OnDisk { slot, count: timers.len() as u32, last_ms });
            Some(Page { slot, timers: timers.to_vec() })
        });
        Some(PageJob::Write(pages.collect()))
    }

    /// The job that reads the first pages, if the first timer is on disk and due.
    pub(in crate::queue) fn read(&self, until_ms: i64, window: usize) -> Option<PageJob> {
        self.first().filter(|((at_ms, _), is_on_disk)| *at_ms <= until_ms && *is_on_disk)?;
        let due = self.disk.range(..=(until_ms, i64::MAX)).map(|(_, page)| page.slot);
        Some(PageJob::Read(due.take((window / PAGE_TIMERS_MAX).clamp(1, READ_PAGES_MAX)).collect()))
    }

    /// Takes a page back into memory, unless the index was cleared meanwhile.
    pub(in crate::queue) fn restore(&mut self, page: &Page) {
        if page.timers.first().and_then(|first| self.disk.remove(&key_of(first))).is_some() {
            self.free.push(page.slot);
            self.memory.extend(page.timers.iter().map(|timer| (key_of(timer), timer.1)));
        }
    }

    /// The number of due timers. It is interpolated for pages that are partly due.
    pub(in crate::queue) fn count_due(&self, now_ms: i64) -> usize {
        let due = ..=(now_ms, i64::MAX);
        let on_disk = self.disk.range(due).map(|((first_ms, _), page)| {
            let since_first = |ms: i64| u128::from(ms.abs_diff(*first_ms)) + 1;
            let part = u128::from(page.count) * since_first(now_ms.min(page.last_ms));
            part.div_ceil(since_first(page.last_ms)) as usize
        });
        self.memory.range(due).count() + on_disk.sum::<usize>()
    }
}
