//! The largest timestamp of a segment.

use std::sync::Arc;

use crate::segment::Segment;
use crate::segment::scan::{LOOKUP_CHUNK, SCAN_CHUNK, Scanner};
use crate::segment::time_index::TimeEntry;
use crate::{Error, SegmentFile};

/// A timestamp and the last offset of the batch it is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Largest {
    pub(crate) timestamp: i64,
    pub(crate) offset: i64,
}

impl Largest {
    /// The value if there is no record with a timestamp.
    pub(crate) const NONE: Self = Self { timestamp: -1, offset: -1 };

    /// Converts a time index entry.
    pub(crate) fn of_entry(segment: &Segment, entry: Option<TimeEntry>) -> Self {
        entry.map_or(Self::NONE, |TimeEntry { timestamp, offset }| Self {
            timestamp,
            offset: segment.base_offset + i64::from(offset),
        })
    }

    /// The largest timestamp of a closed segment: the last time index entry, if it matches the log.
    /// An inconsistent index is no longer used.
    pub(crate) fn of_closed(segment: &Arc<Segment>) -> Result<Self, Error> {
        if !segment.is_suspect() {
            match last_entry(segment) {
                Ok(Some(largest)) => return Ok(largest),
                Ok(None) | Err(Error::Corrupt { .. }) => segment.distrust(),
                Err(error) => return Err(error),
            }
        }
        Self::NONE.and_batches(segment, 0)
    }

    /// The largest timestamp of a segment that was being written. It comes from the time index and
    /// the batches after the last offset index entry, since each such entry also updated the time
    /// index.
    pub(crate) fn of_open(segment: &Arc<Segment>) -> Result<Self, Error> {
        let last = segment.times.last(segment.io(SegmentFile::TimeIndex))?;
        let indexed = segment.offsets.last(segment.io(SegmentFile::OffsetIndex))?;
        let from = indexed.map_or(0, |entry| entry.position);
        Self::of_entry(segment, last).and_batches(segment, from)
    }

    /// The maximum of this timestamp and those of the batches from `position` on.
    fn and_batches(mut self, segment: &Arc<Segment>, position: u32) -> Result<Self, Error> {
        let mut scanner = Scanner::new(segment.log(), position, segment.size(), SCAN_CHUNK);
        loop {
            if let Some(stretch) = segment.rot.at(scanner.position()) {
                scanner.skip_to(stretch.end);
                continue;
            }
            let Some((_, batch)) = scanner.next_header()? else { return Ok(self) };
            if batch.max_timestamp() > self.timestamp {
                self = Self { timestamp: batch.max_timestamp(), offset: batch.last_offset() };
            }
        }
    }
}

/// The last entry of the time index; `None` when the log contradicts it.
fn last_entry(segment: &Arc<Segment>) -> Result<Option<Largest>, Error> {
    let last = segment.times.last(segment.io(SegmentFile::TimeIndex))?;
    let largest = Largest::of_entry(segment, last);
    let size = segment.size();
    let position = match last {
        None => 0,
        Some(_) => match segment.locate(largest.offset, size)? {
            Some(batch) => batch.position,
            None => return Ok(None),
        },
    };
    if segment.rot.at(position).is_some() {
        return Ok(Some(largest));
    }
    let mut scanner = Scanner::new(segment.log(), position, size, LOOKUP_CHUNK);
    let Some((_, batch)) = scanner.next_header()? else { return Ok(Some(largest)) };
    // Without entries no batch has a timestamp, so the first has none either.
    let agrees = batch.max_timestamp().max(-1) == largest.timestamp;
    Ok(agrees.then_some(largest))
}
