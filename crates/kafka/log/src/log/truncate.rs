//! Truncates a log at either end.

use std::sync::Arc;

use crate::journal::ALL_SEGMENTS;
use crate::log::Log;
use crate::log::producer_snapshot;
use crate::segment::Segment;
use crate::segment::active::Active;
use crate::segment::index::IndexEntry;
use crate::segment::largest::Largest;
use crate::segment::offset_index::OffsetEntry;
use crate::segment::scan::{SCAN_CHUNK, Scanner};
use crate::segment::time_index::TimeEntry;
use crate::segment::txn_index;
use crate::{Error, OffsetCheckpoint, SegmentFile, SegmentFileStage};

impl Log {
    /// Removes all records at and above `offset`, and their derived state; nothing if the log ends
    /// before (but leader epochs that begin there are still removed). A batch that begins below
    /// `offset` and ends above is removed as a whole, and the log then ends where it began: see
    /// [`Log::log_end_offset`].
    ///
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn truncate_to(&mut self, offset: i64, now_ms: i64) -> Result<(), Error> {
        self.home().check_open()?;
        if offset >= self.log_end_offset() {
            self.epochs_changed |= self.epochs.truncate_from_end(offset);
            return Ok(());
        }
        // The log must not end inside a gap, which nothing would fill.
        let mut absent = self.layout.missing().iter().filter(|range| !range.is_repair());
        let gap_start = absent.find(|it| it.offsets.contains(&offset)).map(|it| it.offsets.start);
        let log_start_offset = self.log_start_offset();
        if gap_start.is_some_and(|start| start < log_start_offset) {
            return self.truncate_fully_and_start_at(log_start_offset.min(offset), now_ms);
        }
        let offset = gap_start.unwrap_or(offset);
        let segments = self.shared.segments.load_full();
        if offset < segments.first().base_offset {
            // A tiered log must not forget the records below `offset`: it fetches them again, or
            // takes their state from remote storage.
            let start = if self.settings.tiered { log_start_offset } else { offset };
            return self.truncate_fully_and_start_at(start.min(offset), now_ms);
        }
        let split = segments.all().partition_point(|segment| segment.base_offset <= offset);
        let (kept, gone) = segments.all().split_at(split);
        let Some((last, kept)) = kept.split_last() else { return Ok(()) };
        let size = last.size();
        let (offset, position) = match last.locate(offset, size)? {
            Some(batch) => (batch.base_offset.min(offset), batch.position),
            None => (offset, size),
        };
        self.leave_journal(last.base_offset..=i64::MAX)?;
        self.lower_checkpointed(offset)?;
        let home = self.home().clone();
        self.cleaned_up_to.lower(offset, &home.dir, &self.topic_partition)?;
        self.home().note_truncation();
        last.unshare()?;
        let cut = self.shortened(last, offset, position)?;
        self.active = Active::new(now_ms, self.jitter_ms(cut.base_offset));
        if position > 0 {
            let largest = Largest::of_open(&cut)?;
            cut.set_largest_timestamp(largest.timestamp);
            self.active.largest = Some(largest);
        }
        // Publish the list first: a reader that finds a file too short retries with the new list.
        self.layout.truncate(kept.len(), cut.clone());
        self.set_log_end_offset(offset);
        self.set_log_start_offset(self.log_start_offset().min(offset));
        self.recovery_point = self.recovery_point.min(offset);
        self.synced_offset = self.synced_offset.min(offset);
        // The removal of later segments must be durable before this one is truncated: a power loss
        // must not restore a segment after a gap.
        gone.iter().try_for_each(|segment| self.discard(segment, now_ms))?;
        self.sync_removal(gone)?;
        self.cut_files(last, &cut)?;
        self.epochs_changed |= self.epochs.truncate_from_end(offset);
        self.reload_producers(offset, now_ms)
    }

