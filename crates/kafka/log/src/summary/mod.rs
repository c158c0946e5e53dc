//! Counts the records of a log and bounds their timestamps, so that a client need not download them.
//!
//! Batch headers lack the smallest timestamp and the number of tombstones, so the first request reads
//! the batches. It leaves their [spans](Span) in memory, and later ones read only what was appended.
//!
//! **A summary never leaves out a record that may be wanted.** What it cannot read, such as a corrupt
//! batch or tiered storage, is an [unknown](Span::unknown) span, and a fetch then serves that or reports
//! the error. A span serves only the segment that it was built from, and only until the log is truncated.

mod cache;
mod span;

use std::ops::ControlFlow;
use std::sync::Arc;

use records::{BatchView, Decompressor};
use replica::AbortedTransaction;

pub use self::cache::Summaries;
pub use self::span::{PREFIX_BYTES_MAX, Span};
use crate::segment::Segment;
use crate::{LogReader, ReadRequest};

const CHUNK_BYTES: u32 = 256 << 10;
/// A larger batch is left to the client. This bounds the memory of a step.
const DECOMPRESSED_MAX: usize = 16 << 20;
/// The work of finding a segment, and of passing a span, as bytes that could be read instead.
const SEGMENT_WORK: usize = 256;
const SPAN_WORK: usize = 32;

/// The records that a client asks about.
#[derive(Debug, Clone, Copy)]
pub struct Wanted {
    pub min_timestamp: i64,
    pub max_timestamp: i64,
    /// Whether the records with a negative timestamp are wanted too.
    pub or_untimed: bool,
    /// How many bytes of the values' common prefix it needs.
    pub prefix_bytes: usize,
}

/// The range and the limits of a step.
#[derive(Debug, Clone, Copy)]
pub struct Step {
    pub offset: i64,
    /// The offset to stop before.
    pub end: i64,
    /// Nothing is known of the records from here on.
    pub last_stable_offset: i64,
    /// A number that is unique to this log, and changes before it is truncated.
    pub generation: u64,
    /// Otherwise it ends at the first offset that the cache lacks, and does no I/O.
    pub may_read: bool,
    /// It ends after this much [work](Summary::work).
    pub work_max: usize,
    /// It ends after about this many spans.
    pub spans_max: usize,
}

/// The result of a step.
#[derive(Debug, Default)]
pub struct Summary {
    /// Ascending. They have all wanted records from the step's offset to `next_offset`.
    pub spans: Vec<Span>,
    pub next_offset: i64,
    pub bytes_read: usize,
    /// The bytes that were read or decompressed, and an equivalent for what the cache has served.
    pub work: usize,
}

impl Wanted {
    fn may_be_in(&self, span: &Span) -> bool {
        let overlaps =
            span.max_timestamp >= self.min_timestamp && span.min_timestamp <= self.max_timestamp;
        !span.is_empty() && (overlaps || self.or_untimed && span.min_timestamp < 0)
    }

    /// Whether a client can count the records of a span without reading them.
    fn is_all_of(&self, span: &Span) -> bool {
        span.values.is_some()
            && span.min_timestamp >= self.min_timestamp
            && span.max_timestamp <= self.max_timestamp
    }

    /// Whether a client would do the same with both spans.
    fn are_alike(&self, one: &Span, other: &Span) -> bool {
        self.is_all_of(one) == self.is_all_of(other)
            && one.prefix() == other.prefix()
            && (one.bytes == u64::MAX) == (other.bytes == u64::MAX)
    }
}

struct Summarizer<'a> {
    reader: &'a LogReader,
    wanted: &'a Wanted,
    step: &'a Step,
    cache: &'a Summaries,
    decompressor: Decompressor,
    summary: Summary,
}

impl LogReader {
    /// Runs one step of a summary. If it may read, it blocks on disk I/O, and calls `give_way` between
    /// its reads.
    pub fn summarize(
        &self,
        wanted: &Wanted,
        step: &Step,
        cache: &Summaries,
        give_way: &dyn Fn(),
    ) -> Summary {
        let summary = Summary { next_offset: step.offset, ..Summary::default() };
        let decompressor = Decompressor::default();
        let mut summarizer =
            Summarizer { reader: self, wanted, step, cache, decompressor, summary };
        while summarizer.goes_on().is_continue() && summarizer.advance(give_way).is_continue() {}
        summarizer.summary
    }

    /// Returns a timestamp that none of the last records exceeds, if that is in memory.
    pub fn newest_timestamp(&self) -> Option<i64> {
        let segments = self.segments.load();
        let mut newest = -1;
        for segment in segments.all().iter().rev().take(2).filter(|it| it.size() > 0) {
            match segment.known_largest_timestamp() {
                Some(largest) => newest = newest.max(largest),
                None if newest < 0 => return None,
                None => {}
            }
        }
        (newest >= 0).then_some(newest)
    }
}

