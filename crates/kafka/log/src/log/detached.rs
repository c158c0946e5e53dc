//! What a tiered log keeps of its records when it starts over at a higher offset.
//!
//! The replica may have the last copy of removed records that were never uploaded. They no longer
//! continue its log, so they are *detached*: they stay in the trash, but no restore links them. They
//! return only through the remote store, into which the replica uploads them.
//!
//! A crash before the log has started over leaves some segments detached early, which loses nothing.

use std::path::PathBuf;

use replica::{EpochEntry, LeaderEpochs, ProducerStates};

use crate::log::tiered::timestamp_ms;
use crate::log::trash_chain::{Link, PinnedSegments, find_epochs};
use crate::log::trashed_segment::TrashedSegment;
use crate::log::{Log, producer_snapshot, replay};
use crate::segment::txn_index;
use crate::{Error, LogDir, SegmentExport, TrashItem};

/// A detached segment that is ready to be uploaded. It stays readable if it leaves the trash.
#[derive(Debug)]
pub struct DetachedSegment {
    pub export: SegmentExport,
    /// The leader epochs of its records.
    pub epochs: Vec<EpochEntry>,
    pub name: DetachedName,
}

/// Identifies a detached segment in the trash.
#[derive(Debug)]
pub struct DetachedName {
    dir: LogDir,
    path: PathBuf,
}

impl DetachedName {
    /// Removes the segment from the trash. Blocks on disk I/O.
    pub fn erase(&self) {
        self.dir.trash_erase(|item| item.path == self.path);
    }
}

impl Log {
    /// Detaches the trashed segments, and the log's own that have `offsets`. The log is cut after
    /// those, so it must start over next. Blocks on disk I/O.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn detach(&mut self, offsets: std::ops::Range<i64>, now_ms: i64) -> Result<(), Error> {
        let own = self.trash_own(offsets, now_ms);
        let dir = self.dir().clone();
        for item in self.take_trash() {
            let Some(trashed) = TrashedSegment::at(&item.path) else { continue };
            let detached = trashed.detached().item(&dir);
            match dir.files().rename(&item.path, &detached.path) {
                Ok(()) => dir.trash_put(detached),
                Err(_) => dir.discard_items(vec![item]),
            }
        }
        // Under their old names, the segments could be taken to continue the new log.
        self.home().checked(dir.path(), dir.files().sync_dir(dir.path()))?;
        own
    }

    fn trash_own(&mut self, offsets: std::ops::Range<i64>, now_ms: i64) -> Result<(), Error> {
        if offsets.end <= self.first_segment_base_offset().max(offsets.start) {
            return Ok(());
        }
        // A cut inside a batch would remove all of that batch. Batches are replicated whole, so the rest
        // of it is as confirmed as its first record. No later batch may stay in the segment.
        let end = self.end_of_batches_below(offsets.end)?.max(offsets.end);
        self.truncate_to(end, now_ms)?;
        self.roll(now_ms)?;
        self.trash_job(offsets.start, end, now_ms).run()
    }

    pub fn has_detached(&self) -> bool {
        let partition = self.topic_partition.partition;
        self.topic_id.is_some_and(|id| self.dir().trash_has_detached(id, partition))
    }

    /// Takes the detached segments out of the trash until the result is dropped.
    pub fn pin_detached(&self) -> PinnedSegments {
        let partition = self.topic_partition.partition;
        let items = self.topic_id.map(|id| self.dir().trash_take_detached(id, partition));
        self.pin(items.unwrap_or_default())
    }
}

impl PinnedSegments {
    /// Opens the newest segment that `is_wanted` by its leader epochs and end offset, from the batch
    /// that has `offset` on. Erases the newer ones, except those whose read may succeed later.
    pub fn newest_wanted(
        mut self,
        offset: i64,
        is_wanted: &dyn Fn(&[EpochEntry], i64) -> bool,
    ) -> Option<DetachedSegment> {
        let dir = self.live.first().home.dir.clone();
        let mut unwanted = Vec::new();
        let mut found = None;
        for index in (0..self.items.len()).rev() {
            let item = &self.items[index];
            let exported = self.export(item, offset, is_wanted);
            if let Err(error) = &exported {
                tracing::warn!("cannot read {}: {error}", item.path.display());
            }
            match exported {
                Ok(Some(segment)) => {
                    found = Some(segment);
                    break;
                }
                Ok(None) | Err(Error::Corrupt { .. } | Error::NoKey { wanted: None, .. }) => {
                    unwanted.push(self.items.remove(index));
                }
                // It may be the last copy.
                Err(_) => {}
            }
        }
        dir.discard_items(unwanted);
        found
    }

    fn export(
        &self,
        item: &TrashItem,
        offset: i64,
        is_wanted: &dyn Fn(&[EpochEntry], i64) -> bool,
    ) -> Result<Option<DetachedSegment>, Error> {
        let Some(trashed) = TrashedSegment::at(&item.path) else { return Ok(None) };
        let Some(Link { segment, end_offset, .. }) = self.open(trashed)? else { return Ok(None) };
        let (home, base_offset) = (&segment.home, segment.base_offset);
        let offset = offset.max(base_offset);
        let size = segment.size();
        if size == 0 || offset >= end_offset {
            return Ok(None);
        }
        let Some(first) = segment.locate(offset, size)? else { return Ok(None) };
        let start_offset = first.base_offset.min(offset);
        let mut epochs = LeaderEpochs::default();
        find_epochs(&segment, start_offset, end_offset, &mut epochs)?;
        if epochs.entries().is_empty() || !is_wanted(epochs.entries(), end_offset) {
            return Ok(None);
        }
        let producers = if let Some(snapshot) = producer_snapshot::read(home, end_offset)? {
            snapshot
        } else {
            let before = producer_snapshot::read(home, base_offset)?.unwrap_or_default();
            let mut producers = ProducerStates::from_snapshot(before, base_offset);
            replay::segment(&mut producers, &segment)?;
            producers.snapshot().collect()
        };
        let mut aborted = txn_index::read(&segment)?;
        aborted.retain(|entry| entry.last_offset >= start_offset);
        let position = first.position;
        let export = SegmentExport {
            start_offset,
            next_offset: end_offset,
            batches: segment.log().shared()?.range(position.into(), (size - position).into()),
            max_timestamp_ms: timestamp_ms(&segment)?,
            arrived_ms: segment.arrived_ms()?,
            aborted,
            producers,
        };
        let name = DetachedName { dir: home.dir.clone(), path: item.path.clone() };
        Ok(Some(DetachedSegment { export, epochs: epochs.entries().to_vec(), name }))
    }
}
