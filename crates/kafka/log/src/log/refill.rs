//! Fills a [missing range](Log::missing) with another replica's batches, one segment at a time.

use std::ops::Range;
use std::sync::Arc;

use records::BatchView;
use replica::{AbortedTransaction, LeaderEpochs};

use crate::compaction::output::{Output, remove_files};
use crate::dir::home::Home;
use crate::log::Log;
use crate::log::append::marker_of;
use crate::log::jumps::JUMP_MIN;
use crate::log::missing::MissingRange;
use crate::segment::list::Segments;
use crate::segment::scan::{SCAN_CHUNK, Scanner};
use crate::segment::{Segment, txn_index};
use crate::{Error, LogSettings, SegmentFileStage, Writer};

/// A segment that is being written for the start of a missing range. Dropping it leaves the log as it
/// is. Its methods block on disk I/O, and need no lock.
#[derive(Debug)]
pub struct Refill {
    home: Arc<Home>,
    settings: Arc<LogSettings>,
    epochs: LeaderEpochs,
    range: MissingRange,
    /// Whether the new segment starts the log, so that its first batch may begin below the range.
    is_log_start: bool,
    base_offset: i64,
    next_offset: i64,
    /// The segment that the new one replaces after a loss.
    damaged: Option<Arc<Segment>>,
    /// Created for the first batch.
    output: Option<Output>,
    is_full: bool,
    /// Whether no replica has the rest of the range.
    is_exhausted: bool,
    is_restore: bool,
}

/// The synced segment of a [`Refill`], and the offset up to which it covers the range.
#[derive(Debug)]
#[must_use]
pub struct Refilled {
    home: Arc<Home>,
    range: MissingRange,
    segment: Option<Arc<Segment>>,
    end_offset: i64,
}

impl Log {
    /// Begins to fill the first missing range.
    pub fn refill(&self) -> Option<Refill> {
        let range = self.missing().next()?.clone();
        let next_offset = range.offsets.start.max(self.log_start_offset());
        let segment = self.shared.segments.load().starting_at(range.offsets.start).first().cloned();
        let replaced = segment.filter(|it| it.base_offset == range.offsets.start);
        // The segment must not span removed offsets: a restore would not see that they are missing.
        // A tiered log keeps its start, since remote storage may have what no replica has.
        let is_log_start = range.offsets.start < self.first_segment_base_offset()
            || (range.offsets.start < next_offset && replaced.is_none() && !self.settings.tiered);
        Some(Refill {
            damaged: replaced.filter(|_| range.source.is_none()),
            home: self.home().clone(),
            settings: self.settings.clone(),
            epochs: self.epochs.clone(),
            base_offset: if is_log_start { next_offset } else { range.offsets.start },
            range,
            is_log_start,
            next_offset,
            output: None,
            is_full: false,
            is_exhausted: false,
            is_restore: false,
        })
    }
}

impl Refill {
    pub fn range(&self) -> &MissingRange {
        &self.range
    }

    /// Says that the log start was lowered, so that the replica may never have had the range.
    pub fn set_restore(&mut self, is_restore: bool) {
        self.is_restore = is_restore;
    }

    /// The offsets to fetch next; `None` once the segment is complete.
    pub fn wanted(&self) -> Option<Range<i64>> {
        Some(self.next_offset..self.range.offsets.end).filter(|it| !it.is_empty() && !self.is_full)
    }

    /// Whether a batch belongs into the rest of the range.
    pub fn fits(&self, batch: &BatchView<'_>) -> bool {
        let lowest = match self.output {
            Some(_) => self.next_offset,
            None if self.is_log_start => 0,
            None => self.base_offset,
        };
        // A batch of an earlier epoch is one that its replica is yet to truncate.
        let epoch = self.epochs.epoch_for_offset(batch.base_offset()).unwrap_or(0);
        !(0..epoch).contains(&batch.partition_leader_epoch())
            && (lowest..=batch.last_offset()).contains(&batch.base_offset())
            && (self.next_offset..self.range.offsets.end).contains(&batch.last_offset())
    }

