//! Produce: appends one batch per partition (kafka-semantics A, C).

use std::sync::Arc;
use std::time::Duration;

use records::{ProducedBatch, Rejection};
use replica::ProducerError;
use replication::{AppendError, Appended, Partition};
use requests::{Handled, Operation, Reply, Resource};
use wire::messages::{
    ProduceRequest, ProduceResponse,
    produce_request::{PartitionProduceData, TopicProduceData},
    produce_response::{
        BatchIndexAndErrorMessage, LeaderIdAndEpoch, PartitionProduceResponse, TopicProduceResponse,
    },
};
use wire::{ApiKey, Bytes, ErrorCode, Records, Str, Uuid};

use super::topic_change;
use crate::error_map;
use crate::extensions;
use crate::isolation;
use crate::leader_hint::LeaderHints;
use crate::request::Request;
use crate::running_producers::Write;
use crate::schemas::SchemaViolations;
use crate::topic_name;
use crate::transactions::membership::Support;
use crate::transactions::producing::{self, BatchError, BatchPosition, Verification};
use crate::transactions::rejections;

/// `acks` of a client that wants no response.
const NONE: i16 = 0;
/// From this version on topics are named by id.
pub(super) const TOPIC_IDS: i16 = 13;
/// The first flexible version, in which lengths are varints.
const FLEXIBLE: i16 = 9;
/// From this version on zstd may be used (kafka-semantics 3).
const ZSTD: i16 = 7;
/// The first version whose response has per-record errors.
const RECORD_ERRORS: i16 = 8;
/// The first version whose response includes the current leader (KIP-951).
const LEADER_HINTS: i16 = 10;
/// The only client id that may write to internal topics (kafka-semantics 22).
const ADMIN_CLIENT: &str = "__admin_client";

/// Bytes of memory for one partition's request entry, response entry and error message.
const PARTITION_BYTES: usize =
    size_of::<PartitionProduceData>() + size_of::<PartitionProduceResponse>() + 128;
/// Requests with up to this many partitions are not charged for per-partition memory.
const PARTITIONS_FREE: usize = 100;

/// Appends the batches in request order before the first await. Only transactional batches wait for
/// their coordinator first, and batches with new schemas for the schema registry.
pub(crate) fn handle(
    mut request: Request,
    mut message: ProduceRequest,
) -> Handled<ProduceResponse, impl Future<Output = Reply<ProduceResponse>> + Send> {
    message.topic_data.retain(|topic| !topic.partition_data.is_empty());
    let partitions: usize = message.topic_data.iter().map(|topic| topic.partition_data.len()).sum();
    // An empty partition takes a few bytes on the wire, but hundreds in memory until the response.
    let extra = (partitions > PARTITIONS_FREE)
        .then(|| request.connection.charge_more(partitions * PARTITION_BYTES));
    let needs_verification = !matches!(transaction(&request, &message), Transaction::None)
        || SchemaViolations::may_be_found(&request, &message)
        || partitions == 0;
    let rest = if needs_verification {
        Rest::Everything(message)
    } else {
        match append(&request, message, Verification::default(), SchemaViolations::default()) {
            Handled::Done(reply) => return Handled::Done(reply),
            Handled::Waits(appended) => Rest::Acknowledgements(appended),
        }
    };
    // Names are slices of the frame, and would keep all its records in memory during the wait.
    request.context.client_id = request.client_id.detach();
    Handled::Waits(async move {
        let _extra = &extra;
        let appended = match rest {
            Rest::Everything(message) => match Box::pin(verify_and_append(&request, message)).await
            {
                Handled::Done(reply) => return reply,
                Handled::Waits(appended) => appended,
            },
            Rest::Acknowledgements(appended) => appended,
        };
        reply(&request, appended.acknowledged(&request).await)
    })
}

/// Sends the response, or closes the connection if this broker is isolated and cannot serve it.
fn reply(request: &Request, response: ProduceResponse) -> Reply<ProduceResponse> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    match isolation::sends_away(request, partitions.map(|partition| partition.error_code)) {
        Some(reason) => Reply::Close(reason),
        None if request.version < LEADER_HINTS => Reply::Send(response),
        None => Reply::Send(with_leader_hints(request, response)),
    }
}

