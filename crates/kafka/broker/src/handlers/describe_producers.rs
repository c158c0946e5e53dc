//! DescribeProducers: the active producers of a local replica, leader or follower (KIP-664).

use metadata::controller::validate_topic_name;
use replication::Partition;
use requests::{Operation, Resource};
use wire::messages::{
    DescribeProducersRequest, DescribeProducersResponse,
    describe_producers_response::{PartitionResponse, ProducerState, TopicResponse},
};
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::once::each_once;
use crate::request::Request;

pub(crate) async fn handle(
    request: Request,
    mut message: DescribeProducersRequest,
) -> DescribeProducersResponse {
    each_once(&mut message.topics, |topic| topic.name.clone());
    message.topics.iter_mut().for_each(|topic| each_once(&mut topic.partition_indexes, |i| *i));
    let topics = message.topics.into_iter().map(|topic| {
        let invalid = validate_topic_name(&topic.name).err();
        let invalid = invalid.map(|error| requests::error_map::to_wire(&error)).or_else(|| {
            let error = ErrorCode::TopicAuthorizationFailed;
            let is_denied = !request.may(Operation::Read, Resource::Topic(&topic.name));
            is_denied.then(|| (error.code(), Some(Str::from_static(error.text()))))
        });
        let is_known = request.image.topics.by_name(&topic.name).is_some();
        let partitions = topic.partition_indexes.iter().map(|index| {
            if let Some((error_code, error_message)) = &invalid {
                return PartitionResponse {
                    partition_index: *index,
                    error_code: *error_code,
                    error_message: error_message.clone(),
                    ..PartitionResponse::default()
                };
            }
            match request.broker.replicas.get(&topic.name, *index) {
                Ok(replica) => describe(&replica),
                // As in Apache Kafka, only an unknown topic gets an error message.
                Err(error) => {
                    let error = error_map::lookup(&error);
                    let message = (!is_known).then(|| Str::from_static(error.text()));
                    failed(*index, error, message)
                }
            }
        });
        TopicResponse {
            partitions: partitions.collect(),
            name: topic.name.clone(),
            ..TopicResponse::default()
        }
    });
    DescribeProducersResponse { topics: topics.collect(), ..DescribeProducersResponse::default() }
}

fn failed(index: i32, error: ErrorCode, error_message: Option<Str>) -> PartitionResponse {
    PartitionResponse {
        partition_index: index,
        error_code: error.code(),
        error_message,
        ..PartitionResponse::default()
    }
}

fn describe(replica: &Partition) -> PartitionResponse {
    let active = replica.active_producers().into_iter().map(|producer| ProducerState {
        producer_id: producer.producer_id,
        producer_epoch: i32::from(producer.epoch),
        last_sequence: producer.last_sequence,
        last_timestamp: producer.last_timestamp,
        coordinator_epoch: producer.coordinator_epoch,
        current_txn_start_offset: producer.current_txn_first_offset.unwrap_or(-1),
        ..ProducerState::default()
    });
    PartitionResponse {
        partition_index: replica.index(),
        active_producers: active.collect(),
        ..PartitionResponse::default()
    }
}