    /// Appends the leading batches that fit and are intact. `aborted` has the producer ID and first
    /// offset of each aborted transaction among them.
    ///
    /// # Errors
    /// The segment cannot be written, or the disk is too full for a follower.
    pub fn append(&mut self, batches: &[u8], aborted: &[(i64, i64)]) -> Result<(), Error> {
        self.home.dir.admit_for(Writer::Follower, batches.len())?;
        let mut aborted = aborted.to_vec();
        for batch in records::batches(batches).map_while(Result::ok) {
            if !self.fits(&batch) || batch.verify_crc().is_err() {
                break;
            }
            self.base_offset = self.base_offset.min(batch.base_offset());
            if self.needs_next_segment(&batch) {
                self.skip_to(batch.base_offset());
                break;
            }
            let output = self.output.take().map_or_else(|| self.create(), Ok)?;
            let output = self.output.insert(output);
            output.append(batch.bytes(), &batch)?;
            output.append_aborted(aborted_by(&batch, &mut aborted)?.as_slice())?;
            self.next_offset = batch.next_offset();
        }
        let end = self.range.offsets.end;
        if let Some(output) =
            self.output.as_ref().filter(|_| self.is_restore && self.next_offset >= end)
        {
            // The index of a later segment does not know where these transactions began.
            for (producer_id, first_offset) in aborted.into_iter().filter(|it| it.1 < end) {
                let (last_offset, last_stable_offset) = (end - 1, txn_index::NO_MARKER);
                output.append_aborted(&[AbortedTransaction {
                    producer_id,
                    first_offset,
                    last_offset,
                    last_stable_offset,
                }])?;
            }
        }
        Ok(())
    }

    fn needs_next_segment(&self, batch: &BatchView<'_>) -> bool {
        let size_max = u64::from(self.settings.segment_bytes);
        self.output.as_ref().is_some_and(|it| it.size() + batch.size() as u64 > size_max)
            || batch.base_offset() - self.next_offset >= JUMP_MIN
            // The log then starts at that batch, and not with a gap.
            || (self.is_restore && self.is_log_start && self.output.is_none() && !self.settings.compact && batch.base_offset() > self.next_offset)
            || batch.last_offset() - self.base_offset > i64::from(i32::MAX)
    }

    /// Completes the segment, because no replica has further records below `offset`.
    pub fn skip_to(&mut self, offset: i64) {
        (self.is_full, self.is_exhausted) = (true, offset >= self.range.offsets.end);
        if self.output.is_none() {
            self.next_offset = offset;
        }
    }

    fn create(&self) -> Result<Output, Error> {
        Output::create(&self.home, self.base_offset, self.settings.index_interval_bytes, SCAN_CHUNK)
    }

    /// Begins again with the intact batches of the damaged segment, which is the best copy. The segment
    /// itself cannot stay: no reader would get past its torn end.
    fn salvage(&mut self, damaged: &Arc<Segment>) -> Result<(), Error> {
        let mut scanner = Scanner::new(damaged.log(), 0, damaged.size(), SCAN_CHUNK);
        let mut end = self.base_offset;
        loop {
            let batch = match scanner.next_batch() {
                Ok(Some((_, batch))) => batch,
                Ok(None) | Err(Error::Corrupt { .. }) => break,
                Err(error) => return Err(error),
            };
            let is_next =
                batch.base_offset() >= end && batch.last_offset() < self.range.offsets.end;
            if !is_next || batch.verify_crc().is_err() {
                continue;
            }
            // The fetched batches are dropped first, since their files have the same names.
            let copied = self.output.take().filter(|_| end > self.base_offset);
            let output = copied.map_or_else(|| self.create(), Ok)?;
            self.output.insert(output).append(batch.bytes(), &batch)?;
            end = batch.next_offset();
        }
        if let Some(output) = self.output.as_ref().filter(|_| end > self.base_offset) {
            let mut aborted = txn_index::read(damaged)?;
            aborted.retain(|entry| entry.last_offset < end);
            output.append_aborted(&aborted)?;
            self.next_offset = end;
        }
        Ok(())
    }

