//! Flushes a log in two phases: the job is prepared under the partition's lock, and the blocking
//! I/O runs outside it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use env::OpenOptions;

use crate::dir::home::Home;
use crate::dir::stalls::RunningWrite;
use crate::format::checkpoint::{LEADER_EPOCH_CHECKPOINT, encode_leader_epochs};
use crate::format::partition_metadata::PARTITION_METADATA_FILE;
use crate::journal::format::SegmentId;
use crate::journal::{ENTRY_BYTES_MAX, Pending};
use crate::log::aborted::{self, ABORTED_SEGMENTS_FILE};
use crate::log::{Log, producer_snapshot};
use crate::segment::Segment;
use crate::{Error, FlushPolicy, LogDir, SegmentFile};

/// A pending flush: [`run`](Self::run) it on a thread that may block, or pass it to
/// [`LogDir::write_journal`]. Then hand it to [`Log::flushed`].
#[derive(Debug)]
#[must_use]
pub struct FlushJob {
    home: Arc<Home>,
    segments: Vec<Arc<Segment>>,
    leader_epochs: Option<(u64, Vec<u8>)>,
    snapshots: Vec<(i64, Vec<u8>)>,
    aborted_segments: Option<Vec<u8>>,
    metadata_changed: bool,
    directory_changed: bool,
    first_base_offset: i64,
    active_base_offset: i64,
    up_to: i64,
    /// The position of `up_to` in the last of `segments`, if that was the active one.
    end_position: Option<u32>,
    /// Set if the journal may take the records.
    journal_start: Option<JournalStart>,
    pub(crate) is_journaled: bool,
    began_ms: i64,
    unflushed_bytes: u64,
    truncations: u64,
    extent: Extent,
    /// The reference count shows the log that this job is still in flight.
    _unended: Arc<()>,
    /// Other flushes than those that producers wait for take seconds on a healthy disk under load.
    awaited: Option<RunningWrite>,
}

/// Where the unsynced bytes of a job's only segment begin.
#[derive(Debug, Clone, Copy)]
struct JournalStart {
    segment: SegmentId,
    position: u32,
    generation: u32,
}

/// How much of a log a flush makes durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Extent {
    /// Records and directory entries, which cannot be rebuilt.
    Records,
    /// Records, indexes, leader epochs and snapshots: recovery has nothing to do.
    Everything,
}

impl FlushJob {
    /// All records below this offset are durable when the job is done.
    pub fn up_to(&self) -> i64 {
        self.up_to
    }

    /// The log directory of the flushed log.
    pub fn dir(&self) -> &LogDir {
        &self.home.dir
    }

    /// Whether [`LogDir::write_journal`] can take the job. It may then run beside another job of its
    /// log.
    pub fn fits_journal(&self) -> bool {
        self.journal_entry().is_some()
    }

    /// Whether [`LogDir::write_journal`] has done the job.
    pub fn is_journaled(&self) -> bool {
        self.is_journaled
    }

    /// Whether the job is one of [`Log::sync`].
    pub fn is_of_records(&self) -> bool {
        self.extent == Extent::Records
    }

    /// Marks the I/O of a journal's write that producers wait for.
    pub(crate) fn begin_write(&self) -> Option<RunningWrite> {
        self.awaited.is_some().then(|| RunningWrite::begin(&self.home))
    }

