//! OffsetForLeaderEpoch: the end offset of a leader epoch, for clients that check for truncation
//! (kafka-semantics 63).

use requests::{Operation, Resource};
use wire::messages::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    offset_for_leader_epoch_request::OffsetForLeaderPartition,
    offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult},
};
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::request::Request;

/// `current_leader_epoch` when the client does not know the epoch.
const NO_EPOCH: i32 = -1;

pub(crate) async fn handle(
    request: Request,
    message: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let is_broker = request.may_unlogged(Operation::ClusterAction, Resource::Cluster);
    let topics = message.topics.into_iter().map(|topic| {
        let may_describe =
            is_broker || request.may(Operation::Describe, Resource::Topic(&topic.topic));
        let partitions = topic.partitions.iter().map(|asked| {
            if may_describe {
                end_of(&request, &topic.topic, asked)
            } else {
                EpochEndOffset {
                    error_code: ErrorCode::TopicAuthorizationFailed.code(),
                    partition: asked.partition,
                    ..EpochEndOffset::default()
                }
            }
        });
        OffsetForLeaderTopicResult {
            partitions: partitions.collect(),
            topic: topic.topic.clone(),
            ..OffsetForLeaderTopicResult::default()
        }
    });
    OffsetForLeaderEpochResponse {
        topics: topics.collect(),
        ..OffsetForLeaderEpochResponse::default()
    }
}

fn end_of(request: &Request, topic: &Str, asked: &OffsetForLeaderPartition) -> EpochEndOffset {
    let current = (asked.current_leader_epoch != NO_EPOCH).then_some(asked.current_leader_epoch);
    let mut answer = EpochEndOffset { partition: asked.partition, ..EpochEndOffset::default() };
    let replica = match request.broker.replicas.get(topic, asked.partition) {
        Ok(replica) => replica,
        Err(error) => {
            answer.error_code = error_map::lookup(&error).code();
            return answer;
        }
    };
    match replica.end_offset_for_epoch(asked.leader_epoch, current) {
        Ok(end) => {
            answer.leader_epoch = end.epoch;
            answer.end_offset = end.end_offset;
        }
        Err(error) => answer.error_code = error_map::read(&error).code(),
    }
    answer
}
