//! The machine's view of the metadata log: its start and end, the epochs of its records, and its
//! snapshots.
//!
//! ```text
//!   log_start_offset            high watermark        durable      log_end_offset
//!         |--- committed records ---|--- not committed ---|--- not on disk ---|
//!   each snapshot ends at or below the high watermark
//! ```

use std::collections::BTreeMap;

use sorting::CollectMap as _;

use crate::types::{BOOTSTRAP_SNAPSHOT, LeaderEpoch, Offset, OffsetAndEpoch, SnapshotId};

/// The result of comparing a follower's position with this log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    /// The logs are equal up to the position.
    Valid,
    /// The logs differ from this point on, or from an earlier one. The follower must truncate to
    /// it.
    Diverging(OffsetAndEpoch),
    /// The records that the follower needs are deleted. This snapshot contains them.
    Snapshot(SnapshotId),
}

/// Offsets, epochs and snapshots of the log. The driver executes the commands, so the real log
/// always matches this view.
#[derive(Clone, Debug, Default)]
pub struct LogView {
    start_offset: Offset,
    end_offset: Offset,
    durable_end_offset: Offset,
    epochs: Vec<EpochStart>,
    snapshots: BTreeMap<SnapshotId, u64>,
}

/// The start of an epoch in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochStart {
    pub epoch: LeaderEpoch,
    /// The offset of the epoch's first record.
    pub start_offset: Offset,
}

impl LogView {
    /// Creates the view of the log on disk, which is durable as a whole.
    ///
    /// `epochs` must ascend in both fields and be below `end_offset`. `snapshots` have their size
    /// in bytes.
    pub fn new(
        start_offset: Offset,
        end_offset: Offset,
        epochs: Vec<EpochStart>,
        snapshots: impl IntoIterator<Item = (SnapshotId, u64)>,
    ) -> Self {
        let snapshots = snapshots.into_iter().collect_map();
        Self { start_offset, end_offset, durable_end_offset: end_offset, epochs, snapshots }
    }

    /// Returns the first offset in the log.
    pub fn start_offset(&self) -> Offset {
        self.start_offset
    }

    /// Returns the offset of the next record.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Returns the end of the records that are on stable storage.
    pub fn durable_end_offset(&self) -> Offset {
        self.durable_end_offset
    }

    /// Returns the end of the log, with the epoch of its last record. In an empty log, this is the
    /// epoch of the snapshot that the log starts from.
    pub fn end(&self) -> OffsetAndEpoch {
        OffsetAndEpoch::new(self.end_offset, self.last_epoch())
    }

    /// Returns the epoch of the last record; in an empty log, that of the latest snapshot, or 0.
    pub fn last_epoch(&self) -> LeaderEpoch {
        let in_log = self.epochs.last().map(|e| e.epoch);
        in_log.or_else(|| self.latest_snapshot().map(|id| id.epoch)).unwrap_or(0)
    }

    pub fn latest_snapshot(&self) -> Option<SnapshotId> {
        self.snapshots.keys().next_back().copied()
    }

    pub fn earliest_snapshot(&self) -> Option<SnapshotId> {
        self.snapshots.keys().next().copied()
    }

