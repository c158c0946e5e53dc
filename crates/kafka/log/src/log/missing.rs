//! Finds the offsets that a replica has lost below its active segment, and marks segments for repair.
//!
//! The first leader epoch tells where the log began, and a segment that was not compacted ends where
//! the next one begins. So that a later load finds it too, a missing range without a segment gets a
//! *placeholder*: an empty segment whose time index has an entry, like one that has lost its batches.

use std::ops::Range;
use std::sync::Arc;

use env::OpenOptions;
use replica::refill::{Cause, MissingRange};

use crate::dir::home::Home;
use crate::log::Log;
use crate::log::layout::JUMP_MIN;
use crate::log::reframe;
use crate::log::resume::end_offset;
use crate::segment::Segment;
use crate::segment::index::IndexEntry;
use crate::segment::rot::{self, Stretch};
use crate::segment::time_index::TimeEntry;
use crate::segment::walk::{Walk, Walked};
use crate::{Error, SegmentFile};

/// Returns what the closed ones of `segments` lack. Reads the last batches of each. After a compacted
/// or an empty segment, only `orphans` show a loss: the base offsets of leftover index files.
pub(super) fn find(
    segments: &[Arc<Segment>],
    is_compacted: bool,
    orphans: &[i64],
) -> Result<Vec<Range<i64>>, Error> {
    find_with(segments, orphans, |segment, next, has_orphan| {
        first_missing(segment, next, is_compacted && !has_orphan)
    })
}

/// As [`find`], for the only replica of a partition. Consumers wait for an operator at a missing range,
/// so it needs better evidence, and of a damaged segment only the corrupt batches are withheld.
pub(super) fn find_alone(
    segments: &[Arc<Segment>],
    is_compacted: bool,
    orphans: &[i64],
) -> Result<Vec<Range<i64>>, Error> {
    find_with(segments, orphans, |segment, next, has_orphan| {
        first_missing_alone(segment, next, is_compacted, has_orphan)
    })
}

fn find_with(
    segments: &[Arc<Segment>],
    orphans: &[i64],
    first_missing: impl Fn(&Arc<Segment>, i64, bool) -> Result<i64, Error>,
) -> Result<Vec<Range<i64>>, Error> {
    let mut ranges = Vec::new();
    for pair in segments.windows(2) {
        let segment = &pair[0];
        let next = pair[1].base_offset;
        let orphan =
            orphans.iter().copied().find(|base| (segment.base_offset..next).contains(base));
        let mut start = first_missing(segment, next, orphan.is_some())?;
        if segment.size() == 0 {
            start = start.min(orphan.unwrap_or(next));
        }
        if start < next {
            ranges.push(start..next);
        }
        segment.close_files();
    }
    Ok(ranges)
}

/// The first offset that a closed segment lacks below `next`. A damaged segment lacks all.
pub(super) fn first_missing(
    segment: &Arc<Segment>,
    next: i64,
    may_end_early: bool,
) -> Result<i64, Error> {
    if segment.size() == 0 {
        let index = segment.home.dir.files().metadata(segment.path(SegmentFile::TimeIndex));
        let had_records = index.is_ok_and(|index| index.len > 0);
        return Ok(if had_records { segment.base_offset } else { next });
    }
    let indexed_end = match end_offset(segment, Some(next)) {
        Ok(end) if end >= next || may_end_early => return Ok(next),
        Ok(end) => Some(end),
        Err(Error::Corrupt { .. }) => None,
        Err(error) => return Err(error),
    };
    Ok(match verified_end(segment, next)? {
        // With an end at `next`, only the index is damaged.
        Some(end) if end >= next || Some(end) == indexed_end => end.min(next),
        _ => segment.base_offset,
    })
}

/// The offset after the last batch; `None` if any batch is corrupt.
fn verified_end(segment: &Arc<Segment>, next: i64) -> Result<Option<i64>, Error> {
    let mut walk = Walk::new(segment, Some(next));
    loop {
        match walk.step()? {
            None => return Ok(Some(walk.next_offset())),
            Some(Walked::Intact(..)) => {}
            Some(Walked::Known(_) | Walked::Corrupt(_)) => return Ok(None),
        }
    }
}

/// As [`first_missing`], but records the corrupt batches that it comes upon.
fn first_missing_alone(
    segment: &Arc<Segment>,
    next: i64,
    is_compacted: bool,
    has_orphan: bool,
) -> Result<i64, Error> {
    if segment.size() == 0 {
        return first_missing(segment, next, is_compacted);
    }
    let may_end_at = |end: i64| !has_orphan && (is_compacted || next - end >= JUMP_MIN);
    let indexed_end = match end_offset(segment, Some(next)) {
        Ok(end) if end >= next || may_end_at(end) => return Ok(next),
        Ok(end) => Some(end),
        Err(Error::Corrupt { .. }) => None,
        Err(error) => return Err(error),
    };
    let mut walk = Walk::new(segment, Some(next));
    let mut end = segment.base_offset;
    loop {
        let stretch = match walk.step()? {
            None => break,
            Some(Walked::Intact(_, batch)) => {
                // A mirror has such holes, and a log whose compaction no checkpoint remembers.
                let count = batch.record_count().map(i64::from);
                let has_hole = count.is_some_and(|count| end + count < batch.next_offset());
                if has_hole && !has_orphan && indexed_end.is_some() && segment.rot.is_empty() {
                    return Ok(next);
                }
                end = batch.next_offset();
                continue;
            }
            Some(Walked::Known(stretch)) => stretch,
            Some(Walked::Corrupt(reason)) => {
                let flaw = walk.skip_flaw(reason)?;
                let stretch = flaw.stretch;
                rot::note(segment, flaw);
                stretch
            }
        };
        if rot::may_be_marker(segment, stretch)? && !is_repairable(segment, stretch)? {
            return Ok(segment.base_offset);
        }
        if stretch.end == segment.size() {
            end = next;
        }
    }
    Ok(match indexed_end {
        _ if end >= next || (may_end_at(end) && !segment.rot.is_empty()) => next,
        Some(indexed_end) if indexed_end == end => end,
        None if may_end_at(end) && !is_indexed_from(segment, end)? => next,
        _ => segment.base_offset,
    })
}

