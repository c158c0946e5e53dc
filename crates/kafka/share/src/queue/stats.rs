//! What a queue reports to tools and metrics.

use super::entry::Status;
use super::limits::Limit;
use super::window::Queue;

/// The records of each state whose due times are compared, under the partition's lock.
const DUE_SAMPLES: usize = 8;

/// Numbers of unfinished records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// All of them, up to the end of the log.
    pub depth: i64,
    pub acquired: usize,
    /// Those that wait for a delay or a back-off.
    pub delayed: usize,
    /// Those in the timer index.
    pub timers: usize,
    pub dead_letters: usize,
    /// The timestamp of the first one, if it is in memory.
    pub oldest_timestamp: Option<i64>,
    /// When the first of the scanned ones was or will be due.
    pub due_ms: Option<i64>,
    /// The first offset that is not scanned, unless that is the end of the log.
    pub unscanned_offset: Option<i64>,
    pub limit: Option<Limit>,
}

impl Queue {
    /// `end_offset` is the end of the log.
    pub fn stats(&self, end_offset: i64) -> Stats {
        let end_offset = end_offset.max(self.unscanned.offset());
        let until_ms = if self.settings.has_header_times { self.now.wall_ms } else { i64::MAX };
        let not_due = self.timers.len().saturating_sub(self.timers.pages.count_due(until_ms));
        Stats {
            depth: (self.unfinished_below(end_offset) - self.unscanned.finished()).max(0),
            acquired: self.index.locks.len(),
            delayed: self.index.delays.len() + self.index.backoffs.len() + not_due,
            timers: self.timers.len(),
            dead_letters: self.index.dead.len(),
            oldest_timestamp: self.entries.get(&self.start_offset()).map(|it| it.record.timestamp),
            due_ms: self.first_due_ms(),
            unscanned_offset: Some(self.scan_offset()).filter(|offset| *offset < end_offset),
            limit: self.limit(end_offset),
        }
    }

    fn first_due_ms(&self) -> Option<i64> {
        let index = &self.index;
        // Higher priorities can starve the lowest.
        let lowest = index.ready.last().and_then(|it| index.ready.range((it.0, 0)..).next());
        let ready = index.ready.iter().take(DUE_SAMPLES).chain(lowest).map(|it| it.1);
        let timed = [&index.locks, &index.backoffs, &index.delays];
        let timed = timed.into_iter().flat_map(|it| it.iter().take(DUE_SAMPLES)).map(|it| it.1);
        let times = ready.chain(timed).chain(index.dead.first().copied()).filter_map(|offset| {
            let record = &self.entries.get(&offset)?.record;
            Some(record.timestamp.max(self.settings.due_ms(record).unwrap_or(0)))
        });
        times.chain(self.timers.pages.first().map(|((at_ms, _), _)| at_ms)).min()
    }

    /// The known unfinished records in order, with their delivery counts.
    pub fn records(&self) -> impl Iterator<Item = (i64, Status, i16)> + '_ {
        let entries = self.entries.iter();
        let mut entries = entries
            .filter_map(|(at, it)| Some((*at, it.state.status()?, it.delivery_count)))
            .peekable();
        let mut timers = self.timers.offsets().peekable();
        std::iter::from_fn(move || {
            let timer = timers.next_if(|offset| entries.peek().is_none_or(|(at, ..)| offset < at));
            timer.map(|offset| (offset, Status::Delayed, 0)).or_else(|| entries.next())
        })
    }

    /// While a checkpoint is loaded: the offset from which [`records`](Self::records) is incomplete.
    pub fn loading_offset(&self) -> Option<i64> {
        let scan_offset =
            Some(self.scan_offset()).filter(|offset| *offset < self.checkpoint_offset);
        scan_offset.into_iter().chain(self.timers.rebuild_offset()).min()
    }
}