    pub(crate) fn journal_entry(&self) -> Option<Pending<'_>> {
        let JournalStart { segment: id, position, generation } = self.journal_start?;
        let positions = position..self.end_position?;
        let segment =
            self.segments.last().filter(|_| positions.len() <= ENTRY_BYTES_MAX as usize)?;
        Some(Pending { id, segment, positions, end_offset: self.up_to, generation })
    }

    /// Whether the job syncs only the log's identity and the directory entries of files without
    /// records. [`LogDir::sync_file_system`] does the same for many logs.
    pub fn is_of_names(&self) -> bool {
        self.segments.is_empty()
            && self.snapshots.is_empty()
            && self.leader_epochs.is_none()
            && self.aborted_segments.is_none()
    }

    /// Writes and syncs. Blocks on disk I/O.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline. The on-disk state is unknown, so the flush must
    /// not be retried. [`Error::NoSpace`]: give the job to [`Log::flush_postponed`].
    pub fn run(&self) -> Result<(), Error> {
        self.home.check_open()?;
        self.write()
    }

    /// As [`run`](Self::run), for a log that was closed by its move to the trash.
    pub(crate) fn run_closed(&self) -> Result<(), Error> {
        self.home.dir.check_online()?;
        let written = self.write();
        self.segments.iter().for_each(|segment| segment.close_files());
        written
    }

    fn write(&self) -> Result<(), Error> {
        if self.metadata_changed {
            sync_topic_id(&self.home)?;
        }
        for segment in &self.segments {
            match self.flush_segment(segment) {
                // A truncation removed the segment meanwhile.
                Err(Error::Closed { .. }) if segment.is_discarded() => {}
                flushed => flushed?,
            }
        }
        // After the segments: recovery takes a snapshot as proof that the segment before it is whole.
        self.write_snapshots()?;
        self.write_leader_epochs()?;
        self.write_aborted_segments()?;
        if self.directory_changed {
            let path = self.home.path();
            let files = self.home.dir.files();
            let synced = files.sync_dir(&path).and_then(|()| files.sync_dir(self.home.dir.path()));
            self.home.checked(&path, synced)?;
        }
        Ok(())
    }

    fn flush_segment(&self, segment: &Arc<Segment>) -> Result<(), Error> {
        let (offsets, times) =
            (segment.io(SegmentFile::OffsetIndex), segment.io(SegmentFile::TimeIndex));
        segment.log().sync()?;
        if self.extent == Extent::Records {
            return Ok(());
        }
        segment.offsets.sync(offsets)?;
        segment.times.sync(times)?;
        if segment.has_aborted() {
            segment.io(SegmentFile::TxnIndex).sync()?;
        }
        if segment.base_offset < self.active_base_offset {
            segment.create_files()?;
            segment.offsets.trim(offsets)?;
            segment.times.trim(times)?;
        }
        Ok(())
    }

    fn write_snapshots(&self) -> Result<(), Error> {
        for (offset, snapshot) in &self.snapshots {
            let _no_truncation = self.home.written();
            // After a truncation the snapshots may describe records that are no longer in the log.
            if self.home.truncations() != self.truncations {
                break;
            }
            producer_snapshot::write(&self.home, *offset, snapshot)?;
        }
        Ok(())
    }

    fn write_aborted_segments(&self) -> Result<(), Error> {
        let Some(list) = &self.aborted_segments else { return Ok(()) };
        let _one_at_a_time = self.home.written();
        let path = self.home.path().join(ABORTED_SEGMENTS_FILE);
        self.home.written_to(&path, self.home.dir.files().write_atomically(&path, list))
    }

    fn write_leader_epochs(&self) -> Result<(), Error> {
        let Some((number, leader_epochs)) = &self.leader_epochs else { return Ok(()) };
        let mut written = self.home.written();
        if *number <= written.epochs {
            return Ok(());
        }
        let path = self.home.path().join(LEADER_EPOCH_CHECKPOINT);
        let files = self.home.dir.files();
        self.home.written_to(&path, files.write_atomically(&path, leader_epochs))?;
        written.epochs = *number;
        Ok(())
    }
}

fn sync_topic_id(home: &Home) -> Result<(), Error> {
    let path = home.path().join(PARTITION_METADATA_FILE);
    let opened = home.dir.files().open(&path, OpenOptions::write());
    home.checked(&path, opened.and_then(|file| file.sync_all()))
}

impl Log {
    /// Must be called before the recovery point rises without a flush: only a log whose recovery
    /// point is 0 loads with a torn `partition.metadata`.
    pub(crate) fn prepare_recovery_point(&self, offset: i64) -> Result<(), Error> {
        if self.recovery_point == 0 && offset > 0 && self.topic_id.is_some() {
            sync_topic_id(self.home())
        } else {
            Ok(())
        }
    }

    /// Checkpoints the recovery point now, so that crash recovery scans nothing below it. Blocks on
    /// disk I/O.
    pub(crate) fn checkpoint_recovery_point(&mut self) -> Result<(), Error> {
        self.checkpointed = self.checkpointed.max(self.recovery_point);
        self.dir().raise_recovery_point(&self.topic_partition, self.recovery_point)
    }