    /// Removes all records at and above `offset`, and ends the log right after the last one that is
    /// left. Returns that end. Blocks on disk I/O.
    ///
    /// No checksum covers the offset of a batch. If damage has moved the last batch up, this ends the
    /// log where the batch was, and not at `offset` with a hole before it.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn truncate_to_last_below(&mut self, offset: i64, now_ms: i64) -> Result<i64, Error> {
        let end = self.end_of_batches_below(offset)?.min(offset);
        self.truncate_to(end, now_ms)?;
        Ok(end)
    }

    /// The offset after the last batch that begins below `offset`.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn end_of_batches_below(&self, offset: i64) -> Result<i64, Error> {
        let segments = self.shared.segments.load_full();
        let last = segments.all().iter().rfind(|segment| segment.base_offset < offset);
        last.map_or(Ok(offset), |segment| end_below(segment, offset))
    }

    /// Whether records from `offset` on may have replaced earlier ones. The cleaner's checkpoint
    /// alone is not enough: it lacks interrupted cleanings, and those of the replica that was
    /// copied.
    pub fn may_be_compacted_past(&self, offset: i64) -> bool {
        self.cleaned_up_to() > Some(offset)
            || (self.settings.compact && self.active_segment_base_offset() > offset)
    }

    /// Lowers the checkpointed high watermark, before committed records are removed. Blocks on disk
    /// I/O.
    ///
    /// # Errors
    /// The checkpoint cannot be read or written.
    pub fn lower_high_watermark(&self, offset: i64) -> Result<(), Error> {
        self.dir().lower_offset(OffsetCheckpoint::HighWatermark, &self.topic_partition, offset)
    }

    /// Removes everything and starts over, empty, at `offset`. Blocks on disk I/O.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn truncate_fully_and_start_at(&mut self, offset: i64, now_ms: i64) -> Result<(), Error> {
        self.home().check_open()?;
        self.leave_journal(ALL_SEGMENTS)?;
        self.prepare_recovery_point(offset)?;
        self.lower_checkpointed(offset)?;
        if self.settings.tiered && offset > self.log_start_offset() {
            // The start of a tiered log cannot be derived from its segments.
            self.dir().keep_log_starts(&[(self.topic_partition.clone(), offset)])?;
        }
        let home = self.home().clone();
        self.cleaned_up_to.lower(offset, &home.dir, &self.topic_partition)?;
        self.home().note_truncation();
        let segments = self.shared.segments.load_full();
        self.erase_trash();
        let first = Arc::new(Segment::new(self.home().clone(), offset));
        self.layout.start_over(first.clone());
        segments.all().iter().try_for_each(|segment| self.discard(segment, now_ms))?;
        self.sync_removal(segments.all())?;
        first.create_files()?;
        self.active = Active::new(now_ms, self.jitter_ms(offset));
        self.set_log_start_offset(offset);
        self.set_log_end_offset(offset);
        self.recovery_point = offset;
        self.synced_offset = offset;
        self.directory_changed = true;
        self.epochs_changed |= !self.epochs.entries().is_empty();
        self.epochs.clear();
        self.snapshots.take_pending();
        for snapshot in self.snapshots.split_off(0) {
            producer_snapshot::remove(self.home(), snapshot)?;
        }
        self.producers = replica::ProducerStates::new(offset);
        Ok(())
    }

    /// Advances the log start offset to `offset`, and returns whether it moved. Segments that lie
    /// below stay until retention removes them.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] above the log end.
    pub fn advance_log_start_offset(&mut self, offset: i64) -> Result<bool, Error> {
        self.home().check_open()?;
        let (log_start_offset, log_end_offset) = (self.log_start_offset(), self.log_end_offset());
        if offset > log_end_offset {
            return Err(Error::OffsetOutOfRange { offset, log_start_offset, log_end_offset });
        }
        Ok(self.raise_log_start_offset(offset))
    }

    /// `offset` is at most the log end.
    pub(super) fn raise_log_start_offset(&mut self, offset: i64) -> bool {
        if offset <= self.log_start_offset() {
            return false;
        }
        self.set_log_start_offset(offset);
        self.epochs_changed |= self.epochs.truncate_from_start(offset);
        self.producers.on_log_start_offset(offset);
        true
    }

    /// Returns a segment that ends at `offset` and `position`, backed by the files of a longer one.
    fn shortened(
        &self,
        segment: &Arc<Segment>,
        offset: i64,
        position: u32,
    ) -> Result<Arc<Segment>, Error> {
        let relative = segment.relative(offset);
        let (mut offsets, mut times) = (0, 0);
        // Inconsistent indexes are dropped entirely; reads scan the log instead.
        if !segment.is_suspect() {
            let (offsets_io, times_io) =
                (segment.io(SegmentFile::OffsetIndex), segment.io(SegmentFile::TimeIndex));
            segment.offsets.write_out(offsets_io)?;
            segment.times.write_out(times_io)?;
            offsets = segment.offsets.search(offsets_io, |entry| entry.offset < relative)?.0;
            times = segment.times.search(times_io, |entry| entry.offset < relative)?.0;
        }
        let (home, base_offset) = (self.home().clone(), segment.base_offset);
        let shortened = Segment::with_entries(home, base_offset, offsets, times);
        shortened.set_has_aborted(segment.has_aborted());
        shortened.publish(offset, position);
        Ok(Arc::new(shortened))
    }

    /// Truncates the files of `segment` to the sizes of `cut`, and takes `segment` out of use.
    fn cut_files(&self, segment: &Arc<Segment>, cut: &Arc<Segment>) -> Result<(), Error> {
        let (end, position) = cut.end();
        let mut aborted = match txn_index::read(segment) {
            // The corruption is reported to readers, and ignored here.
            Err(Error::Corrupt { .. }) => Vec::new(),
            aborted => aborted?,
        };
        if aborted.iter().any(|entry| Some(entry.last_offset) >= end) {
            aborted.retain(|entry| Some(entry.last_offset) < end);
            txn_index::rewrite(cut, &aborted)?;
        }
        let offsets = cut.offsets.len(cut.io(SegmentFile::OffsetIndex))?;
        let times = cut.times.len(cut.io(SegmentFile::TimeIndex))?;
        for (file, len) in [
            (SegmentFile::OffsetIndex, u64::from(offsets) * OffsetEntry::SIZE as u64),
            (SegmentFile::TimeIndex, u64::from(times) * TimeEntry::SIZE as u64),
            (SegmentFile::Log, position.into()),
        ] {
            // Sync, or a power loss could restore truncated data before the next append. Use `cut`:
            // a reader of `segment` may have opened a file that a branch shares.
            cut.io(file).set_len(len)?;
            cut.io(file).sync()?;
        }
        segment.discard();
        segment.close_files();
        Ok(())
    }

    /// Lowers the checkpointed recovery point to exclude truncated offsets. Otherwise crash
    /// recovery would treat the records appended there next as flushed.
    fn lower_checkpointed(&mut self, offset: i64) -> Result<(), Error> {
        if offset < self.checkpointed.max(self.recovery_point) {
            self.dir().lower_recovery_point(&self.topic_partition, offset)?;
            self.checkpointed = offset;
        }
        if offset < self.log_start_offset() {
            self.dir().lower_log_start(&self.topic_partition, self.log_start_offset(), offset)?;
            self.first_on_disk = self.first_on_disk.min(offset);
            self.erase_trash();
        }
        Ok(())
    }

    pub(super) fn sync_removal(&self, removed: &[Arc<Segment>]) -> Result<(), Error> {
        if removed.is_empty() {
            return Ok(());
        }
        let path = self.path();
        self.home().checked(&path, self.dir().files().sync_dir(&path))
    }

    /// Takes a segment's files out of use; they are removed after `file.delete.delay.ms`.
    pub(crate) fn discard(&self, segment: &Arc<Segment>, now_ms: i64) -> Result<(), Error> {
        segment.discard();
        let home = self.home();
        let due_ms = now_ms.saturating_add(self.settings.file_delete_delay_ms);
        for file in SegmentFile::OF_SEGMENT {
            let path = home.segment_file(file, segment.base_offset);
            let mut deleted = path.clone().into_os_string();
            deleted.push(SegmentFileStage::Deleted.suffix());
            match home.dir.files().rename(&path, &deleted) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                renamed => {
                    home.checked(&path, renamed)?;
                    home.dir.remove_later(deleted.into(), due_ms);
                }
            }
        }
        Ok(())
    }

    /// Rebuilds the producer state from the log up to `offset`.
    fn reload_producers(&mut self, offset: i64, now_ms: i64) -> Result<(), Error> {
        // Pending snapshots remain valid for the rest of the log.
        let mut pending = self.snapshots.take_pending();
        pending.retain(|(at, _)| *at <= offset);
        self.snapshots.put_back(pending);
        producer_snapshot::write_pending(self)?;
        let survivors =
            producer_snapshot::Survivors::above(self.home(), self.snapshots.offsets(), offset);
        for at in self.snapshots.split_off(offset + 1) {
            producer_snapshot::remove(self.home(), at)?;
        }
        let home = self.home().clone();
        // A transaction may begin below the log start, which a restore can lower.
        let from = self.first_segment_base_offset();
        let snapshots = self.snapshots.offsets_mut();
        let mut producers = producer_snapshot::load_newest(&home, snapshots, from)?;
        producers.remove_expired(now_ms, self.settings.producer_id_expiration_ms);
        let segments = self.shared.segments.load_full();
        survivors.replay(&home, snapshots, &mut producers, &segments, from..offset)?;
        self.producers = producers;
        Ok(())
    }
}

/// Returns the offset after the last batch of a segment that begins below `offset`.
fn end_below(segment: &Arc<Segment>, offset: i64) -> Result<i64, Error> {
    let mut from = 0;
    if !segment.is_suspect() {
        let (io, relative) = (segment.io(SegmentFile::OffsetIndex), segment.relative(offset));
        let (_, entry) = segment.offsets.search(io, |entry| entry.offset < relative)?;
        from = entry.map_or(0, |entry| entry.position);
    }
    let mut scanner = Scanner::new(segment.log(), from, segment.size(), SCAN_CHUNK);
    let mut end = segment.base_offset;
    while let Some((_, batch)) = scanner.next_header()?
        && batch.base_offset() < offset
    {
        end = batch.next_offset();
    }
    Ok(end)
}
