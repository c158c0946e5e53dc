//! The owner of a log's segment list and of its gaps. Only the methods here change either.
//!
//! A segment *spans* the offsets from its base offset up to the next segment's.
//!
//! ```text
//!   log start                                                          log end
//!   | missing  [ records ][ missing ][ records ][ jump ][ records ][ active ]
//! ```
//!
//! **Invariant:** a segment with records skips offsets only because of compaction. Every other [`Gap`]
//! is the whole span of one closed segment, or lies before the first one. So a gap has files of its
//! own, which outlast a restart, and moves or goes with them.

use std::ops::Range;
use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
pub(crate) use replica::refill::JUMP_MIN;
use replica::refill::{Cause, MissingRange};

use crate::log::read::LogReader;
use crate::segment::Segment;
use crate::segment::list::Segments;

/// Why a segment does not have the records that it spans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gap {
    /// They are to be fetched from another replica. The segment is a placeholder, damaged, or marked
    /// for repair.
    Missing(Cause),
    /// A restore has skipped the offsets, so that they are not used twice.
    Jump,
    /// No replica has them. In a compacted log, compaction may have removed them all.
    GivenUp,
}

impl Gap {
    /// The gap of a segment that spans the offsets up to `end`, and that is not missing.
    pub(crate) fn of(segment: &Segment, end: i64) -> Option<Self> {
        match end - segment.base_offset {
            _ if segment.size() > 0 => None,
            JUMP_MIN.. => Some(Self::Jump),
            1.. => Some(Self::GivenUp),
            _ => None,
        }
    }
}

/// The segment list that readers load without a lock.
#[derive(Debug)]
pub(crate) struct CurrentSegments(ArcSwap<Segments>);

impl CurrentSegments {
    pub(crate) fn new(segments: Vec<Arc<Segment>>) -> Self {
        Self(ArcSwap::from_pointee(Segments::new(segments)))
    }

    pub(crate) fn load(&self) -> Guard<Arc<Segments>> {
        self.0.load()
    }

    pub(crate) fn load_full(&self) -> Arc<Segments> {
        self.0.load_full()
    }
}

/// The writer's handle on the segment list. A method publishes the new list at once, and touches no
/// file: a reader that finds a file gone or too short retries with the list that is current then.
#[derive(Debug)]
pub(crate) struct Layout {
    reader: Arc<LogReader>,
    /// Ascending. Those below the log start are kept, since a restore can lower it.
    missing: Box<[MissingRange]>,
}

impl Layout {
    pub(crate) fn new(reader: Arc<LogReader>) -> Self {
        Self { reader, missing: Box::default() }
    }

    /// All missing ranges, also below the log start.
    pub(crate) fn missing(&self) -> &[MissingRange] {
        &self.missing
    }

    /// The gap of the segment that spans the offsets up to `end`, if it is one.
    pub(crate) fn gap(&self, segment: &Segment, end: i64) -> Option<Gap> {
        let found = self.missing.binary_search_by_key(&segment.base_offset, |it| it.offsets.start);
        match found {
            Ok(index) => Some(Gap::Missing(self.missing[index].cause)),
            Err(_) => Gap::of(segment, end),
        }
    }

    /// Closes the active segment, and continues with `next`. Copies no list.
    pub(crate) fn roll(&mut self, next: Arc<Segment>) {
        let rolled = self.segments().rolled(next);
        self.reader.segments.0.store(Arc::new(rolled));
    }

    /// Replaces the segments at `indexes` with one that has their records: compacted, or with other
    /// indexes.
    pub(crate) fn replace(&mut self, indexes: Range<usize>, segment: Arc<Segment>) {
        let mut all = self.segments().all().to_vec();
        assert_eq!(all[indexes.start].base_offset, segment.base_offset, "the span stays");
        all.splice(indexes, [segment]);
        self.publish(all, self.missing.to_vec());
    }