    /// Whether `flush.messages` requires a flush now.
    pub fn is_flush_due(&self) -> bool {
        let unflushed = self.log_end_offset().saturating_sub(self.synced_offset());
        unflushed > 0 && unflushed >= self.settings.flush_messages
    }

    /// Whether a follower must flush before it reports its log end offset to the leader.
    pub fn awaits_flush(&self) -> bool {
        let is_required = self.settings.flush_policy == FlushPolicy::InSyncReplicas;
        (is_required && self.has_unsynced()) || self.is_flush_due()
    }

    /// Whether a power loss may remove records.
    pub fn has_unsynced(&self) -> bool {
        self.log_end_offset() > self.synced_offset()
    }

    /// At most this much of the active segment is not durable.
    pub fn unsynced_active_bytes(&self) -> u32 {
        self.shared.segments.load().active().size().saturating_sub(self.active.synced_position)
    }

    /// Whether the next job of [`sync`](Self::sync) [fits the journal](FlushJob::fits_journal). A replay
    /// creates no file, so the names of the log and of its active segment must be durable.
    pub fn fits_journal(&self) -> bool {
        let are_names_durable =
            !self.directory_changed && !self.metadata_changed && !self.is_syncing_names;
        are_names_durable
            && self.topic_id.is_some()
            // The header of an encrypted segment is in no entry.
            && self.active.synced_position > 0
            && !self.active.has_failed_write
            && self.synced_offset() >= self.active_segment_base_offset()
            && self.unsynced_active_bytes() <= ENTRY_BYTES_MAX
    }

    /// Whether the log is empty and its directory entries may not be durable: it is new, or was
    /// loaded after a crash.
    pub fn is_empty_and_unflushed(&self) -> bool {
        self.directory_changed && self.size() == 0
    }

    /// When `flush.ms` requires a flush, in ms of the wall clock; `None` if nothing is unflushed or
    /// the setting is disabled.
    pub fn flush_deadline_ms(&self) -> Option<i64> {
        let asked = self.has_unsynced() && self.settings.flush_ms != i64::MAX;
        asked.then(|| self.flushed_ms.saturating_add(self.settings.flush_ms))
    }

    /// Returns a job that syncs the unsynced records; `None` if there are none. It does not advance
    /// the recovery point, so the indexes need no sync.
    pub fn sync(&mut self, now_ms: i64) -> Option<FlushJob> {
        let up_to = self.log_end_offset();
        if up_to <= self.synced_offset() {
            return None;
        }
        let all = self.shared.segments.load_full();
        let unsynced = all.starting_at(self.synced_offset()).iter();
        let segments = unsynced.filter(|segment| segment.size() > 0).cloned().collect();
        let topic_id = self.topic_id.filter(|_| self.fits_journal());
        self.active.has_failed_write = false;
        let journal_start = topic_id.map(|topic_id| JournalStart {
            segment: SegmentId {
                topic_id,
                partition: self.topic_partition.partition,
                base_offset: all.active().base_offset,
            },
            position: self.active.synced_position,
            generation: self.home().journal_generation(),
        });
        Some(FlushJob { journal_start, ..self.job(segments, up_to, now_ms, Extent::Records) })
    }

    /// Extends a job of [`sync`](Self::sync) to the records that were appended since, if it syncs
    /// their file anyway. Must be called before the job runs.
    pub fn extend_sync(&self, job: &mut FlushJob) {
        let needs_more =
            self.directory_changed || self.metadata_changed || self.active.has_failed_write;
        if job.extent == Extent::Records
            && !needs_more
            && let Some(size) = self.size_if_active(job.segments.last())
        {
            job.up_to = self.log_end_offset();
            job.end_position = Some(size);
        }
    }

    fn size_if_active(&self, segment: Option<&Arc<Segment>>) -> Option<u32> {
        let segments = self.shared.segments.load();
        segment.filter(|it| Arc::ptr_eq(it, segments.active())).map(|it| it.size())
    }

    /// Returns a job that flushes the whole log; `None` if nothing is unflushed.
    pub fn flush(&mut self, now_ms: i64) -> Option<FlushJob> {
        self.flush_up_to(self.log_end_offset(), now_ms)
    }

