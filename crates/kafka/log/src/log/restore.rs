//! Lowers the log start offset, with the segments that the trash has kept.
//!
//! **Invariant:** each offset from the new start on is in a segment, in remote storage, or in a
//! [missing range](Log::missing). Every step can be repeated until the restore is confirmed.

use std::collections::BTreeMap;
use std::sync::Arc;

use replica::{EpochEntry, LeaderEpochs};

use crate::log::missing::{self, Missing};
use crate::log::trashed_segment::TrashedSegment;
use crate::log::{Log, listing};
use crate::segment::Segment;
use crate::segment::list::Segments;
use crate::segment::scan::{LOOKUP_CHUNK, Scanner};
use crate::{Error, SegmentFile, SegmentFileStage, TrashItem};

/// Has the leader epoch of the last restore that the replica has completed.
const RESTORED_FILE: &str = "restored-epoch";

/// The segments below the start of a log. None is evicted while this exists, and no second one sees
/// them. Its methods block on disk I/O, and need no lock.
#[derive(Debug)]
pub struct PinnedSegments {
    items: Vec<TrashItem>,
    live: Arc<Segments>,
    log_start_offset: i64,
    is_compacted: bool,
}

/// What a replica has without a gap up to its log start.
#[derive(Debug)]
pub struct Restorable {
    pub start_offset: i64,
    /// Bytes in the trash.
    pub bytes: u64,
    /// The leader epochs of the records below the log start.
    pub epochs: Vec<EpochEntry>,
}

impl Drop for PinnedSegments {
    fn drop(&mut self) {
        for item in self.items.drain(..) {
            self.live.first().home.dir.trash_put(item);
        }
    }
}

impl PinnedSegments {
    /// Finds what can be restored from `offset` on.
    ///
    /// # Errors
    /// A segment cannot be read, or was removed meanwhile.
    pub fn restorable(&self, offset: i64) -> Result<Restorable, Error> {
        let chain = self.chain(offset);
        let bytes = chain.iter().map(|it| u64::from(it.0.size)).sum();
        let mut segments: Vec<_> = chain.into_iter().rev().map(|it| it.1).collect();
        segments.extend_from_slice(up_to(&self.live, self.log_start_offset));
        let missing = missing::find(&segments, offset, self.is_compacted, &[])?;
        let start_offset = missing.and_then(|it| Some(it.0.last()?.offsets.end)).unwrap_or(offset);
        let mut epochs = LeaderEpochs::default();
        for (nth, segment) in segments.iter().enumerate() {
            let end = segments.get(nth + 1).map_or(i64::MAX, |it| it.base_offset);
            find_epochs(segment, start_offset, end.min(self.log_start_offset), &mut epochs)?;
        }
        Ok(Restorable { start_offset, bytes, epochs: epochs.entries().to_vec() })
    }

    /// The readable trashed segments that precede the log without a gap, the newest first.
    fn chain(&self, offset: i64) -> Vec<(TrashedSegment, Arc<Segment>)> {
        let mut by_end = BTreeMap::<i64, TrashedSegment>::new();
        let trashed = self.items.iter().filter_map(|it| TrashedSegment::at(&it.path));
        by_end.extend(trashed.map(|it| (it.end_offset, it)));
        let (mut chain, mut end) = (Vec::new(), self.live.first().base_offset);
        while let Some(trashed) = by_end.remove(&end).filter(|_| end > offset) {
            let segment = trashed.open(&self.live.first().home);
            // An earlier replica in this log directory had another data key.
            let Some(segment) = segment.filter(|it| epoch_at(it, it.base_offset).is_ok()) else {
                break;
            };
            end = trashed.base_offset;
            chain.push((trashed, segment));
        }
        chain
    }
}

/// The segments up to the first one that begins at `offset` or above.
fn up_to(segments: &Segments, offset: i64) -> &[Arc<Segment>] {
    let all = segments.all();
    &all[..all.len().min(all.partition_point(|it| it.base_offset < offset) + 1)]
}

/// The leader epoch of the first batch that ends at `offset` or above.
fn epoch_at(segment: &Arc<Segment>, offset: i64) -> Result<Option<i32>, Error> {
    let size = segment.size();
    let found = if size == 0 { None } else { segment.locate(offset, size)? };
    let Some(batch) = found else { return Ok(None) };
    let mut scanner = Scanner::new(segment.log(), batch.position, size, LOOKUP_CHUNK);
    Ok(scanner.next_header()?.map(|it| it.1.partition_leader_epoch()))
}

