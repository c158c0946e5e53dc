//! Requests about transactions that another broker coordinates (AddPartitionsToTxn from version 4
//! on, kafka-semantics 141, 142).

use std::collections::{BTreeMap, BTreeSet};

use peers::Purpose;
use txn::{ProducerIdAndEpoch, TopicPartition};
use wire::messages::{
    AddPartitionsToTxnRequest,
    add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction},
};
use wire::{ErrorCode, Request, Response, Str};

use super::marker_request::by_topic;
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::state::Broker;

/// A request to verify that partitions are in a transaction, or to add them.
#[derive(Clone, Debug)]
pub(crate) struct RemoteMembership {
    pub(crate) transactional_id: Str,
    pub(crate) producer: ProducerIdAndEpoch,
    pub(crate) partitions: BTreeSet<TopicPartition>,
    pub(crate) verify_only: bool,
}

impl RemoteRequest for RemoteMembership {
    /// The partitions that are not part of the transaction, with the reason.
    type Answer = BTreeMap<TopicPartition, ErrorCode>;

    const PURPOSE: Purpose = Purpose::TransactionPartitions;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.memberships
    }

    fn fits(&self, others: &[Self]) -> bool {
        others.iter().all(|other| other.transactional_id != self.transactional_id)
    }

    fn request(questions: &[Self]) -> Request {
        let transactions = questions.iter().map(|question| AddPartitionsToTxnTransaction {
            transactional_id: question.transactional_id.clone(),
            producer_id: question.producer.id,
            producer_epoch: question.producer.epoch,
            verify_only: question.verify_only,
            topics: by_topic(&question.partitions)
                .map(|(name, partitions)| AddPartitionsToTxnTopic {
                    name,
                    partitions,
                    ..AddPartitionsToTxnTopic::default()
                })
                .collect(),
            ..AddPartitionsToTxnTransaction::default()
        });
        AddPartitionsToTxnRequest { transactions: transactions.collect(), ..Default::default() }
            .into()
    }

    fn answers(questions: &[Self], response: Response) -> Vec<Option<Self::Answer>> {
        let Response::AddPartitionsToTxn(response) = response else { return Vec::new() };
        let known = |code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
        let of_all = known(response.error_code);
        if of_all != ErrorCode::None {
            tracing::warn!(
                "the transaction coordinator rejected this broker's AddPartitionsToTxn request: \
                 {of_all}"
            );
            let all = |question: &Self| {
                question.partitions.iter().map(|it| (it.clone(), of_all)).collect()
            };
            return questions.iter().map(|question| Some(all(question))).collect();
        }
        let mut by_id: BTreeMap<Str, Self::Answer> = BTreeMap::new();
        for transaction in response.results_by_transaction {
            let results = by_id.entry(transaction.transactional_id).or_default();
            for topic in transaction.topic_results {
                for result in topic.results_by_partition {
                    let (topic, partition) = (topic.name.clone(), result.partition_index);
                    let code = known(result.partition_error_code);
                    results.insert(TopicPartition { topic, partition }, code);
                }
            }
        }
        let missing = |question: &Self| {
            let results = by_id.get(&question.transactional_id)?;
            let code = |partition: &TopicPartition| {
                results.get(partition).copied().unwrap_or(ErrorCode::UnknownServerError)
            };
            let all = question.partitions.iter().map(|it| (it.clone(), code(it)));
            Some(all.filter(|(_, code)| *code != ErrorCode::None).collect())
        };
        questions.iter().map(missing).collect()
    }
}
