//! Log recovery restores a log's state from its files: quickly after a clean shutdown, and
//! otherwise by scanning everything that was not flushed (kafka-storage §4).

use std::sync::Arc;

use records::BatchView;
use replica::{LeaderEpochs, ProducerStates};

use crate::dir::home::Home;
use crate::log::jumps::is_jump;
use crate::log::known::Known;
use crate::log::listing::{self, Listing};
use crate::log::producer_snapshot;
use crate::log::recovery_pass::{Pass, forget_transactions, open_transactions};
use crate::log::replay;
use crate::log::resume::{end_offset, find_resume};
use crate::segment::Segment;
use crate::segment::active::Active;
use crate::segment::largest::Largest;
use crate::segment::list::Segments;
use crate::{Error, SegmentFile};

/// The active segment's bookkeeping and the log end offset.
pub(crate) type End = (Active, i64);

/// State that is being recovered.
pub(crate) struct Recovery<'a> {
    home: &'a Arc<Home>,
    known: &'a Known,
    epochs: LeaderEpochs,
    epochs_changed: bool,
    /// The start of the offset jump that the next batch follows. Its epoch begins there.
    jump_start: Option<i64>,
    /// The files as the process has left them.
    listing: &'a Listing,
    snapshots: Vec<i64>,
    pending_snapshots: Vec<(i64, Vec<u8>)>,
    /// The producer state at the scan position, once recovery scans batches.
    pub(super) producers: Option<ProducerStates>,
    /// Segments whose indexes were rebuilt and are not in their files yet.
    rolled: Vec<Arc<Segment>>,
    /// Whether records were removed.
    pub(crate) has_cut: bool,
    /// Whether the log goes on behind a corrupt batch or a gap.
    pub(crate) keeps_damage: bool,
}

/// State that was recovered.
pub(crate) struct Recovered {
    pub(crate) epochs: LeaderEpochs,
    pub(crate) epochs_changed: bool,
    pub(crate) producers: ProducerStates,
    pub(crate) snapshots: Vec<i64>,
    pub(crate) pending_snapshots: Vec<(i64, Vec<u8>)>,
    pub(crate) rolled: Vec<Arc<Segment>>,
}

impl<'a> Recovery<'a> {
    pub(crate) fn new(
        home: &'a Arc<Home>,
        known: &'a Known,
        epochs: LeaderEpochs,
        listing: &'a Listing,
    ) -> Self {
        Self {
            home,
            known,
            epochs,
            epochs_changed: false,
            jump_start: None,
            listing,
            snapshots: listing.snapshots.clone(),
            pending_snapshots: Vec::new(),
            producers: None,
            rolled: Vec::new(),
            has_cut: false,
            keeps_damage: false,
        }
    }

    /// Opens the last segment after a clean shutdown: finds the log end after its last index entry.
    ///
    /// Recovery after the next crash begins at the checkpointed recovery point. So only what lies
    /// below that is trusted now: a log that ends anywhere else is scanned, as it would be then.
    pub(crate) fn reopen(
        &mut self,
        segments: &mut Vec<Arc<Segment>>,
        last: &Arc<Segment>,
    ) -> Result<Option<End>, Error> {
        match end_offset(last, None) {
            Ok(end_offset) if end_offset == self.known.recovery_point || !self.known.is_replica => {
                let jitter = self.known.new_active(last.base_offset).jitter_ms;
                last.publish(end_offset, last.size());
                Ok(Some((Active::unread(self.known.now_ms, jitter), end_offset)))
            }
            Ok(_) => self.recover(segments),
            Err(error @ Error::Corrupt { .. }) => {
                tracing::error!("{error}; recovering the segment despite a clean shutdown");
                self.recover(segments)
            }
            Err(error) => Err(error),
        }
    }

    /// Whether batches were scanned, so that indexes and snapshots have to be flushed.
    pub(crate) fn has_scanned(&self) -> bool {
        self.producers.is_some()
    }

