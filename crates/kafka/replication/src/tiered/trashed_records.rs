//! The remote segments below the log start that are kept for a restore, and the restored records that
//! were never uploaded.
//!
//! A tiered log has no missing range below its first segment, so a leader cannot fetch such records
//! from a follower. The follower uploads them instead. It decides that from the state of the logs, so
//! it resumes after a crash. Two followers may upload the same offsets: segments may overlap.

use std::sync::Arc;
use std::time::Duration;

use env::{Backoff, Task};
use log::{CleanupSettings, Log, Restorable};
use replica::EpochEntry;
use tier::{RemoteLog, Segments};

use super::maintain::Term;
use super::{Failure, Tiering, id_of};
use crate::partition::Partition;
use crate::trashed_records::Keeping;

/// How long a plan waits for the metadata of the remote segments.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a follower waits for its leader to enter the epoch of the restore.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long after a restore a leader expects followers to fill its gaps, and does not report them.
const UPLOAD_TIMEOUT_MS: u64 = 60_000;
const BACKOFF: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The offset below which remote segments are deleted.
pub(super) fn kept_start(
    keeping: &Keeping,
    segments: &Segments,
    log_start: i64,
    now_ms: i64,
) -> i64 {
    let Some(start) = keeping.start_offset else { return log_start };
    start.max(expired_end(&keeping.ordinary, segments, now_ms)).min(log_start)
}

/// The offset up to which `cleanup` removes the remote segments, whatever the local ones add.
pub(super) fn expired_end(cleanup: &CleanupSettings, segments: &Segments, now_ms: i64) -> i64 {
    let old = segments.finished().take_while(|it| cleanup.has_expired(it.latest_ms(), now_ms));
    let old_end = old.map(|it| it.next_offset).max().unwrap_or(0);
    let limit = u64::try_from(cleanup.retention_bytes).ok().filter(|_| cleanup.delete);
    let Some(limit) = limit else { return old_end };
    // Segments may overlap. Of those only the last counts, so that none is removed too early.
    let mut later_bytes = 0;
    let mut later_start = i64::MAX;
    for segment in Vec::from_iter(segments.finished()).into_iter().rev() {
        if segment.next_offset > later_start {
            continue;
        }
        if later_bytes >= limit {
            return old_end.max(segment.next_offset);
        }
        later_bytes += u64::from(segment.size);
        later_start = segment.start_offset;
    }
    old_end
}

/// The offset below which no restore can lower the log start.
pub(super) fn final_start(partition: &Partition, segments: &Segments) -> i64 {
    let (start, now_ms) = (partition.log_start_offset(), partition.context.expiry_ms());
    kept_start(&partition.keeping(&partition.settings().cleanup), segments, start, now_ms)
}

/// Whether a restore needs the first local segment, although its live records are in the store.
pub(super) fn needs_first_segment(log: &Log, segments: &Segments, final_start: i64) -> bool {
    // A trashed segment that was never uploaded can only return with all later ones.
    if log.continues_trash() {
        return true;
    }
    // An upload begins at the log start, so the store may lack the removed records before it.
    let first_removed = log.first_segment_base_offset().max(final_start);
    if first_removed >= log.log_start_offset() {
        return false;
    }
    let remote = tier::restore_epochs(segments, log.leader_epochs().entries(), first_removed);
    remote.is_none_or(|epochs| epochs.first().is_none_or(|it| it.start_offset > first_removed))
}

/// Whether the partition was restored so recently that followers may still be uploading.
pub(super) fn awaits_uploads(partition: &Partition) -> bool {
    is_restored_within(partition, UPLOAD_TIMEOUT_MS)
}

pub(super) fn is_restored_within(partition: &Partition, ms: u64) -> bool {
    let entries = partition.context.trash.entries.load();
    let entry = entries.get(partition.topic_id(), partition.index());
    let restored = entry.and_then(|it| it.restored.as_ref());
    restored.is_some_and(|it| it.time_ms.abs_diff(partition.context.wall_ms()) < ms)
}

/// Whether `offset` was written before the leader epoch of the partition's last restore, by the
/// leader epochs in `history`.
pub(super) fn precedes_restore(partition: &Partition, history: &[EpochEntry], offset: i64) -> bool {
    let entries = partition.context.trash.entries.load();
    let entry = entries.get(partition.topic_id(), partition.index());
    let Some(restored) = entry.and_then(|entry| entry.restored.as_ref()) else { return false };
    let first_later = history.iter().find(|it| it.epoch >= restored.leader_epoch);
    first_later.is_none_or(|it| offset < it.start_offset)
}

/// Whether the replica has entered the last restore, and has a record at `offset` from before it.
fn has_older_record(partition: &Partition, offset: i64) -> bool {
    let state = partition.lock();
    partition.restored_epoch(&state).is_some()
        && offset < state.log.log_end_offset()
        && state.log.leader_epochs().epoch_for_offset(offset).is_some()
        && precedes_restore(partition, state.log.leader_epochs().entries(), offset)
}

