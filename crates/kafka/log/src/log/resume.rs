//! Finds where the recovery of a segment can begin, and where a segment ends after a clean
//! shutdown. Both come from its indexes, validated against the log.

use std::sync::Arc;

use crate::segment::Segment;
use crate::segment::largest::Largest;
use crate::segment::scan::LOOKUP_CHUNK;
use crate::segment::txn_index;
use crate::segment::walk::{Walk, Walked};
use crate::{Error, SegmentFile};

/// The starting point of a segment's recovery.
pub(super) struct Resume {
    pub(super) position: u32,
    /// Entries of the indexes up to and including the one for the batch at `position`.
    pub(super) offsets: u32,
    pub(super) times: u32,
    pub(super) largest: Largest,
}

/// The last index entry below the recovery point, if the batch it points to matches: what lies
/// before it was flushed together with the indexes and need not be scanned.
pub(super) fn find_resume(
    segment: &Arc<Segment>,
    recovery_point: i64,
) -> Result<Option<Resume>, Error> {
    let found = match resume_at(segment, recovery_point) {
        Err(Error::Corrupt { path, position, reason }) => {
            tracing::warn!("{} is corrupt at byte {position}: {reason}", path.display());
            None
        }
        found => found?,
    };
    if found.is_none() && segment.size() > 0 {
        tracing::info!(log = %segment.log().path().display(), "recovering the whole segment");
    }
    Ok(found)
}

fn resume_at(segment: &Arc<Segment>, recovery_point: i64) -> Result<Option<Resume>, Error> {
    let (offsets_io, times_io) =
        (segment.io(SegmentFile::OffsetIndex), segment.io(SegmentFile::TimeIndex));
    for io in [offsets_io, times_io] {
        let path = io.path();
        if !segment.home.checked(&path, segment.home.dir.files().exists(&path))? {
            return Ok(None);
        }
    }
    // A power loss may have torn the transaction index. Its entries below the recovery point must
    // then be rebuilt from the records.
    txn_index::read(segment)?;
    let relative = segment.relative(recovery_point);
    let (offsets, entry) = segment.offsets.search(offsets_io, |entry| entry.offset < relative)?;
    let Some(entry) = entry else { return Ok(None) };
    if !Walk::new(segment, None).go_to_entry(entry)? {
        return Ok(None);
    }
    let (times, time) = segment.times.search(times_io, |time| time.offset <= entry.offset)?;
    let largest = Largest::of_entry(segment, time);
    Ok(Some(Resume { position: entry.position, offsets, times, largest }))
}

/// The offset after the last batch of a segment. The batches from its last index entry on have to be
/// intact. `next_segment` is the base offset of the segment after it.
pub(super) fn end_offset(segment: &Arc<Segment>, next_segment: Option<i64>) -> Result<i64, Error> {
    if segment.size() == 0 {
        return Ok(segment.base_offset);
    }
    let io = segment.io(SegmentFile::OffsetIndex);
    let mut walk = Walk::with_chunk(segment, next_segment, 2 * LOOKUP_CHUNK);
    if let Some(last) = segment.offsets.last(io)?
        && !walk.go_to_entry(last)?
    {
        let reason = "the last index entry points to no intact batch";
        return Err(Error::corrupt(segment.log().path(), last.position.into(), reason));
    }
    loop {
        let position = walk.position();
        match walk.step()? {
            None => return Ok(walk.next_offset()),
            Some(Walked::Intact(..)) => {}
            Some(Walked::Known(stretch)) => return Err(segment.rotten(stretch)),
            Some(Walked::Corrupt(reason)) => {
                return Err(Error::corrupt(segment.log().path(), position.into(), reason));
            }
        }
    }
}
