//! Moves delayed records into the timer index, and back when they are due.

use super::entry::Record;
use super::timers::{Page, PageJob};
use super::window::Queue;

/// A page is read this long before its first timer.
const PREFETCH_MS: i64 = 1_000;
/// During a rebuild, shorter delays stay in memory, so that they need not wait for it.
const SHORT_DELAY_MS: i64 = 60_000;

impl Queue {
    /// Puts a scanned record into the index if it belongs there. Returns whether it does.
    pub(super) fn schedule(&mut self, offset: i64, record: Record) -> bool {
        let margin_ms = if self.timers.rebuild_offset().is_some() { SHORT_DELAY_MS } else { 0 };
        let is_scheduled = record.timer_ms() > Some(self.now.wall_ms.saturating_add(margin_ms))
            && self.index.delays.len() >= self.settings.window() / 10
            // The later records of its key have to find it.
            && self.settings.key(&record).is_none()
            && !self.drains_timers()
            && self.timers.insert(offset, record);
        self.writes.timer_changes += usize::from(is_scheduled);
        is_scheduled
    }

    /// Whether key order was turned on while records with keys were in the index.
    pub(super) fn lacks_keys(&self) -> bool {
        self.settings.has_key_order && self.timers.has_keys
    }

    /// Whether the settings need all records out of the index.
    fn drains_timers(&self) -> bool {
        !self.settings.has_header_times || self.lacks_keys()
    }

    /// Whether deliveries wait until the keys in the index are known, as far as memory allows.
    pub(super) fn awaits_keys(&self) -> bool {
        self.lacks_keys()
            && self.has_room_for_timers()
            && (self.scan_offset() >= self.checkpoint_offset || self.has_room())
    }

    /// The time up to which timers leave the index; `None` while none can.
    fn fires_until_ms(&self) -> Option<i64> {
        // Every entry has to be below the scan offset.
        let can_fire = self.scan_offset() >= self.checkpoint_offset
            && self.timers.rebuild_offset().is_none()
            && self.has_room_for_timers();
        can_fire.then(|| if self.drains_timers() { i64::MAX } else { self.now.wall_ms })
    }

    pub(super) fn fire_timers(&mut self) {
        while let Some(until_ms) = self.fires_until_ms()
            && let Some((offset, record)) = self.timers.pop(until_ms)
        {
            self.writes.timer_changes += 1;
            self.admit(offset, record, None);
            if until_ms == i64::MAX && self.timers.len() == 0 {
                self.timers.rewind(self.now.wall_ms);
            }
            if let Some(key) = self.settings.key(&record)
                && let Some(&(_, next)) =
                    self.keys.range((key, offset + 1)..=(key, i64::MAX)).next()
                && self.entries.get(&next).is_some_and(|entry| entry.state.is_waiting())
            {
                self.place(next);
            }
        }
        self.timers.pass_finished(self.now.wall_ms);
    }

    /// The time until a timer fires or a page has to be read.
    pub(super) fn next_indexed_ms(&self) -> Option<i64> {
        let ((at_ms, _), is_on_disk) = self.timers.pages.first()?;
        let left_ms = at_ms.saturating_sub(self.fires_until_ms()?).max(0);
        if is_on_disk { Some(left_ms - PREFETCH_MS).filter(|ms| *ms > 0) } else { Some(left_ms) }
    }

    /// Whether there is a page job, or a rebuild is running.
    pub fn has_timer_work(&self) -> bool {
        self.timers.pages.needs_write(self.settings.window())
            || self.timers.rebuild_offset().is_some()
            || self.page_read().is_some()
    }

    /// Whether the file of the index has pages that are still needed.
    pub fn has_pages(&self) -> bool {
        self.timers.pages.uses_disk()
    }

    fn page_read(&self) -> Option<PageJob> {
        let until_ms = self.fires_until_ms()?.saturating_add(PREFETCH_MS);
        self.timers.pages.read(until_ms, self.settings.window())
    }

    /// Starts the next job. The previous one must have ended.
    pub fn take_page_job(&mut self, can_write: bool) -> Option<PageJob> {
        let (pages, window) = (&mut self.timers.pages, self.settings.window());
        if can_write && pages.needs_write(window) {
            pages.take_write(window)
        } else {
            self.page_read()
        }
    }

    /// Takes pages that were read, or that could not be written.
    pub fn restore_pages(&mut self, pages: &[Page]) {
        pages.iter().for_each(|page| self.timers.pages.restore(page));
        self.fire_timers();
    }

    /// The offset to read the log from for [`rebuilt`](Self::rebuilt), unless it has to wait.
    pub fn rebuild_offset(&self) -> Option<i64> {
        self.timers
            .rebuild_offset()
            .filter(|_| !self.timers.pages.is_congested(self.settings.window()))
    }

    /// Takes all records with a timer from the rebuild offset up to `end_offset`.
    pub fn rebuilt(&mut self, records: &[(i64, Record)], end_offset: i64) {
        self.timers.rebuilt(records, end_offset);
        self.fire_timers();
    }
}
