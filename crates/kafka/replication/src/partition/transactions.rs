//! Transaction verification and markers in one partition (KIP-98, KIP-890).

use records::StampedBatch;
use replica::{Refusal, TransactionEnd, VerificationGuard};

use super::state::State;
use crate::error::AppendError;

/// A batch that is to be appended in a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionalBatch {
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The first record's sequence number; -1 for a coordinator's batch.
    pub base_sequence: i32,
    /// This broker adds the partition to the transaction (`transaction.version` 2).
    pub bumps_epoch: bool,
}

pub(super) fn begin_verification(
    state: &mut State,
    batch: &TransactionalBatch,
    now_ms: i64,
) -> Result<Option<VerificationGuard>, AppendError> {
    if !state.replica.is_leader() {
        return Err(Refusal::NotLeaderOrFollower.into());
    }
    let TransactionalBatch { producer_id, producer_epoch, base_sequence, bumps_epoch } = *batch;
    if !state.log.producers().needs_verification(producer_id, producer_epoch)? {
        return Ok(None);
    }
    let verifications = &mut state.verifications;
    let guard =
        verifications.begin(producer_id, producer_epoch, base_sequence, bumps_epoch, now_ms);
    Ok(Some(guard))
}

/// The batch that ends a transaction.
pub(super) fn marker(end: &TransactionEnd, now_ms: i64) -> Result<StampedBatch, AppendError> {
    let bytes = end.marker.batch(end.producer_id, end.producer_epoch, now_ms);
    let not_a_batch =
        log::Error::InvalidBatch(records::Error::Record("the transaction marker batch is empty"));
    let batch = StampedBatch::new(&bytes).map_err(log::Error::InvalidBatch)?;
    Ok(batch.ok_or(not_a_batch)?)
}
