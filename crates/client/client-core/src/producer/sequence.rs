//! The sequence numbers of a partition, with which a broker recognises duplicates.

use records::{Producer as ProducerStamp, increment_sequence};

use super::Shared;
use super::identity::Identity;
use crate::error::Error;

#[derive(Debug, Default)]
pub(super) struct Sequence {
    identity: Option<Identity>,
    next: i32,
    broken: bool,
    /// The producer id of the last batch that the partition has stored.
    known_id: Option<i64>,
}

impl Sequence {
    /// Returns the producer id and the first sequence number of the next batch.
    pub(super) async fn stamp(&mut self, shared: &Shared) -> Result<ProducerStamp, Error> {
        if !shared.config.idempotent {
            return Ok(ProducerStamp::NONE);
        }
        let identity = match (&shared.transaction, self.identity) {
            // Each transaction may have its own epoch.
            (Some(transaction), _) => transaction.identity()?,
            (None, Some(identity)) if !self.broken => identity,
            (None, identity) => {
                let broken = identity.filter(|_| self.broken);
                shared.identities.get(&shared.cluster, broken).await?
            }
        };
        if self.identity != Some(identity) {
            *self = Self { identity: Some(identity), next: 0, broken: false, ..*self };
        }
        Ok(ProducerStamp { id: identity.id, epoch: identity.epoch, base_sequence: self.next })
    }

    /// Returns whether a batch may be sent before the previous one has its response. A partition
    /// accepts any sequence number from a producer that it does not know, so the second batch could
    /// overtake a first one that is rejected.
    pub(super) fn may_pipeline(&self, shared: &Shared) -> bool {
        !shared.config.idempotent
            || self.identity.is_some_and(|own| !self.broken && Some(own.id) == self.known_id)
    }

    pub(super) fn acknowledged(&mut self, stamp: ProducerStamp) {
        self.known_id = Some(stamp.id);
    }

    /// Advances the sequence after a batch with `count` records.
    pub(super) fn advance(&mut self, count: i32) {
        self.next = increment_sequence(self.next, count);
    }

    /// Ends the sequence after a batch failed permanently. The next batches need another producer
    /// id; a transaction must be aborted.
    pub(super) fn break_off(&mut self, shared: &Shared, error: &Error) {
        self.broken = true;
        if let Some(transaction) = &shared.transaction {
            transaction.fail(error);
        }
    }

    /// Returns whether a stamp belongs to a sequence that has ended.
    pub(super) fn has_left(&self, stamp: ProducerStamp) -> bool {
        let current = Some(Identity { id: stamp.id, epoch: stamp.epoch });
        self.broken || self.identity != current
    }
}