    /// Returns a job that flushes the closed segments after a roll; `None` if they are flushed
    /// already.
    pub fn flush_rolled(&mut self, now_ms: i64) -> Option<FlushJob> {
        self.flush_up_to(self.active_segment().base_offset.min(self.log_end_offset()), now_ms)
    }

    /// As [`flush`](Self::flush), and takes a snapshot of the producers, so that a restart begins
    /// there, whatever the size of the segment.
    pub fn checkpoint(&mut self, now_ms: i64) -> Option<FlushJob> {
        if self.log_end_offset() > self.recovery_point {
            producer_snapshot::take(self);
        }
        self.flush(now_ms)
    }

    fn flush_up_to(&mut self, up_to: i64, now_ms: i64) -> Option<FlushJob> {
        let unfinished = self.epochs_changed
            || self.aborted_segments_changed
            || self.snapshots.are_pending()
            || !self.rolled.is_empty();
        if up_to <= self.recovery_point && !unfinished && !self.directory_changed {
            return None;
        }
        // Closed segments, flushed or not, and the active one if it is to be flushed.
        let mut segments = std::mem::take(&mut self.rolled);
        let unflushed = self.shared.segments.load_full();
        for segment in unflushed.starting_at(self.recovery_point) {
            let wanted = segment.base_offset < up_to && segment.size() > 0;
            if wanted && !segments.iter().any(|rolled| Arc::ptr_eq(rolled, segment)) {
                segments.push(segment.clone());
            }
        }
        segments.retain(|segment| !segment.is_discarded());
        let leader_epochs = std::mem::take(&mut self.epochs_changed).then(|| {
            self.epochs_number += 1;
            let entries = self.epochs.entries().iter();
            let entries = entries.map(|entry| (entry.epoch, entry.start_offset));
            (self.epochs_number, encode_leader_epochs(entries))
        });
        let active = unflushed.active();
        let left = if up_to <= active.base_offset { u64::from(active.size()) } else { 0 };
        Some(FlushJob {
            leader_epochs,
            unflushed_bytes: self.unflushed_bytes.saturating_sub(left),
            snapshots: self.snapshots.take_pending(),
            aborted_segments: std::mem::take(&mut self.aborted_segments_changed)
                .then(|| aborted::encode_list(unflushed.all())),
            active_base_offset: active.base_offset,
            ..self.job(segments, up_to, now_ms, Extent::Everything)
        })
    }

    /// A job for the records of `segments`, and the directory entries of new files.
    fn job(
        &mut self,
        segments: Vec<Arc<Segment>>,
        up_to: i64,
        now_ms: i64,
        extent: Extent,
    ) -> FlushJob {
        let jobs = Arc::clone(self.jobs.get_or_insert_default());
        let is_awaited = extent == Extent::Records && self.settings.flush_policy.includes_leader();
        self.is_syncing_names |= self.metadata_changed || self.directory_changed;
        FlushJob {
            home: self.home().clone(),
            end_position: self.size_if_active(segments.last()),
            journal_start: None,
            is_journaled: false,
            segments,
            leader_epochs: None,
            snapshots: Vec::new(),
            aborted_segments: None,
            metadata_changed: std::mem::take(&mut self.metadata_changed),
            directory_changed: std::mem::take(&mut self.directory_changed),
            first_base_offset: self.first_segment_base_offset(),
            active_base_offset: 0,
            up_to,
            began_ms: now_ms,
            unflushed_bytes: self.unflushed_bytes,
            truncations: self.home().truncations(),
            extent,
            _unended: jobs,
            awaited: is_awaited.then(|| RunningWrite::begin_queued(self.home())),
        }
    }

    /// Whether a job flushes this log, and not one that this log replaced
    /// ([`LogDirs::promote`](crate::LogDirs::promote)).
    pub fn is_of_this_log(&self, job: &FlushJob) -> bool {
        Arc::ptr_eq(&job.home, self.home())
    }

