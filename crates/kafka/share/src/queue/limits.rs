//! The bounds on what a queue keeps in memory.

use super::window::Queue;

/// With this many records in memory, no more are scanned. A checkpoint lists them all.
const TRACKED_MAX: usize = 250_000;
/// The most timers in the index, and the most for each record of the window: a small window has
/// small pages.
const TIMERS_MAX: (usize, usize) = (50_000_000, 5_000);

/// Why records wait that could otherwise be delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Members hold as many records as they may.
    Locks,
    /// The window is full of records that wait for their key or for the dead letter topic.
    Window,
    /// Too many records wait in memory.
    Memory,
    /// The timer index is full, or waits for the disk.
    Timers,
    /// The timer index is being rebuilt.
    Rebuild,
}

impl Limit {
    pub const ALL: [Self; 5] =
        [Self::Locks, Self::Window, Self::Memory, Self::Timers, Self::Rebuild];
}

impl Queue {
    /// The entries that take a place in the window. If all records have the same delay, they become
    /// due in order, and nothing is gained by scanning past them.
    fn in_window(&self) -> usize {
        let delayed = if self.settings.has_header_times { self.index.delays.len() } else { 0 };
        self.entries.len() - self.index.locks.len() - self.index.backoffs.len() - delayed
    }

    pub(super) fn tracked(&self) -> usize {
        self.entries.len() + self.timers.finished().len()
    }

    /// What stops the scan, if it may exceed the bounds by `slack` records.
    pub(super) fn scan_limit(&self, slack: usize) -> Option<Limit> {
        let window = self.settings.window();
        // Due timers wait until the records of the checkpoint are in memory again.
        let is_loading = self.scan_offset() < self.checkpoint_offset;
        let is_index_full = self.timers.len() >= TIMERS_MAX.0.min(TIMERS_MAX.1 * window) + slack;
        if self.in_window() >= window + slack {
            Some(Limit::Window)
        } else if self.tracked() >= TRACKED_MAX + slack && !is_loading {
            Some(Limit::Memory)
        } else if self.timers.pages.is_congested(window) || (is_index_full && !is_loading) {
            Some(Limit::Timers)
        } else {
            None
        }
    }

    /// Whether more records can be scanned.
    pub fn has_room(&self) -> bool {
        self.scan_limit(0).is_none()
    }

    /// Due timers have a window of their own, so that a stopped scan does not stop them.
    pub(super) fn has_room_for_timers(&self) -> bool {
        let window = self.settings.window();
        self.entries.len() < TRACKED_MAX + window
            && (self.in_window() < 2 * window || self.lacks_keys())
    }

    /// The limit that holds records back. `end_offset` is the end of the log.
    pub fn limit(&self, end_offset: i64) -> Option<Limit> {
        let (has_ready, has_more) = (!self.index.ready.is_empty(), self.scan_offset() < end_offset);
        let waits_in_order = !self.settings.has_header_times && !self.index.delays.is_empty();
        if self.free_locks() == 0 && (has_ready || has_more) {
            Some(Limit::Locks)
        } else if self.timers.rebuild_offset().is_some() {
            Some(Limit::Rebuild)
        } else if self.lacks_keys() && !self.awaits_keys() {
            Some(Limit::Memory)
        } else {
            self.scan_limit(0).filter(|_| has_more && !has_ready && !waits_in_order)
        }
    }
}
