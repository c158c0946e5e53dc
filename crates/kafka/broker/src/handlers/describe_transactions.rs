//! DescribeTransactions (kafka-semantics 155).

use requests::{Operation, Resource};
use txn::{DescribeTransaction, DescribedTransaction};
use wire::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
    describe_transactions_response::{TopicData, TransactionState},
};
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::once::each_once;
use crate::request::Request;

pub(crate) async fn handle(
    request: Request,
    mut message: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    each_once(&mut message.transactional_ids, Str::clone);
    let transactions = &request.broker.transactions;
    let mut ids = message.transactional_ids;
    let may_not = |id: &mut Str| !request.may(Operation::Describe, Resource::TransactionalId(id));
    let denied = ids.extract_if(.., may_not).map(|transactional_id| TransactionState {
        error_code: ErrorCode::TransactionalIdAuthorizationFailed.code(),
        transactional_id,
        ..TransactionState::default()
    });
    let denied: Vec<TransactionState> = denied.collect();
    let asked: Vec<_> = ids
        .into_iter()
        .map(|transactional_id| {
            let describe = DescribeTransaction { transactional_id: transactional_id.clone() };
            let answer = transactions.call(&transactional_id, describe);
            (transactional_id, answer)
        })
        .collect();
    let mut response = DescribeTransactionsResponse {
        transaction_states: denied,
        ..DescribeTransactionsResponse::default()
    };
    for (transactional_id, answer) in asked {
        let code = match answer.await {
            Ok(Ok(described)) => {
                let mut state = to_wire(transactional_id, described);
                let may_see =
                    |topic: &str| request.may(Operation::Describe, Resource::Topic(topic));
                state.topics.retain(|topic| may_see(&topic.topic));
                response.transaction_states.push(state);
                continue;
            }
            Ok(Err(error)) => error_map::txn(&error),
            Err(error) => error_map::coordination(error),
        };
        response.transaction_states.push(TransactionState {
            error_code: code.code(),
            transactional_id,
            ..TransactionState::default()
        });
    }
    response
}

fn to_wire(transactional_id: Str, described: DescribedTransaction) -> TransactionState {
    let mut topics: Vec<TopicData> = Vec::new();
    for partition in described.partitions {
        match topics.last_mut().filter(|last| last.topic == partition.topic) {
            Some(last) => last.partitions.push(partition.partition),
            None => topics.push(TopicData {
                topic: partition.topic,
                partitions: vec![partition.partition],
                ..TopicData::default()
            }),
        }
    }
    TransactionState {
        transactional_id,
        transaction_state: Str::from_static(described.status.name()),
        transaction_timeout_ms: described.timeout_ms,
        transaction_start_time_ms: described.start_ms,
        producer_id: described.producer.id,
        producer_epoch: described.producer.epoch,
        topics,
        ..TransactionState::default()
    }
}