    /// Syncs the segment. One without batches spans the gap, and expires with the segment before it.
    ///
    /// # Errors
    /// The segment cannot be written.
    pub fn finish(mut self, now_ms: i64) -> Result<Refilled, Error> {
        let size = self.output.as_ref().map_or(0, Output::size);
        // A compacted copy is smaller although it lacks nothing.
        let may_lack_records = size == 0 || (self.is_exhausted && !self.settings.compact);
        if let Some(damaged) =
            self.damaged.take_if(|it| may_lack_records && size < it.size().into())
        {
            self.salvage(&damaged)?;
        }
        let segment = match self.output.take() {
            Some(output) => Some(output.finish(now_ms)?),
            None if self.is_log_start => None,
            None => Some(self.create()?.finish(0)?),
        };
        let Self { home, range, next_offset: end_offset, .. } = self;
        Ok(Refilled { home, range, segment, end_offset })
    }
}

/// The entry for the transaction index, if the batch is the marker of one of `aborted`.
fn aborted_by(
    batch: &BatchView<'_>,
    aborted: &mut Vec<(i64, i64)>,
) -> Result<Option<AbortedTransaction>, Error> {
    if marker_of(batch)?.is_none_or(|marker| marker.committed) {
        return Ok(None);
    }
    let (producer_id, last_offset) = (batch.producer_id(), batch.last_offset());
    let ended = aborted.extract_if(.., |it| it.0 == producer_id && it.1 <= last_offset);
    Ok(ended.map(|(_, first_offset)| first_offset).max().map(|first_offset| AbortedTransaction {
        producer_id,
        first_offset,
        last_offset,
        // A fetch does not return this. A value that is too low only makes lookups read on.
        last_stable_offset: 0,
    }))
}

impl Refilled {
    /// Bytes of records.
    pub fn size(&self) -> u32 {
        self.segment.as_ref().map_or(0, |segment| segment.size())
    }

    pub fn offsets(&self) -> Range<i64> {
        self.range.offsets.start..self.end_offset
    }

    /// Adds the segment to the log, in place of one with its base offset. Returns `false` if the range
    /// is not missing any more. Blocks on disk I/O.
    ///
    /// # Errors
    /// A file cannot be renamed.
    pub fn put_in_place(mut self, log: &mut Log, now_ms: i64) -> Result<bool, Error> {
        log.home().check_open()?;
        if !Arc::ptr_eq(&self.home, log.home()) || log.missing().next() != Some(&self.range) {
            return Ok(false);
        }
        match self.segment.clone() {
            Some(segment) => self.insert(&segment, log, now_ms)?,
            None => _ = log.raise_log_start_offset(self.end_offset),
        }
        let ranges = &mut log.missing.get_or_insert_default().0;
        ranges.retain(|range| range.offsets.end > self.end_offset);
        match ranges.first_mut() {
            Some(next) => next.offsets.start = next.offsets.start.max(self.end_offset),
            None => log.missing = None,
        }
        Ok(true)
    }

    /// The renames are those of a cleaning, so the next start completes them after a crash.
    fn insert(&mut self, new: &Arc<Segment>, log: &mut Log, now_ms: i64) -> Result<(), Error> {
        let mut all = log.shared.segments.load().all().to_vec();
        let place = all.partition_point(|it| it.base_offset < new.base_offset);
        let old = all.get(place).filter(|it| it.base_offset == new.base_offset).cloned();
        // The other replica may have compacted less.
        log.cleaned_up_to.lower(new.base_offset, &self.home.dir, &log.topic_partition)?;
        all.splice(place..place + usize::from(old.is_some()), [new.clone()]);
        new.rename(SegmentFileStage::Swap)?;
        self.segment = None;
        log.shared.segments.store(Arc::new(Segments::new(all)));
        old.iter().try_for_each(|old| log.discard(old, now_ms))?;
        new.rename(SegmentFileStage::Live)?;
        log.rolled.retain(|segment| !segment.is_discarded());
        log.first_on_disk = log.first_on_disk.min(new.base_offset);
        log.directory_changed = true;
        Ok(())
    }
}

impl Drop for Refilled {
    fn drop(&mut self) {
        self.segment.iter().for_each(remove_files);
    }
}