    /// Removes the first `count` segments, and what is missing up to their end.
    pub(crate) fn remove_first(&mut self, count: usize) {
        let kept = self.segments().all()[count..].to_vec();
        let start = kept[0].base_offset;
        let missing = self.missing_where(|range| range.offsets.end > start);
        self.publish(kept, missing);
    }

    /// Keeps the first `count` segments, and ends the log with `active`.
    pub(crate) fn truncate(&mut self, count: usize, active: Arc<Segment>) {
        let mut kept = self.segments().all()[..count].to_vec();
        let mut missing = self.missing_where(|range| range.offsets.end <= active.base_offset);
        // An empty active segment can move up, and the span before it then grows.
        let old_end = self.segments().all()[count].base_offset;
        if let Some(last) = missing.last_mut().filter(|range| range.offsets.end == old_end) {
            last.offsets.end = active.base_offset;
        }
        kept.push(active);
        self.publish(kept, missing);
    }

    /// Removes all segments and gaps, and begins again with the empty segment `first`.
    pub(crate) fn start_over(&mut self, first: Arc<Segment>) {
        self.publish(vec![first], Vec::new());
    }

    /// Adds closed segments below the active one, and marks `ranges` as missing. A span that is missing
    /// already keeps its cause. The range before the first segment is replaced if that segment is.
    pub(crate) fn insert(&mut self, segments: Vec<Arc<Segment>>, ranges: Vec<MissingRange>) {
        let old = self.segments();
        let old_start = old.first().base_offset;
        let all = merge(old.all(), segments, |segment| segment.base_offset);
        let replaces_start = all[0].base_offset < old_start
            || ranges.first().is_some_and(|range| range.offsets.end == old_start);
        let known = self.missing_where(|range| range.offsets.end > old_start || !replaces_start);
        self.publish(all, merge(&known, ranges, |range| range.offsets.end));
    }

    /// Keeps the segments that were marked for repair.
    pub(crate) fn abandon_repairs(&mut self) {
        self.missing = self.missing_where(|range| !range.is_repair()).into();
    }

    /// Puts `segments` in the place of the missing range that ends at `end`. `still_missing` has the
    /// spans of those that are placeholders.
    pub(crate) fn fill(
        &mut self,
        end: i64,
        segments: Vec<Arc<Segment>>,
        still_missing: Vec<MissingRange>,
    ) {
        let mut all = self.segments().all().to_vec();
        let above = all.partition_point(|segment| segment.base_offset < end);
        all.splice(above.saturating_sub(1)..above, segments);
        let others = self.missing_where(|range| range.offsets.end != end);
        self.publish(all, merge(&others, still_missing, |range| range.offsets.end));
    }

    fn segments(&self) -> Arc<Segments> {
        self.reader.segments.load_full()
    }

    fn missing_where(&self, keeps: impl Fn(&MissingRange) -> bool) -> Vec<MissingRange> {
        self.missing.iter().filter(|range| keeps(range)).cloned().collect()
    }

    fn publish(&mut self, segments: Vec<Arc<Segment>>, missing: Vec<MissingRange>) {
        for MissingRange { offsets, .. } in &missing {
            let next = segments.binary_search_by_key(&offsets.end, |segment| segment.base_offset);
            let is_span = next.is_ok_and(|next| match next.checked_sub(1) {
                Some(index) => segments[index].base_offset == offsets.start,
                None => offsets.start < offsets.end,
            });
            assert!(is_span, "the missing offsets {offsets:?} are not the span of a segment");
        }
        self.missing = missing.into();
        self.reader.segments.0.store(Arc::new(Segments::new(segments)));
    }
}

/// Merges two ascending lists. Of two items with the same key, the one in `known` stays.
fn merge<T: Clone>(known: &[T], added: Vec<T>, key: fn(&T) -> i64) -> Vec<T> {
    let mut merged = Vec::with_capacity(known.len() + added.len());
    let mut added = added.into_iter().peekable();
    for item in known {
        merged.extend(std::iter::from_fn(|| added.next_if(|new| key(new) < key(item))));
        added.next_if(|new| key(new) == key(item));
        merged.push(item.clone());
    }
    merged.extend(added);
    merged
}
