//! Passes the producer state of restored records on to the log above them.
//!
//! A replica that started over, or that crashed before it flushed a snapshot, has appended records
//! without knowing the ones below. It took an abort marker for the end of an empty transaction, and
//! wrote no index entry. When the earlier records return, the *boundary* between the two is mended:
//!
//! 1. The log's snapshot at the boundary says what the log knew. Without one, it knew nothing.
//! 2. For each open transaction that it did not know, the log is searched for the marker.
//! 3. The transaction indexes up to that marker are corrected.
//! 4. Later snapshots are corrected, and the one at the boundary comes last.
//!
//! Nearly always step 1 finds no difference, and nothing else is read. Each step can be repeated, and
//! all precede the return of the records, so a crash between them only repeats the work.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use records::BatchView;
use replica::{AbortedTransaction, ProducerSnapshotEntry, ProducerStates};

use crate::Error;
use crate::dir::home::Home;
use crate::log::append::marker_of;
use crate::log::layout::{Gap, JUMP_MIN};
use crate::log::{Log, producer_snapshot};
use crate::segment::scan::{SCAN_CHUNK, Scanner};
use crate::segment::{Segment, txn_index};

/// In a snapshot, the first offset of a producer without an open transaction.
const NO_TRANSACTION: i64 = -1;

/// What the log above a boundary does not know of the records below it.
#[derive(Debug)]
pub(super) struct Inheritance {
    boundary: i64,
    producers: Vec<ProducerSnapshotEntry>,
    /// The transactions that are open at the boundary, by producer ID.
    transactions: BTreeMap<i64, Transaction>,
    /// The markers below this offset have been found.
    searched_to: i64,
}

#[derive(Clone, Copy, Debug)]
struct Transaction {
    first_offset: i64,
    /// The offset of its last record below the boundary.
    last_offset: i64,
    marker: Option<Marker>,
    /// Whether a hole after that record may have had its marker. Without a marker it is then not taken
    /// for open, since it would hold back `read_committed` consumers for ever.
    may_have_ended: bool,
}

#[derive(Clone, Copy, Debug)]
struct Marker {
    offset: i64,
    is_abort: bool,
}

impl Transaction {
    fn of(producer: &ProducerSnapshotEntry) -> Self {
        let first_offset = producer.current_txn_first_offset;
        let last_offset = producer.last_offset.max(first_offset);
        Self { first_offset, last_offset, marker: None, may_have_ended: false }
    }

    fn is_open_at(&self, offset: i64) -> bool {
        self.marker.is_none_or(|marker| marker.offset >= offset)
    }
}

impl Inheritance {
    /// Compares the `earlier` state, that of the records below `boundary`, with the log's snapshot there.
    pub(super) fn new(
        home: &Home,
        boundary: i64,
        mut earlier: Vec<ProducerSnapshotEntry>,
    ) -> Result<Self, Error> {
        let entries = producer_snapshot::read(home, boundary)?.unwrap_or_default();
        let by_id = BTreeMap::from_iter(entries.iter().map(|entry| (entry.producer_id, *entry)));
        let mut known = ProducerStates::from_snapshot(entries, boundary);
        let mut transactions = BTreeMap::new();
        earlier.retain_mut(|producer| {
            if by_id.get(&producer.producer_id).is_some_and(|known| has_seen_end(known, producer)) {
                producer.current_txn_first_offset = NO_TRANSACTION;
            }
            let is_new = known.inherit(producer);
            if is_new && producer.current_txn_first_offset != NO_TRANSACTION {
                transactions.insert(producer.producer_id, Transaction::of(producer));
            }
            is_new
        });
        Ok(Self { boundary, producers: earlier, transactions, searched_to: boundary })
    }

    /// Finds the transactions whose marker a peer may have lost or compacted away. `below` has the
    /// segments up to the boundary. Blocks on disk I/O, and needs no lock.
    pub(super) fn find_holes(&mut self, below: &[Arc<Segment>]) -> Result<(), Error> {
        let Some(from) = self.transactions.values().map(|it| it.last_offset).min() else {
            return Ok(());
        };
        let after = below.partition_point(|segment| segment.base_offset <= from);
        let mut next_offset = from;
        for segment in &below[after.saturating_sub(1)..] {
            let mut scanner = Scanner::new(segment.log(), 0, segment.size(), SCAN_CHUNK);
            // What follows a corrupt header counts as a hole.
            while let Some((_, batch)) = scanner.next_header().or_else(ignore_corruption)? {
                self.note_hole(next_offset..batch.base_offset());
                if batch.is_control() && batch.record_count() == Some(0) {
                    self.note_hole(batch.base_offset()..batch.next_offset());
                }
                next_offset = next_offset.max(batch.next_offset());
            }
        }
        self.note_hole(next_offset..self.boundary);
        Ok(())
    }