/// Names the leaders of the partitions that have moved, before the append or during the wait.
fn with_leader_hints(request: &Request, mut response: ProduceResponse) -> ProduceResponse {
    let mut hints = LeaderHints::default();
    for topic in &mut response.responses {
        for failed in topic.partition_responses.iter_mut().filter(|it| it.error_code != 0) {
            let by_id = request.image.topics.by_id(topic.topic_id);
            let name = by_id.map_or(&topic.name, |known| &known.name);
            let error = ErrorCode::from(failed.error_code);
            if !topic_change::needs_refresh(request, name)
                && let Some(leader) = hints.leader_for(request, name, failed.index, error)
            {
                failed.current_leader = LeaderIdAndEpoch {
                    leader_id: leader.id,
                    leader_epoch: leader.epoch,
                    ..LeaderIdAndEpoch::default()
                };
            }
        }
    }
    response.node_endpoints = hints.produce_endpoints(request);
    response
}

/// The work that remains after the handler returns.
enum Rest {
    Everything(ProduceRequest),
    Acknowledgements(Unacknowledged),
}

/// Appends the batches that their transaction and their schemas allow.
async fn verify_and_append(
    request: &Request,
    message: ProduceRequest,
) -> Handled<ProduceResponse, Unacknowledged> {
    if message.topic_data.is_empty() && message.acks != NONE {
        let mut response = ProduceResponse::default();
        let replies = &mut response.unknown_tagged_fields;
        let tags = &message.unknown_tagged_fields;
        Box::pin(extensions::answer(request, ApiKey::Produce, tags, replies)).await;
        return Handled::Done(Reply::Send(response));
    }
    let verification = match transaction(request, &message) {
        Transaction::None => Verification::default(),
        Transaction::Of(id) if !request.may(Operation::Write, Resource::TransactionalId(id)) => {
            let error = ErrorCode::TransactionalIdAuthorizationFailed;
            return Handled::Done(error_for_all(message, error));
        }
        Transaction::Of(id) => match verify(request, &message, id).await {
            Ok(verification) => verification,
            Err(error) => return Handled::Done(error_for_all(message, error)),
        },
        // Without a transactional ID, the write cannot be authorized.
        Transaction::MissingId => {
            let error = ErrorCode::TransactionalIdAuthorizationFailed;
            return Handled::Done(error_for_all(message, error));
        }
    };
    let violations = SchemaViolations::find(request, &message).await;
    append(request, message, verification, violations)
}

fn append(
    request: &Request,
    message: ProduceRequest,
    verification: Verification,
    violations: SchemaViolations,
) -> Handled<ProduceResponse, Unacknowledged> {
    let (acks, timeout_ms) = (message.acks, message.timeout_ms);
    let mut produce = Produce::new(request, &message, verification, violations);
    let topics = message.topic_data.into_iter().enumerate();
    let responses = topics.map(|(position, topic)| produce.topic(position, topic));
    let responses: Vec<_> = responses.collect();
    let Produce { waiting, is_superseded, .. } = produce;
    if is_superseded {
        // An error code would make a client that is still there retry on the same connection.
        let reason = "a produce request arrived after its producer had moved to a newer connection";
        return Handled::Done(Reply::Close(reason));
    }
    if acks == NONE {
        // The client learns of an error by the closed connection (kafka-apis 13).
        let is_refused = |topic: &TopicProduceResponse| {
            topic.partition_responses.iter().any(|partition| partition.error_code != 0)
        };
        return Handled::Done(if responses.iter().any(is_refused) {
            Reply::Close("a produce request with acks=0 failed")
        } else {
            Reply::Silence
        });
    }
    let mut response = ProduceResponse { responses, ..ProduceResponse::default() };
    if waiting.is_empty() {
        return Handled::Done(reply(request, response));
    }
    // Dropping the last slice frees the frame, so the next request reuses cache-warm memory.
    response.responses.iter_mut().for_each(|topic| topic.name = topic.name.detach());
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let times =
        waiting.iter().map(|it| it.replica.time_to_acknowledge(it.appended.awaits, timeout));
    let timeout = times.min().unwrap_or(timeout);
    Handled::Waits(Unacknowledged { waiting, timeout, response })
}

/// Whether the request names a transactional id, seen from the first bytes of its body.
pub(crate) fn names_transaction(version: i16, body: &[u8]) -> bool {
    match (version >= FLEXIBLE, body) {
        // A length of 0 stands for null.
        (true, [first, ..]) => *first != 0,
        // A negative length stands for null.
        (false, [first, ..]) => first & 0x80 == 0,
        (_, []) => false,
    }
}

/// The transaction that batches of a request belong to.
enum Transaction<'a> {
    None,
    /// The transactional ID.
    Of(&'a Str),
    /// The request has no transactional id.
    MissingId,
}

