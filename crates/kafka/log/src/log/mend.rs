//! Repairs corrupt batches from another replica.

use std::sync::Arc;

use crate::log::Log;
use crate::segment::Segment;
use crate::segment::rot::{RottenBatch, Stretch};
use crate::{Error, SegmentFile};

impl Log {
    /// Overwrites a corrupt range with `batches`. Returns false if they differ from the original
    /// batches, as after a compaction, or if the segment no longer exists.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline.
    pub fn mend(&mut self, rotten: &RottenBatch, batches: &[u8]) -> Result<bool, Error> {
        let segments = self.shared.segments.load_full();
        let Some((_, closed)) = segments.all().split_last() else { return Ok(false) };
        let place = closed.iter().position(|it| it.path(SegmentFile::Log) == rotten.path);
        let Some(place) = place else { return Ok(false) };
        let (segment, next) = (&closed[place], &segments.all()[place + 1]);
        let stretch = Stretch { position: rotten.position as u32, end: rotten.end as u32 };
        let fits = segment.rot.at(stretch.position) == Some(stretch)
            && batches.len() == (stretch.end - stretch.position) as usize
            && are_missing(segment, rotten, batches, next.base_offset)?;
        if !fits {
            return Ok(false);
        }
        self.leave_journal(segment.base_offset..=segment.base_offset)?;
        segment.patch(rotten.position, batches)?;
        segment.rot.remove(stretch);
        Ok(true)
    }
}

/// Whether valid batches fill the gap between the batch before and the one after.
fn are_missing(
    segment: &Arc<Segment>,
    rotten: &RottenBatch,
    bytes: &[u8],
    next_segment: i64,
) -> Result<bool, Error> {
    let end = match segment.batch_at(rotten.end as u32, segment.size()) {
        Ok(Some(next)) => next.base_offset,
        Ok(None) => next_segment,
        // The next batch is corrupt too.
        Err(Error::Corrupt { .. }) => next_segment,
        Err(error) => return Err(error),
    };
    let mut next_offset = rotten.offset;
    for batch in records::batches(bytes) {
        let Ok(batch) = batch else { return Ok(false) };
        let is_next = (next_offset..=batch.last_offset()).contains(&batch.base_offset());
        if !is_next || batch.verify_crc().is_err() {
            return Ok(false);
        }
        next_offset = batch.next_offset();
    }
    Ok(next_offset > rotten.offset && next_offset <= end)
}
