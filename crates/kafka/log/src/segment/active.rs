//! The writer's private state of the active segment.

use std::sync::Arc;

use records::BatchHeader;

use crate::segment::Segment;
use crate::segment::largest::Largest;
use crate::segment::offset_index::OffsetEntry;
use crate::segment::scan::{LOOKUP_CHUNK, Scanner};
use crate::segment::time_index::TimeEntry;
use crate::{Error, SegmentFile};

const NO_TIMESTAMP: i64 = -1;

/// From this segment size on, disk space is preallocated in steps of [`RESERVED`]. The overhead
/// thus stays below 50% of the log's size.
const RESERVE_FROM: u32 = 32 << 20;
const RESERVED: u32 = 16 << 20;
/// A closed segment keeps up to this much unused preallocated space until it is deleted, since
/// releasing it may block on disk I/O.
const KEPT: u32 = 1 << 20;

/// Bookkeeping for indexes and for the time of the next roll.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Active {
    /// Bytes from the batch with the last index entry on.
    pub(crate) bytes_since_index_entry: u32,
    /// The largest timestamp so far and the last offset of the batch that has it.
    pub(crate) largest: Option<Largest>,
    /// Largest timestamp of the first batch: what `segment.ms` counts from.
    pub(crate) first_timestamp: Option<i64>,
    /// When the first batch arrived, once that is known.
    pub(crate) first_arrived_ms: Option<i64>,
    /// When this process created or opened the segment.
    pub(crate) created_ms: i64,
    /// The jitter subtracted from `segment.ms` for this segment.
    pub(crate) jitter_ms: i64,
    /// The bytes below this position are durable. More of them may be.
    pub(crate) synced_position: u32,
    /// Whether a failed write may have left bytes that a power loss brings back. A replay would not
    /// overwrite them, so the next sync must be of the file.
    pub(crate) has_failed_write: bool,
    /// The end of the preallocated space; 0 if there is none.
    reserved: u32,
}

impl Active {
    /// Creates the state of an empty segment.
    pub(crate) fn new(created_ms: i64, jitter_ms: i64) -> Self {
        Self {
            bytes_since_index_entry: 0,
            largest: Some(Largest::NONE),
            first_timestamp: None,
            first_arrived_ms: None,
            created_ms,
            jitter_ms,
            synced_position: 0,
            has_failed_write: false,
            reserved: 0,
        }
    }

    /// Creates the state of a segment whose records have not been read.
    pub(crate) fn unread(created_ms: i64, jitter_ms: i64) -> Self {
        Self { largest: None, ..Self::new(created_ms, jitter_ms) }
    }

    /// Preallocates disk space for the write at `position` and later ones.
    pub(crate) fn reserve(
        &mut self,
        segment: &Arc<Segment>,
        position: u32,
        size: usize,
        segment_bytes: u32,
    ) -> Result<(), Error> {
        let end = position.saturating_add(u32::try_from(size).unwrap_or(u32::MAX));
        if end <= self.reserved || end < RESERVE_FROM {
            return Ok(());
        }
        self.reserved = end.saturating_add(RESERVED).min(segment_bytes.max(end));
        segment.log().reserve(position.into(), (self.reserved - position).into())
    }

    /// Releases the unused preallocated space of a closed segment.
    pub(crate) fn give_back(&self, segment: &Arc<Segment>) -> Result<(), Error> {
        let size = segment.size();
        if self.reserved <= size.saturating_add(KEPT) {
            return Ok(());
        }
        let arrived_ms = segment.arrived_ms()?;
        segment.log().set_len(size.into())?;
        segment.backdate(arrived_ms);
        Ok(())
    }

    /// Records a batch at `position` and adds the index entries that are due (kafka-storage 3.3,
    /// 3.4). An entry is due once the batches since the last one have more than
    /// `index_interval_bytes`.
    pub(crate) fn appended(
        &mut self,
        segment: &Arc<Segment>,
        batch: &BatchHeader<'_>,
        position: u32,
        index_interval_bytes: u32,
    ) -> Result<(), Error> {
        let (timestamp, last_offset) = (batch.max_timestamp(), batch.last_offset());
        if position == 0 {
            self.first_timestamp = Some(timestamp);
        }
        let mut largest = self.largest(segment)?;
        if timestamp > largest.timestamp {
            largest = Largest { timestamp, offset: last_offset };
            self.largest = Some(largest);
            segment.set_largest_timestamp(timestamp);
        }
        if self.bytes_since_index_entry > index_interval_bytes {
            let entry = OffsetEntry { offset: segment.relative(last_offset), position };
            segment.offsets.append(segment.io(SegmentFile::OffsetIndex), entry)?;
            self.index_time(segment)?;
            self.bytes_since_index_entry = 0;
        }
        let size = u32::try_from(batch.size()).unwrap_or(u32::MAX);
        self.bytes_since_index_entry = self.bytes_since_index_entry.saturating_add(size);
        Ok(())
    }

    /// Adds the largest timestamp to the time index if it grew since the last entry. Returns
    /// whether it did.
    pub(crate) fn index_time(&mut self, segment: &Arc<Segment>) -> Result<bool, Error> {
        let largest = self.largest(segment)?;
        let io = segment.io(SegmentFile::TimeIndex);
        let last = segment.times.last(io)?.map_or(-1, |entry| entry.timestamp);
        if largest.timestamp <= last {
            return Ok(false);
        }
        let offset = segment.relative(largest.offset);
        segment.times.append(io, TimeEntry { timestamp: largest.timestamp, offset })?;
        Ok(true)
    }

    /// The largest timestamp so far, from the time index if this segment was not written in this
    /// run.
    pub(crate) fn largest(&mut self, segment: &Arc<Segment>) -> Result<Largest, Error> {
        if let Some(largest) = self.largest {
            return Ok(largest);
        }
        let largest = unless_rotten(Largest::of_closed(segment), Largest::NONE)?;
        self.largest = Some(largest);
        Ok(largest)
    }

    /// How long the segment has been collecting records, seen from a batch with this timestamp.
    pub(crate) fn age_ms(
        &mut self,
        segment: &Arc<Segment>,
        timestamp: i64,
        now_ms: i64,
    ) -> Result<i64, Error> {
        if self.first_timestamp.is_none() && segment.size() > 0 {
            let mut scanner = Scanner::new(segment.log(), 0, segment.size(), LOOKUP_CHUNK);
            let first = scanner
                .next_header()
                .map(|first| first.map_or(NO_TIMESTAMP, |(_, header)| header.max_timestamp()));
            self.first_timestamp = Some(unless_rotten(first, NO_TIMESTAMP)?);
        }
        Ok(match self.first_timestamp {
            Some(first) if first >= 0 => timestamp.saturating_sub(first),
            _ => now_ms.saturating_sub(self.created_ms),
        })
    }

    /// When the first batch arrived. After a restart, the creation of the file stands in.
    pub(crate) fn first_arrived_ms(&mut self, segment: &Arc<Segment>) -> Result<i64, Error> {
        if let Some(known) = self.first_arrived_ms {
            return Ok(known);
        }
        let first_ms = segment.created_ms()?.min(segment.arrived_ms()?);
        self.first_arrived_ms = Some(first_ms);
        Ok(first_ms)
    }
}

/// Corruption earlier in the log must not block appends.
fn unless_rotten<T>(found: Result<T, Error>, otherwise: T) -> Result<T, Error> {
    match found {
        Err(Error::Corrupt { .. }) => Ok(otherwise),
        found => found,
    }
}