fn transaction<'a>(request: &Request, message: &'a ProduceRequest) -> Transaction<'a> {
    let mut data = message.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let is_part = data.any(|data| producing::is_transactional(data.records.as_ref()));
    match &message.transactional_id {
        _ if !is_part => Transaction::None,
        Some(transactional_id) => Transaction::Of(transactional_id),
        None => {
            tracing::debug!(
                client = &*request.client_id,
                "transactional produce request without a transactional ID"
            );
            Transaction::MissingId
        }
    }
}

async fn verify(
    request: &Request,
    message: &ProduceRequest,
    transactional_id: &Str,
) -> Result<Verification, ErrorCode> {
    let name = |position: usize| resolve(request, message.topic_data.get(position)?).ok();
    producing::verify(request, message, transactional_id, name).await
}

/// Fails every partition of the request with the same error.
fn error_for_all(message: ProduceRequest, error: ErrorCode) -> Reply<ProduceResponse> {
    if message.acks == NONE {
        return Reply::Close("a produce request with acks=0 was rejected");
    }
    let responses = message.topic_data.into_iter().map(|topic| TopicProduceResponse {
        name: topic.name,
        topic_id: topic.topic_id,
        partition_responses: topic
            .partition_data
            .iter()
            .map(|data| error_response(data.index, error))
            .collect(),
        ..TopicProduceResponse::default()
    });
    let responses = responses.collect();
    Reply::Send(ProduceResponse { responses, ..ProduceResponse::default() })
}

fn error_response(index: i32, error: ErrorCode) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        error_code: error.code(),
        base_offset: -1,
        log_append_time_ms: -1,
        log_start_offset: -1,
        ..PartitionProduceResponse::default()
    }
}

/// An appended batch that waits for other replicas or for the disk.
struct Waiting {
    position: BatchPosition,
    replica: Arc<Partition>,
    appended: Appended,
}

/// The partition that a batch is for.
struct Target<'a> {
    topic: &'a Str,
    /// Zero where the request names topics by name.
    topic_id: Uuid,
    index: i32,
    position: BatchPosition,
    /// Set if the batch is for the copy of a repartition.
    expected_end: Option<i64>,
}

/// A Produce request while its batches are appended.
struct Produce<'a> {
    request: &'a Request,
    acks: i16,
    verification: Verification,
    waiting: Vec<Waiting>,
    now_ms: i64,
    violations: SchemaViolations,
    /// The request may be a delayed one of an aborted transaction.
    is_superseded: bool,
}

impl<'a> Produce<'a> {
    fn new(
        request: &'a Request,
        message: &ProduceRequest,
        verification: Verification,
        violations: SchemaViolations,
    ) -> Self {
        Self {
            request,
            acks: message.acks,
            verification,
            waiting: Vec::new(),
            now_ms: request.broker.env.clock().wall_ms(),
            violations,
            is_superseded: false,
        }
    }

    fn topic(&mut self, position: usize, topic: TopicProduceData) -> TopicProduceResponse {
        let (name, topic_id) = (resolve(self.request, &topic), topic.topic_id);
        let partitions = topic.partition_data.into_iter().enumerate();
        let partition_responses = partitions.map(|(partition_position, data)| match &name {
            Ok(name) => {
                let position = (position, partition_position);
                let expected_end = topic_change::expected_end(&data.unknown_tagged_fields);
                let target =
                    Target { topic: name, topic_id, index: data.index, position, expected_end };
                self.partition(&target, data.records)
            }
            Err(error) => error_response(data.index, *error),
        });
        let partition_responses = partition_responses.collect();
        let name = topic.name;
        TopicProduceResponse {
            name,
            topic_id,
            partition_responses,
            ..TopicProduceResponse::default()
        }
    }

