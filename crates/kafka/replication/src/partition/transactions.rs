//! Transaction verification and markers in one partition (KIP-98, KIP-890).

use log::{Log, ReadRequest};
use parking_lot::MutexGuard;
use records::{BatchView, StampedBatch};
use replica::{ProducerError, Refusal, TransactionEnd, VerificationGuard};
use wire::Bytes;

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

/// Rejects a batch unless it has the records of the stored batch with its sequence numbers, which
/// ends at `offset`. The stored one may be a delayed batch of an aborted transaction.
pub(super) fn check_duplicate(
    state: MutexGuard<'_, State>,
    batch: &StampedBatch,
    offset: i64,
    max_decompressed_bytes: usize,
) -> Result<(), AppendError> {
    // Compaction and tiered storage leave an open transaction alone, but deletion does not.
    if offset < state.log.log_start_offset() {
        return Ok(());
    }
    // The lock keeps a truncation from replacing the batch. It is recent, so it is in the page cache.
    let stored = stored_batch(&state.log, offset)?;
    drop(state);
    let is_retry = have_same_records(&stored, &batch.to_bytes(), max_decompressed_bytes);
    if is_retry.map_err(log::Error::InvalidBatch)? {
        return Ok(());
    }
    let header = batch.header();
    Err(AppendError::Producer(ProducerError::OutOfOrderSequence {
        producer_id: header.producer_id(),
        base_sequence: header.base_sequence(),
        last_sequence: header.last_sequence(),
    }))
}

pub(super) fn stored_batch(log: &Log, offset: i64) -> Result<Bytes, AppendError> {
    let request = ReadRequest { offset, bound: offset + 1, max_bytes: 1, at_least_one_batch: true };
    let stored = log.reader().read(request)?.read_bytes();
    Ok(stored.map_err(|source| log::Error::Io { path: log.path(), source })?)
}

/// Compares only keys and values: a client may set timestamps and tracing headers anew for a retry.
pub(super) fn have_same_records(
    a: &[u8],
    b: &[u8],
    max_bytes: usize,
) -> Result<bool, records::Error> {
    let (Some(a), Some(b)) = (BatchView::first(a)?, BatchView::first(b)?) else { return Ok(false) };
    let (of_a, of_b) = (a.records(max_bytes)?, b.records(max_bytes)?);
    for (left, right) in of_a.iter().zip(&of_b) {
        let (left, right) = (left?, right?);
        if left.key != right.key || left.value != right.value {
            return Ok(false);
        }
    }
    Ok(a.record_count() == b.record_count())
}
