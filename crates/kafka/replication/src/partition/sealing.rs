//! What a partition accepts while its topic is renamed or repartitioned ([`wire::topic_change`]).
//!
//! **Invariant:** once [`Partition::drained_end`] has a value, no record is added until the seal ends.
//! Both read the seal under the partition's lock, under which it also changes.

use std::cmp::Reverse;

use records::{BatchHeader, ProduceRules};
use replica::Refusal;
use sorting::SharedSort as _;
use wire::topic_change::{Replaced, TopicMark};

use super::{Partition, State};
use crate::error::AppendError;

impl Partition {
    /// The validation rules for produced batches, and the topic that this one has replaced.
    pub fn produce_checks(&self) -> (ProduceRules, Option<Replaced>) {
        let settings = self.settings.load();
        (settings.produce, settings.mark.replaced)
    }

    /// The fingerprints of at most `max` batches that producers may send again. Each producer's newest
    /// batch comes first, since it is the likeliest to lack an acknowledgement. Blocks on disk I/O.
    pub fn last_batches(&self, max: usize) -> Vec<u64> {
        let mut batches = Vec::new();
        for offsets in self.lock().log.producers().repeatable_batches() {
            batches.extend(offsets.enumerate().map(|(age, offset)| (age, Reverse(offset))));
        }
        batches.shared_sort();
        let fingerprint = |offset| {
            self.view.with_reader(|reader| Ok(reader.fingerprint_at(self.index(), offset))).ok()?
        };
        batches.iter().take(max).filter_map(|(_, offset)| fingerprint(offset.0)).collect()
    }

    /// Keeps an idempotent producer's next batches from overtaking one that was rejected before its
    /// append. librdkafka would take their acknowledgement for that of the rejected one too.
    pub fn note_rejected(&self, header: &BatchHeader<'_>) {
        if header.has_producer_id() {
            self.context.producers.note_rejected(self, header);
        }
    }

    /// The log end offset of a sealed leader whose records are all replicated and decided.
    pub fn drained_end(&self) -> Option<i64> {
        let state = self.lock_to_serve().ok()?;
        let end = state.log.log_end_offset();
        let is_sealed = state.replica.is_leader() && self.settings.load().mark.seal.is_some();
        (is_sealed && self.last_stable_offset() == end).then_some(end)
    }

    /// Call after the check for duplicates, so that a retry is acknowledged before the switch.
    pub(super) fn admit_during_change(
        &self,
        state: &State,
        mark: &TopicMark,
        header: &BatchHeader<'_>,
        expected_end: Option<i64>,
        is_new_producer: bool,
    ) -> Result<(), AppendError> {
        if mark.copy.is_some() != expected_end.is_some() {
            return Err(AppendError::NotCopying);
        }
        if expected_end.is_some_and(|end| end != state.log.log_end_offset()) {
            return Err(Refusal::NotLeaderOrFollower.into());
        }
        if mark.seal.is_none() {
            return Ok(());
        }
        if header.is_transactional() {
            return Err(AppendError::Sealed);
        }
        if is_new_producer {
            self.context.producers.note_rejected(self, header);
        }
        // The client retries with fresh metadata, and so learns of the switch at once.
        Err(Refusal::NotLeaderOrFollower.into())
    }
}