    fn partition(
        &mut self,
        target: &Target<'_>,
        records: Option<Records>,
    ) -> PartitionProduceResponse {
        let Target { topic, index, position, .. } = *target;
        if !(-1..=1).contains(&self.acks) {
            return error_response(index, ErrorCode::InvalidRequiredAcks);
        }
        if topic_name::is_internal(topic) && *self.request.client_id != *ADMIN_CLIENT {
            return error_response(index, ErrorCode::InvalidTopicException);
        }
        let image = &self.request.image;
        let over_limit = || self.request.broker.storage_limit_reached(image, topic);
        if let Some(message) = crate::replaced::rejection(image, topic).or_else(over_limit) {
            let refusal = error_response(index, ErrorCode::PolicyViolation);
            return PartitionProduceResponse { error_message: Some(message), ..refusal };
        }
        if let Some(refusal) =
            self.violations.refusal(position, index, self.request.version >= RECORD_ERRORS)
        {
            return refusal;
        }
        let record_data = match records {
            Some(Records::Bytes(bytes)) => bytes,
            Some(Records::Pieces(_)) | None => Bytes::new(),
        };
        match self.append(target, &record_data) {
            Ok((replica, appended)) => {
                let response = PartitionProduceResponse {
                    index,
                    base_offset: appended.base_offset,
                    log_append_time_ms: appended.log_append_time_ms,
                    log_start_offset: appended.log_start_offset,
                    ..PartitionProduceResponse::default()
                };
                if appended.awaits.any() {
                    self.waiting.push(Waiting { position, replica, appended });
                }
                response
            }
            Err(NotAppended::Invalid(rejection, log_start_offset)) => PartitionProduceResponse {
                log_start_offset: log_start_offset.unwrap_or(-1),
                ..self.invalid_batch(target, &rejection)
            },
            Err(NotAppended::Other(error)) => Self::other_error(target, error),
        }
    }

    fn append(
        &mut self,
        target: &Target<'_>,
        record_data: &Bytes,
    ) -> Result<(Arc<Partition>, Appended), NotAppended> {
        let batch = ProducedBatch::new(record_data, self.request.version >= ZSTD)
            .map_err(|rejection| NotAppended::Invalid(rejection, None))?;
        let verified = self.verification.of(target.position).map_err(NotAppended::Other)?;
        let request = self.request;
        let (broker, client) = (&request.broker, &request.client_id);
        let replica = broker.replicas.get(target.topic, target.index).map_err(|error| {
            broker.failures.produce.add(1);
            NotAppended::from(AppendError::from(error))
        })?;
        if target.topic_id != Uuid::ZERO && target.topic_id != replica.topic_id() {
            // The topic was recreated after its ID was resolved.
            return Err(NotAppended::Other(ErrorCode::UnknownTopicId.into()));
        }
        let keeps_epoch = batch.header().is_transactional()
            && !Support::of_produce(request.version).bumps_epoch();
        let connection = keeps_epoch.then(|| request.connection.id());
        let (rules, replaced) = replica.produce_checks();
        let valid = broker.codecs.with(|codecs| batch.validate(&rules, self.now_ms, codecs));
        if let (Ok(valid), None) = (&valid, target.expected_end) {
            let write = Write {
                topic_id: replica.topic_id(),
                client_id: client,
                host: request.client_address.ip(),
                has_keys: valid.may_have_keys,
                skips_acks: self.acks == NONE,
                now_ms: self.now_ms,
            };
            topic_change::admit(request, &replica, replaced, record_data, &valid.batch, &write)
                .map_err(NotAppended::Other)?;
        }
        let appended = match valid {
            Ok(valid) if let Some(end) = target.expected_end => {
                let appended = replica.append_copied(valid, end, client, verified, self.now_ms);
                let count = |_: &_| broker.repartitions.copied_bytes.add(record_data.len() as u64);
                appended.inspect(count).map_err(Into::into)
            }
            Ok(valid) => replica
                .append_from_client(valid, self.acks, verified, client, connection, self.now_ms)
                .map_err(
                    |error| if keeps_epoch { self.reject(target, error) } else { error.into() },
                ),
            Err(rejection) => Err(NotAppended::after_validation(rejection, &replica)),
        };
        match appended {
            Ok(appended) => {
                let records = appended.awaits.end_offset - appended.base_offset;
                broker.writers.count(client, target.topic, records, self.now_ms);
                Ok((replica, appended))
            }
            Err(error) => {
                error.count(&replica, record_data.len());
                Err(error)
            }
        }
    }

    /// Handles the errors that keep a batch out of the wrong transaction.
    fn reject(&mut self, target: &Target<'_>, error: AppendError) -> NotAppended {
        let AppendError::Producer(cause) = &error else { return error.into() };
        match *cause {
            ProducerError::SupersededConnection { .. } => self.is_superseded = true,
            ProducerError::OutOfOrderSequence { base_sequence, last_sequence, .. }
                if base_sequence <= last_sequence => {}
            _ => return error.into(),
        }
        let what = format!("a batch for {}-{}", target.topic, target.index);
        rejections::log(self.request, &what, cause);
        // The client then aborts and gets a new epoch (KIP-360). OUT_OF_ORDER_SEQUENCE_NUMBER would be
        // fatal to librdkafka.
        NotAppended::Other(ErrorCode::UnknownProducerId.into())
    }

