//! The local tier of a log whose older records are only in remote storage (KIP-405).
//!
//! ```text
//!   log start          local log start                       log end
//!   | remote only      [ segment ][ segment ][ active segment ]
//! ```
//!
//! Leader epochs and producers cover the whole log. **Invariant:** they are on the disk for all
//! offsets below the first segment, because recovery cannot rebuild them from batches there.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use replica::{
    AbortedTransaction, EpochEntry, LeaderEpochs, ProducerSnapshotEntry, ProducerStates,
};

use crate::format::checkpoint::{LEADER_EPOCH_CHECKPOINT, encode_leader_epochs};
use crate::log::read::LogReader;
use crate::log::{Log, producer_snapshot};
use crate::segment::active::Active;
use crate::segment::list::Segments;
use crate::segment::{Segment, txn_index};
use crate::{Error, SegmentFile};

/// What retention needs to know of a local segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalSegment {
    /// The base offset of the next segment, or the log end.
    pub end_offset: i64,
    pub size: u32,
    /// The segment's largest timestamp, or its modification time if it has none.
    pub timestamp_ms: i64,
    /// Like `timestamp_ms`, but the modification time if the timestamp is in the future.
    pub local_timestamp_ms: i64,
    /// When its last record arrived.
    pub arrived_ms: i64,
}

/// The state of a log at an offset, from which a replica continues without the records below it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TieredState {
    pub log_start_offset: i64,
    /// The offset of the next record.
    pub offset: i64,
    pub epochs: Vec<EpochEntry>,
    pub producers: Vec<ProducerSnapshotEntry>,
}

impl LogReader {
    /// The first offset that may be read from the local segments.
    pub fn local_log_start_offset(&self) -> i64 {
        if self.is_tiered.load(Ordering::Acquire) {
            self.segments.load().first().base_offset.max(self.log_start_offset())
        } else {
            self.log_start_offset()
        }
    }

    pub(super) fn check_local(&self, segments: &Segments, offset: i64) -> Result<(), Error> {
        if offset < segments.first().base_offset && self.is_tiered.load(Ordering::Acquire) {
            Err(Error::MovedToTieredStorage { offset })
        } else {
            Ok(())
        }
    }

    /// All segments, the active one last. Reads a timestamp from the disk the first time.
    pub fn local_segments(&self, now_ms: i64) -> Result<Vec<LocalSegment>, Error> {
        let log_end_offset = self.log_end_offset();
        self.with_segments(|segments| {
            let all = segments.all();
            let ends = all[1..].iter().map(|next| next.base_offset).chain([log_end_offset]);
            let described = all.iter().zip(ends).map(|(segment, end_offset)| {
                // A segment that has only skipped offsets must not hold back the later ones.
                let is_skipped = segment.size() == 0 && segment.base_offset < end_offset;
                let timestamp_ms = if is_skipped { 0 } else { timestamp_ms(segment)? };
                let is_empty = segment.size() == 0;
                let arrived_ms = if is_empty { timestamp_ms } else { segment.arrived_ms()? };
                let local_timestamp_ms =
                    if timestamp_ms > now_ms { arrived_ms } else { timestamp_ms };
                Ok(LocalSegment {
                    end_offset,
                    size: segment.size(),
                    timestamp_ms,
                    local_timestamp_ms,
                    arrived_ms,
                })
            });
            described.collect()
        })
    }

    /// The number and the bytes of the closed segments that end above `offset`.
    pub fn closed_above(&self, offset: i64) -> (usize, u64) {
        let segments = self.segments.load();
        let closed =
            segments.starting_at(offset).split_last().map_or(&[][..], |(_, closed)| closed);
        (closed.len(), closed.iter().map(|segment| u64::from(segment.size())).sum())
    }

    /// When the segment that has `offset` was last written.
    pub fn modified_ms_at(&self, offset: i64) -> Result<i64, Error> {
        self.with_segments(|segments| segments.starting_at(offset)[0].modified_ms())
    }

    /// The aborted transactions that began below `began_below` and ended at or above `ended_from`.
    ///
    /// # Errors
    /// [`Error::MovedToTieredStorage`] if `ended_from` is not local any more.
    pub fn aborted_since(
        &self,
        ended_from: i64,
        began_below: i64,
    ) -> Result<Vec<AbortedTransaction>, Error> {
        self.with_segments(|segments| {
            self.check_local(segments, ended_from)?;
            txn_index::aborted_in(segments.starting_at(ended_from), ended_from..began_below)
        })
    }

    /// Must precede each [`Log::delete_local_segment`], without the partition's lock. It makes the
    /// second segment's name and all earlier deletions durable: after a power loss, the log neither
    /// lacks all segments nor has a gap between two.
    pub fn prepare_local_deletion(&self) -> Result<(), Error> {
        self.with_segments(|segments| segments.all().get(1).map_or(Ok(()), Segment::create_files))?;
        let path = self.home.path();
        self.home.checked(&path, self.home.dir.files().sync_dir(&path))
    }
}