    /// Records a successful flush: moves the recovery point, if indexes were flushed too, and frees
    /// memory that only the unflushed part needed.
    pub fn flushed(&mut self, job: &FlushJob) {
        if !self.is_of_this_log(job) {
            return;
        }
        self.is_syncing_names &= !job.metadata_changed && !job.directory_changed;
        // What was truncated since and written again is not what the job synced.
        if job.truncations == self.home().truncations() {
            self.synced_offset = self.synced_offset.max(job.up_to);
            if let Some(position) = job.end_position
                && self.size_if_active(job.segments.last()).is_some()
            {
                self.active.synced_position = self.active.synced_position.max(position);
            }
            if job.extent == Extent::Everything {
                self.recovery_point = self.recovery_point.max(job.up_to);
                self.unflushed_bytes -= self.unflushed_bytes.min(job.unflushed_bytes);
            }
            self.flushed_ms = self.flushed_ms.max(job.began_ms);
        }
        if job.extent == Extent::Records {
            return;
        }
        // Only now do the leader epochs begin there too; before, a load would find the start missing.
        if job.directory_changed {
            // A restore may have added earlier segments since.
            let first = job.first_base_offset.min(self.first_segment_base_offset());
            self.first_on_disk = self.first_on_disk.max(first);
        }
        for segment in &job.segments {
            segment.offsets.release();
            segment.times.release();
        }
        producer_snapshot::remove_old(self);
    }

    /// Records a flush that failed on a full disk, so that a later one completes its work.
    pub fn flush_postponed(&mut self, job: FlushJob) {
        self.is_syncing_names &= !job.metadata_changed && !job.directory_changed;
        self.metadata_changed |= job.metadata_changed;
        self.directory_changed |= job.directory_changed;
        self.epochs_changed |= job.leader_epochs.is_some();
        self.aborted_segments_changed |= job.aborted_segments.is_some();
        let closed = job.segments.into_iter();
        self.rolled.extend(closed.filter(|segment| segment.base_offset < job.active_base_offset));
        if job.truncations == self.home().truncations() {
            self.snapshots.put_back(job.snapshots);
        }
    }

    /// Flushes and closes the log. Blocks on disk I/O. Afterwards the recovery point is the log
    /// end, and the directory is as Kafka leaves it after a clean shutdown.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline; its shutdown does not count as clean.
    pub fn close(&mut self, now_ms: i64) -> Result<(), Error> {
        self.home().check_open()?;
        let segment = self.active_segment();
        self.active.give_back(&segment)?;
        // A segment that was not written in this run has its last entry from before.
        let indexed = self.active.largest.is_some() && self.active.index_time(&segment)?;
        if indexed || self.log_end_offset() > self.recovery_point || self.directory_changed {
            segment.create_files()?;
            let (offsets, times) =
                (segment.io(SegmentFile::OffsetIndex), segment.io(SegmentFile::TimeIndex));
            segment.offsets.sync(offsets)?;
            segment.times.sync(times)?;
            segment.offsets.trim(offsets)?;
            segment.times.trim(times)?;
            self.directory_changed = true;
        }
        if let Some(job) = self.last_flush(now_ms) {
            job.run()?;
            self.flushed(&job);
        }
        self.home().close();
        self.home().location.is_flushed.store(true, Ordering::Release);
        Ok(())
    }

    /// Returns a job that does the syncs of [`close`](Self::close), for a log that takes no more
    /// records. `None` after an I/O error.
    pub fn close_later(&mut self, now_ms: i64) -> Option<FlushJob> {
        let segment = self.active_segment();
        self.active.give_back(&segment).ok()?;
        if self.active.largest.is_some() {
            self.active.index_time(&segment).ok()?;
        }
        self.directory_changed = true;
        // The active segment's indexes are completed like those of a closed one.
        Some(FlushJob { active_base_offset: i64::MAX, ..self.last_flush(now_ms)? })
    }

    /// Whether a job of this log has not ended.
    pub(super) fn is_flushing(&self) -> bool {
        self.jobs.as_ref().is_some_and(|jobs| Arc::strong_count(jobs) > 1)
    }

    fn last_flush(&mut self, now_ms: i64) -> Option<FlushJob> {
        if self.is_flushing() {
            // An in-flight job may find the log closed, so all its work is repeated.
            let end = self.log_end_offset();
            self.snapshots.split_off(end);
            (self.epochs_changed, self.directory_changed) = (true, true);
            self.aborted_segments_changed |=
                self.shared.segments.load().all().iter().any(|segment| segment.has_aborted());
            // Without an id the log has no such file.
            self.metadata_changed = self.topic_id.is_some();
        }
        producer_snapshot::take(self);
        self.flush(now_ms)
    }
}