    fn invalid_batch(
        &self,
        target: &Target<'_>,
        rejection: &Rejection,
    ) -> PartitionProduceResponse {
        let mut response = error_response(target.index, error_map::rejection(rejection));
        let topic_partition = format!("{}-{}", target.topic, target.index);
        response.error_message = rejection.answered_message(&topic_partition).map(Str::from);
        if let (Rejection::InvalidRecords(errors), true) =
            (rejection, self.request.version >= RECORD_ERRORS)
        {
            let errors = errors.errors.iter().map(|error| BatchIndexAndErrorMessage {
                batch_index: error.batch_index,
                batch_index_error_message: Some(Str::from(error.fault.message(&topic_partition))),
                ..BatchIndexAndErrorMessage::default()
            });
            response.record_errors = errors.collect();
        }
        response
    }

    fn other_error(target: &Target<'_>, error: BatchError) -> PartitionProduceResponse {
        let BatchError { code, message } = error;
        PartitionProduceResponse { error_message: message, ..error_response(target.index, code) }
    }
}

/// The name of a topic that the client may write to.
fn resolve(request: &Request, topic: &TopicProduceData) -> Result<Str, ErrorCode> {
    let name = if request.version < TOPIC_IDS {
        topic.name.clone()
    } else {
        let known = request.image.topics.by_id(topic.topic_id);
        known.map(|topic| topic.name.clone()).ok_or(ErrorCode::UnknownTopicId)?
    };
    // Brokers run the mirror links in this topic with their own permissions.
    let is_denied =
        *name == *system_topics::MIRROR_LINKS && !request.may(Operation::Alter, Resource::Cluster);
    if !is_denied && request.may(Operation::Write, Resource::Topic(&name)) {
        Ok(name)
    } else {
        Err(ErrorCode::TopicAuthorizationFailed)
    }
}

enum NotAppended {
    /// The batch is invalid; with the log start offset where the response has it.
    Invalid(Rejection, Option<i64>),
    Other(BatchError),
}

impl NotAppended {
    /// The batch was validated and is invalid. Apache Kafka's response has the log start offset
    /// then, unless the batch is too large or corrupt.
    fn after_validation(rejection: Rejection, replica: &Partition) -> Self {
        let log_start_offset = match rejection {
            Rejection::Corrupt(_) | Rejection::NoBatch(_) | Rejection::TooLarge { .. } => None,
            _ => Some(replica.log_start_offset()),
        };
        Self::Invalid(rejection, log_start_offset)
    }

    /// Records the error in the partition's metrics. Client errors do not count as failed produce
    /// requests (Kafka's `failedProduceRequestRate`).
    fn count(&self, replica: &Partition, bytes: usize) {
        let code = match self {
            Self::Invalid(rejection, _) => error_map::rejection(rejection),
            Self::Other(error) => error.code,
        };
        match code {
            ErrorCode::MessageTooLarge => replica.count_rejected(bytes as u64),
            ErrorCode::NotLeaderOrFollower
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::CorruptMessage
            | ErrorCode::KafkaStorageError => {}
            _ => replica.count_failed_produce(),
        }
    }
}

impl From<AppendError> for NotAppended {
    fn from(error: AppendError) -> Self {
        let message = match &error {
            AppendError::Producer(ProducerError::TooManyProducers { .. }) => {
                Some(error.to_string())
            }
            _ => error.answered_message(),
        };
        let message = message.map(Str::from);
        Self::Other(BatchError { code: error_map::append(&error), message })
    }
}

/// A request whose batches wait for other replicas or for the disk.
struct Unacknowledged {
    waiting: Vec<Waiting>,
    timeout: Duration,
    response: ProduceResponse,
}

impl Unacknowledged {
    /// Waits until every batch is replicated and flushed as `acks` requires. Batches that miss the
    /// deadline get REQUEST_TIMED_OUT, but may still be committed (kafka-semantics 39, 40).
    async fn acknowledged(self, request: &Request) -> ProduceResponse {
        let Self { waiting, timeout, mut response } = self;
        let _waiting = request.broker.waiting_produces.enter();
        let mut over = request.connection.reached(request.broker.env.now() + timeout);
        for wait in waiting {
            let awaits = wait.appended.awaits;
            let outcome = wait.replica.acknowledged_before(awaits, &mut over).await;
            if let Err(error) = outcome {
                let (topic, partition) = wait.position;
                let answer = &mut response.responses[topic].partition_responses[partition];
                answer.error_code = error_map::append(&error).code();
                answer.base_offset = wait.appended.base_offset;
            }
        }
        response
    }
}