    fn note_hole(&mut self, offsets: Range<i64>) {
        if (1..JUMP_MIN).contains(&(offsets.end - offsets.start)) {
            for transaction in self.transactions.values_mut() {
                transaction.may_have_ended |= transaction.last_offset < offsets.start;
            }
        }
    }

    fn is_searching(&self) -> bool {
        self.transactions.values().any(|transaction| transaction.marker.is_none())
    }

    /// Searches `segments` for the markers below `end`, from where the last call has stopped. Blocks on
    /// disk I/O, and needs no lock.
    pub(super) fn search(
        &mut self,
        segments: &[Arc<Segment>],
        end: i64,
        is_compacted: bool,
    ) -> Result<(), Error> {
        let after = segments.partition_point(|segment| segment.base_offset <= self.searched_to);
        for (index, segment) in segments.iter().enumerate().skip(after.saturating_sub(1)) {
            if segment.base_offset >= end || !self.is_searching() {
                break;
            }
            let span_end = segments.get(index + 1).map_or(end, |next| next.base_offset);
            // Compaction keeps the markers of records in the trash, so its holes do not count.
            if Gap::of(segment, span_end) == Some(Gap::GivenUp) && !is_compacted {
                self.note_hole(segment.base_offset..span_end);
            }
            match self.search_segment(segment, end) {
                Err(error @ Error::Corrupt { .. }) => {
                    tracing::error!("{error}; transaction markers after it cannot be found");
                    self.note_hole(segment.base_offset..span_end);
                }
                result => result?,
            }
        }
        self.searched_to = end;
        Ok(())
    }

    fn search_segment(&mut self, segment: &Arc<Segment>, end: i64) -> Result<(), Error> {
        let size = segment.size();
        let first = if size == 0 { None } else { segment.locate(self.searched_to, size)? };
        let Some(first) = first else { return Ok(()) };
        let mut scanner = Scanner::new(segment.log(), first.position, size, SCAN_CHUNK);
        while let Some((position, batch)) = scanner.next_batch()?
            && batch.base_offset() < end
        {
            let transaction = self.transactions.get_mut(&batch.producer_id());
            let Some(transaction) =
                transaction.filter(|it| batch.is_control() && it.marker.is_none())
            else {
                continue;
            };
            let corrupt = |error| Error::corrupt(segment.log().path(), position.into(), error);
            transaction.marker = Some(read_marker(&batch).map_err(corrupt)?);
            if !self.is_searching() {
                break;
            }
        }
        Ok(())
    }

    /// Corrects the state of `log`. `above` has its segments from the boundary on. If offsets are
    /// missing there from `missing_start` on, the state is passed on up to them, and their refill passes
    /// it further. Blocks on disk I/O.
    pub(super) fn pass_on(
        mut self,
        log: &mut Log,
        above: &[Arc<Segment>],
        missing_start: Option<i64>,
    ) -> Result<(), Error> {
        if self.producers.is_empty() {
            return Ok(());
        }
        let end = missing_start.unwrap_or_else(|| log.log_end_offset());
        self.search(above, end, log.is_or_was_compacted())?;
        self.transactions.retain(|id, transaction| {
            transaction.marker.is_some()
                || !transaction.may_have_ended
                || log.producers.has_open_transaction(*id)
        });
        // Crash recovery must not begin below the boundary, where it would find the old state.
        log.checkpoint_recovery_point()?;
        self.correct_indexes(log, above, end)?;
        let snapshots = self.corrected_snapshots(log, end)?;
        // This comes before the files. After a failed write, a repetition stops at the corrected ones.
        if missing_start.is_none() {
            self.add_to(&mut log.producers, end);
        }
        for (offset, bytes) in snapshots.iter().rev() {
            producer_snapshot::write(log.home(), *offset, bytes)?;
        }
        Ok(())
    }