    /// Returns all snapshots with their size in bytes, oldest first.
    pub fn snapshots(&self) -> impl Iterator<Item = (SnapshotId, u64)> + '_ {
        self.snapshots.iter().map(|(id, size)| (*id, *size))
    }

    /// Returns the size of a snapshot in bytes, if the snapshot exists.
    pub fn snapshot_size(&self, id: SnapshotId) -> Option<u64> {
        self.snapshots.get(&id).copied()
    }

    /// Returns the epoch of the record before `offset`, if it is known from the log or from a
    /// snapshot that ends there. It is a part of the name of a snapshot with all records below
    /// `offset`.
    pub fn epoch_before(&self, offset: Offset) -> Option<LeaderEpoch> {
        if offset > self.end_offset || offset < self.start_offset {
            return None;
        }
        let in_log = self.epochs.iter().rev().find(|e| e.start_offset < offset).map(|e| e.epoch);
        in_log.or_else(|| self.snapshots.keys().find(|id| id.offset == offset).map(|id| id.epoch))
    }

    /// Compares this log with a follower that fetches from `offset` and whose last record has
    /// `epoch` (KIP-595 log reconciliation, KIP-630 for snapshots).
    pub(crate) fn position(&self, offset: Offset, epoch: LeaderEpoch) -> Position {
        let latest = self.latest_snapshot().filter(|id| *id != BOOTSTRAP_SNAPSHOT);
        if offset == 0 && epoch == 0 && self.start_offset == 0 && latest.is_none() {
            return Position::Valid;
        }
        if let (Some(latest), Some(earliest)) = (latest, self.earliest_snapshot()) {
            // For an empty replica, a snapshot is faster than the log.
            let gone = offset == 0
                || offset < self.start_offset
                || epoch < earliest.epoch
                || (offset == self.start_offset
                    && self.start_offset == earliest.offset
                    && epoch != earliest.epoch);
            if gone {
                return Position::Snapshot(latest);
            }
        }
        let end = self.end_of_epoch(epoch);
        if end.epoch != epoch || end.offset < offset {
            Position::Diverging(end)
        } else {
            Position::Valid
        }
    }

    /// Returns the end of the largest epoch that is not above `epoch`.
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> OffsetAndEpoch {
        let next = self.epochs.partition_point(|e| e.epoch <= epoch);
        let end = self.epochs.get(next).map_or(self.end_offset, |e| e.start_offset);
        if next > 0 {
            return OffsetAndEpoch::new(end, self.epochs[next - 1].epoch);
        }
        // The log has no records of this epoch or an older one, but a snapshot may end with it.
        let at_start = self.snapshots.keys().rev().find(|id| id.offset == self.start_offset);
        let epoch = at_start.map_or(epoch, |id| id.epoch);
        OffsetAndEpoch::new(self.start_offset, epoch)
    }

    /// Returns where this replica must truncate after the leader has sent `divergence`: at that
    /// offset, or at the end of the same epoch in this log if that is lower.
    pub(crate) fn truncation_point(&self, divergence: OffsetAndEpoch) -> Offset {
        let own = self.end_of_epoch(divergence.epoch);
        if own.epoch == divergence.epoch { own.offset.min(divergence.offset) } else { own.offset }
    }

    pub(crate) fn append(&mut self, epoch: LeaderEpoch, next_offset: Offset) {
        if self.epochs.last().is_none_or(|last| last.epoch < epoch) {
            self.epochs.push(EpochStart { epoch, start_offset: self.end_offset });
        }
        self.end_offset = next_offset;
    }

    pub(crate) fn flushed(&mut self, end_offset: Offset) {
        self.durable_end_offset = self.durable_end_offset.max(end_offset.min(self.end_offset));
    }

    pub(crate) fn truncate(&mut self, end_offset: Offset) {
        self.epochs.retain(|e| e.start_offset < end_offset);
        self.end_offset = end_offset;
        self.durable_end_offset = self.durable_end_offset.min(end_offset);
    }

    pub(crate) fn add_snapshot(&mut self, id: SnapshotId, size: u64) {
        self.snapshots.insert(id, size);
    }

    /// Removes snapshots before `oldest_snapshot` and records below `start_offset` from the view.
    pub(crate) fn move_start(&mut self, start_offset: Offset, oldest_snapshot: SnapshotId) {
        self.snapshots = self.snapshots.split_off(&oldest_snapshot);
        self.start_offset = self.start_offset.max(start_offset);
        let covering = self.epochs.partition_point(|e| e.start_offset <= self.start_offset);
        if self.start_offset >= self.end_offset {
            self.epochs.clear();
        } else if covering > 0 {
            self.epochs.drain(..covering - 1);
            self.epochs[0].start_offset = self.epochs[0].start_offset.max(self.start_offset);
        }
    }

    /// Replaces the log by a snapshot: it is empty and starts at the end of the snapshot.
    pub(crate) fn install_snapshot(&mut self, id: SnapshotId, size: u64) {
        self.epochs.clear();
        self.snapshots.retain(|older, _| *older > id);
        self.snapshots.insert(id, size);
        self.start_offset = id.offset;
        self.end_offset = id.offset;
        self.durable_end_offset = id.offset;
    }
}