/// Epochs ascend, so a binary search finds each without reading the segment.
fn find_epochs(
    segment: &Arc<Segment>,
    start: i64,
    end: i64,
    epochs: &mut LeaderEpochs,
) -> Result<(), Error> {
    let mut low = start.max(segment.base_offset);
    while low < end {
        let Some(epoch) = epoch_at(segment, low)? else { break };
        epochs.assign(epoch, low);
        let mut high = end;
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            if epoch_at(segment, middle)? == Some(epoch) { low = middle } else { high = middle }
        }
        low = high;
    }
    Ok(())
}

impl Log {
    /// Takes the log's segments out of the trash until the result is dropped.
    pub fn pin_trash(&self) -> PinnedSegments {
        PinnedSegments {
            items: self.dir().trash_take_all(&|item| self.trashed(item).is_some()),
            live: self.shared.segments.load_full(),
            log_start_offset: self.log_start_offset(),
            is_compacted: self.settings.compact || self.cleaned_up_to().is_some(),
        }
    }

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
        // This ends a running cleaning.
        home.written().truncations += 1;
        let mut pinned = self.pin_trash();
        if let Err(error) = self.link_from(&mut pinned, offset) {
            tracing::warn!(log = %self.path().display(), "cannot restore a segment: {error}");
        }
        self.find_missing_below(old, offset, pinned.is_compacted)?;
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

    /// Adds the trashed segments from `offset` on, below the log start.
    fn link_from(&mut self, pinned: &mut PinnedSegments, offset: i64) -> Result<(), Error> {
        // After a crash, the log must not start at its first segment, which may begin below `offset`.
        self.first_on_disk = 0;
        self.dir().keep_log_starts(&[(self.topic_partition.clone(), self.log_start_offset())])?;
        let mut all = Vec::new();
        let linked = pinned.chain(offset).iter().try_for_each(|(trashed, segment)| {
            self.link_segment(trashed, segment).map(|it| all.push(it))
        });
        all.reverse();
        all.extend_from_slice(pinned.live.all());
        self.shared.segments.store(Arc::new(Segments::new(all)));
        let first = self.first_segment_base_offset();
        let is_live =
            |item: &mut TrashItem| self.trashed(item).is_some_and(|it| it.end_offset > first);
        self.dir().discard(pinned.items.extract_if(.., is_live).map(|it| it.path).collect());
        linked
    }

    /// The syncs keep a power loss from leaving a gap, or records without their transaction index.
    fn link_segment(
        &self,
        trashed: &TrashedSegment,
        from: &Segment,
    ) -> Result<Arc<Segment>, Error> {
        let (home, path, files) = (self.home(), self.path(), self.dir().files());
        let link = |file: SegmentFile| {
            let name = file.name(trashed.base_offset);
            // A later rename onto another link of the same file would do nothing.
            listing::remove(home, &format!("{name}{}", SegmentFileStage::Deleted.suffix()))?;
            listing::remove(home, &name)?;
            home.written_to(&path, files.hard_link(from.path(file), path.join(name)))
        };
        trashed.files().into_iter().filter(|it| *it != SegmentFile::Log).try_for_each(link)?;
        home.checked(&path, files.sync_dir(&path))?;
        link(SegmentFile::Log)?;
        home.checked(&path, files.sync_dir(&path))?;
        Ok(trashed.segment_in(Arc::clone(home)))
    }

    fn find_missing_below(
        &mut self,
        old: i64,
        offset: i64,
        is_compacted: bool,
    ) -> Result<(), Error> {
        let segments = self.shared.segments.load_full();
        let (checked, first) = (up_to(&segments, old), segments.first().base_offset);
        let local_start = if self.settings.tiered { offset.max(first) } else { offset };
        let found = missing::find(checked, local_start, is_compacted, &[])?;
        let mut ranges = found.map(|it| it.0).unwrap_or_default();
        for known in self.missing.take().into_iter().flat_map(|it| it.0) {
            let end = known.offsets.end;
            if end > first && ranges.iter().all(|it| it.offsets.end != end) {
                let place = ranges.partition_point(|it| it.offsets.end < end);
                ranges.insert(place, known);
            }
        }
        self.missing = (!ranges.is_empty()).then(|| Box::new(Missing(ranges)));
        Ok(())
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
