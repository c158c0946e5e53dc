//! The ranges of offsets that a scan has yet to read, and how the brokers narrow them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use client_core::Cluster;
use sorting::SharedSort as _;
use sql::table::RecordBounds;
use wire::extensions::SummaryRequest;
use wire::extensions::summary_request::SummaryRange;
use wire::extensions::summary_response::SummarySpan;

use crate::error::Result;
use crate::layout::{Layout, Lookup};

/// `_timestamp` holds no later time, so a condition on it always has this bound.
const TIMESTAMP_MS_MAX: i64 = i64::MAX / 1_000;
/// A summarized range of this size is read without asking again.
const SMALL_BYTES: u64 = 256 << 10;
/// More offsets than these after a lower bound may be due to one record with a time in the future.
const LONG_TAIL: i64 = 50_000;
const RANGES_PER_REQUEST: usize = 256;

/// The records that a scan needs.
#[derive(Clone, Copy)]
pub(super) struct Window {
    pub(super) min_offset: i64,
    pub(super) max_offset: i64,
    pub(super) min_ms: i64,
    pub(super) max_ms: i64,
    /// Whether it also needs those with a negative timestamp.
    pub(super) or_untimed: bool,
}

/// Offsets of one partition, with what a summary has told of their records.
#[derive(Clone)]
pub(super) struct OffsetRange {
    pub(super) partition: i32,
    pub(super) start: i64,
    pub(super) end: i64,
    /// The number of its committed records with a value.
    pub(super) values: Option<i64>,
    /// An upper bound of its size in the log.
    pub(super) bytes: Option<u64>,
    pub(super) min_ms: i64,
    pub(super) max_ms: i64,
    pub(super) value_prefix: Bytes,
}

#[derive(Default)]
pub(super) struct Ranges {
    pub(super) all: Vec<OffsetRange>,
    /// The time index has been asked for this timestamp.
    skipped_to_ms: i64,
}

impl Window {
    pub(super) fn new(bounds: &RecordBounds) -> Self {
        Self {
            min_offset: *bounds.offsets.start(),
            max_offset: *bounds.offsets.end(),
            min_ms: *bounds.times_ms.start(),
            max_ms: *bounds.times_ms.end(),
            or_untimed: false,
        }
    }

    /// Whether it needs any timestamp from `min_ms` to `max_ms`.
    #[inline]
    pub(super) fn overlaps(&self, min_ms: i64, max_ms: i64) -> bool {
        min_ms.max(self.min_ms) <= max_ms.min(self.max_ms) || self.or_untimed && min_ms < 0
    }

    /// Whether the summary of a range has counted only records that it needs.
    pub(super) fn covers(&self, range: &OffsetRange) -> bool {
        self.min_ms <= range.min_ms && range.max_ms <= self.max_ms
    }
}

impl OffsetRange {
    pub(super) fn new(partition: i32, start: i64, end: i64) -> Self {
        Self {
            partition,
            start,
            end,
            values: None,
            bytes: None,
            min_ms: i64::MIN,
            max_ms: i64::MAX,
            value_prefix: Bytes::new(),
        }
    }

    fn of_span(partition: i32, span: SummarySpan) -> Self {
        Self {
            partition,
            start: span.start_offset,
            end: span.end_offset,
            values: Some(span.value_count).filter(|it| *it >= 0),
            bytes: u64::try_from(span.size_bytes).ok().filter(|_| span.size_bytes < i64::MAX),
            min_ms: span.min_timestamp,
            max_ms: span.max_timestamp,
            value_prefix: span.value_prefix,
        }
    }

    pub(super) fn len(&self) -> i64 {
        self.end.saturating_sub(self.start).max(0)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.start >= self.end
    }

    pub(super) fn is_small(&self) -> bool {
        self.bytes.is_some_and(|it| it <= SMALL_BYTES)
    }

    /// Keeps only the offsets from `start` to `end`.
    pub(super) fn clip(&mut self, start: i64, end: i64) {
        if start > self.start || end < self.end {
            self.start = self.start.max(start);
            self.end = self.end.min(end);
            self.values = None;
        }
    }
}

impl Ranges {
    pub(super) fn new(all: Vec<OffsetRange>) -> Self {
        Self { all, skipped_to_ms: 0 }
    }