    /// Scans everything above the recovery point, and cuts off a torn end.
    pub(crate) fn recover(
        &mut self,
        segments: &mut Vec<Arc<Segment>>,
    ) -> Result<Option<End>, Error> {
        let recovery_point = self.known.recovery_point;
        let after = segments.partition_point(|segment| segment.base_offset <= recovery_point);
        let first = after.saturating_sub(1);
        if let Some(before) = first.checked_sub(1).map(|index| &segments[index])
            && segments[first].base_offset == recovery_point
        {
            self.complete_time_index(before)?;
        }
        self.recover_from(segments, first, recovery_point)
    }

    /// A segment that was flushed before it was closed may lack the entry that closing adds.
    fn complete_time_index(&mut self, segment: &Arc<Segment>) -> Result<(), Error> {
        let mut active = self.known.new_active(segment.base_offset);
        let added = Largest::of_open(segment).and_then(|largest| {
            active.largest = Some(largest);
            segment.set_largest_timestamp(largest.timestamp);
            active.index_time(segment)
        });
        match added {
            Err(error @ Error::Corrupt { .. }) => {
                tracing::error!("{error}");
                segment.distrust();
                Ok(())
            }
            added => {
                if added? {
                    self.rolled.push(segment.clone());
                }
                Ok(())
            }
        }
    }

    fn recover_from(
        &mut self,
        segments: &mut Vec<Arc<Segment>>,
        first: usize,
        recovery_point: i64,
    ) -> Result<Option<End>, Error> {
        let mut end = None;
        let mut index = first;
        while let Some(segment) = segments.get(index).cloned() {
            let next = segments.get(index + 1).map(|next| next.base_offset);
            let before = Segments::of(&segments[..index]);
            let (recovered, active, end_offset, whole) =
                self.recover_segment(&segment, before.as_ref(), next, recovery_point)?;
            segments[index] = recovered.clone();
            let is_short =
                next.is_some_and(|next| self.has_lost_tail(&recovered, end_offset, next));
            let gap = is_short && self.known.ends_at_gap(end_offset);
            end = Some((active, end_offset));
            if !whole || gap {
                self.has_cut = true;
                self.report_truncation(&recovered, end_offset);
                for segment in segments.drain(index + 1..) {
                    self.remove(&segment)?;
                }
                // The truncated data must not reappear behind later appends after a power loss.
                recovered.log().sync()?;
                let path = self.home.path();
                self.home.checked(&path, self.home.dir.files().sync_dir(&path))?;
            } else if next.is_some() {
                self.close_segment(&recovered, active, end_offset)?;
                if is_short {
                    self.pass_gap();
                }
            }
            index += 1;
        }
        // Only a closed segment can be repaired or replaced.
        if let Some((last, (active, end_offset))) = segments.last().cloned().zip(end)
            && !last.rot.is_empty()
        {
            self.close_segment(&last, active, end_offset)?;
            segments.push(Arc::new(Segment::new(self.home.clone(), end_offset)));
            end = Some((self.known.new_active(end_offset), end_offset));
        }
        Ok(end)
    }

    /// Goes on behind offsets that are missing.
    fn pass_gap(&mut self) {
        self.keeps_damage = true;
        if let Some(producers) = self.producers.as_mut().filter(|_| self.known.is_replicated) {
            let open = open_transactions(producers);
            forget_transactions(producers, &open);
        }
    }

    fn report_truncation(&self, segment: &Arc<Segment>, end_offset: i64) {
        let path = segment.log().path();
        let log = path.display();
        if self.known.may_be_torn_at(end_offset) {
            tracing::info!(%log, "truncating the log's torn end at offset {end_offset}");
        } else {
            tracing::warn!(%log, "truncating the log to offset {end_offset} and removing all later segments");
        }
    }

    /// Adds the leader epoch of the next batch, if it is a new one.
    pub(super) fn note_epoch(&mut self, batch: &BatchView<'_>) {
        let epoch = batch.partition_leader_epoch();
        let epoch_start = self.jump_start.take().unwrap_or_else(|| batch.base_offset());
        if self.epochs.latest().is_none_or(|latest| epoch > latest.epoch) {
            self.epochs_changed |= self.epochs.assign(epoch, epoch_start);
        }
    }

