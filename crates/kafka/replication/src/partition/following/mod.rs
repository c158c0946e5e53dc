//! Applies the leader's fetch responses to a follower's log (kafka-semantics E).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use log::{TieredState, Writer};
use parking_lot::MutexGuard;
use records::batches;
use replica::refill::Cause;
use replica::{EpochEndOffset, LogOffsets, OutOfRange, Refusal};
use wire::Bytes;

use super::Partition;
use super::state::{State, committable_offset};
use super::waiters::Visibility;
use crate::error::AppendError;

/// A partition that this broker follows, under one leader epoch.
///
/// Every call fails with [`AppendError::Fenced`] once the broker knows a newer epoch: the response
/// to a fetch from an earlier epoch must not reach the log.
#[derive(Debug, Clone)]
pub(crate) struct Following {
    partition: Arc<Partition>,
    leader: i32,
    leader_epoch: i32,
}

/// Where the next fetch begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FetchPosition {
    /// The end of the follower's log.
    pub(crate) offset: i64,
    /// The last record's leader epoch, which lets the leader detect divergence; -1 if there is
    /// none.
    pub(crate) last_fetched_epoch: i32,
    pub(crate) log_start_offset: i64,
    /// False while the disk is too full for records. A fetch then only learns the leader's log start.
    pub(crate) has_room: bool,
    /// The leader must not learn `offset` before a flush, since it would commit the records below it.
    pub(crate) awaits_flush: bool,
    /// Whether `log_start_offset` survives a power loss only in the checkpoint.
    pub(crate) needs_checkpoint: bool,
}

/// A leader's fetch response for one partition.
#[derive(Debug, Clone)]
pub(crate) struct Fetched {
    /// Record batches; the last one may be incomplete.
    pub(crate) records: Bytes,
    /// When they had arrived at the leader, if it says so.
    pub(crate) arrived_ms: Option<i64>,
    /// The leader's high watermark.
    pub(crate) high_watermark: i64,
    /// The leader's log start offset.
    pub(crate) log_start_offset: i64,
}

/// A truncation or reset of a follower's log. Applying it blocks on disk I/O.
#[derive(Debug, Clone)]
pub(crate) enum Cut {
    /// Records from this offset on are not in the leader's log.
    At(i64),
    /// The log ends outside the leader's offset range, given here (kafka-semantics 67).
    IntoRange(LogOffsets),
    /// The log is emptied, and keeps its end.
    Clear,
    /// The first batch begins below the empty log's start: the leader's log starts inside a batch.
    BeginWith(Fetched),
    /// The leader has the next records only in remote storage, and the log continues after them.
    FromTiered(Box<TieredState>),
}

impl Following {
    /// `None` for a partition that this broker leads, or that has no leader.
    pub(super) fn under(partition: &Partition, state: &State) -> Option<Self> {
        let (leader, leader_epoch) = (state.replica.leader_id(), state.replica.leader_epoch());
        let follows = leader >= 0 && !state.replica.is_leader();
        let partition = partition.me.upgrade().filter(|_| follows)?;
        Some(Self { partition, leader, leader_epoch })
    }

    pub(crate) fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    /// The broker to fetch from.
    pub(crate) fn leader(&self) -> i32 {
        self.leader
    }

    /// The epoch to fetch with.
    pub(crate) fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// Where the next fetch begins.
    ///
    /// # Errors
    /// [`AppendError::Fenced`]; the log directory failed; the log is being truncated, or
    /// lacks a range.
    pub(crate) fn position(&self) -> Result<FetchPosition, AppendError> {
        let state = self.lock()?;
        state.log.check_online()?;
        // The leader would take the fetch offset as proof of all records below it.
        if state.log.missing().any(|range| range.cause == Cause::Loss)
            && !self.partition.context.refills.is_released(&self.partition)
        {
            return Err(Refusal::NotLeaderOrFollower.into());
        }
        Ok(FetchPosition {
            has_room: !state.log.dir().is_low() || self.admit(&state, 1).is_ok(),
            offset: state.log.log_end_offset(),
            last_fetched_epoch: state.log.leader_epochs().latest().map_or(-1, |entry| entry.epoch),
            log_start_offset: state.log.log_start_offset(),
            awaits_flush: self.awaits_flush(&state),
            needs_checkpoint: state.log.log_start_offset_to_checkpoint().is_some(),
        })
    }

