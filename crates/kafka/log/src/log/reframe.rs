//! Repairs the length or magic byte of a batch in the tail of a log that was closed cleanly.
//!
//! The checksum covers neither, so it proves the repair. Recovery would otherwise truncate the log at
//! that batch, with the intact ones after it.

use std::sync::Arc;

use records::BatchView;

use crate::segment::Segment;
use crate::segment::rot;
use crate::segment::scan::{SCAN_CHUNK, Scanner};
use crate::{Error, SegmentFile};

/// The field `batchLength`, which counts the bytes after it.
const LENGTH: std::ops::Range<usize> = 8..12;
const MAGIC_AT: usize = 16;
const BATCH_BYTES_MAX: u32 = 64 << 20;

/// Returns whether the first bad batch after the last index entry was repaired.
pub(super) fn reframe(segment: &Arc<Segment>) -> Result<bool, Error> {
    let Some(position) = first_bad_batch(segment)? else { return Ok(false) };
    let size = rot::resume_after(segment, position)? - position;
    if size > BATCH_BYTES_MAX || size as usize <= MAGIC_AT {
        return Ok(false);
    }
    let mut bytes = vec![0; size as usize];
    segment.log().read_exact_at(&mut bytes, position.into())?;
    bytes[LENGTH].copy_from_slice(&(size - LENGTH.end as u32).to_be_bytes());
    bytes[MAGIC_AT] = 2;
    if !matches!(BatchView::first(&bytes), Ok(Some(batch)) if batch.verify_crc().is_ok()) {
        return Ok(false);
    }
    segment.patch(position.into(), &bytes[..=MAGIC_AT])?;
    segment.log().sync()?;
    let path = segment.log().path();
    tracing::error!("{} was corrupt at byte {position}: repaired the batch header", path.display());
    Ok(true)
}

fn first_bad_batch(segment: &Arc<Segment>) -> Result<Option<u32>, Error> {
    let indexed = segment.offsets.last(segment.io(SegmentFile::OffsetIndex))?;
    let from = indexed.map_or(0, |entry| entry.position).min(segment.size());
    let mut scanner = Scanner::new(segment.log(), from, segment.size(), SCAN_CHUNK);
    loop {
        let position = scanner.position();
        match scanner.next_batch() {
            Ok(Some((_, batch))) if batch.verify_crc().is_ok() => {}
            Ok(None) => return Ok(None),
            Ok(Some(_)) | Err(Error::Corrupt { .. }) => return Ok(Some(position)),
            Err(error) => return Err(error),
        }
    }
}
