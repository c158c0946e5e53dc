//! Finds the batches with a key or header, so that a client need not download the others.
//!
//! A *step* searches from an offset until it has done a bounded amount of work, and keeps no state.
//! It reads the log in *chunks* of one segment each. Every chunk leaves a Bloom filter of its keys and
//! headers in memory, by which later searches skip it, whatever they look for.
//!
//! **A step never passes a record that it has not excluded.** It ends before a batch that it cannot
//! read, and an ordinary fetch then serves that batch or reports the error. A filter serves only the
//! segment that it was built from, and only until the log is truncated.

mod cache;
mod chunk;
mod filter;
mod query;

use std::ops::ControlFlow;
use std::sync::Arc;

use records::{BatchView, Decompressor};
use replica::AbortedTransaction;

use self::cache::{Entry, Lookup};
pub use self::cache::{Filters, SearchFigures};
pub use self::chunk::{Chunk, ChunkRange};
pub use self::filter::Filter;
pub use self::query::Query;
use crate::{Error, LogReader, ReadRequest, ReadResult};

/// The size of a chunk. A match or a false positive costs a later search this much.
pub const CHUNK_BYTES: u32 = 256 << 10;
/// A smaller chunk at the end of the log gets no filter, since it will grow.
const TAIL_BYTES_MIN: usize = 64 << 10;
/// The work of finding a filter, and of one look-up in it, as bytes that could be searched instead.
const FILTER_WORK: usize = 256;
const PROBE_WORK: usize = 16;

/// The range and the limits of a step.
#[derive(Debug, Clone, Copy)]
pub struct Step {
    pub offset: i64,
    /// The offset to stop before. It is at most the high watermark.
    pub bound: i64,
    /// Whether aborted batches are left out.
    pub is_read_committed: bool,
    /// A number that is unique to this log, and changes before it is truncated.
    pub generation: u64,
    /// At most [`CHUNK_BYTES`].
    pub chunk_bytes: u32,
    /// No chunk is begun after this much [work](Found::work).
    pub work_max: usize,
    /// The limit of the matching batches.
    pub max_bytes: usize,
    /// Whether the first matching batch may exceed `max_bytes`.
    pub at_least_one_batch: bool,
}

/// The result of a step.
#[derive(Debug, Default)]
pub struct Found {
    /// All batches from the step's offset to `next_offset` that may match.
    pub batches: Vec<u8>,
    pub next_offset: i64,
    /// Whether the next matching batch has not fit.
    pub is_full: bool,
    pub bytes_read: usize,
    /// The bytes that were read or decompressed, and an equivalent for the filters that were used.
    pub work: usize,
}

struct Search<'a> {
    reader: &'a LogReader,
    query: &'a Query,
    filters: &'a Filters,
    step: &'a Step,
    give_way: &'a dyn Fn(),
    decompressor: Decompressor,
    found: Found,
}

impl LogReader {
    /// Runs one step of a search. It ends where the log cannot be read, without an error. Blocks on
    /// disk I/O. Calls `give_way` after each chunk that it has read.
    pub fn search(
        &self,
        query: &Query,
        step: &Step,
        filters: &Filters,
        give_way: &dyn Fn(),
    ) -> Found {
        let found = Found { next_offset: step.offset, ..Found::default() };
        let decompressor = Decompressor::default();
        let mut search =
            Search { reader: self, query, filters, step, give_way, decompressor, found };
        while (0..step.bound).contains(&search.found.next_offset)
            && search.found.work < step.work_max
            && matches!(search.next_chunk(), Ok(ControlFlow::Continue(())))
        {}
        search.found
    }
}

