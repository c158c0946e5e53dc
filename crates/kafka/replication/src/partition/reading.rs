//! Serves fetches and offset lookups.

use std::ops::Range;

use log::ReadRequest;
use replica::{EpochEndOffset, LogOffsets, Refusal};

use super::{
    CaughtUp, ListAsk, Listed, Partition, ReadAsk, ReadOutcome, RemoteState, Visibility,
    list_offsets,
};
use crate::error::ReadError;
use crate::tiered::{RemoteError, RemoteRead};

/// What the checks under the partition's lock have found.
struct Admitted {
    diverging_epoch: Option<EpochEndOffset>,
    offsets: LogOffsets,
    is_old: bool,
}

/// How a read treats damage.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Verified,
    Unverified,
    /// Verified, but passes over missing ranges.
    Present,
}

impl Partition {
    /// Reads from an offset on, up to what the reader may see. The result ends before damage.
    pub fn read(&self, ask: &ReadAsk) -> Result<ReadOutcome, ReadError> {
        self.read_as(ask, Mode::Verified)
    }

    /// As [`read`](Self::read), for a caller that does not serve the range.
    pub fn read_unverified(&self, ask: &ReadAsk) -> Result<ReadOutcome, ReadError> {
        self.read_as(ask, Mode::Unverified)
    }

    /// As [`read`](Self::read), but skips missing ranges instead of failing. So replicas that have lost
    /// the same records can tell each other.
    pub fn read_present(&self, ask: &ReadAsk) -> Result<ReadOutcome, ReadError> {
        let mut outcome = self.read_as(ask, Mode::Present);
        for range in self.missing_offsets().iter().filter(|range| range.end > ask.offset) {
            // A shortened segment ends inside a batch.
            if matches!(outcome, Err(ReadError::Log(log::Error::Corrupt { .. }))) {
                outcome = self.read_as(&ReadAsk { offset: range.end, ..*ask }, Mode::Present);
            }
        }
        outcome
    }

    fn read_as(&self, ask: &ReadAsk, mode: Mode) -> Result<ReadOutcome, ReadError> {
        let events = self.waiters.events();
        let Admitted { diverging_epoch, offsets, is_old } =
            self.admit_read(ask, mode == Mode::Present)?;
        if diverging_epoch.is_some() {
            return Ok(ReadOutcome { diverging_epoch, ..self.view.nothing(ask.visibility) });
        }
        let mut outcome = match self.read_local(ask, is_old && mode != Mode::Unverified) {
            Err(log::Error::MovedToTieredStorage { .. }) => return self.read_remote(ask),
            Err(error @ log::Error::Corrupt { .. }) if mode != Mode::Present => {
                return Err(self.on_corrupt_read(error));
            }
            outcome => outcome?,
        };
        if self.is_isolated() && self.may_lack_records(ask, &outcome) {
            return Err(Refusal::NotLeaderOrFollower.into());
        }
        if let Some(follower) = &ask.follower {
            let fetch = follower.at(ask.offset);
            let is_in_sync = self.on_follower_fetch(&fetch, offsets, &mut outcome)?;
            outcome.is_settled = is_in_sync && ask.offset >= offsets.log_end_offset;
            self.throttle_leader(is_in_sync, &mut outcome);
            outcome
                .arrived_ms
                .take_if(|time| !log::is_earlier_arrival(*time, self.context.wall_ms()));
            if ask.offset == outcome.log_start_offset && ask.last_fetched_epoch.is_some() {
                outcome.last_removed_epoch = self.last_removed_epoch(ask.offset);
            }
        } else if outcome.range.is_none() && ask.offset == self.view.end_for(ask.visibility) {
            (outcome.caught_up_at, outcome.is_settled) = (Some(events), true);
        }
        Ok(outcome)
    }

    fn read_local(&self, ask: &ReadAsk, verifies: bool) -> Result<ReadOutcome, log::Error> {
        let outcome = match self.view.read(ask, verifies.then(|| self.context.elapsed_ms())) {
            // Only a verification finds out which records are corrupt.
            Err(log::Error::Corrupt { .. }) if !verifies => return self.read_local(ask, true),
            outcome => outcome?,
        };
        if outcome.is_before_rot {
            self.repair_if_rotten();
        }
        Ok(outcome)
    }

    /// Whether nothing has happened since a consumer's `read` that would wake its fetch. The same
    /// read would then find no records and no error.
    pub fn is_still_caught_up(&self, read: &CaughtUp) -> bool {
        // The offsets move before the event is counted, and a producer may be acknowledged between.
        read.events == self.waiters.events()
            && read.high_watermark == self.view.high_watermark()
            && read.last_stable_offset == self.view.last_stable_offset()
    }

