//! The transaction whose events are being read, and the rows that wait for its outcome.

use std::collections::HashMap;
use std::sync::Arc;

use super::binlog::RowsEvent;
use super::decoder::RowDecoder;

/// The most bytes of row events that wait for a commit. Rows of a larger transaction are written
/// as they come.
pub(crate) const HELD_BYTES_MAX: usize = 32 << 20;

#[derive(Debug, Default)]
pub(crate) struct Transaction {
    pub(crate) id: String,
    pub(crate) gtid: Option<String>,
    pub(crate) thread: Option<u32>,
    /// One statement without BEGIN and COMMIT.
    pub(crate) is_standalone: bool,
    /// Its statement has no effect.
    pub(crate) is_void: bool,
    /// It ends with XA PREPARE, so none of its rows may be written.
    pub(crate) is_xa: bool,
    /// The BEGIN record was written.
    pub(crate) is_announced: bool,
    /// The index of the current event; BEGIN has 0.
    pub(crate) event: u64,
    /// The events, and the rows of the next one, that were delivered before a restart.
    pub(crate) delivered: (u64, u64),
    /// For XA COMMIT, how many of the prepared rows have passed. They count as one event.
    pub(crate) xa_rows: Option<u64>,
    /// Table map events by the numbers of their tables.
    pub(crate) maps: HashMap<u64, Vec<u8>>,
    /// The statement of the next row events.
    pub(crate) query: Option<Arc<str>>,
    pub(crate) rows: HeldRows,
}

/// A row event of a captured table.
#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) decoder: Arc<RowDecoder>,
    pub(crate) event: RowsEvent,
    pub(crate) index: u64,
    pub(crate) start: u64,
    /// In seconds since 1970.
    pub(crate) at: i64,
    pub(crate) query: Option<Arc<str>>,
}

/// Row events that a rollback may still undo. The binlog has rolled-back rows if the transaction
/// also touched a non-transactional or temporary table.
#[derive(Debug)]
pub(crate) struct HeldRows<T = Held> {
    events: Vec<(T, usize)>,
    bytes: usize,
    /// How many events were taken.
    taken: usize,
    /// Each savepoint with the number of events before it.
    savepoints: HashMap<String, usize>,
}

impl<T> Default for HeldRows<T> {
    fn default() -> Self {
        HeldRows { events: Vec::new(), bytes: 0, taken: 0, savepoints: HashMap::new() }
    }
}

impl<T> HeldRows<T> {
    pub(crate) fn push(&mut self, event: T, bytes: usize) {
        self.events.push((event, bytes));
        self.bytes += bytes;
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether all events are still here.
    pub(crate) fn is_whole(&self) -> bool {
        self.taken == 0
    }

    pub(crate) fn take(&mut self) -> Vec<T> {
        (self.taken, self.bytes) = (self.taken + self.events.len(), 0);
        self.events.drain(..).map(|(event, _)| event).collect()
    }

    pub(crate) fn savepoint(&mut self, name: String) {
        self.savepoints.insert(name, self.taken + self.events.len());
    }

    /// Drops the events after a savepoint, or all. Returns false if some were taken already.
    pub(crate) fn roll_back(&mut self, savepoint: Option<&str>) -> bool {
        // A savepoint before the transaction's first change is not logged.
        let before = savepoint.and_then(|name| self.savepoints.get(name)).copied().unwrap_or(0);
        let kept = before.saturating_sub(self.taken).min(self.events.len());
        self.bytes -= self.events.drain(kept..).map(|(_, bytes)| bytes).sum::<usize>();
        before >= self.taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollback_drops_held_events_and_notices_written_ones() {
        let mut rows = HeldRows::default();
        rows.push('a', 1);
        rows.savepoint("one".to_owned());
        rows.push('b', 2);
        assert!(rows.roll_back(Some("one")));
        rows.push('c', 4);
        assert_eq!((rows.bytes(), rows.take()), (5, vec!['a', 'c']));
        rows.savepoint("two".to_owned());
        rows.push('d', 8);
        assert!(rows.roll_back(Some("two")));
        assert!(!rows.roll_back(Some("one")));
        assert!(!rows.roll_back(None));
        assert_eq!(rows.take(), []);
    }
}
