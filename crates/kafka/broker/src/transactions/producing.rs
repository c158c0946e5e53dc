//! Checks that the batches of a Produce request are part of their transaction before they are
//! appended (kafka-semantics 141 to 143).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use records::ProducedBatch;
use replica::{VerificationGuard, Verified};
use replication::{Partition, TransactionalBatch};
use txn::{ProducerIdAndEpoch, TopicPartition};
use wire::messages::ProduceRequest;
use wire::{Bytes, ErrorCode, Records, Str};

use super::membership::{MembershipCheck, Support};
use crate::error_map;
use crate::request::Request;

/// A batch's position in its request: the indexes of its topic entry and partition entry.
pub(crate) type BatchPosition = (usize, usize);

/// The error for a rejected batch, with a message where Apache Kafka has one.
#[derive(Clone, Debug)]
pub(crate) struct BatchError {
    pub(crate) code: ErrorCode,
    pub(crate) message: Option<Str>,
}

impl From<ErrorCode> for BatchError {
    fn from(code: ErrorCode) -> Self {
        Self { code, message: None }
    }
}

/// The transaction verification results for a request's batches.
#[derive(Debug, Default)]
pub(crate) struct Verification {
    is_required: bool,
    errors: BTreeMap<BatchPosition, BatchError>,
    guards: BTreeMap<BatchPosition, VerificationGuard>,
}

impl Verification {
    /// The proof that a batch is part of its transaction, or why it may not be appended.
    pub(crate) fn of(&self, position: BatchPosition) -> Result<Verified, BatchError> {
        match self.errors.get(&position) {
            Some(error) => Err(error.clone()),
            None => {
                let guard = self.guards.get(&position).copied();
                Ok(Verified { guard, is_required: self.is_required })
            }
        }
    }
}

/// A batch of the transaction, with the partition it is for.
struct Candidate {
    position: BatchPosition,
    topic: Str,
    replica: Arc<Partition>,
    base_sequence: i32,
}

/// Whether a batch is part of a transaction, as its attributes say.
pub(crate) fn is_transactional(record_data: Option<&Records>) -> bool {
    const MAGIC: usize = 16;
    const ATTRIBUTES: usize = 22;
    const TRANSACTIONAL: u8 = 0x10;
    match record_data {
        Some(Records::Bytes(bytes)) => {
            bytes.get(MAGIC) == Some(&2)
                && bytes.get(ATTRIBUTES).is_some_and(|attributes| attributes & TRANSACTIONAL != 0)
        }
        Some(Records::Pieces(_)) | None => false,
    }
}

/// Checks that the request's transaction is open in its partitions, or opens it there.
///
/// # Errors
/// An error code that fails the whole request.
pub(crate) async fn verify(
    request: &Request,
    message: &ProduceRequest,
    transactional_id: &Str,
    resolve: impl Fn(usize) -> Option<Str>,
) -> Result<Verification, ErrorCode> {
    let broker = &request.broker;
    let is_required = broker.config().transaction.partition_verification_enable;
    let support = Support::of_produce(request.version);
    let mut verification = Verification { is_required, ..Verification::default() };
    let (producer, candidates) = candidates(request, message, resolve)?;
    if candidates.is_empty() || !(is_required || support.bumps_epoch()) {
        return Ok(verification);
    }
    let asked = begin(request, producer, support, &candidates, &mut verification);
    if asked.is_empty() {
        return Ok(verification);
    }
    let partitions: BTreeSet<_> = asked.keys().cloned().collect();
    let transactional_id = transactional_id.clone();
    let question = MembershipCheck { transactional_id, producer, partitions, support };
    for (partition, code) in broker.ask_transaction(&question).await {
        if let Some(position) = asked.get(&partition) {
            verification.errors.insert(*position, batch_error(code, support));
        }
    }
    Ok(verification)
}

/// The producer of the request's transaction, and the batches whose partition has a local replica.
fn candidates(
    request: &Request,
    message: &ProduceRequest,
    resolve: impl Fn(usize) -> Option<Str>,
) -> Result<(ProducerIdAndEpoch, Vec<Candidate>), ErrorCode> {
    let mut producer = None;
    let mut candidates = Vec::new();
    for (topic_position, topic) in message.topic_data.iter().enumerate() {
        let Some(name) = resolve(topic_position) else { continue };
        for (position, data) in topic.partition_data.iter().enumerate() {
            let Some(Records::Bytes(bytes)) = &data.records else { continue };
            let Some((from, base_sequence)) = transactional(bytes) else { continue };
            // The append hits the same error and reports it.
            let Ok(replica) = request.broker.replicas.get(&name, data.index) else { continue };
            if *producer.get_or_insert(from) != from {
                return Err(ErrorCode::InvalidProducerIdMapping);
            }
            let position = (topic_position, position);
            candidates.push(Candidate { position, topic: name.clone(), replica, base_sequence });
        }
    }
    Ok((producer.unwrap_or(ProducerIdAndEpoch::NONE), candidates))
}

/// Producer and first sequence number of a batch that is part of a transaction.
fn transactional(bytes: &Bytes) -> Option<(ProducerIdAndEpoch, i32)> {
    let batch = ProducedBatch::new(bytes, true).ok()?;
    let header = batch.header();
    let producer = ProducerIdAndEpoch { id: header.producer_id(), epoch: header.producer_epoch() };
    let is_part = header.has_producer_id() && header.is_transactional();
    is_part.then(|| (producer, header.base_sequence()))
}

/// Returns the partitions where the transaction is not open yet, which the coordinator must verify.
fn begin(
    request: &Request,
    producer: ProducerIdAndEpoch,
    support: Support,
    candidates: &[Candidate],
    verification: &mut Verification,
) -> BTreeMap<TopicPartition, BatchPosition> {
    let now_ms = request.broker.env.clock().wall_ms();
    let mut asked = BTreeMap::new();
    for Candidate { position, topic, replica, base_sequence } in candidates {
        let batch = TransactionalBatch {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: *base_sequence,
            bumps_epoch: support.bumps_epoch(),
        };
        match replica.begin_verification(&batch, now_ms) {
            Ok(None) => {}
            Ok(Some(guard)) => {
                verification.guards.insert(*position, guard);
                let partition = TopicPartition { topic: topic.clone(), partition: replica.index() };
                asked.insert(partition, *position);
            }
            Err(error) => {
                verification.errors.insert(*position, error_map::append(&error).into());
            }
        }
    }
    asked
}

/// The error for a partition that is not in the producer's transaction. Transient errors that old
/// clients do not retry become the retriable NOT_ENOUGH_REPLICAS.
fn batch_error(code: ErrorCode, support: Support) -> BatchError {
    let unable = || {
        let words = "Unable to verify the partition has been added to the transaction. \
                     Underlying error: ";
        BatchError {
            code: ErrorCode::NotEnoughReplicas,
            message: Some(Str::from(format!("{words}{}", code.name()))),
        }
    };
    match code {
        ErrorCode::InvalidTxnState => {
            let message = Some(Str::from("Partition was not added to the transaction"));
            BatchError { code, message }
        }
        ErrorCode::NetworkException
        // The coordinator does not know another partition in the request yet.
        | ErrorCode::OperationNotAttempted
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator => unable(),
        ErrorCode::ConcurrentTransactions if !support.bumps_epoch() => unable(),
        code => code.into(),
    }
}
