//! Finds the remote log of a leader whose local log is empty, as after the loss of its only replica.
//!
//! Such a leader serves no request before it has looked, since offset 0 may be taken.

use std::sync::Arc;
use std::time::Duration;

use env::Backoff;
use log::TieredState;
use tier::{METADATA_TOPIC, Segments};

use super::{Failure, Tiering, id_of};
use crate::partition::{Partition, State};

impl Tiering {
    /// Whether the leader has yet to look for its remote log. If so, that is scheduled.
    pub(crate) fn awaits_resumption(&self, partition: &Partition, state: &State) -> bool {
        let (replica, id) = (&state.replica, id_of(partition));
        let is_new = replica.leader_epoch() == 0 || replica.partition_epoch() == 0;
        let awaits = state.log.log_end_offset() == 0
            && state.log.settings().tiered
            && replica.is_leader()
            && (!is_new || self.metadata.segments(id).count() > 0)
            && self.image.load().topics.by_name(METADATA_TOPIC).is_some()
            && self.track(partition, |it| it.resumed_epoch != Some(replica.leader_epoch()));
        if awaits && !self.busy.lock().contains(&id) {
            self.due.notify_one();
        }
        awaits
    }

    /// Returns when the partition does not await its resumption.
    pub(super) async fn resume(&self, partition: &Arc<Partition>) {
        let awaiting_epoch = || {
            let state = partition.lock();
            let is_open = state.log.check_online().is_ok()
                && self.image.load().topics.by_id(partition.topic_id()).is_some();
            (is_open && self.awaits_resumption(partition, &state))
                .then(|| state.replica.leader_epoch())
        };
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
        while let Some(epoch) = awaiting_epoch() {
            match Box::pin(self.try_resume(partition, epoch)).await {
                Ok(()) => self.track(partition, |it| it.resumed_epoch = Some(epoch)),
                Err(Failure::Log(log::Error::Closed { .. })) => return,
                Err(failure) => {
                    failure.report(format_args!(
                        "serve the empty log of {partition:?} before its remote log is known"
                    ));
                    self.env.sleep(backoff.next(self.env.random())).await;
                }
            }
        }
    }

    async fn try_resume(&self, partition: &Arc<Partition>, epoch: i32) -> Result<(), Failure> {
        let has_lost = self.sync(id_of(partition)).await?.finished().next().is_some()
            || !self.config.load().log_manager.lost_log_dirs.is_empty();
        // The metadata may have been on the same disk.
        let inventory = match self.inventory(partition).await {
            Ok(inventory) if !has_lost && inventory.0.is_empty() => return Ok(()),
            // Without a sign of loss, an outage of the store does not stop producers.
            Err(_) if !has_lost => return Ok(()),
            result => result?,
        };
        let segments = self.sync(id_of(partition)).await?;
        let deletions = self.deletions(partition).await?;
        let found =
            self.read_manifests(partition, inventory.unrecorded(&segments, &deletions)).await?;
        self.record(partition, &found.segments).await?;
        let segments = self.metadata.segments(id_of(partition));
        // Without the last manifest, the end of the remote log is unknown.
        let last_start = segments.iter().map(|it| it.start_offset).max();
        if let Some((_, failure)) = found.unusable.into_iter().find(|it| Some(it.0) > last_start) {
            return Err(failure);
        }
        let last = self.last_state(&segments, epoch).await?;
        // The store still has the deleted records that are in the trash.
        let history = last.as_ref().map(|it| it.epochs.as_slice()).unwrap_or_default();
        let start = deletions.log_start().max(partition.deleted_offset(history));
        let state = match last.filter(|it| it.offset > start) {
            Some(it) => TieredState { log_start_offset: it.log_start_offset.max(start), ..it },
            None if start == 0 => return Ok(()),
            None => TieredState {
                log_start_offset: start,
                offset: start,
                epochs: vec![],
                producers: vec![],
            },
        };
        let partition = Arc::clone(partition);
        Ok(self.env.blocking(move || partition.resume(epoch, &state)).await?)
    }

    /// The state at the end of the newest history that a leader in `epoch` can continue.
    async fn last_state(
        &self,
        segments: &Segments,
        epoch: i32,
    ) -> Result<Option<TieredState>, Failure> {
        let last = segments
            .finished()
            .filter(|it| it.epoch_at(it.next_offset - 1) <= Some(epoch))
            .max_by_key(|it| (it.epoch_at(it.next_offset - 1), it.next_offset));
        let Some(last) = last else { return Ok(None) };
        Ok(Some(match self.state_after(last, 0).await {
            Ok(state) => {
                let log_start_offset = state.epochs.first().map_or(0, |it| it.start_offset);
                let has_earlier = segments.finished().any(|it| it.next_offset <= log_start_offset);
                if has_earlier { state } else { TieredState { log_start_offset, ..state } }
            }
            // The other segments stay readable; their leader epochs are restored later.
            Err(failure) if failure.is_damage() => {
                self.confirm_ownership().await?;
                failure.report(format_args!("restore the producer state of {}", last.topic));
                let (offset, epochs) = (last.next_offset, last.epochs.clone());
                TieredState { log_start_offset: 0, offset, epochs, producers: Vec::new() }
            }
            Err(failure) => return Err(failure),
        }))
    }
}
