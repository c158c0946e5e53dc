//! ShareAcknowledge: acknowledges records for a member of a share group (kafka-semantics 162, 163,
//! 168).

use std::collections::HashMap;

use requests::{Operation, RequestContext, Resource};
use share::partition::Acknowledgement;
use share::session::{FINAL_EPOCH, SessionError, SessionKey, TopicIdPartition};
use wire::extension::tag::{DISCONNECT_SESSION, KEEP_FETCH};
use wire::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    share_acknowledge_response::{LeaderIdAndEpoch, PartitionData, ShareAcknowledgeTopicResponse},
};
use wire::{ErrorCode, Str};

use crate::leader_hint::LeaderHints;
use crate::request::Request;
use crate::share::{self as shares, AckResult, PartitionAcks, PendingAcks};

/// The maximum length of a member ID, in characters: that of a UUID.
const MEMBER_ID_MAX: usize = 36;

/// About the memory of a small request that waits for a state write.
const WAITING_BYTES: usize = 4 << 10;

/// A client that has lost its permission can still end its own session.
pub(crate) fn authorize(
    message: &ShareAcknowledgeRequest,
    by: &RequestContext,
) -> Result<(), ShareAcknowledgeResponse> {
    if message.unknown_tagged_fields.has(DISCONNECT_SESSION) {
        return Ok(());
    }
    by.needs(Operation::Read, Resource::Group(message.group_id.as_deref().unwrap_or_default()))
}

/// Acknowledges records, and closes the session on the final epoch.
pub(crate) async fn handle(
    request: Request,
    message: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    let ShareAcknowledgeRequest { group_id, member_id, share_session_epoch: epoch, .. } = &message;
    let key = match session_key(&request, group_id.as_ref(), member_id.as_ref()) {
        Ok(key) => key,
        Err(error) => return failed(error),
    };
    if message.unknown_tagged_fields.has(DISCONNECT_SESSION) {
        request.broker.disconnect_share_session(&key, request.connection.id());
        return ShareAcknowledgeResponse::default();
    }
    let epoch = *epoch;
    if let Err(error) = request.broker.shares.sessions().acknowledge(&key, epoch) {
        return failed(session_error(error));
    }
    if epoch == FINAL_EPOCH || !message.unknown_tagged_fields.has(KEEP_FETCH) {
        request.broker.shares.waiting.interrupt(&key);
    }
    let renews = message.is_renew_ack;
    let mut acknowledged = Vec::new();
    for topic in message.topics {
        acknowledged.extend(topic.partitions.into_iter().map(|partition| {
            PartitionAcks {
                partition: TopicIdPartition {
                    topic_id: topic.topic_id,
                    partition: partition.partition_index,
                },
                acknowledgements: partition
                    .acknowledgement_batches
                    .into_iter()
                    .map(|batch| Acknowledgement {
                        first_offset: batch.first_offset,
                        last_offset: batch.last_offset,
                        types: batch.acknowledge_types,
                    })
                    .collect(),
            }
        }));
    }
    let acks = PendingAcks::begin(&request, &key.group_id, &key.member_id, acknowledged, renews);
    let results = finish(&request, acks).await;
    if epoch == FINAL_EPOCH {
        request.broker.close_share_session(&key);
    }
    respond(&request, &key.group_id, results)
}

/// Waits for the state writes. An unordered request has returned its memory permit, and a stalled
/// share coordinator would let any number of them wait, so it is charged again.
pub(super) async fn finish(request: &Request, acks: PendingAcks) -> Vec<AckResult> {
    let _memory = request.is_multiplexed().then(|| request.connection.charge_more(WAITING_BYTES));
    acks.finish().await
}

fn respond(request: &Request, group_id: &Str, results: Vec<AckResult>) -> ShareAcknowledgeResponse {
    let mut hints = LeaderHints::default();
    let mut responses: Vec<ShareAcknowledgeTopicResponse> = Vec::new();
    let mut places = HashMap::new();
    for AckResult { partition, error, text } in results {
        let TopicIdPartition { topic_id, partition } = partition;
        let mut data = PartitionData {
            partition_index: partition,
            error_code: error.code(),
            error_message: text,
            ..PartitionData::default()
        };
        if let Some(topic) = request.image.topics.by_id(topic_id)
            && let Some(leader) = hints.leader_for(request, &topic.name, partition, error)
        {
            data.current_leader = LeaderIdAndEpoch {
                leader_id: leader.id,
                leader_epoch: leader.epoch,
                ..LeaderIdAndEpoch::default()
            };
        }
        let place = *places.entry(topic_id).or_insert(responses.len());
        match responses.get_mut(place) {
            Some(topic) => topic.partitions.push(data),
            None => responses.push(ShareAcknowledgeTopicResponse {
                topic_id,
                partitions: vec![data],
                ..ShareAcknowledgeTopicResponse::default()
            }),
        }
    }
    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: request.broker.share_settings(group_id).lock_timeout_ms(),
        responses,
        node_endpoints: hints.share_acknowledge_endpoints(request),
        ..ShareAcknowledgeResponse::default()
    }
}

fn failed(error: ErrorCode) -> ShareAcknowledgeResponse {
    ShareAcknowledgeResponse { error_code: error.code(), ..ShareAcknowledgeResponse::default() }
}

/// The request's session key, if share groups are enabled and the group and member IDs are valid.
pub(super) fn session_key(
    request: &Request,
    group_id: Option<&Str>,
    member_id: Option<&Str>,
) -> Result<SessionKey, ErrorCode> {
    if !shares::is_enabled(&request.image) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let group_id = group_id.ok_or(ErrorCode::InvalidRequest)?.clone();
    let member_id = member_id.ok_or(ErrorCode::InvalidRequest)?.clone();
    if is_member_id(&member_id) {
        Ok(SessionKey { group_id, member_id })
    } else {
        Err(ErrorCode::InvalidRequest)
    }
}

pub(super) fn is_member_id(member_id: &str) -> bool {
    !member_id.is_empty() && member_id.encode_utf16().count() <= MEMBER_ID_MAX
}

/// The code for a share session error (kafka-semantics 164).
pub(super) fn session_error(error: SessionError) -> ErrorCode {
    match error {
        SessionError::NotFound => ErrorCode::ShareSessionNotFound,
        SessionError::InvalidEpoch => ErrorCode::InvalidShareSessionEpoch,
        SessionError::LimitReached => ErrorCode::ShareSessionLimitReached,
    }
}