pub(super) fn timestamp_ms(segment: &Arc<Segment>) -> Result<i64, Error> {
    if segment.size() == 0 {
        return Ok(i64::MAX);
    }
    match segment.largest_timestamp() {
        Ok(..0) | Err(Error::Corrupt { .. }) => segment.modified_ms(),
        largest => largest,
    }
}

impl Log {
    /// The first offset that may be read from the local segments.
    pub fn local_log_start_offset(&self) -> i64 {
        self.shared.local_log_start_offset()
    }

    /// The base offset of the second segment, if there is one.
    pub fn first_segment_end_offset(&self) -> Option<i64> {
        self.shared.segments.load().all().get(1).map(|next| next.base_offset)
    }

    /// Deletes the first segment, which is in remote storage and ends at `end_offset`. The log start
    /// stays. Returns `false` if the log has changed, or has to be flushed first.
    pub fn delete_local_segment(&mut self, end_offset: i64, now_ms: i64) -> Result<bool, Error> {
        self.home().check_open()?;
        let segments = self.shared.segments.load_full();
        let snapshot = self.home().segment_file(SegmentFile::ProducerSnapshot, end_offset);
        // A flush that a truncation or a restore has overtaken drops its snapshots for good.
        let may_be_written = self.snapshots.pending_at(end_offset).is_some() || self.is_flushing();
        let awaits_snapshot = may_be_written
            && self.snapshots.offsets().contains(&end_offset)
            && !self.home().checked(&snapshot, self.dir().files().exists(&snapshot))?;
        let is_flushed = end_offset <= self.recovery_point && !awaits_snapshot;
        let is_first = self.first_segment_end_offset() == Some(end_offset);
        if !self.settings.tiered || !is_first || !is_flushed {
            return Ok(false);
        }
        self.directory_changed = true;
        self.layout.remove_first(1);
        self.discard(segments.first(), now_ms)?;
        self.rolled.retain(|segment| !segment.is_discarded());
        producer_snapshot::remove_old(self);
        Ok(true)
    }

    /// Replaces the leader epochs by a history that reaches further back.
    pub fn restore_leader_epochs(&mut self, epochs: Vec<EpochEntry>) {
        self.epochs = LeaderEpochs::from_entries(epochs);
        self.epochs_changed = true;
    }

    /// Removes everything and continues at an offset with the state that the log had there. A crash
    /// leaves either that or an empty log at the log start. Blocks on disk I/O.
    pub fn start_from_tiered(&mut self, state: &TieredState, now_ms: i64) -> Result<(), Error> {
        let offset = state.offset;
        let log_start_offset = state.log_start_offset.max(self.log_start_offset()).min(offset);
        self.truncate_fully_and_start_at(log_start_offset, now_ms)?;
        if log_start_offset == offset {
            return Ok(());
        }
        self.prepare_recovery_point(offset)?;
        let mut epochs = LeaderEpochs::from_entries(state.epochs.iter().copied());
        epochs.truncate_from_end(offset);
        epochs.truncate_from_start(log_start_offset);
        self.write_leader_epochs(&epochs)?;
        let snapshot = producer_snapshot::encode(state.producers.iter().copied());
        producer_snapshot::write(self.home(), offset, &snapshot)?;
        // The name of the new segment is the commit point, and must not appear beside the old one.
        let empty = self.shared.segments.load_full();
        let first = Arc::new(Segment::new(self.home().clone(), offset));
        self.discard(empty.first(), now_ms)?;
        self.sync_removal(empty.all())?;
        self.layout.start_over(Arc::clone(&first));
        self.active = Active::new(now_ms, self.jitter_ms(offset));
        self.set_log_end_offset(offset);
        (self.recovery_point, self.synced_offset) = (offset, offset);
        self.epochs = epochs;
        self.snapshots.offsets_mut().push(offset);
        self.producers = ProducerStates::from_snapshot(state.producers.iter().copied(), offset);
        first.create_files()?;
        let path = self.path();
        self.home().checked(&path, self.dir().files().sync_dir(&path))
    }

    /// Takes precedence over the flushes that are under way.
    pub(super) fn write_leader_epochs(&mut self, epochs: &LeaderEpochs) -> Result<(), Error> {
        self.epochs_number += 1;
        let entries = epochs.entries().iter().map(|entry| (entry.epoch, entry.start_offset));
        let (home, path) = (self.home(), self.path().join(LEADER_EPOCH_CHECKPOINT));
        let mut written = home.written();
        let bytes = encode_leader_epochs(entries);
        home.written_to(&path, home.dir.files().write_atomically(&path, &bytes))?;
        written.epochs = self.epochs_number;
        Ok(())
    }
}
