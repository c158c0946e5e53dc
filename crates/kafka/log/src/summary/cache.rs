//! The spans of all logs of a broker, within one memory limit.
//!
//! A full cache joins neighbouring spans instead of forgetting them. A reader then fetches more at the
//! edges of its range, but no log is read twice.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Span;
use crate::segment::Segment;

/// A span grows until its batches have this size.
const SPAN_BYTES_MIN: u64 = 64 << 10;
/// Bounds the work of passing over a whole segment.
const SEGMENT_SPANS_MAX: usize = 2_048;
/// The memory of an entry and of the segment that it keeps allocated, in spans.
const ENTRY_SPANS: usize = 8;

/// A cache of spans. Its lock is never held during I/O.
#[derive(Debug)]
pub struct Summaries {
    /// In spans, as [`Entry::size`].
    size_max: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By the generation of their log, and the base offset of their segment.
    entries: BTreeMap<(u64, i64), Entry>,
    size: usize,
}

#[derive(Debug)]
struct Entry {
    /// Compaction, an erasure, a refill and a restore replace a segment.
    segment: Weak<Segment>,
    span_bytes: u64,
    /// Ascending. Each has whole batches, and there are no spans where nobody has asked.
    spans: Vec<Span>,
}

impl Entry {
    fn new(segment: &Arc<Segment>) -> Self {
        Self { segment: Arc::downgrade(segment), span_bytes: SPAN_BYTES_MIN, spans: Vec::new() }
    }

    fn is_of(&self, segment: &Arc<Segment>) -> bool {
        self.segment.as_ptr() == Arc::as_ptr(segment)
    }

    fn size(&self) -> usize {
        ENTRY_SPANS + self.spans.capacity()
    }

    fn insert(&mut self, span: Span) {
        let index = self.spans.partition_point(|it| it.end <= span.start);
        // Another request has been first.
        if self.spans.get(index).is_some_and(|next| next.start < span.end) {
            return;
        }
        let span_bytes = self.span_bytes;
        match self.spans[..index].last_mut() {
            Some(last) if last.end == span.start && last.bytes < span_bytes => last.append(&span),
            _ => self.spans.insert(index, span),
        }
        if self.spans.len() >= SEGMENT_SPANS_MAX {
            self.coarsen();
        }
    }

    /// Halves the number of spans, as far as they are neighbours.
    fn coarsen(&mut self) {
        self.span_bytes = self.span_bytes.saturating_mul(2);
        let mut is_paired = false;
        self.spans.dedup_by(|next, last| {
            is_paired = !is_paired && last.end == next.start;
            if is_paired {
                last.append(next);
            }
            is_paired
        });
        if self.spans.len() > SEGMENT_SPANS_MAX * 3 / 4 {
            self.spans.clear();
        }
        self.spans.shrink_to_fit();
    }
}

impl Summaries {
    pub fn new(bytes_max: usize) -> Self {
        Self { size_max: bytes_max / size_of::<Span>(), state: Mutex::default() }
    }

    /// Visits the consecutive spans from the one with `offset` on. If it reaches an offset without a
    /// span, it returns where the segment's next span begins.
    pub(super) fn visit(
        &self,
        generation: u64,
        segment: &Arc<Segment>,
        mut offset: i64,
        mut visit: impl FnMut(&Span) -> ControlFlow<()>,
    ) -> ControlFlow<(), i64> {
        let state = self.state.lock();
        let entry = state.entries.get(&(generation, segment.base_offset));
        let spans = entry.filter(|it| it.is_of(segment)).map_or(&[][..], |it| &it.spans[..]);
        for span in &spans[spans.partition_point(|it| it.end <= offset)..] {
            if span.start > offset {
                return ControlFlow::Continue(span.start);
            }
            visit(span)?;
            offset = span.end;
        }
        ControlFlow::Continue(i64::MAX)
    }

    pub(super) fn insert(&self, generation: u64, segment: &Arc<Segment>, spans: &[Span]) {
        let mut state = self.state.lock();
        let key = (generation, segment.base_offset);
        let known = state.entries.remove(&key);
        state.size -= known.as_ref().map_or(0, Entry::size);
        let mut entry = known.filter(|it| it.is_of(segment)).unwrap_or_else(|| Entry::new(segment));
        spans.iter().for_each(|span| entry.insert(*span));
        state.size += entry.size();
        state.entries.insert(key, entry);
        if state.size > self.size_max {
            state.shrink(self.size_max * 3 / 4);
        }
    }
}

impl State {
    fn shrink(&mut self, size_max: usize) {
        self.entries.retain(|_, entry| entry.segment.strong_count() > 0);
        if self.measure() > size_max {
            self.entries.values_mut().for_each(Entry::coarsen);
        }
        if self.measure() > size_max {
            *self = Self::default();
        }
    }

    fn measure(&mut self) -> usize {
        self.size = self.entries.values().map(Entry::size).sum();
        self.size
    }
}
