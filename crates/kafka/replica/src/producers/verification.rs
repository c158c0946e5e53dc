//! Verifies a transaction with its coordinator before its first batch is appended (KIP-890).

use std::collections::BTreeMap;

use records::BatchHeader;

use crate::ProducerError;

/// Identifies one verification request to a transaction coordinator. Each request of a partition
/// has its own guard, so a response that arrives after the transaction ended is recognised as
/// stale.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VerificationGuard(u64);

/// The result of the verification that a transaction's batch needs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Verified {
    /// The guard of the request that the coordinator confirmed; `None` if no request was sent.
    pub guard: Option<VerificationGuard>,
    /// True if a transaction needs a guard to begin in a partition
    /// (`transaction.partition.verification.enable`).
    pub is_required: bool,
}

/// The verifications of one partition that wait for the coordinator's response, or for the batch
/// after it. A partition without transactions uses no memory beyond this struct.
#[derive(Debug, Default)]
pub struct Verifications {
    by_producer: BTreeMap<i64, Verification>,
    asked: u64,
}

#[derive(Debug)]
struct Verification {
    guard: VerificationGuard,
    epoch: i16,
    /// The smallest sequence number of the batches that want to begin the transaction. Batches with
    /// higher numbers must wait: if one of them came first, the smaller one could never be
    /// appended.
    lowest_sequence: i32,
    /// True if this broker, not the client, adds the partition to the transaction.
    bumps_epoch: bool,
    since_ms: i64,
}

impl Verifications {
    /// Starts to verify a producer's transaction, or joins a verification that has started.
    /// `base_sequence` belongs to the batch that waits for the response; it is -1 for a
    /// coordinator's batch.
    pub fn begin(
        &mut self,
        producer_id: i64,
        epoch: i16,
        base_sequence: i32,
        bumps_epoch: bool,
        now_ms: i64,
    ) -> VerificationGuard {
        let asked = &mut self.asked;
        let entry = self.by_producer.entry(producer_id).or_insert_with(|| {
            *asked += 1;
            Verification {
                guard: VerificationGuard(*asked),
                epoch,
                lowest_sequence: base_sequence,
                bumps_epoch,
                since_ms: now_ms,
            }
        });
        if epoch > entry.epoch {
            entry.epoch = epoch;
            entry.lowest_sequence = base_sequence;
        } else if epoch == entry.epoch {
            entry.lowest_sequence = entry.lowest_sequence.min(base_sequence);
        }
        entry.guard
    }

    /// Removes the verification of a transaction whose first batch was appended: an open
    /// transaction needs no guard.
    pub fn on_appended(&mut self, producer_id: i64) {
        self.by_producer.remove(&producer_id);
    }

    /// Drops the producer's verifications after a marker was appended, so that late responses are
    /// ignored. Keeps one for the producer's next transaction, which already has the epoch of the
    /// marker.
    pub fn on_end(&mut self, producer_id: i64, epoch: i16) {
        let is_next = |entry: &Verification| entry.bumps_epoch && entry.epoch == epoch;
        if self.by_producer.get(&producer_id).is_some_and(|entry| !is_next(entry)) {
            self.by_producer.remove(&producer_id);
        }
    }

    /// Forgets verifications whose batch never came.
    pub fn remove_expired(&mut self, now_ms: i64, expiration_ms: i64) {
        self.by_producer.retain(|_, entry| now_ms.saturating_sub(entry.since_ms) < expiration_ms);
    }

    /// Forgets all verifications, when this replica stops leading.
    pub fn clear(&mut self) {
        self.by_producer = BTreeMap::new();
    }

    /// Whether `guard` belongs to the producer's present verification.
    pub(super) fn confirm(&self, producer_id: i64, guard: Option<VerificationGuard>) -> bool {
        guard.is_some() && self.by_producer.get(&producer_id).map(|entry| entry.guard) == guard
    }

    /// Rejects a client's batch that would overtake one with a smaller sequence number.
    pub(super) fn check_sequence(
        &self,
        batch: &BatchHeader<'_>,
        producer_is_new: bool,
    ) -> Result<(), ProducerError> {
        if self.by_producer.is_empty() {
            return Ok(());
        }
        let producer_id = batch.producer_id();
        let Some(entry) = self.by_producer.get(&producer_id) else { return Ok(()) };
        let base_sequence = batch.base_sequence();
        let misses_the_first = entry.bumps_epoch && base_sequence != 0 && producer_is_new;
        if misses_the_first || base_sequence > entry.lowest_sequence {
            let last_sequence = if misses_the_first { -1 } else { entry.lowest_sequence - 1 };
            return Err(ProducerError::OutOfOrderSequence {
                producer_id,
                base_sequence,
                last_sequence,
            });
        }
        Ok(())
    }
}