    /// A reassignment may end with this follower's next fetch, and remove the only replica that has the
    /// committed records on its disk. So a follower that has caught up flushes first.
    fn awaits_flush(&self, state: &State) -> bool {
        let may_end_reassignment = state.is_reassigning && self.partition.lag() == 0;
        state.log.awaits_flush()
            || (may_end_reassignment && committable_offset(&state.log) < state.log.log_end_offset())
    }

    /// Waits until the position awaits no flush, or is an error.
    pub(crate) async fn flushed(&self) {
        loop {
            let parked = self.partition.waiters.park();
            // The end of any flush counts: one that a truncation has voided must be repeated.
            parked.for_sync(i64::MIN);
            if !self.request_flush() {
                return;
            }
            parked.woken().await;
        }
    }

    /// Returns whether the position awaits a flush. An append has usually started it already, but not
    /// after a restart or a change of `flush.messages`.
    fn request_flush(&self) -> bool {
        let Ok(mut state) = self.lock() else { return false };
        if state.log.check_online().is_err() || !self.awaits_flush(&state) {
            return false;
        }
        state.flushing.want_records();
        let wanted = state.next_flush(self.partition.context.wall_ms());
        drop(state);
        self.partition.context.flusher.start(&self.partition, wanted);
        true
    }

    /// Checks that the disk has room for `bytes`.
    fn admit(&self, state: &State, bytes: usize) -> Result<(), log::Error> {
        let topic = self.partition.topic().as_str();
        let is_internal = system_topics::is_of_coordinator(topic) || topic == tier::METADATA_TOPIC;
        let writer = if is_internal { Writer::Internal } else { Writer::Follower };
        if bytes == 0 { Ok(()) } else { state.log.dir().admit_for(writer, bytes) }
    }

    /// Whether the log has no records.
    pub(crate) fn is_empty(&self) -> bool {
        self.partition.log_start_offset() == self.partition.log_end_offset()
    }

