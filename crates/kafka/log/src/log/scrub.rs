//! Scrubbing: verifies every batch of the closed segments to detect bit rot.

use std::sync::Arc;

use crate::Error;
use crate::log::read::LogReader;
use crate::segment::Segment;
use crate::segment::rot::{RottenBatch, note};
use crate::segment::walk::{Walk, Walked};

/// Records the corrupt ranges of a segment that is not written to. `next_segment` is the base offset of the
/// one after it, if that is known.
pub(crate) fn find(segment: &Arc<Segment>, next_segment: Option<i64>) -> Result<(), Error> {
    let mut scrubbing = Scrubbing::of(vec![segment.clone()], next_segment);
    while scrubbing.step()?.is_some() {}
    Ok(())
}

/// A scan that verifies every batch in the closed segments of a log.
#[derive(Debug)]
pub struct Scrubbing {
    segments: Vec<Arc<Segment>>,
    nth: usize,
    position: u32,
    next_offset: i64,
    /// The base offset of the segment after the last one, if it is known.
    end_offset: Option<i64>,
}

/// What a step of a [`Scrubbing`] did.
#[derive(Debug, Default)]
pub struct Scrubbed {
    /// Bytes that were read.
    pub bytes: u64,
    /// The newly found corrupt batches.
    pub found: Vec<RottenBatch>,
}

impl LogReader {
    /// Starts to scrub the segments that are closed now.
    pub fn scrub(&self) -> Scrubbing {
        let segments = self.segments.load();
        let closed = segments.all().split_last().map_or(&[][..], |(_, closed)| closed);
        Scrubbing::of(closed.to_vec(), Some(segments.active().base_offset))
    }

    /// Starts to scrub the segment with `offset`, if it is closed. Also returns where it ends.
    pub fn scrub_segment(&self, offset: i64) -> Option<(Scrubbing, i64)> {
        let segments = self.segments.load();
        let [segment, next, ..] = segments.starting_at(offset) else { return None };
        Some((Scrubbing::of(vec![segment.clone()], Some(next.base_offset)), next.base_offset))
    }
}

impl Scrubbing {
    fn of(segments: Vec<Arc<Segment>>, end_offset: Option<i64>) -> Self {
        Self { segments, nth: 0, position: 0, next_offset: i64::MIN, end_offset }
    }

    /// Scrubs the next chunk; `None` at the end.
    ///
    /// # Errors
    /// The log directory is offline. A segment that was removed is skipped.
    pub fn step(&mut self) -> Result<Option<Scrubbed>, Error> {
        loop {
            let Some(segment) = self.segments.get(self.nth).cloned() else { return Ok(None) };
            match self.step_in(&segment) {
                Ok(scrubbed) if scrubbed.bytes > 0 => return Ok(Some(scrubbed)),
                // Ignore data that was truncated or replaced meanwhile.
                Ok(_) | Err(Error::Closed { .. } | Error::Corrupt { .. }) => {}
                Err(error) => return Err(error),
            }
            segment.close_files();
            self.nth += 1;
            self.position = 0;
            self.next_offset = i64::MIN;
        }
    }

    fn step_in(&mut self, segment: &Arc<Segment>) -> Result<Scrubbed, Error> {
        let mut scrubbed = Scrubbed::default();
        let next_segment = self.segments.get(self.nth + 1).map(|next| next.base_offset);
        let mut walk = Walk::new(segment, next_segment.or(self.end_offset));
        walk.go_to(self.position, self.next_offset.max(segment.base_offset));
        // The next step would read the rest of a further chunk again.
        while !segment.is_discarded() && (scrubbed.bytes == 0 || walk.has_next_buffered()) {
            match walk.step()? {
                None => break,
                Some(Walked::Known(_)) => {}
                Some(Walked::Intact(_, batch)) => scrubbed.bytes += batch.size() as u64,
                Some(Walked::Corrupt(reason)) => {
                    let flaw = walk.skip_flaw(reason)?;
                    if segment.is_discarded() {
                        break;
                    }
                    scrubbed.bytes += u64::from(flaw.stretch.end - flaw.stretch.position);
                    scrubbed.found.extend(note(segment, flaw));
                }
            }
        }
        self.position = walk.position();
        self.next_offset = walk.next_offset();
        Ok(scrubbed)
    }
}
