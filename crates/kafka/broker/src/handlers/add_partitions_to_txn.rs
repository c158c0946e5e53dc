//! AddPartitionsToTxn: adds partitions to transactions, or verifies for a broker that they were
//! added (kafka-semantics 140 to 142).

use std::collections::BTreeSet;
use std::pin::Pin;

use requests::{Operation, Resource};
use sorting::CollectMap as _;
use txn::{
    AddPartitions, ProducerIdAndEpoch, TopicPartition, TransactionVersion, VerifyPartitions,
};
use wire::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction},
    add_partitions_to_txn_response::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
    },
};
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::request::Request;
use crate::topic_name;

/// The first version whose clients understand PRODUCER_FENCED (kafka-apis 44).
const PRODUCER_FENCED_FROM: i16 = 2;
/// The first version that is sent by brokers and batches several transactions.
const BATCHED_FROM: i16 = 4;

/// Handles each transaction independently.
pub(crate) async fn handle(
    request: Request,
    message: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    if request.version < BATCHED_FROM {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: message.v3_and_below_transactional_id,
            producer_id: message.v3_and_below_producer_id,
            producer_epoch: message.v3_and_below_producer_epoch,
            verify_only: false,
            topics: message.v3_and_below_topics,
            ..AddPartitionsToTxnTransaction::default()
        };
        return AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: one(&request, &transaction).await,
            ..AddPartitionsToTxnResponse::default()
        };
    }
    // Send all coordinator calls before awaiting the first result.
    let asked: Vec<_> = message
        .transactions
        .into_iter()
        .map(|transaction| (one(&request, &transaction), transaction.transactional_id))
        .collect();
    let mut results_by_transaction = Vec::with_capacity(asked.len());
    for (topic_results, transactional_id) in asked {
        results_by_transaction.push(AddPartitionsToTxnResult {
            topic_results: topic_results.await,
            transactional_id,
            ..AddPartitionsToTxnResult::default()
        });
    }
    AddPartitionsToTxnResponse { results_by_transaction, ..AddPartitionsToTxnResponse::default() }
}

/// The pending results of one transaction.
type Results = Pin<Box<dyn Future<Output = Vec<AddPartitionsToTxnTopicResult>> + Send>>;

/// Adds or verifies all of a transaction's partitions, or none (kafka-semantics 140).
fn one(request: &Request, transaction: &AddPartitionsToTxnTransaction) -> Results {
    let topics = &transaction.topics;
    let id = Resource::TransactionalId(&transaction.transactional_id);
    let is_of_client = request.version < BATCHED_FROM;
    if is_of_client && !request.may(Operation::Write, id) {
        let refused = results(topics, |_, _| ErrorCode::TransactionalIdAuthorizationFailed);
        return Box::pin(std::future::ready(refused));
    }
    let may_write = |topic: &Str| {
        !topic_name::is_internal(topic) && request.may(Operation::Write, Resource::Topic(topic))
    };
    let denied = topics.iter().map(|topic| &topic.name);
    let denied: BTreeSet<&Str> = denied.filter(|topic| is_of_client && !may_write(topic)).collect();
    let exists = |topic: &Str, index| request.image.topics.partition(topic, index).is_some();
    let all_exist =
        topics.iter().all(|topic| topic.partitions.iter().all(|index| exists(&topic.name, *index)));
    if !all_exist || !denied.is_empty() {
        let results = results(topics, |topic, index| match exists(topic, index) {
            _ if denied.contains(topic) => ErrorCode::TopicAuthorizationFailed,
            true => ErrorCode::OperationNotAttempted,
            false => ErrorCode::UnknownTopicOrPartition,
        });
        return Box::pin(std::future::ready(results));
    }
    if transaction.verify_only { verify(request, transaction) } else { add(request, transaction) }
}

fn add(request: &Request, transaction: &AddPartitionsToTxnTransaction) -> Results {
    let transactional_id = &transaction.transactional_id;
    let add = AddPartitions {
        transactional_id: transactional_id.clone(),
        producer: producer(transaction),
        partitions: partitions(&transaction.topics),
        client_version: if request.version >= BATCHED_FROM {
            TransactionVersion::V2
        } else {
            TransactionVersion::V0
        },
        connection: request.connection.id(),
    };
    let knows_fenced = request.version >= PRODUCER_FENCED_FROM;
    let topics = transaction.topics.clone();
    let answer = request.broker.transactions.call(transactional_id, add);
    Box::pin(async move {
        let code = match answer.await {
            Ok(Ok(())) => ErrorCode::None,
            Ok(Err(txn::Error::ProducerFenced)) if !knows_fenced => ErrorCode::InvalidProducerEpoch,
            Ok(Err(error)) => error_map::txn(&error),
            Err(error) => error_map::coordination(error),
        };
        results(&topics, |_, _| code)
    })
}

fn verify(request: &Request, transaction: &AddPartitionsToTxnTransaction) -> Results {
    let transactional_id = &transaction.transactional_id;
    let verify = VerifyPartitions {
        transactional_id: transactional_id.clone(),
        producer: producer(transaction),
        partitions: partitions(&transaction.topics),
    };
    let topics = transaction.topics.clone();
    let answer = request.broker.transactions.call(transactional_id, verify);
    Box::pin(async move {
        let code = match answer.await {
            Ok(Ok(verified)) => {
                let verified = verified.into_iter().collect_map();
                return results(&topics, |topic, partition| {
                    let partition = TopicPartition { topic: topic.clone(), partition };
                    match verified.get(&partition) {
                        Some(true) => ErrorCode::None,
                        Some(false) | None => ErrorCode::TransactionAbortable,
                    }
                });
            }
            Ok(Err(error)) => error_map::txn(&error),
            Err(error) => error_map::coordination(error),
        };
        results(&topics, |_, _| code)
    })
}

fn producer(transaction: &AddPartitionsToTxnTransaction) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: transaction.producer_id, epoch: transaction.producer_epoch }
}

fn partitions(topics: &[AddPartitionsToTxnTopic]) -> BTreeSet<TopicPartition> {
    let of_topic = |topic: &AddPartitionsToTxnTopic| {
        let name = topic.name.clone();
        let indexes = topic.partitions.clone().into_iter();
        indexes.map(move |partition| TopicPartition { topic: name.clone(), partition })
    };
    topics.iter().flat_map(of_topic).collect()
}

fn results(
    topics: &[AddPartitionsToTxnTopic],
    code: impl Fn(&Str, i32) -> ErrorCode,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let of_topic = |topic: &AddPartitionsToTxnTopic| {
        let partitions = topic.partitions.iter().map(|index| AddPartitionsToTxnPartitionResult {
            partition_index: *index,
            partition_error_code: code(&topic.name, *index).code(),
            ..AddPartitionsToTxnPartitionResult::default()
        });
        AddPartitionsToTxnTopicResult {
            name: topic.name.clone(),
            results_by_partition: partitions.collect(),
            ..AddPartitionsToTxnTopicResult::default()
        }
    };
    topics.iter().map(of_topic).collect()
}
