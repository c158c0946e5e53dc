//! Checks whether a producer's batch may be appended.

use records::{BatchHeader, EndTxnMarker, NO_PRODUCER_EPOCH};

use super::entry::{Appended, Producer};
use super::verification::{Verifications, Verified};
use crate::ProducerError;

/// The sender of an append, which decides how much of a producer's batch is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A client's Produce request: its epoch and sequence numbers are checked, and duplicates are
    /// recognised.
    Client,
    /// A coordinator on this broker: only the epoch is checked, since its batches have no sequence
    /// numbers.
    Coordinator,
    /// The partition's leader, or the log itself at start-up: nothing is checked, because the
    /// leader did so (kafka-semantics 34).
    Replication,
}

/// The decision on a producer's batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProducerCheck {
    Append,
    /// As `Append`, for a producer that has no state in this partition yet.
    AppendFirst,
    /// The log has this batch already: the client gets a success with the old offset
    /// (kafka-semantics 24, 27). It also gets the old timestamp as log append time, whatever
    /// timestamps the topic uses.
    Duplicate(Appended),
}

/// The end of a producer's transaction in one partition, as its coordinator sends it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionEnd {
    pub producer_id: i64,
    /// The producer epoch of the marker.
    pub producer_epoch: i16,
    /// Whether the transaction is committed or aborted, and the epoch of the coordinator.
    pub marker: EndTxnMarker,
    /// The client's `transaction.version`. From 2 on, a marker has a higher epoch than the records
    /// of its transaction (kafka-semantics 148).
    pub transaction_version: i16,
}

/// From this `transaction.version` on, the producer epoch grows with every end of a transaction.
const EPOCH_BUMP: i16 = 2;

/// Checks a data batch against the state of its producer. `known` is `None` if there is no such
/// state.
pub(super) fn check_data(
    known: Option<&Producer>,
    batch: &BatchHeader<'_>,
    origin: AppendOrigin,
    verifications: &Verifications,
    verified: Verified,
) -> Result<ProducerCheck, ProducerError> {
    if origin == AppendOrigin::Replication {
        return Ok(ProducerCheck::Append);
    }
    if origin == AppendOrigin::Client
        && let Some(duplicate) = known.and_then(|known| known.find_duplicate(batch))
    {
        return Ok(ProducerCheck::Duplicate(*duplicate));
    }
    known.map_or(Ok(()), |known| check_epoch(known, batch))?;
    if batch.is_transactional() {
        check_transaction(known, batch, verifications, verified)?;
    }
    if origin == AppendOrigin::Client {
        verifications.check_sequence(batch, known.is_none_or(Producer::has_no_batches))?;
    }
    let Some(known) = known else {
        // A producer without state may begin with any sequence number: its state expired or was
        // truncated (kafka-semantics 32).
        return Ok(ProducerCheck::AppendFirst);
    };
    if origin == AppendOrigin::Client {
        check_sequence(known, batch)?;
    }
    if known.current_txn_first_offset.is_some() && !batch.is_transactional() {
        return Err(ProducerError::NotTransactional { producer_id: batch.producer_id() });
    }
    Ok(ProducerCheck::Append)
}

/// Rejects a transaction's batch unless the transaction is open in this partition or its
/// coordinator has just confirmed it (kafka-semantics 142, 143).
fn check_transaction(
    known: Option<&Producer>,
    batch: &BatchHeader<'_>,
    verifications: &Verifications,
    verified: Verified,
) -> Result<(), ProducerError> {
    if known.is_some_and(|known| known.has_open_transaction(batch.producer_epoch())) {
        return Ok(());
    }
    let producer_id = batch.producer_id();
    if verified.is_required && !verifications.confirm(producer_id, verified.guard) {
        return Err(ProducerError::NotInTransaction { producer_id });
    }
    Ok(())
}

/// Checks the marker that ends a transaction (kafka-semantics 148).
pub(super) fn check_end(
    known: Option<&Producer>,
    end: &TransactionEnd,
) -> Result<(), ProducerError> {
    let Some(known) = known else { return Ok(()) };
    let TransactionEnd { producer_id, producer_epoch: epoch, marker, transaction_version } = *end;
    let is_stale =
        if transaction_version >= EPOCH_BUMP { epoch <= known.epoch } else { epoch < known.epoch };
    // The coordinator repeats a marker after a crash, or if it missed the response. No epoch is
    // above the largest one, so with it a marker may also end an open transaction.
    let is_repeated = transaction_version >= EPOCH_BUMP
        && epoch == known.epoch
        && (known.current_txn_first_offset.is_none() || epoch == i16::MAX);
    if is_stale && !is_repeated {
        return Err(ProducerError::InvalidEpoch { producer_id, epoch, current: known.epoch });
    }
    if known.coordinator_epoch > marker.coordinator_epoch {
        return Err(ProducerError::CoordinatorFenced {
            producer_id,
            epoch: marker.coordinator_epoch,
            current: known.coordinator_epoch,
        });
    }
    Ok(())
}

fn check_epoch(known: &Producer, batch: &BatchHeader<'_>) -> Result<(), ProducerError> {
    let epoch = batch.producer_epoch();
    if epoch < known.epoch {
        let producer_id = batch.producer_id();
        return Err(ProducerError::InvalidEpoch { producer_id, epoch, current: known.epoch });
    }
    Ok(())
}

fn check_sequence(known: &Producer, batch: &BatchHeader<'_>) -> Result<(), ProducerError> {
    let base_sequence = batch.base_sequence();
    // A new epoch begins at sequence 0 (kafka-semantics 30), as if it had no batches.
    let last_sequence =
        if batch.producer_epoch() == known.epoch { known.last_sequence() } else { -1 };
    let in_sequence = i64::from(base_sequence) == i64::from(last_sequence) + 1
        || (base_sequence == 0 && last_sequence == i32::MAX);
    if in_sequence || known.epoch == NO_PRODUCER_EPOCH {
        return Ok(());
    }
    let producer_id = batch.producer_id();
    Err(ProducerError::OutOfOrderSequence { producer_id, base_sequence, last_sequence })
}