/// Whether the active segment may have restored records. A replica that was added after their removal
/// gets them only from the store, so the leader does not wait for the segment to fill.
pub(super) fn must_roll_restored(partition: &Partition, term: Term) -> bool {
    // Most partitions were never restored, and need no lock to tell.
    if !term.is_leader || !is_restored_within(partition, u64::MAX) {
        return false;
    }
    let base_offset = partition.lock().log.active_segment_base_offset();
    has_older_record(partition, base_offset.max(partition.log_start_offset()))
}

impl Tiering {
    /// Starts a pass at once, after a restore or an erasure.
    pub(crate) fn start_pass(&self) {
        self.due.notify_one();
    }

    /// The task returns whether it has read all committed events of the partition.
    pub(crate) fn start_sync(self: &Arc<Self>, partition: &Partition) -> Task<Option<bool>> {
        let tiering = Arc::clone(self);
        let id = id_of(partition);
        self.spawn("sync remote log metadata", async move {
            let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
            let sync = async {
                while tiering.sync(id).await.is_err() {
                    tiering.env.sleep(backoff.next(tiering.env.random())).await;
                }
            };
            tokio::select! {
                biased;
                () = sync => true,
                () = tiering.env.sleep(SYNC_TIMEOUT) => false,
            }
        })
    }

    /// On a follower, uploads the next restored segment that neither the leader nor the store has.
    /// Returns whether there was one.
    pub(super) async fn upload_restored(
        &self,
        partition: &Arc<Partition>,
    ) -> Result<bool, Failure> {
        let (term, leader) = {
            let state = partition.lock();
            if partition.restored_epoch(&state).is_none() || state.log.is_incomplete() {
                return Ok(false);
            }
            (Term::of(partition, &state), state.replica.leader_id())
        };
        let uploads = partition.settings().tiered.is_some_and(|it| it.copies);
        let is_follower = leader >= 0 && leader != self.node_id;
        let is_checked = self.track(partition, |it| it.complete_epoch == Some(term.leader_epoch));
        let first_uncopied =
            || self.remote_log(partition).first_uncopied(partition.local_log_start_offset());
        if !uploads || !is_follower || is_checked || !has_older_record(partition, first_uncopied())
        {
            return Ok(false);
        }
        // The leader comes first: it deletes a local segment only after the copy is recorded.
        let leader_start = self.await_local_start(partition, leader, term.leader_epoch).await?;
        self.sync(id_of(partition)).await?;
        let offset = first_uncopied();
        if offset >= leader_start || !has_older_record(partition, offset) {
            self.track(partition, |it| it.complete_epoch = Some(term.leader_epoch));
            return Ok(false);
        }
        self.confirm_ownership().await?;
        if offset >= term.lock(partition)?.log.active_segment_base_offset() {
            let rolled = Arc::clone(partition);
            let now_ms = self.now_ms();
            self.env.blocking(move || rolled.roll(now_ms)).await?;
        }
        let Some(_permit) = self.transfer_permit().await else { return Ok(false) };
        self.copy(partition, term, offset).await
    }

    async fn await_local_start(
        &self,
        partition: &Partition,
        leader: i32,
        leader_epoch: i32,
    ) -> Result<i64, Failure> {
        let deadline = self.env.now() + LEADER_TIMEOUT;
        let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
        loop {
            let start = self.local_start_of_leader(partition, leader, leader_epoch).await;
            if start.is_ok() || self.env.now() >= deadline {
                return start;
            }
            self.env.sleep(backoff.next(self.env.random())).await;
        }
    }

    /// The offset below which the trash has no remote segments, because they expired.
    pub(crate) fn expired_offset(&self, partition: &Partition) -> i64 {
        let segments = self.metadata.segments(id_of(partition));
        let cleanup = partition.keeping(&partition.settings().cleanup).ordinary;
        let deleted_end = self.track(partition, |it| it.expired_offset);
        deleted_end.max(expired_end(&cleanup, &segments, partition.context.expiry_ms()))
    }

    /// Adds the remote segments from `offset` on that precede `found` without a gap.
    pub(crate) fn extend_restorable(
        &self,
        partition: &Partition,
        offset: i64,
        found: &mut Restorable,
    ) {
        let segments = self.metadata.segments(id_of(partition));
        if let Some(epochs) = tier::restore_epochs(&segments, &found.epochs, offset) {
            found.epochs = epochs;
        }
        let log = RemoteLog::new(&segments, &found.epochs);
        let start = log.gaps(offset..found.start_offset).last().map_or(offset, |gap| gap.end);
        let removed = start..found.start_offset.min(partition.log_start_offset());
        found.bytes += log.pieces_in(removed).map(|it| it.size()).sum::<u64>();
        found.start_offset = start;
    }
}
