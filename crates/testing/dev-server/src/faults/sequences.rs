//! Keeps an idempotent producer in order when a fault rejects its first batch.
//!
//! A broker accepts any sequence number from a producer that it does not know. It would append the
//! second batch in flight, and then reject the retry of the first. A real error lasts long enough to
//! fail both; an injected one may not.

use std::collections::VecDeque;

use records::BatchHeader;
use wire::{ErrorCode, Records, Str};

/// Producers that give up never retry, so the oldest entries are forgotten.
const ENTRIES_MAX: usize = 10_000;

/// The producer ID and epoch, partition and topic of each first batch whose retry is outstanding.
#[derive(Default)]
pub(super) struct FirstBatches(VecDeque<(i64, i16, i32, Str)>);

impl FirstBatches {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the error for a batch: the injected one, or that of a broker that sees a gap.
    pub(super) fn check(
        &mut self,
        (topic, partition): (&Str, i32),
        records: Option<&Records>,
        injected: Option<ErrorCode>,
    ) -> Option<ErrorCode> {
        let batch = records.and_then(|it| BatchHeader::parse(it.as_bytes()?).ok()?);
        let Some(batch) = batch.filter(|it| it.producer_id() >= 0) else { return injected };
        let key = (batch.producer_id(), batch.producer_epoch(), partition, topic.detach());
        if batch.base_sequence() != 0 {
            let gap = self.0.contains(&key).then_some(ErrorCode::OutOfOrderSequenceNumber);
            return injected.or(gap);
        }
        self.0.retain(|it| *it != key);
        // A client takes DUPLICATE_SEQUENCE_NUMBER for a success, and does not retry.
        if injected.is_some_and(|error| error != ErrorCode::DuplicateSequenceNumber) {
            self.0.push_front(key);
            self.0.truncate(ENTRIES_MAX);
        }
        injected
    }
}