/// Whether a known corrupt range can be repaired without another replica.
fn is_repairable(segment: &Arc<Segment>, stretch: Stretch) -> Result<bool, Error> {
    let flaw = segment.rot.all().into_iter().find(|flaw| flaw.stretch == stretch);
    let Some(flaw) = flaw else { return Ok(false) };
    Ok(reframe::restored(segment, stretch, &flaw.offsets)?.is_some())
}

/// Whether the offset index has an entry from `offset` on. Otherwise it shows no loss, even if it is
/// corrupt, or in the form of an old release of Apache Kafka.
fn is_indexed_from(segment: &Arc<Segment>, offset: i64) -> Result<bool, Error> {
    match segment.offsets.last(segment.io(SegmentFile::OffsetIndex)) {
        Ok(last) => Ok(last.is_some_and(|it| it.offset >= segment.relative(offset))),
        Err(Error::Corrupt { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Makes the new, empty `segment` a placeholder. Its index is durable before its log exists, so that
/// no crash leaves a gap that looks given up.
pub(super) fn write_placeholder(segment: &Arc<Segment>) -> Result<(), Error> {
    let mut entry = Vec::new();
    // An entry of zeros would pass for preallocated space.
    TimeEntry { timestamp: 1, offset: 0 }.encode(&mut entry);
    let home = &segment.home;
    let files = home.dir.files();
    let path = segment.path(SegmentFile::TimeIndex);
    let written = files.open(&path, OpenOptions::truncate()).and_then(|file| {
        file.write_all_at(&entry, 0)?;
        file.sync_all()?;
        files.sync_dir(home.path())
    });
    home.written_to(&path, written)?;
    segment.create_files()?;
    segment.close_files();
    home.checked(&path, files.sync_dir(home.path()))
}

/// Creates a placeholder for each of `ranges` that begins after the batches of one of `segments`.
pub(super) fn placeholders(
    home: &Arc<Home>,
    segments: &[Arc<Segment>],
    ranges: &[Range<i64>],
) -> Result<Vec<Arc<Segment>>, Error> {
    let mut placeholders = Vec::new();
    for range in ranges {
        if segments.binary_search_by_key(&range.start, |segment| segment.base_offset).is_ok() {
            continue;
        }
        let placeholder = Arc::new(Segment::new(Arc::clone(home), range.start));
        match write_placeholder(&placeholder) {
            // A log must also load on a full disk.
            Ok(()) | Err(Error::NoSpace { .. }) => placeholders.push(placeholder),
            Err(error) => return Err(error),
        }
    }
    Ok(placeholders)
}

/// The ones of `ranges` that are not empty, as missing for one `cause`.
pub(super) fn with_cause(
    ranges: impl IntoIterator<Item = Range<i64>>,
    cause: Cause,
) -> Vec<MissingRange> {
    let ranges = ranges.into_iter().filter(|offsets| !offsets.is_empty());
    ranges.map(|offsets| MissingRange { offsets, cause }).collect()
}

impl Log {
    /// The ranges that are yet to be fetched. Reading there would skip records without an error.
    pub fn missing(&self) -> impl Iterator<Item = &MissingRange> {
        let ranges = self.layout.missing().iter();
        ranges.filter(|range| range.offsets.end > self.local_log_start_offset())
    }

    /// Whether any range is [`missing`](Self::missing).
    pub fn is_incomplete(&self) -> bool {
        self.missing().next().is_some()
    }

    /// Whether compaction has to wait, because it would merge a missing range with its neighbours. That
    /// includes one below the log start, until retention has removed it.
    pub fn has_missing_segment(&self) -> bool {
        let below_all = self.first_segment_base_offset();
        self.is_incomplete() || self.layout.missing().iter().any(|it| it.offsets.end > below_all)
    }

    /// Each of `ranges` is empty, the span of a segment, or the range before the first one.
    pub(super) fn mark_as_missing(&mut self, ranges: Vec<Range<i64>>, cause: Cause) {
        let ranges = with_cause(ranges, cause);
        if !ranges.is_empty() {
            self.layout.insert(Vec::new(), ranges);
        }
    }

    /// Marks the closed segments that overlap `offsets`, to be replaced by the records of `source`.
    pub fn mark_for_repair(&mut self, offsets: &Range<i64>, source: i32) {
        // This ends a running cleaning, which would merge the segments.
        self.home().note_truncation();
        let segments = self.shared.segments.load_full();
        let spans = segments.all().windows(2).map(|pair| pair[0].base_offset..pair[1].base_offset);
        let overlapping = spans.filter(|it| it.start.max(offsets.start) < it.end.min(offsets.end));
        self.mark_as_missing(overlapping.collect(), Cause::Repair { source });
    }

    /// Keeps the segments that were [marked](Self::mark_for_repair) to be replaced.
    pub fn abandon_repair(&mut self) {
        self.layout.abandon_repairs();
    }
}
