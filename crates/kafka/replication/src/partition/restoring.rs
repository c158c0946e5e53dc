//! Brings removed records back from the trash.
//!
//! **Invariant:** a replica lowers its log start under the same lock as it enters the restore's leader
//! epoch, or a later one. So the epoch fences every request and response that has the old start.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use log::{Log, Restorable};
use metadata::RestoredStart;
use replica::{Assignment, EpochEntry, LeaderEpochs};

use super::{Circumstances, Partition, State};
use crate::flush::Wanted;
use crate::tiered::Tiering;

/// Whether [`Partition::restorable`] knows all records that can return from the remote store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteSync {
    Complete,
    /// The replica has started over, and is still uploading its detached segments.
    AwaitsUpload,
    Failed,
}

impl Partition {
    /// What this replica can restore from `offset` on, with the epochs of all committed records, and
    /// the leader epoch in which that holds. Blocks on disk I/O.
    ///
    /// # Errors
    /// A segment cannot be read, or was removed meanwhile.
    pub fn restorable(&self, offset: i64) -> Result<(Restorable, i32), log::Error> {
        let _pinning = self.context.trash.pinning.lock();
        let state = self.lock();
        let (pinned, mut own) = (state.log.pin_trash(), state.log.leader_epochs().clone());
        own.truncate_from_end(state.replica.high_watermark() + 1);
        let (leader_epoch, is_leader) = (state.replica.leader_epoch(), state.replica.is_leader());
        drop(state);
        let mut found = pinned.restorable(offset)?;
        let epochs = LeaderEpochs::from_entries(found.epochs.iter().chain(own.entries()).copied());
        found.epochs = epochs.entries().to_vec();
        let uploads = self.settings().tiered.is_some_and(|it| it.copies);
        match self.tiering() {
            Some(tiering) if is_leader || uploads => {
                tiering.extend_restorable(self, offset, &mut found);
            }
            // The leader of a tiered partition gets a follower's records only through the store.
            Some(_) => found.start_offset = i64::MAX,
            None => {}
        }
        Ok((found, leader_epoch))
    }

    /// The offset below which retention would have removed the records, had nobody deleted them.
    /// So their absence from the trash is no loss.
    pub fn expired_offset(&self) -> i64 {
        let remote = self.tiering().map_or(0, |tiering| tiering.expired_offset(self));
        remote.max(self.lock().expired_offset)
    }

    /// Starts to read the metadata of the remote segments, which a broker lacks after its start.
    pub fn sync_remote_segments(&self) -> impl Future<Output = RemoteSync> + Send + use<> {
        // Before the sync, which then sees every upload that has finished.
        let uploads = self.settings().tiered.is_some_and(|it| it.copies);
        let awaits_upload = uploads && self.lock().log.has_detached();
        let task = self.tiering().map(|tiering| tiering.start_sync(self));
        async move {
            let Some(task) = task else { return RemoteSync::Complete };
            match task.await {
                Ok(Some(true)) if awaits_upload => RemoteSync::AwaitsUpload,
                Ok(Some(true)) => RemoteSync::Complete,
                _ => RemoteSync::Failed,
            }
        }
    }

    fn tiering(&self) -> Option<&Arc<Tiering>> {
        self.context.tiering.get().filter(|_| self.is_tiered())
    }

    /// Whether a batch of an unknown producer may be the retry of a restored one, whose producer
    /// state is still being read from the store.
    pub(super) fn may_repeat_restored(&self) -> bool {
        self.tiering().is_some_and(|it| it.awaits_producers(self))
    }

    /// The leader epoch of the last restore, if this replica has entered it.
    pub(crate) fn restored_epoch(&self, state: &State) -> Option<i32> {
        let entries = self.context.trash.entries.load();
        let epoch = entries.get(self.topic_id(), self.index())?.restored.as_ref()?.leader_epoch;
        (epoch <= state.replica.leader_epoch()).then_some(epoch)
    }

    /// The leader epoch of the record before `log_start`, if that is known and a restore can bring the
    /// record back. A follower whose log ends with it has the same records, and so may keep them.
    pub(super) fn last_removed_epoch(&self, log_start: i64) -> Option<i32> {
        if log_start == 0 || self.trash_start_offset().is_none() {
            return None;
        }
        self.lock_to_serve().ok()?.log.leader_epochs().removed_before(log_start).map(|it| it.epoch)
    }

    /// Call before a follower starts over. A tiered one keeps the records below `end_offset` that a
    /// restore may need, until they are in the store. Blocks on disk I/O.
    pub(super) fn detach(&self, state: &mut State, end_offset: i64, now_ms: i64) {
        let uploads = self.settings().tiered.is_some_and(|it| it.copies);
        let Some(tiering) = self.tiering().filter(|_| uploads) else { return };
        let Some(start_offset) = self.trash_start_offset() else { return };
        if let Err(error) = state.log.detach(start_offset..end_offset, now_ms) {
            tracing::warn!("cannot keep removed segments of {self:?} in the trash: {error}");
        }
        tiering.start_pass();
    }

    /// Call when a missing range has gone. Blocks on disk I/O.
    pub(crate) fn confirm_restore(&self) -> Result<(), log::Error> {
        let state = self.lock();
        self.restored_epoch(&state).map_or(Ok(()), |epoch| state.log.confirm_restore(epoch))
    }

    /// As [`assign`](Self::assign), after lowering the log start. `may_lead` says that the replica is in
    /// the ISR or the ELR. Blocks on disk I/O; requests are rejected meanwhile instead of waiting.
    pub(crate) fn restore_and_assign(
        &self,
        restored: &RestoredStart,
        may_lead: bool,
        assignment: &Assignment,
        circumstances: &Circumstances<'_>,
    ) {
        let _pinning = self.context.trash.pinning.lock();
        self.cuts.fetch_add(1, Ordering::AcqRel);
        let mut state = self.lock();
        let start = state.log.log_start_offset();
        if state.log.restored_epoch() < Some(restored.leader_epoch) {
            self.generation.advance();
            if let Err(error) = restore(&mut state.log, restored, may_lead, self.context.wall_ms())
            {
                tracing::error!("cannot complete the restore of {self:?}: {error}");
            }
        }
        let offsets = state.offsets();
        state.replica.on_log_bounds(offsets);
        self.cuts.fetch_sub(1, Ordering::AcqRel);
        self.assign_locked(state, assignment, circumstances);
        if offsets.log_start_offset < start {
            let offset = offsets.log_start_offset;
            tracing::info!("lowered the log start offset of {self:?} from {start} to {offset}");
            self.on_log_bounds(self.lock(), Wanted::default());
            self.context.refills.add_if_incomplete(self);
            if let Some(tiering) = self.tiering() {
                tiering.start_pass();
            }
        }
    }
}

fn restore(
    log: &mut Log,
    to: &RestoredStart,
    may_lead: bool,
    now_ms: i64,
) -> Result<(), log::Error> {
    let is_new = log.size() == 0 && log.leader_epochs().entries().is_empty();
    if is_new && !may_lead && to.start_offset < log.log_start_offset() {
        // Its end may be inside a batch, from where only an empty log can continue.
        log.truncate_fully_and_start_at(to.start_offset, now_ms)?;
    }
    let entry = |pair: &[i64; 2]| EpochEntry { epoch: pair[0] as i32, start_offset: pair[1] };
    let history: Vec<EpochEntry> = to.epochs.as_chunks::<2>().0.iter().map(entry).collect();
    log.lower_log_start_offset(to.start_offset, &history)?;
    log.confirm_restore(to.leader_epoch)
}
