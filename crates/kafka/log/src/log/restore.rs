//! Lowers the log start offset, with the segments that the trash has kept.
//!
//! **Invariant:** each offset from the new start on is in a segment, in remote storage, or in a
//! [missing range](Log::missing). Every step can be repeated until the restore is confirmed.
//!
//! The segments return from the newest to the oldest, each after it has passed on its producer state.
//! So a crash leaves a log that only begins earlier, below the same log start. That is lowered last.

use std::ops::Range;
use std::sync::Arc;

use replica::refill::Cause;
use replica::{EpochEntry, LeaderEpochs, ProducerSnapshotEntry};

use crate::log::inheritance::Inheritance;
use crate::log::trash_chain::{Link, up_to};
use crate::log::{Log, listing, missing, producer_snapshot};
use crate::segment::Segment;
use crate::{Error, SegmentFile, SegmentFileStage, TrashItem, TrashKind};

/// Has the leader epoch of the last restore that the replica has completed.
const RESTORED_FILE: &str = "restored-epoch";

/// The segments of a log while earlier ones are added to it.
struct RestoredSegments {
    /// Those that will be added, and then the log's own.
    segments: Vec<Arc<Segment>>,
    /// The index of the first one that has its files in the replica directory.
    first: usize,
    /// The spans of the added placeholders, descending.
    holes: Vec<Range<i64>>,
}

impl Log {
    /// Lowers the log start to `offset`, from where the partition has the leader epochs `history`.
    /// What the trash lacks becomes a missing range. Blocks on disk I/O.
    ///
    /// # Errors
    /// Files cannot be read or written. On a full disk, the start is still lowered in memory.
    pub fn lower_log_start_offset(
        &mut self,
        offset: i64,
        history: &[EpochEntry],
    ) -> Result<(), Error> {
        self.home().check_open()?;
        let (old, home) = (self.log_start_offset(), Arc::clone(self.home()));
        if offset >= old {
            return Ok(());
        }
        // A segment from the trash may take the name of one that was journaled.
        self.leave_journal(i64::MIN..=old)?;
        // This ends a running cleaning.
        home.note_truncation();
        // The new ranges can take in one before the first segment. A loss must stay one.
        let has_loss = self.missing().any(|range| range.cause == Cause::Loss);
        let cause = if has_loss { Cause::Loss } else { Cause::Restore };
        self.find_missing_below(old)?;
        if let Err(error) = self.link_from(offset, history, cause) {
            tracing::warn!(log = %self.path().display(), "cannot restore a segment: {error}");
        }
        if !self.settings.tiered {
            let unlinked = offset..self.first_segment_base_offset();
            self.mark_as_missing(Vec::from([unlinked]), cause);
        }
        let known =
            self.epochs.earliest().map_or_else(|| self.log_end_offset(), |it| it.start_offset);
        let earlier = history.iter().filter(|it| it.start_offset < known);
        let mut epochs = LeaderEpochs::from_entries(earlier.chain(self.epochs.entries()).copied());
        epochs.truncate_from_start(offset);
        // The epochs come first: a load takes from them what is missing.
        let written = self.write_leader_epochs(&epochs);
        (self.epochs, self.epochs_changed) = (epochs, true);
        self.set_log_start_offset(offset);
        let dirtied = self.cleaned_up_to.lower(offset, &home.dir, &self.topic_partition);
        self.revoke_log_start(old).and(written).and(dirtied)
    }

    /// Checkpoints the log start in place of a higher `offset`. Blocks on disk I/O.
    ///
    /// # Errors
    /// The checkpoint cannot be read or written.
    pub fn revoke_log_start(&self, offset: i64) -> Result<(), Error> {
        let (name, start) = (&self.topic_partition, self.log_start_offset());
        self.dir().lower_log_start(name, offset, start)?;
        self.dir().keep_log_starts(&[(name.clone(), start)])
    }

    /// A log without other replicas was not searched for losses when it was loaded.
    fn find_missing_below(&mut self, offset: i64) -> Result<(), Error> {
        let segments = self.shared.segments.load_full();
        let mut ranges = missing::find(up_to(&segments, offset), self.is_or_was_compacted(), &[])?;
        let known = self.layout.missing();
        ranges.retain(|found| known.iter().all(|known| known.offsets.end != found.end));
        let placeholders = missing::placeholders(self.home(), segments.all(), &ranges)?;
        self.layout.insert(placeholders, missing::with_cause(ranges, Cause::Restore));
        Ok(())
    }