    #[cold]
    fn read_remote(&self, ask: &ReadAsk) -> Result<ReadOutcome, ReadError> {
        let mut outcome = self.view.nothing(ask.visibility);
        if ask.follower.is_some() {
            return Ok(ReadOutcome { remote: Some(RemoteState::Moved), ..outcome });
        }
        let tiering = self.context.tiering.get().ok_or_else(RemoteError::disabled)?;
        let is_committed = ask.visibility == Visibility::LastStable;
        let bound = if is_committed { outcome.last_stable_offset } else { outcome.high_watermark };
        let ReadAsk { mut offset, max_bytes, at_least_one_batch, .. } = *ask;
        loop {
            let request = ReadRequest { offset, bound, max_bytes, at_least_one_batch };
            match tiering.read(self, request, is_committed)? {
                RemoteRead::Batches { range, aborted } => {
                    // More records follow the chunk, so the reader does not wait for `min_bytes`.
                    outcome.left_out = max_bytes.saturating_sub(range.len as u32);
                    outcome.range = Some(range);
                    outcome.aborted_transactions = is_committed.then_some(aborted);
                }
                RemoteRead::Nothing => {}
                RemoteRead::Loading => outcome.remote = Some(RemoteState::Loading),
                RemoteRead::Local(next) => {
                    match self.read_local(&ReadAsk { offset: next, ..*ask }, true) {
                        Err(log::Error::MovedToTieredStorage { .. }) => {
                            offset = next;
                            continue;
                        }
                        local => return Ok(local?),
                    }
                }
            }
            return Ok(outcome);
        }
    }

    /// Runs the checks that need the lock: whether the fetch is allowed, and log divergence.
    fn admit_read(&self, ask: &ReadAsk, skips_missing: bool) -> Result<Admitted, ReadError> {
        let follower = ask.follower.map(|follower| follower.id);
        let state = self.lock_to_serve()?;
        state.replica.admit_fetch(follower, ask.current_leader_epoch, !ask.from_any_replica)?;
        // A read from further below could pass over a compacted gap, and then over the range.
        let mut ahead = state.log.missing().filter(|range| ask.offset < range.offsets.end);
        // A segment that a repair replaces stays until the in-sync followers have all of it.
        let is_in_sync = || follower.is_some_and(|id| state.replica.isr().contains(&id));
        let is_blocked = !skips_missing && ahead.any(|it| !it.is_repair() || !is_in_sync());
        drop(ahead);
        if is_blocked {
            return Err(Refusal::OffsetNotAvailable.into());
        }
        let offsets = state.offsets();
        let diverging_epoch = match ask.last_fetched_epoch.filter(|epoch| *epoch >= 0) {
            Some(epoch) => offsets.divergence(state.log.leader_epochs(), epoch, ask.offset)?,
            None => self.divergence_of_empty_log(&state, ask),
        };
        Ok(Admitted { diverging_epoch, offsets, is_old: state.is_old(ask.offset) })
    }

    /// The timestamp of the first record at or above an offset, as `LogReader::time_at` returns it;
    /// `None` also when the log cannot be read.
    pub fn time_at(&self, offset: i64) -> Option<i64> {
        self.view.with_reader(|reader| reader.time_at(offset)).unwrap_or_default()
    }

    /// The parts of `offsets` that a restore has skipped.
    pub fn jumps(&self, offsets: Range<i64>) -> Vec<Range<i64>> {
        let local = self.view.with_reader(|reader| Ok(reader.jumps(offsets.clone())));
        let mut jumps = local.unwrap_or_default();
        let (start, end) = (offsets.start, offsets.end.min(self.local_log_start_offset()));
        if let Some(tiering) =
            self.context.tiering.get().filter(|_| start < end && self.is_tiered())
        {
            let remote = tiering.remote_log(self);
            let empty = remote.pieces_in(start..end).filter(|piece| piece.segment.size == 0);
            jumps.extend(empty.map(|it| it.offsets.start.max(start)..it.offsets.end.min(end)));
        }
        jumps
    }

    /// Looks up an offset. The result never lies beyond what the reader's visibility allows.
    pub fn list_offset(&self, ask: &ListAsk) -> Result<Listed, ReadError> {
        list_offsets::find(self, ask)
    }

    /// The end offset of an epoch: the largest epoch that is not above it, and where that ended
    /// (kafka-semantics 63).
    ///
    /// # Errors
    /// Not the leader, or the client knows another leader epoch.
    pub fn end_offset_for_epoch(
        &self,
        epoch: i32,
        current_leader_epoch: Option<i32>,
    ) -> Result<EpochEndOffset, ReadError> {
        let state = self.lock_to_serve()?;
        state.replica.fence(current_leader_epoch, true)?;
        Ok(state.log.leader_epochs().end_offset_for(epoch, state.log.log_end_offset()))
    }
}