impl Summarizer<'_> {
    fn goes_on(&self) -> ControlFlow<()> {
        let Self { step, summary, .. } = self;
        let goes_on = summary.next_offset < step.end
            && summary.work < step.work_max
            && summary.spans.len() < step.spans_max;
        if goes_on { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    fn advance(&mut self, give_way: &dyn Fn()) -> ControlFlow<()> {
        let (offset, step, cache) = (self.summary.next_offset, self.step, self.cache);
        self.summary.work += SEGMENT_WORK;
        let segments = self.reader.segments.load_full();
        let following = segments.starting_at(offset);
        let segment = &following[0];
        if offset < segment.base_offset {
            return self.add(&Span::unknown(offset, segment.base_offset));
        }
        if offset >= step.last_stable_offset {
            return self.add(&Span::unknown(offset, step.end));
        }
        let next_cached = cache.visit(step.generation, segment, offset, |span| self.add(span))?;
        if self.summary.next_offset > offset {
            return ControlFlow::Continue(());
        }
        if !step.may_read {
            return ControlFlow::Break(());
        }
        let spans = self.read(segment, next_cached).unwrap_or_else(|| {
            vec![Span::unknown(offset, following.get(1).map_or(step.end, |it| it.base_offset))]
        });
        give_way();
        // The cache now has all of these in one span, which a later step could only cut.
        for span in spans.iter().take_while(|it| it.start < step.end) {
            _ = self.add(span);
        }
        ControlFlow::Continue(())
    }

    /// Adds a span that has the next offset.
    fn add(&mut self, whole: &Span) -> ControlFlow<()> {
        let (wanted, summary) = (self.wanted, &mut self.summary);
        let mut span = *whole;
        span.start = summary.next_offset;
        span.end = whole.end.min(self.step.end);
        if (span.start, span.end) != (whole.start, whole.end) && !whole.is_empty() {
            span.values = None;
        }
        span.cut_prefix(wanted.prefix_bytes);
        summary.next_offset = span.end;
        summary.work += SPAN_WORK;
        let is_wanted = wanted.may_be_in(&span);
        match summary.spans.last_mut().filter(|last| last.end == span.start) {
            Some(last) if span.is_empty() || is_wanted && wanted.are_alike(last, &span) => {
                last.append(&span);
            }
            _ if is_wanted => summary.spans.push(span),
            _ => {}
        }
        self.goes_on()
    }

    /// Returns consecutive spans from the next offset up to at most `stop`, and caches them. Returns
    /// `None` if the log cannot be read there.
    fn read(&mut self, segment: &Arc<Segment>, stop: i64) -> Option<Vec<Span>> {
        let (offset, bound) = (self.summary.next_offset, self.step.last_stable_offset);
        let request =
            ReadRequest { offset, bound, max_bytes: CHUNK_BYTES, at_least_one_batch: true };
        let read = self.reader.read(request).ok()?;
        let found = read.segment()?;
        if !Arc::ptr_eq(found, segment) {
            // A gap between segments is not cached, since a refill may put a segment there.
            let gap = (found.base_offset > offset).then(|| Span::empty(offset, found.base_offset));
            return Some(Vec::from_iter(gap));
        }
        let bytes = env::File::read_once(read.range.as_ref()?).ok()?;
        self.summary.bytes_read += bytes.len();
        self.summary.work += bytes.len();
        let aborted = self.reader.aborted_transactions(offset, &read).ok()?;
        let (mut spans, mut next_offset, mut has_gap) = (Vec::new(), offset, false);
        let work_max = self.summary.work + DECOMPRESSED_MAX;
        for batch in records::batches(&bytes) {
            let batch = batch.ok().filter(|it| it.is_v2())?;
            let is_in_order = (next_offset..bound).contains(&batch.last_offset())
                && (spans.is_empty() || batch.base_offset() >= next_offset);
            if !is_in_order {
                return None;
            }
            has_gap |= batch.base_offset() > next_offset;
            if batch.base_offset() >= stop {
                spans.extend((next_offset < stop).then(|| Span::empty(next_offset, stop)));
                break;
            }
            spans.push(self.of_batch(&batch, next_offset, &aborted)?);
            next_offset = batch.next_offset();
            if self.summary.work > work_max {
                break;
            }
        }
        // No checksum covers the offsets, so a batch after a gap may have moved.
        if spans.is_empty()
            || has_gap && self.reader.read_verified(request, None).ok()?.len() < read.len()
        {
            return None;
        }
        self.cache.insert(self.step.generation, segment, &spans);
        Some(spans)
    }

    /// The span includes the gap from `offset` to the batch.
    fn of_batch(
        &mut self,
        batch: &BatchView<'_>,
        offset: i64,
        aborted: &[AbortedTransaction],
    ) -> Option<Span> {
        batch.verify_crc().ok()?;
        let mut span = Span::empty(offset.min(batch.base_offset()), batch.next_offset());
        span.bytes = batch.size() as u64;
        if batch.is_control() || crate::search::is_aborted(batch, aborted) {
            return Some(span);
        }
        let Ok(records) = batch.records_with(&mut self.decompressor, DECOMPRESSED_MAX) else {
            self.summary.work += DECOMPRESSED_MAX;
            return None;
        };
        self.summary.work += records.uncompressed_size().saturating_sub(batch.size());
        for record in &records {
            let record = record.ok()?;
            if let Some(value) = record.value {
                span.add_record(record.timestamp, value);
            }
        }
        Some(span)
    }
}
