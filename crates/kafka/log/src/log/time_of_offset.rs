//! Estimates the timestamp of the record at an offset from its batch header.

use std::sync::Arc;

use records::TimestampType;

use crate::Error;
use crate::log::read::LogReader;
use crate::segment::Segment;
use crate::segment::scan::{LOOKUP_CHUNK, Scanner};

impl LogReader {
    /// The timestamp of the first record at or above an offset, from the header of its batch:
    /// within a batch of several records it is interpolated between the first and the largest
    /// timestamp. `None` when there is no such record or it has no timestamp.
    ///
    /// # Errors
    /// A file cannot be read, or a batch is corrupt.
    pub fn time_at(&self, offset: i64) -> Result<Option<i64>, Error> {
        let offset = offset.max(self.log_start_offset());
        self.with_segments(|segments| {
            self.check_local(segments, offset)?;
            for segment in segments.starting_at(offset) {
                if let Some(time) = time_at(segment, offset)? {
                    return Ok((time >= 0).then_some(time));
                }
            }
            Ok(None)
        })
    }
}

fn time_at(segment: &Arc<Segment>, offset: i64) -> Result<Option<i64>, Error> {
    let size = segment.size();
    let Some(found) = segment.locate(offset, size)? else { return Ok(None) };
    let mut scanner = Scanner::new(segment.log(), found.position, size, LOOKUP_CHUNK);
    let Some((_, header)) = scanner.next_header()? else { return Ok(None) };
    let (first, largest) = (header.base_timestamp(), header.max_timestamp());
    // Legacy message sets and batches with a delete horizon do not store the first timestamp.
    let has_first = header.is_v2() && header.delete_horizon_ms().is_none();
    if header.timestamp_type() == TimestampType::LogAppendTime || !has_first {
        return Ok(Some(largest));
    }
    let span = i128::from(found.last_offset - found.base_offset).max(1);
    let into = i128::from((offset - found.base_offset).max(0));
    let time = i128::from(first) + (i128::from(largest) - i128::from(first)) * into / span;
    Ok(Some(i64::try_from(time).unwrap_or(largest)))
}
