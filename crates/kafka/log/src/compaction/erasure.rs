//! Erases the records below an offset from a log's files.
//!
//! Segments that end at or below the offset are deleted. The one around it is copied and swapped in
//! as by a cleaning, so a crash leaves the old segment or the new one. In the copy, each erased batch
//! keeps its header, and transaction markers stay. So the segment has no new gap, and a replay finds
//! the same sequence numbers and transactions as before.

use std::sync::Arc;

use records::{BatchView, Compressor, Decompressor, batches};
use wire::Uuid;

use super::chunk::Chunk;
use super::cleaning::{append, rotten};
use super::filter::Kept;
use super::output::Output;
use super::swap::Replacement;
use crate::log::Log;
use crate::log::offset_for_time::DECOMPRESSED_MAX;
use crate::segment::scan::{SCAN_CHUNK, Scanner};
use crate::segment::{Segment, txn_index};
use crate::{CleanupSettings, Error, SegmentFile};

/// What is left to do after [`Log::begin_erasure`].
#[derive(Debug)]
#[must_use]
pub enum ErasureStep {
    /// The closed segments must be flushed or refilled first.
    Wait,
    Rewrite(Erasure),
    Done,
}

/// The rewrite of a closed segment that begins below the erased offset.
#[derive(Debug)]
pub struct Erasure {
    segment: Arc<Segment>,
    offset: i64,
    topic_id: Option<Uuid>,
    partition: i32,
    truncations: u64,
    index_interval_bytes: u32,
}

impl Log {
    /// Closes the active segment if it begins below `offset`, and deletes the segments that end at or
    /// below it. Nothing from the log start on is erased. The files stay until the directory is
    /// [purged](crate::LogDir::purge). No cleaning of this log may run until the erasure has ended.
    ///
    /// # Errors
    /// A file cannot be read or renamed.
    pub fn begin_erasure(&mut self, offset: i64, now_ms: i64) -> Result<ErasureStep, Error> {
        let offset = offset.min(self.log_start_offset());
        if self.first_segment_base_offset() >= offset {
            return Ok(ErasureStep::Done);
        }
        if self.active_segment_base_offset() < offset {
            self.roll(now_ms)?;
        }
        // A power loss may undo the swap, and bring back a segment that no later flush has covered.
        // The flush also writes the producer snapshot that replaces the deleted batches.
        let segments = self.shared.segments.load_full();
        let above = segments.all().iter().find(|segment| segment.base_offset >= offset);
        let end = above.unwrap_or_else(|| segments.active()).base_offset;
        if self.recovery_point < end.min(self.log_end_offset()) {
            return Ok(ErasureStep::Wait);
        }
        let below_start = CleanupSettings { delete: false, ..CleanupSettings::default() };
        self.delete_old_segments(&below_start, offset, now_ms)?;
        let segment = Arc::clone(self.shared.segments.load().first());
        if segment.base_offset >= offset {
            return Ok(ErasureStep::Done);
        }
        if self.has_missing_segment() {
            return Ok(ErasureStep::Wait);
        }
        Ok(ErasureStep::Rewrite(Erasure {
            segment,
            offset,
            topic_id: self.topic_id,
            partition: self.topic_partition.partition,
            truncations: self.home().truncations(),
            index_interval_bytes: self.settings.index_interval_bytes,
        }))
    }
}

impl Erasure {
    /// Writes the new segment; `None` if the old one has no erased record. Blocks on disk I/O, and
    /// needs no lock.
    ///
    /// # Errors
    /// The segment is corrupt, or its copy cannot be written. [`Error::Closed`] is retriable.
    pub fn run(self) -> Result<Option<Replacement>, Error> {
        if !self.has_records()? {
            return Ok(None);
        }
        let segment = &self.segment;
        let base_offset = segment.base_offset;
        let mut output =
            Output::create(&segment.home, base_offset, self.index_interval_bytes, SCAN_CHUNK)?;
        let mut chunk = Chunk::new(SCAN_CHUNK);
        let mut position = 0;
        while position < segment.size() {
            segment.home.check_open()?;
            for batch in batches(chunk.read(segment, position)?) {
                // Damage could make a batch look erased, and its new header gets a valid checksum.
                let batch = batch.and_then(|batch| batch.verify_crc().map(|()| batch));
                let batch = batch.map_err(|error| rotten(segment, position.into(), error))?;
                append(&mut output, &batch, &self.filter(&batch, position)?)?;
                position += batch.size() as u32;
            }
        }
        output.append_aborted(&txn_index::read(segment)?)?;
        let erased = output.finish(segment.modified_ms()?)?;
        let replacement = Replacement::new(erased, vec![Arc::clone(segment)], self.truncations);
        segment.home.leave_journal(self.topic_id, self.partition, i64::MIN..=base_offset)?;
        Ok(Some(replacement))
    }

    /// Reads up to the first erased record, or else the headers that an earlier erasure has left.
    fn has_records(&self) -> Result<bool, Error> {
        let mut scanner = Scanner::new(self.segment.log(), 0, self.segment.size(), SCAN_CHUNK);
        while let Some((position, batch)) = scanner.next_batch()? {
            if self.filter(&batch, position)? != Kept::Whole {
                return Ok(true);
            }
            if batch.next_offset() >= self.offset {
                break;
            }
        }
        Ok(false)
    }

    fn filter(&self, batch: &BatchView<'_>, position: u32) -> Result<Kept, Error> {
        filter(batch, self.offset).map_err(|error| {
            Error::corrupt(self.segment.path(SegmentFile::Log), position.into(), error)
        })
    }
}

/// Returns these batches without their records below `offset`. Their checksums must be verified.
///
/// # Errors
/// A batch is malformed.
pub fn erase_from_batches(bytes: &[u8], offset: i64) -> Result<Vec<u8>, records::Error> {
    let mut kept = Vec::with_capacity(bytes.len());
    for batch in batches(bytes) {
        let batch = batch?;
        kept.extend_from_slice(filter(&batch, offset)?.bytes(&batch));
    }
    Ok(kept)
}

fn filter(batch: &BatchView<'_>, offset: i64) -> Result<Kept, records::Error> {
    // The header of a compressed message set of an old format has only its last offset.
    let is_above = batch.is_v2() && batch.base_offset() >= offset;
    if is_above || batch.is_control() || batch.record_count() == Some(0) {
        return Ok(Kept::Whole);
    }
    if batch.last_offset() >= offset {
        let mut decompressor = Decompressor::default();
        let records = batch.records_with(&mut decompressor, DECOMPRESSED_MAX)?;
        let mut kept = records.iter().collect::<Result<Vec<_>, _>>()?;
        let count = kept.len();
        kept.retain(|record| record.offset >= offset);
        if kept.len() == count {
            return Ok(Kept::Whole);
        }
        if !kept.is_empty() {
            let horizon_ms = batch.delete_horizon_ms();
            let rebuilt = batch.with_records(&kept, horizon_ms, &mut Compressor::default())?;
            return Ok(Kept::Rebuilt(rebuilt));
        }
    }
    // A message set of an old format cannot be empty, and has no producer.
    Ok(if batch.is_v2() { Kept::Emptied(batch.without_records()) } else { Kept::Nothing })
}