    /// Whether records are lost between a segment whose batches end at `end_offset`, and the next one.
    fn has_lost_tail(&self, segment: &Segment, end_offset: i64, next: i64) -> bool {
        if end_offset >= next || is_jump(segment, next) {
            return false;
        }
        if !self.known.is_or_was_compacted() {
            return true;
        }
        // Compaction leaves segments that end early too. But a segment without a snapshot at its end
        // was never flushed, and so not compacted. A wrong guess costs a replicated log only a fetch.
        let is_unflushed = Some(segment.base_offset) >= self.known.cleaned_up_to
            && self.listing.snapshots.binary_search(&next).is_err();
        let has_orphan = self.listing.orphans.iter().any(|base| (end_offset..next).contains(base));
        self.known.is_replicated && (is_unflushed || has_orphan)
    }

    /// Closes a segment as a roll does.
    fn close_segment(
        &mut self,
        segment: &Arc<Segment>,
        mut active: Active,
        end_offset: i64,
    ) -> Result<(), Error> {
        active.index_time(segment)?;
        self.rolled.push(segment.clone());
        if let Some(producers) = &self.producers
            && self.snapshots.last().is_none_or(|last| *last < end_offset)
        {
            let bytes = producer_snapshot::encode(producers.snapshot());
            self.pending_snapshots.push((end_offset, bytes));
            self.snapshots.push(end_offset);
        }
        Ok(())
    }

    /// Scans a segment from about `recovery_point`, rebuilding its indexes from there. Returns the
    /// recovered segment, its writer state, its end offset, and whether the log goes on to its end.
    fn recover_segment(
        &mut self,
        segment: &Arc<Segment>,
        before: Option<&Segments>,
        next_segment: Option<i64>,
        recovery_point: i64,
    ) -> Result<(Arc<Segment>, Active, i64, bool), Error> {
        segment.unshare_indexes()?;
        let resume = if recovery_point > segment.base_offset {
            find_resume(segment, recovery_point)?
        } else {
            None
        };
        let start = match &resume {
            None => segment.base_offset,
            Some(resume) => match segment.batch_at(resume.position, segment.size())? {
                Some(batch) => batch.base_offset,
                None => segment.base_offset,
            },
        };
        self.load_state(segment, before, start)?;
        let previous = before.map(Segments::active).filter(|_| start == segment.base_offset);
        self.jump_start = previous.filter(|it| is_jump(it, start)).map(|it| it.base_offset);
        let epoch = self.epochs.latest().map_or(-1, |latest| latest.epoch);
        let mut pass = Pass::begin(segment, self.known, next_segment, resume, start, epoch)?;
        let whole = pass.run(self)?;
        let (recovered, active, end_offset) = pass.finish(whole)?;
        Ok((recovered, active, end_offset, whole))
    }

    /// Loads the leader epochs and producer state up to `start`, on the first call only.
    fn load_state(
        &mut self,
        segment: &Arc<Segment>,
        before: Option<&Segments>,
        start: i64,
    ) -> Result<(), Error> {
        if self.producers.is_some() {
            return Ok(());
        }
        // Later epochs are rebuilt from the batches, since the checkpoint may be stale.
        self.epochs_changed |= self.epochs.truncate_from_end(start);
        let survivors = producer_snapshot::Survivors::above(self.home, &self.snapshots, start);
        // A snapshot above was taken of records that were not flushed.
        let kept = self.snapshots.partition_point(|offset| *offset <= start);
        for offset in self.snapshots.split_off(kept) {
            producer_snapshot::remove(self.home, offset)?;
        }
        // A transaction may begin below the log start, which a restore can lower.
        let from = before.map_or(segment, Segments::first).base_offset;
        let mut producers = producer_snapshot::load_newest(self.home, &mut self.snapshots, from)?;
        self.expire(&mut producers);
        let log = match before {
            Some(before) => before.with(segment.clone()),
            None => Segments::new(vec![segment.clone()]),
        };
        survivors.replay(self.home, &mut self.snapshots, &mut producers, &log, from..start)?;
        self.producers = Some(producers);
        Ok(())
    }