    /// Adds the trashed segments from `offset` on, below the log start.
    fn link_from(
        &mut self,
        offset: i64,
        history: &[EpochEntry],
        cause: Cause,
    ) -> Result<(), Error> {
        // After a crash, the log must not start at its first segment, which may begin below `offset`.
        self.first_on_disk = 0;
        self.dir().keep_log_starts(&[(self.topic_partition.clone(), self.log_start_offset())])?;
        let mut pinned = self.pin_trash();
        let chain = pinned.chain(offset, &LeaderEpochs::from_entries(history.iter().copied()));
        if chain.is_empty() {
            return Ok(());
        }
        // Trashed segments are flushed. Crash recovery would take a hole between them for a lost tail.
        let old_start = self.first_segment_base_offset();
        self.prepare_recovery_point(old_start)?;
        self.recovery_point = self.recovery_point.max(old_start);
        self.checkpoint_recovery_point()?;

        let states = self.producers_after(&chain)?;
        let mut restored = self.plan(&chain);
        let mut newest_first = chain.iter().zip(states).rev();
        let linked =
            newest_first.try_for_each(|(link, state)| self.link(link, state, &mut restored));

        let added =
            restored.segments.drain(restored.first..).take_while(|it| it.base_offset < old_start);
        let added = Vec::from_iter(added);
        self.aborted_segments_changed |= added.iter().any(|segment| segment.has_aborted());
        self.layout.insert(added, missing::with_cause(restored.holes.into_iter().rev(), cause));
        let first = self.first_segment_base_offset();
        let is_live = |item: &mut TrashItem| match item.kind {
            TrashKind::Segment { end_offset, .. } => end_offset > first,
            TrashKind::Log { .. } => false,
        };
        self.dir().discard_items(pinned.items.extract_if(.., is_live).collect());
        linked
    }

    /// The log's segments after those of `chain`, with a placeholder for each hole.
    fn plan(&self, chain: &[Link]) -> RestoredSegments {
        let live = self.shared.segments.load_full();
        let next_bases = chain.iter().skip(1).map(|link| &link.segment).chain([live.first()]);
        let mut segments = Vec::new();
        for (link, next) in chain.iter().zip(next_bases) {
            segments.push(link.trashed.segment_in(Arc::clone(self.home())));
            if link.end_offset < next.base_offset {
                segments.push(Arc::new(Segment::new(Arc::clone(self.home()), link.end_offset)));
            }
        }
        let first = segments.len();
        segments.extend_from_slice(live.all());
        RestoredSegments { segments, first, holes: Vec::new() }
    }

    /// Adds the segment of `link`, at whose end the producers have this `state`.
    fn link(
        &mut self,
        link: &Link,
        state: Vec<ProducerSnapshotEntry>,
        restored: &mut RestoredSegments,
    ) -> Result<(), Error> {
        let hole = link.end_offset..restored.segments[restored.first].base_offset;
        if !hole.is_empty() {
            producer_snapshot::write_empty_if_absent(self, hole.end)?;
            missing::write_placeholder(&restored.segments[restored.first - 1])?;
            restored.first -= 1;
            restored.holes.push(hole);
        }
        producer_snapshot::write_empty_if_absent(self, link.end_offset)?;
        let first_hole = restored.holes.last().map(|hole| hole.start);
        let missing_start =
            first_hole.or_else(|| self.first_unfetched_from(self.first_segment_base_offset()));
        let inheritance = Inheritance::new(self.home(), link.end_offset, state)?;
        inheritance.pass_on(self, &restored.segments[restored.first..], missing_start)?;
        self.link_files(link)?;
        restored.first -= 1;
        Ok(())
    }

    /// The syncs keep a power loss from leaving a gap, or records without their transaction index.
    fn link_files(&mut self, link: &Link) -> Result<(), Error> {
        let home = Arc::clone(self.home());
        let path = home.path();
        let files = home.dir.files();
        let base_offset = link.segment.base_offset;
        let link_file = |file: SegmentFile| {
            let name = file.name(base_offset);
            // A later rename onto another link of the same file would do nothing.
            listing::remove(&home, &format!("{name}{}", SegmentFileStage::Deleted.suffix()))?;
            listing::remove(&home, &name)?;
            home.written_to(&path, files.hard_link(link.segment.path(file), path.join(name)))
        };
        link.trashed
            .files()
            .into_iter()
            .filter(|it| *it != SegmentFile::Log)
            .try_for_each(link_file)?;
        // This snapshot says what the log knew when it appended the segment.
        if producer_snapshot::read(&link.segment.home, base_offset)?.is_some() {
            link_file(SegmentFile::ProducerSnapshot)?;
            self.snapshots.insert(base_offset);
        }
        home.checked(&path, files.sync_dir(&path))?;
        link_file(SegmentFile::Log)?;
        home.checked(&path, files.sync_dir(&path))
    }

    /// The leader epoch of the last confirmed restore. Blocks on disk I/O.
    pub fn restored_epoch(&self) -> Option<i32> {
        let bytes = self.dir().files().read(self.path().join(RESTORED_FILE)).ok()?;
        std::str::from_utf8(&bytes).ok()?.trim().parse().ok()
    }

    /// Records that the restore of this leader epoch must not be repeated, unless ranges are still
    /// missing. Blocks on disk I/O.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn confirm_restore(&self, leader_epoch: i32) -> Result<(), Error> {
        if self.is_incomplete() {
            return Ok(());
        }
        let path = self.path();
        self.home().checked(&path, self.dir().files().sync_dir(&path))?;
        self.home().write_atomically(RESTORED_FILE, format!("{leader_epoch}\n").as_bytes())
    }
}
