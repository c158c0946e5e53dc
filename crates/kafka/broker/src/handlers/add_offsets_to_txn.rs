//! AddOffsetsToTxn: adds the offsets of a group to a transaction (KIP-98).

use std::collections::BTreeSet;

use group::GROUP_TOPIC;
use txn::{AddPartitions, ProducerIdAndEpoch, TopicPartition, TransactionVersion};
use wire::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::request::Request;
use crate::transactions::stalled_offsets;

/// The first version whose clients understand PRODUCER_FENCED (kafka-apis 44).
const PRODUCER_FENCED_FROM: i16 = 2;

/// Adds the group's `__consumer_offsets` partition. Unused with `transaction.version` 2 clients.
pub(crate) async fn handle(
    request: Request,
    message: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    let broker = &request.broker;
    let shard = broker.groups.partition_for(&message.group_id);
    let offsets = TopicPartition { topic: Str::from_static(GROUP_TOPIC), partition: shard };
    let add = AddPartitions {
        transactional_id: message.transactional_id.clone(),
        producer: ProducerIdAndEpoch { id: message.producer_id, epoch: message.producer_epoch },
        partitions: BTreeSet::from([offsets]),
        client_version: TransactionVersion::V0,
        connection: request.connection.id(),
    };
    let code = match broker.transactions.call(&message.transactional_id, add).await {
        Ok(Ok(())) => {
            stalled_offsets::offsets_added(&request, shard);
            ErrorCode::None
        }
        Ok(Err(txn::Error::ProducerFenced)) if request.version < PRODUCER_FENCED_FROM => {
            ErrorCode::InvalidProducerEpoch
        }
        Ok(Err(error)) => error_map::txn(&error),
        Err(error) => error_map::coordination(error),
    };
    AddOffsetsToTxnResponse { error_code: code.code(), ..AddOffsetsToTxnResponse::default() }
}