    fn expire(&self, producers: &mut ProducerStates) {
        let expiration_ms = self.known.settings.producer_id_expiration_ms;
        producers.remove_expired(self.known.now_ms, expiration_ms);
    }

    /// Removes all segments.
    pub(crate) fn clear(&mut self, segments: &mut Vec<Arc<Segment>>) -> Result<(), Error> {
        for segment in segments.drain(..) {
            self.remove(&segment)?;
        }
        for offset in std::mem::take(&mut self.snapshots) {
            producer_snapshot::remove(self.home, offset)?;
        }
        self.pending_snapshots.clear();
        self.producers = Some(ProducerStates::new(self.known.log_start_offset));
        self.epochs_changed |= !self.epochs.entries().is_empty();
        self.epochs.clear();
        self.has_cut = true;
        Ok(())
    }

    fn remove(&self, segment: &Arc<Segment>) -> Result<(), Error> {
        segment.discard();
        for file in SegmentFile::OF_SEGMENT {
            listing::remove(self.home, &file.name(segment.base_offset))?;
        }
        Ok(())
    }

    /// Epochs and producers of the log as it is now.
    pub(crate) fn finish(
        mut self,
        segments: &[Arc<Segment>],
        log_start_offset: i64,
        end_offset: i64,
    ) -> Result<Recovered, Error> {
        self.epochs_changed |= self.epochs.truncate_from_end(end_offset);
        self.epochs_changed |= self.epochs.truncate_from_start(log_start_offset);
        self.remove_stray_snapshots(segments, end_offset)?;
        let producers = match self.producers.take() {
            Some(producers) => producers,
            // After a clean shutdown, no snapshot means no producers.
            None if self.snapshots.is_empty() => ProducerStates::new(end_offset),
            None => {
                let segments = Segments::new(segments.to_vec());
                let from = segments.first().base_offset;
                let mut producers =
                    producer_snapshot::load_newest(self.home, &mut self.snapshots, from)?;
                self.expire(&mut producers);
                replay::producers(&mut producers, &segments, from, end_offset)?;
                producers
            }
        };
        Ok(Recovered {
            epochs: self.epochs,
            epochs_changed: self.epochs_changed,
            producers,
            snapshots: self.snapshots,
            pending_snapshots: self.pending_snapshots,
            rolled: self.rolled,
        })
    }

    /// Removes snapshots that belong to no segment, except the newest, and those above the end.
    fn remove_stray_snapshots(
        &mut self,
        segments: &[Arc<Segment>],
        end_offset: i64,
    ) -> Result<(), Error> {
        let is_base =
            |offset: i64| segments.binary_search_by_key(&offset, |s| s.base_offset).is_ok();
        let newest = self.snapshots.iter().copied().rfind(|offset| *offset <= end_offset);
        let pending: Vec<i64> = self.pending_snapshots.iter().map(|(offset, _)| *offset).collect();
        let stray = |offset: &mut i64| {
            let stays = is_base(*offset) || Some(*offset) == newest || pending.contains(offset);
            *offset > end_offset || !stays
        };
        let strays: Vec<i64> = self.snapshots.extract_if(.., stray).collect();
        strays.into_iter().try_for_each(|offset| producer_snapshot::remove(self.home, offset))
    }
}

/// Truncates an index file to its valid length.
pub(crate) fn cut_file(segment: &Arc<Segment>, file: SegmentFile, len: u64) -> Result<(), Error> {
    let io = segment.io(file);
    let path = io.path();
    match segment.home.dir.files().metadata(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Ok(metadata) if metadata.len <= len => Ok(()),
        Ok(_) => io.set_len(len),
        Err(error) => segment.home.checked(&path, Err(error)),
    }
}
