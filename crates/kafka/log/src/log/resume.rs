//! Finds where the recovery of a segment can begin, and where a segment ends after a clean
//! shutdown. Both come from its indexes, validated against the log.

use std::sync::Arc;

use crate::segment::Segment;
use crate::segment::largest::Largest;
use crate::segment::scan::{SCAN_CHUNK, Scanner};
use crate::segment::{rot, txn_index};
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
    let mut scanner = Scanner::new(segment.log(), entry.position, segment.size(), 0);
    match scanner.next_batch()? {
        Some((_, batch))
            if batch.base_offset() >= segment.base_offset
                && batch.last_offset() <= segment.base_offset + i64::from(entry.offset)
                && batch.verify_crc().is_ok() => {}
        _ => return Ok(None),
    }
    let (times, time) = segment.times.search(times_io, |time| time.offset <= entry.offset)?;
    let largest = Largest::of_entry(segment, time);
    Ok(Some(Resume { position: entry.position, offsets, times, largest }))
}

/// The offset after the last batch of a segment, found after its last index entry.
pub(super) fn end_offset(segment: &Arc<Segment>) -> Result<i64, Error> {
    let size = segment.size();
    if size == 0 {
        return Ok(segment.base_offset);
    }
    let io = segment.io(SegmentFile::OffsetIndex);
    let last = segment.offsets.last(io)?;
    let from = last.map_or(0, |entry| entry.position);
    if from >= size {
        return Err(Error::corrupt(io.path(), 0, "the index points past the end of the log"));
    }
    let mut scanner = Scanner::new(segment.log(), from, size, SCAN_CHUNK);
    let mut end = segment.base_offset;
    let mut first = last;
    while let Some((position, batch)) = scanner.next_header()? {
        if let Some(entry) = first.take()
            && batch.base_offset() > segment.base_offset + i64::from(entry.offset)
        {
            return Err(Error::corrupt(
                segment.log().path(),
                position.into(),
                "the index points to the wrong batch",
            ));
        }
        if batch.base_offset() < end || !segment.can_hold(batch.last_offset()) {
            let reason = "batch offsets are out of order or outside the segment";
            return Err(Error::corrupt(segment.log().path(), position.into(), reason));
        }
        // A corrupt magic byte makes a batch look like one message of an old format.
        if !batch.is_v2() && !rot::is_good(segment, position)? {
            return Err(Error::corrupt(
                segment.log().path(),
                position.into(),
                "the checksum does not match",
            ));
        }
        end = batch.next_offset();
    }
    Ok(end)
}
