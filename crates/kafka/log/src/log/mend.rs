//! Lists the corrupt batches of a log, and repairs them: from another replica, or from what is left
//! of them. Those that cannot be repaired stay unreadable until an operator gives them up.

use std::ops::Range;
use std::sync::Arc;

use replica::refill::Cause;

use crate::log::read::LogReader;
use crate::log::{Log, reframe};
use crate::segment::Segment;
use crate::segment::list::Segments;
use crate::segment::rot::{self, Flaw, RottenBatch, Stretch};
use crate::{Error, SegmentFile};

impl LogReader {
    /// The known corrupt batches that reach above the log start. Each has at least one offset.
    pub fn rotten(&self) -> Vec<RottenBatch> {
        let segments = self.segments.load();
        let mut all =
            Vec::from_iter(rotten_in(&segments, self.log_end_offset()).map(|(rotten, _)| rotten));
        all.retain(|rotten| rotten.offsets.end > self.log_start_offset());
        all
    }

    /// Returns what a corrupt batch was, if its checksum and its neighbours prove that. Blocks on disk
    /// I/O.
    ///
    /// # Errors
    /// The segment cannot be read.
    pub fn restored(&self, rotten: &RottenBatch) -> Result<Option<Vec<u8>>, Error> {
        let segments = self.segments.load_full();
        let segment = segments.all().iter().find(|it| it.path(SegmentFile::Log) == rotten.path);
        segment.map_or(Ok(None), |it| reframe::restored(it, rotten.stretch(), &rotten.offsets))
    }

    /// Treats the batch with `offset` as corrupt, because its reader cannot decode it. Returns false if
    /// there is no such batch. Blocks on disk I/O.
    ///
    /// # Errors
    /// The segment cannot be read.
    pub fn reject(&self, offset: i64, reason: &str) -> Result<bool, Error> {
        self.with_segments(|segments| {
            let Some(segment) = segments.starting_at(offset).first() else { return Ok(false) };
            let found = segment.locate(offset, segment.size())?;
            let Some(batch) = found.filter(|it| it.base_offset <= offset) else { return Ok(false) };
            let flaw = Flaw {
                stretch: Stretch { position: batch.position, end: batch.position + batch.size },
                offsets: batch.base_offset..batch.last_offset + 1,
                reason: reason.to_owned(),
                is_rejected: true,
            };
            rot::note(segment, flaw);
            Ok(true)
        })
    }
}

/// The corrupt batches, each with the span of its segment.
fn rotten_in(
    segments: &Segments,
    log_end_offset: i64,
) -> impl Iterator<Item = (RottenBatch, Range<i64>)> {
    let all = segments.all();
    all.iter().enumerate().flat_map(move |(index, segment)| {
        let end = all.get(index + 1).map_or(log_end_offset, |next| next.base_offset);
        segment.rot.all().into_iter().map(move |flaw| {
            // Stray bytes after the last batch have no offsets of their own.
            let start = flaw.offsets.start.min(end - 1);
            let offsets = start..flaw.offsets.end.clamp(start + 1, end);
            (RottenBatch::new(segment, Flaw { offsets, ..flaw }), segment.base_offset..end)
        })
    })
}

impl Log {
    /// Overwrites a corrupt range with `batches`. Returns false if they differ from the original
    /// batches, as after a compaction, or if the segment is not a closed one of this log.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline.
    pub fn mend(&mut self, rotten: &RottenBatch, batches: &[u8]) -> Result<bool, Error> {
        let segments = self.shared.segments.load_full();
        let Some((_, closed)) = segments.all().split_last() else { return Ok(false) };
        let place = closed.iter().position(|it| it.path(SegmentFile::Log) == rotten.path);
        let Some(place) = place else { return Ok(false) };
        let (segment, next) = (&closed[place], &segments.all()[place + 1]);
        let stretch = rotten.stretch();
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

    /// Marks the closed segments with corrupt batches among `offsets` as [missing](Self::missing). A
    /// refill replaces them, and keeps their intact batches.
    pub fn mark_rotten_as_missing(&mut self, offsets: &Range<i64>) {
        let segments = self.shared.segments.load_full();
        let mut spans = Vec::new();
        for (rotten, span) in rotten_in(&segments, self.log_end_offset()) {
            let overlaps = rotten.offsets.start < offsets.end && offsets.start < rotten.offsets.end;
            if overlaps && span.start < segments.active().base_offset {
                spans.push(span);
            }
        }
        spans.dedup();
        spans.retain(|span| self.missing().all(|it| it.offsets != *span));
        if !spans.is_empty() {
            // This ends a running cleaning, which would merge the segments.
            self.home().note_truncation();
            self.mark_as_missing(spans, Cause::Loss);
        }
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
    let mut next_offset = rotten.offsets.start;
    for batch in records::batches(bytes) {
        let Ok(batch) = batch else { return Ok(false) };
        let is_next = (next_offset..=batch.last_offset()).contains(&batch.base_offset());
        if !is_next || batch.verify_crc().is_err() {
            return Ok(false);
        }
        next_offset = batch.next_offset();
    }
    Ok(next_offset > rotten.offsets.start && next_offset <= end)
}