    /// Whether the log may have diverged below the leader's log start. The leader has no epochs there to
    /// detect that, and a restore would bring such records back. `last_removed_epoch` is that of the
    /// leader's record before its log start, or -1 if the leader does not know it.
    pub(crate) fn may_diverge_below(&self, leader_log_start: i64, last_removed_epoch: i32) -> bool {
        let (partition, end) = (&self.partition, self.partition.log_end_offset());
        // Logs that have the same epoch at an offset are equal up to there.
        let is_confirmed = || {
            let epoch_of = |state: MutexGuard<'_, State>| {
                state.log.leader_epochs().epoch_for_offset(leader_log_start - 1)
            };
            end == leader_log_start
                && self.lock().ok().and_then(epoch_of) == Some(last_removed_epoch)
        };
        end <= leader_log_start
            // The high watermark proves nothing after an unclean election.
            && !self.is_empty()
            && !partition.is_in_sync()
            && partition.trash_start_offset().is_some()
            && !is_confirmed()
    }

    /// Appends fetched records and adopts the leader's bounds. Returns the bytes appended.
    ///
    /// # Errors
    /// As [`position`](Self::position); batches that are corrupt or do not continue the log.
    pub(crate) fn append(&self, fetched: &Fetched, now_ms: i64) -> Result<u64, AppendError> {
        self.append_to(self.lock()?, fetched, now_ms)
    }

    fn append_to(
        &self,
        mut guard: MutexGuard<'_, State>,
        fetched: &Fetched,
        now_ms: i64,
    ) -> Result<u64, AppendError> {
        let state = &mut *guard;
        let end = state.log.log_end_offset();
        // Without room, the leader's log start is still adopted: that is how space is freed.
        let admitted = self.admit(state, fetched.records.len());
        let appended = match admitted {
            Ok(()) => state.log.append_copy(
                &fetched.records,
                self.leader_epoch,
                fetched.arrived_ms,
                now_ms,
            )?,
            Err(_) => None,
        };
        if let Some(appended) = &appended {
            state.note_append(appended.rolled);
            // Only a follower that is caught up gets records when the leader appends them.
            if end >= fetched.high_watermark && self.partition.is_in_sync() {
                state.note_arrivals(end, &fetched.records, now_ms);
            }
        }
        if state.log.log_end_offset() >= fetched.high_watermark {
            state.checkpointed_end = None;
        }
        if std::mem::take(&mut state.is_placeholder) {
            self.partition.context.assign_directory(&self.partition, state.log.dir().id(), None);
        }
        let bytes = appended.map_or(0, |appended| appended.size as u64);
        self.partition.traffic.count_replicated(bytes);
        state.replica.on_leader_high_watermark(fetched.high_watermark, state.offsets());
        let lag = (fetched.high_watermark - state.log.log_end_offset()).max(0);
        self.partition.lag.store(lag, Ordering::Relaxed);
        // Follow the leader's log start offset, up to the high watermark.
        let start = fetched.log_start_offset.min(state.replica.high_watermark());
        let has_moved_start = state.log.advance_log_start_offset(start)?;
        let published = self.partition.publish(state);
        let wanted = state.next_flush(now_ms);
        drop(guard);
        self.partition.context.flusher.start(&self.partition, wanted);
        if bytes > 0 {
            self.partition.waiters.data_visible(Visibility::LogEnd, Some(bytes));
        }
        self.partition.tell(published, None);
        if has_moved_start {
            self.partition.context.behind.logs_changed();
            self.partition.waiters.wake_all();
        }
        admitted?;
        Ok(bytes)
    }

    /// Finds the truncation offset for the leader's diverging epoch; `None` if no record has to be
    /// removed. The next fetch shows whether the logs still diverge.
    ///
    /// # Errors
    /// As [`position`](Self::position).
    pub(crate) fn cut_for(
        &self,
        leader: EpochEndOffset,
        now_ms: i64,
    ) -> Result<Option<Cut>, AppendError> {
        let mut state = self.lock()?;
        let high_watermark = state.replica.high_watermark();
        let cut = state.offsets().truncation(leader, state.log.leader_epochs(), high_watermark);
        if cut.offset < state.log.log_end_offset() {
            return Ok(Some(Cut::At(cut.offset)));
        }
        // This removes only epochs without records, which need not be persisted at once.
        state.log.truncate_to(cut.offset, now_ms)?;
        Ok(None)
    }

    /// Truncates the log. Blocks on disk I/O; requests are rejected meanwhile instead of waiting.
    ///
    /// # Errors
    /// [`AppendError::Fenced`]; the log cannot be truncated.
    pub(crate) fn cut(&self, cut: &Cut, now_ms: i64) -> Result<(), AppendError> {
        self.partition.cuts.fetch_add(1, Ordering::AcqRel);
        let result = self.cut_unserved(cut, now_ms);
        self.partition.cuts.fetch_sub(1, Ordering::AcqRel);
        self.partition.resume_erasure();
        result
    }

    fn cut_unserved(&self, cut: &Cut, now_ms: i64) -> Result<(), AppendError> {
        // Segments that are pinned would be neither erased nor detached.
        let has_trash = self.partition.trash_start_offset().is_some();
        let _pinning = has_trash.then(|| self.partition.context.trash.pinning.lock());
        let mut state = self.check(self.partition.lock())?;
        self.partition.generation.advance();
        // No leader may have confirmed the records from here on. The high watermark proves nothing
        // after an unclean election.
        let own_start = state.log.log_start_offset();
        let end = state.log.log_end_offset();
        let new_end = match cut {
            Cut::At(offset) => self.truncate(&mut state, *offset, now_ms)?,
            Cut::IntoRange(leader) => match state.offsets().out_of_range(*leader) {
                OutOfRange::FetchFrom(_) => return Ok(()),
                OutOfRange::TruncateTo(offset) => {
                    state.log.lower_high_watermark(offset)?;
                    state.log.truncate_to_last_below(offset, now_ms)?
                }
                OutOfRange::StartOverAt(offset) => {
                    self.partition.detach(&mut state, own_start, now_ms);
                    state.log.truncate_fully_and_start_at(offset, now_ms)?;
                    offset
                }
            },
            Cut::Clear => {
                self.partition.detach(&mut state, own_start, now_ms);
                state.log.truncate_fully_and_start_at(end, now_ms)?;
                end
            }
            Cut::FromTiered(tiered) => {
                // Only above its log start has the leader checked this log for divergence. It has
                // committed beyond this log's end.
                let confirmed_end = if end > tiered.log_start_offset { end } else { own_start };
                self.partition.detach(&mut state, confirmed_end, now_ms);
                state.log.start_from_tiered(tiered, now_ms)?;
                tiered.offset
            }
            Cut::BeginWith(fetched) => {
                let first = batches(&fetched.records).next().and_then(Result::ok);
                let first = first.map_or(end, |batch| batch.base_offset());
                if state.log.log_start_offset() == end && first < end {
                    state.log.lower_high_watermark(first)?;
                    state.log.truncate_fully_and_start_at(first, now_ms)?;
                }
                return self.append_to(state, fetched, now_ms).map(drop);
            }
        };
        tracing::info!(
            "resetting the log end offset of {:?} from {end} to {new_end} to match its leader, \
             broker {}",
            self.partition,
            self.leader
        );
        let wanted = state.next_flush(now_ms);
        self.partition.on_log_bounds(state, wanted);
        Ok(())
    }

    /// Removes the records from `offset` on, and returns the new log end offset.
    fn truncate(&self, state: &mut State, offset: i64, now_ms: i64) -> Result<i64, log::Error> {
        let (log, is_committed) = (&mut state.log, offset < state.replica.high_watermark());
        if is_committed {
            log.lower_high_watermark(offset)?;
        }
        let is_mirror = !self.partition.settings.load().mirror_link.is_empty();
        let lacks_records = log.cleaned_up_to() > Some(offset)
            || (is_mirror && is_committed && log.may_be_compacted_past(offset));
        if lacks_records && !self.partition.is_in_sync() {
            // The removed records may have replaced earlier ones, which the leader still has.
            log.truncate_fully_and_start_at(log.log_start_offset().min(offset), now_ms)?;
        } else {
            log.truncate_to(offset, now_ms)?;
        }
        Ok(log.log_end_offset())
    }

    /// Locks the state. Safe on request threads: it fails instead of waiting for a truncation.
    fn lock(&self) -> Result<MutexGuard<'_, State>, AppendError> {
        self.check(self.partition.lock_to_serve()?)
    }

    fn check<'a>(
        &self,
        state: MutexGuard<'a, State>,
    ) -> Result<MutexGuard<'a, State>, AppendError> {
        let (requested, current) = (self.leader_epoch, state.replica.leader_epoch());
        if requested == current && !state.replica.is_leader() {
            Ok(state)
        } else {
            Err(AppendError::Fenced { requested, current })
        }
    }
}

impl AppendError {
    /// Whether the error is due to a running truncation, and so is retriable.
    pub(crate) fn is_of_a_cut(&self) -> bool {
        matches!(self, Self::Refused(Refusal::NotLeaderOrFollower))
    }
}

#[cfg(test)]
mod tests;