    pub(super) fn offset_count(&self) -> i64 {
        self.all.iter().fold(0, |sum, range| sum.saturating_add(range.len()))
    }

    /// Leaves out what is known to be outside a window, and what the time index puts before it.
    pub(super) async fn skip(
        &mut self,
        cluster: &Cluster,
        layout: &mut Layout,
        window: &Window,
    ) -> Result<()> {
        for range in &mut self.all {
            range.clip(window.min_offset, window.max_offset.saturating_add(1));
        }
        self.all.retain(|it| !it.is_empty() && window.overlaps(it.min_ms, it.max_ms));
        if window.or_untimed || window.min_ms <= self.skipped_to_ms {
            return Ok(());
        }
        self.skipped_to_ms = window.min_ms;
        let unsummarized = self.all.iter().filter(|it| it.bytes.is_none());
        let partitions = BTreeSet::from_iter(unsummarized.map(|it| it.partition));
        let asked = partitions.into_iter().map(|it| (it, Lookup::Timestamp(window.min_ms)));
        let asked = asked.collect();
        let firsts = layout.look_up(cluster, asked).await?;
        for range in &mut self.all {
            match firsts.get(&range.partition).map(|it| it.offset) {
                Some(first @ 0..) => range.clip(first, i64::MAX),
                // All records are older.
                Some(_) => range.clip(range.end, range.end),
                None => {}
            }
        }
        self.all.retain(|it| !it.is_empty());
        Ok(())
    }

    /// Whether summaries may exclude much that [`Self::skip`] cannot. The first one of a range costs its
    /// leader a pass over the records.
    pub(super) fn need_summaries(&self, window: &Window) -> bool {
        window.max_ms < TIMESTAMP_MS_MAX
            || window.or_untimed
            || window.min_ms > 0 && self.offset_count() > LONG_TAIL
    }

    /// Replaces the ranges by the spans in which the leaders have records of a window. Those of a leader
    /// without summaries stay.
    pub(super) async fn summarize(
        &mut self,
        cluster: &Cluster,
        layout: &mut Layout,
        window: &Window,
        prefix_bytes: usize,
    ) -> Result<()> {
        self.all.shared_sort_by_key(|it| (it.partition, it.start));
        let mut open = BTreeMap::<i32, VecDeque<OffsetRange>>::new();
        for range in self.all.extract_if(.., |it| !it.is_small()) {
            open.entry(range.partition).or_default().push_back(range);
        }
        while !open.is_empty() {
            let asked =
                open.iter().map(|(at, ranges)| (*at, request(ranges, window, prefix_bytes)));
            let asked = asked.collect();
            let mut has_advanced = false;
            for (partition, found) in layout.look_up(cluster, asked).await? {
                let Some(mut ranges) = open.remove(&partition) else { continue };
                let Some(summary) = found.summary else {
                    self.all.extend(ranges);
                    has_advanced = true;
                    continue;
                };
                for range in ranges.iter_mut().take(RANGES_PER_REQUEST) {
                    has_advanced |= range.start < summary.next_offset;
                    range.clip(summary.next_offset, i64::MAX);
                }
                ranges.retain(|it| !it.is_empty());
                let spans = summary.spans.into_iter();
                self.all.extend(spans.map(|span| OffsetRange::of_span(partition, span)));
                if !ranges.is_empty() {
                    open.insert(partition, ranges);
                }
            }
            if !has_advanced {
                self.all.extend(std::mem::take(&mut open).into_values().flatten());
            }
        }
        self.all.shared_sort_by_key(|it| (it.partition, it.start));
        Ok(())
    }
}

fn request(ranges: &VecDeque<OffsetRange>, window: &Window, prefix_bytes: usize) -> Lookup {
    let asked = ranges.iter().take(RANGES_PER_REQUEST).map(|range| SummaryRange {
        start_offset: range.start,
        end_offset: range.end,
        ..SummaryRange::default()
    });
    Lookup::Summary(SummaryRequest {
        min_timestamp: window.min_ms,
        max_timestamp: window.max_ms,
        or_untimed: window.or_untimed,
        prefix_bytes: prefix_bytes as i8,
        ranges: asked.collect(),
        ..SummaryRequest::default()
    })
}
