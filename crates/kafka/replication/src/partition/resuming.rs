//! A leader that has lost its log continues at the end of its remote log.

use std::sync::atomic::Ordering;

use log::TieredState;
use parking_lot::MutexGuard;
use records::{EndTxnMarker, StampedBatch};
use replica::Refusal;

use super::{Partition, State};

impl Partition {
    /// Rejects requests while a leader's empty log may be the remains of a longer one.
    pub(super) fn unless_resuming<'a>(
        &self,
        state: MutexGuard<'a, State>,
    ) -> Result<MutexGuard<'a, State>, Refusal> {
        if state.log.log_end_offset() == 0
            && self.context.tiering.get().is_some_and(|it| it.awaits_resumption(self, &state))
        {
            return Err(Refusal::NotLeaderOrFollower);
        }
        Ok(state)
    }

    /// Does nothing unless the log is still empty, and led in `leader_epoch`. Blocks on disk I/O.
    pub(crate) fn resume(&self, leader_epoch: i32, at: &TieredState) -> Result<(), log::Error> {
        self.cuts.fetch_add(1, Ordering::AcqRel);
        let result = self.resume_unserved(leader_epoch, at);
        self.cuts.fetch_sub(1, Ordering::AcqRel);
        result
    }

    fn resume_unserved(&self, leader_epoch: i32, at: &TieredState) -> Result<(), log::Error> {
        let (mut state, now_ms) = (self.lock(), self.context.wall_ms());
        if state.log.log_end_offset() > 0 || state.replica.fence(Some(leader_epoch), true).is_err()
        {
            return Ok(());
        }
        self.generation.advance();
        // With a log start of 0, a crash in between leaves a log that is resumed again.
        state.log.start_from_tiered(&TieredState { log_start_offset: 0, ..at.clone() }, now_ms)?;
        state.log.begin_leader_epoch(leader_epoch);
        state.log.advance_log_start_offset(at.log_start_offset.min(at.offset))?;
        // A mirror gets the markers from its source again.
        if self.admit_writer(None).is_ok() {
            abort_open_transactions(&mut state, now_ms)?;
        }
        tracing::warn!(
            "{self:?} has lost its local log, and continues at offset {}, where its remote log ends; \
             records that were not copied are lost",
            at.offset
        );
        state.flushing.want_all();
        let wanted = state.next_flush(now_ms);
        self.on_log_bounds(state, wanted);
        self.on_disk(self.lock(), now_ms);
        self.watch_followers();
        Ok(())
    }
}

/// Their markers were in the lost segments, and no coordinator writes them again.
fn abort_open_transactions(state: &mut State, now_ms: i64) -> Result<(), log::Error> {
    let open = state.log.producers().active().filter(|it| it.current_txn_first_offset.is_some());
    for producer in open.collect::<Vec<_>>() {
        let coordinator_epoch = producer.coordinator_epoch.max(0);
        let abort = EndTxnMarker { committed: false, coordinator_epoch };
        let marker = abort.batch(producer.producer_id, producer.epoch, now_ms);
        if let Some(mut batch) = StampedBatch::new(&marker).map_err(log::Error::InvalidBatch)? {
            batch.stamp(state.log.log_end_offset(), state.replica.leader_epoch());
            let rolled = state.log.append(&batch, now_ms)?.rolled;
            state.note_append(rolled);
        }
    }
    Ok(())
}