impl Search<'_> {
    fn next_chunk(&mut self) -> Result<ControlFlow<()>, Error> {
        let offset = self.found.next_offset;
        let lookup = self.reader.with_segments(|segments| {
            Ok(self.filters.get(self.step.generation, offset, &segments.starting_at(offset)[0]))
        })?;
        self.found.work += FILTER_WORK + PROBE_WORK * self.query.probes();
        match lookup {
            Lookup::Filter(entry) if self.query.may_match(&entry.filter) => {
                self.read_chunk(entry.next_offset, false)
            }
            Lookup::Filter(entry) => {
                self.filters.count_skipped(entry.log_bytes);
                self.found.next_offset = entry.next_offset.min(self.step.bound);
                Ok(ControlFlow::Continue(()))
            }
            Lookup::Unknown(end) => self.read_chunk(end, true),
        }
    }

    fn read_chunk(&mut self, stop: i64, needs_filter: bool) -> Result<ControlFlow<()>, Error> {
        let Step { bound, chunk_bytes: max_bytes, .. } = *self.step;
        let offset = self.found.next_offset;
        let request = ReadRequest { offset, bound, max_bytes, at_least_one_batch: true };
        let read = self.reader.read(request)?;
        let bytes = read.range.as_ref().map(env::File::read_once);
        let (Some(segment), Some(Ok(bytes))) = (read.segment(), bytes) else {
            return Ok(ControlFlow::Break(()));
        };
        let range = ChunkRange { start: offset, stop, bound };
        let chunk = Chunk::search(&bytes, range, self.query, &mut self.decompressor);
        // A chunk verifies checksums, but an offset can only be checked against its neighbours.
        if (chunk.is_blocked || !chunk.matches.is_empty())
            && self.reader.read_verified(request, None)?.len() < read.len()
        {
            // The next read ends before the corrupt batch.
            return Ok(ControlFlow::Continue(()));
        }
        self.filters.count_read(bytes.len());
        self.found.bytes_read += bytes.len();
        self.found.work += bytes.len().max(chunk.decompressed_bytes);

        let is_short_tail = chunk.next_offset >= bound && chunk.bytes < TAIL_BYTES_MIN;
        if needs_filter && chunk.bytes > 0 && !chunk.is_blocked && !is_short_tail {
            let entry = Entry {
                filter: chunk.filter(),
                next_offset: chunk.next_offset,
                log_bytes: chunk.bytes,
                segment: Arc::downgrade(segment),
            };
            // The read may have begun in a gap at the end of an earlier segment.
            let first_offset = chunk.first_offset.max(segment.base_offset);
            self.filters.insert(self.step.generation, first_offset.min(chunk.next_offset), entry);
        }

        (self.give_way)();
        self.collect(&chunk, &read)?;
        let is_over = self.found.is_full || chunk.is_blocked || chunk.next_offset == offset;
        Ok(if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    /// Adds the chunk's matches as far as they fit, and moves on accordingly.
    fn collect(&mut self, chunk: &Chunk<'_>, read: &ReadResult) -> Result<(), Error> {
        let Self { found, step, .. } = self;
        let mut aborted = Vec::new();
        if step.is_read_committed && chunk.matches.iter().any(|it| it.is_transactional()) {
            aborted = self.reader.aborted_transactions(found.next_offset, read)?;
        }
        for batch in chunk.matches.iter().filter(|it| !is_aborted(it, &aborted)) {
            let is_exempt = step.at_least_one_batch && found.batches.is_empty();
            if !is_exempt && found.batches.len() + batch.size() > step.max_bytes {
                found.is_full = true;
                // The header of an old message set has only its last offset.
                if batch.is_v2() {
                    found.next_offset = found.next_offset.max(batch.base_offset());
                }
                return Ok(());
            }
            found.batches.extend_from_slice(batch.bytes());
            found.next_offset = batch.next_offset();
        }
        found.next_offset = chunk.next_offset;
        Ok(())
    }
}

pub(crate) fn is_aborted(batch: &BatchView<'_>, aborted: &[AbortedTransaction]) -> bool {
    batch.is_transactional()
        && aborted.iter().any(|it| {
            it.producer_id == batch.producer_id()
                && (it.first_offset..=it.last_offset).contains(&batch.last_offset())
        })
}
