//! What a partition does about damage in its log.
//!
//! 1. A read of *old* records is verified first: those below the recovery point, or below the log end
//!    at the scrubber's last mark. Bits flip on the disk, and new records come from the page cache.
//!    No client can be relied on instead: librdkafka ignores checksums by default.
//! 2. A corrupt batch makes its partition a *suspect*, which the scrubber's thread
//!    [repairs](crate::repair). Lost segments are [refilled](crate::refill). Readers retry meanwhile.
//! 3. What neither brings back is reported, and readers wait until an operator gives it up.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Weak;

use log::RottenBatch;
use parking_lot::Mutex;
use replica::Refusal;
use tokio::sync::Notify;

use crate::error::ReadError;
use crate::partition::{Partition, State};

/// The part of a partition's state that concerns damage.
#[derive(Debug, Default)]
pub(crate) struct DamageState {
    /// The log end offset at the last mark.
    old_below: i64,
    is_suspect: bool,
    /// Whether the last repair has left a corrupt batch.
    is_unrepaired: bool,
    /// Whether the refill waits for records that no running replica has.
    pub(crate) is_refill_stuck: bool,
    /// The offsets whose damage an operator has given up.
    given_up: Box<[Range<i64>]>,
}

impl DamageState {
    /// Whether the refill of a missing range may go on without the records that no peer provides.
    pub(crate) fn may_give_up(&self, missing: &Range<i64>) -> bool {
        self.given_up.iter().any(|offsets| overlap(offsets, missing))
    }
}

fn overlap(one: &Range<i64>, other: &Range<i64>) -> bool {
    one.start < other.end && other.start < one.end
}

/// Offsets at which readers wait for an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub offsets: Range<i64>,
    pub reason: String,
}

/// The partitions with corrupt batches to repair. Each is queued once.
#[derive(Debug, Default)]
pub(crate) struct Suspects {
    queue: Mutex<VecDeque<Weak<Partition>>>,
    added: Notify,
}

impl Suspects {
    pub(crate) async fn next(&self) -> Weak<Partition> {
        loop {
            if let Some(suspect) = self.queue.lock().pop_front() {
                return suspect;
            }
            self.added.notified().await;
        }
    }
}

impl State {
    /// Whether a read from `offset` is to be verified.
    #[inline]
    pub(crate) fn is_old(&self, offset: i64) -> bool {
        offset < self.log.recovery_point().max(self.damage.old_below)
    }

    /// The corrupt batches, but for those that a refill is about to replace.
    fn rotten(&self) -> Vec<RottenBatch> {
        let mut all = self.log.reader().rotten();
        all.retain(|it| !self.log.missing().any(|range| range.offsets.contains(&it.offsets.start)));
        all
    }

    /// Forgets what concerned a refill that has ended.
    pub(crate) fn end_refill(&mut self) {
        self.damage.is_refill_stuck = false;
        self.damage.given_up = Box::default();
        self.damage.is_unrepaired = self.damage.is_unrepaired && !self.rotten().is_empty();
    }
}

impl Partition {
    /// From now on, all present records count as old. A repair that has failed is tried again.
    pub(crate) fn mark_old(&self) {
        let mut state = self.lock();
        state.damage.old_below = state.log.log_end_offset();
        let is_unrepaired = state.damage.is_unrepaired;
        drop(state);
        if is_unrepaired {
            self.repair_if_rotten();
        }
    }

    /// Queues the partition for a repair if its log has a corrupt batch, and returns whether it has.
    pub(crate) fn repair_if_rotten(&self) -> bool {
        let mut state = self.lock();
        if state.rotten().is_empty() {
            state.damage.is_unrepaired = false;
            return false;
        }
        if !std::mem::replace(&mut state.damage.is_suspect, true) {
            let suspects = &self.context.suspects;
            suspects.queue.lock().push_back(self.me.clone());
            suspects.added.notify_one();
        }
        true
    }

    /// The error for a read that has come upon corruption. Clients retry silently while a repair may
    /// succeed, and report the error afterwards.
    #[cold]
    pub(crate) fn on_corrupt_read(&self, error: log::Error) -> ReadError {
        if self.repair_if_rotten() && !self.lock().damage.is_unrepaired {
            return Refusal::OffsetNotAvailable.into();
        }
        error.into()
    }

    /// Takes the partition out of the suspects, and returns its corrupt batches. They are all in closed
    /// segments then. Blocks on disk I/O.
    pub(crate) fn begin_repair(&self) -> Vec<RottenBatch> {
        let mut state = self.lock();
        state.damage.is_suspect = false;
        let rotten = state.rotten();
        let active = state.log.active_segment_base_offset();
        drop(state);
        if rotten.iter().any(|it| it.offsets.end > active)
            && let Err(error) = self.roll(self.context.wall_ms())
        {
            tracing::warn!("cannot roll {self:?} to repair a corrupt batch: {error}");
        }
        rotten
    }

    /// `left` has the offsets of the first batch that could not be repaired.
    pub(crate) fn end_repair(&self, left: Option<Range<i64>>) {
        let was_unrepaired =
            std::mem::replace(&mut self.lock().damage.is_unrepaired, left.is_some());
        if let Some(offsets) = left.filter(|_| !was_unrepaired) {
            self.report_damage(&offsets);
        }
    }

    pub(crate) fn report_damage(&self, offsets: &Range<i64>) {
        tracing::error!(
            "consumers of {self:?} wait for the offsets {offsets:?}, which no running replica has \
             intact. To go on without them, run `ottla cluster verify {} --give-up`",
            self.topic()
        );
    }

    /// The offsets that neither a repair nor a refill has brought back.
    pub fn damage(&self) -> Vec<Damage> {
        let state = self.lock();
        let mut all = Vec::new();
        if state.damage.is_refill_stuck {
            let lost = state.log.missing().filter(|range| !range.is_repair());
            all.extend(lost.map(|range| Damage {
                offsets: range.offsets.clone(),
                reason: "a segment is missing, shortened or corrupt".to_owned(),
            }));
        }
        if state.damage.is_unrepaired {
            all.extend(state.rotten().into_iter().map(|it| Damage {
                reason: format!(
                    "{} is corrupt at byte {}: {}",
                    it.path.display(),
                    it.position,
                    it.reason
                ),
                offsets: it.offsets,
            }));
        }
        all
    }

    /// Goes on without the damaged records among `offsets` that no other replica provides. A refill does
    /// that in the background, and keeps all intact batches. Blocks on disk I/O.
    pub fn give_up(&self, offsets: &Range<i64>) {
        let mut state = self.lock();
        state.log.mark_rotten_as_missing(offsets);
        let is_meant =
            state.log.missing().any(|it| !it.is_repair() && overlap(&it.offsets, offsets));
        if !is_meant || state.damage.given_up.contains(offsets) {
            return;
        }
        let given_up = state.damage.given_up.iter().chain([offsets]).cloned().collect();
        state.damage.given_up = given_up;
        // It stays listed until the refill has ended.
        state.damage.is_refill_stuck = true;
        drop(state);
        self.flush_all();
        self.context.refills.add_if_incomplete(self);
    }

    /// Treats the batch with `offset` as damage, because its reader cannot decode it. Returns whether
    /// reads stop before it now. Blocks on disk I/O.
    pub fn reject_batch(&self, offset: i64, reason: &str) -> bool {
        match self.view.with_reader(|reader| reader.reject(offset, reason)) {
            Ok(true) | Err(log::Error::Corrupt { .. }) => self.repair_if_rotten(),
            Ok(false) | Err(_) => false,
        }
    }
}