    fn correct_indexes(
        &self,
        log: &mut Log,
        above: &[Arc<Segment>],
        end: i64,
    ) -> Result<(), Error> {
        for (index, segment) in above.iter().enumerate() {
            let is_any_open =
                self.transactions.values().any(|it| it.is_open_at(segment.base_offset));
            if segment.base_offset >= end || !is_any_open {
                break;
            }
            let span_end = above.get(index + 1).map_or(end, |next| next.base_offset);
            let old = txn_index::read(segment)?;
            let mut entries = old.clone();
            self.correct_entries(&mut entries, segment.base_offset..span_end);
            if entries != old {
                txn_index::replace(segment, &entries)?;
                log.aborted_segments_changed = true;
            }
        }
        Ok(())
    }

    /// Corrects the index of the segment that spans `offsets`.
    fn correct_entries(&self, entries: &mut Vec<AbortedTransaction>, offsets: Range<i64>) {
        for (&producer_id, &Transaction { first_offset, marker, .. }) in &self.transactions {
            let Some(marker) = marker.filter(|it| it.is_abort && offsets.contains(&it.offset))
            else {
                continue;
            };
            let last_offset = marker.offset;
            entries.retain(|entry| {
                entry.producer_id != producer_id || entry.last_offset != last_offset
            });
            let place = entries.partition_point(|entry| entry.last_offset < last_offset);
            // A last stable offset that is too low only makes lookups read on.
            let last_stable_offset = first_offset;
            let entry =
                AbortedTransaction { producer_id, first_offset, last_offset, last_stable_offset };
            entries.insert(place, entry);
        }
        // A lookup ends at the first entry whose last stable offset is above its range.
        for entry in entries {
            let open = self.transactions.values().filter(|it| it.is_open_at(entry.last_offset + 1));
            let first_offsets = open.map(|transaction| transaction.first_offset);
            entry.last_stable_offset = first_offsets.fold(entry.last_stable_offset, i64::min);
        }
    }

    /// The offsets and new bytes of the snapshots up to `end` that lack something.
    fn corrected_snapshots(
        &mut self,
        log: &mut Log,
        end: i64,
    ) -> Result<Vec<(i64, Vec<u8>)>, Error> {
        // A running flush must not write the snapshots that it has taken along.
        log.home().note_truncation();
        producer_snapshot::write_pending(log)?;
        producer_snapshot::write_empty_if_absent(log, self.boundary)?;
        let offsets =
            log.snapshots.offsets().iter().filter(|it| (self.boundary..=end).contains(it));
        let mut corrected = Vec::new();
        for offset in Vec::from_iter(offsets.copied()) {
            if self.producers.is_empty() {
                break;
            }
            let Some(entries) = producer_snapshot::read(log.home(), offset)? else {
                log.snapshots.forget(offset);
                continue;
            };
            let mut state = ProducerStates::from_snapshot(entries, offset);
            if self.add_to(&mut state, offset) {
                corrected.push((offset, producer_snapshot::encode(state.snapshot())));
            }
        }
        Ok(corrected)
    }

    /// Adds the producers to the `state` at `offset`, and returns whether it has changed. A producer that
    /// this state has already is dropped: later states have it too, or have evicted it.
    fn add_to(&mut self, state: &mut ProducerStates, offset: i64) -> bool {
        self.producers.retain_mut(|producer| {
            let transaction = self.transactions.get(&producer.producer_id);
            if !transaction.is_some_and(|transaction| transaction.is_open_at(offset)) {
                producer.current_txn_first_offset = NO_TRANSACTION;
            }
            state.inherit(producer)
        });
        !self.producers.is_empty()
    }
}

/// Whether the log, by its `known` state of a producer, has seen the end of the transaction that is open
/// in the `earlier` one. With KIP-890 a marker raises the epoch, which drops the producer's batches.
fn has_seen_end(known: &ProducerSnapshotEntry, earlier: &ProducerSnapshotEntry) -> bool {
    known.current_txn_first_offset == NO_TRANSACTION
        && (known.last_offset >= earlier.current_txn_first_offset || known.epoch > earlier.epoch)
}

fn ignore_corruption<T>(error: Error) -> Result<Option<T>, Error> {
    if matches!(error, Error::Corrupt { .. }) { Ok(None) } else { Err(error) }
}

fn read_marker(batch: &BatchView<'_>) -> Result<Marker, records::Error> {
    // Compaction empties a marker only after the records of its transaction.
    let is_abort = marker_of(batch)?.is_some_and(|marker| !marker.committed);
    Ok(Marker { offset: batch.base_offset(), is_abort })
}
