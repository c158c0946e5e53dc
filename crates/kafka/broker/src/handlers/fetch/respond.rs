//! Builds the Fetch response from the partition outcomes.

use replication::{ReadOutcome, RemoteState};
use wire::extension::tag::ARRIVED;
use wire::messages::{
    FetchRequest, FetchResponse,
    fetch_response::{
        AbortedTransaction, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch,
        PartitionData, SnapshotId,
    },
};
use wire::{ErrorCode, Records, Str, TaggedFields, Uuid};

use super::plan::{Outcome, Plan, TOPIC_IDS, topic_name};
use crate::fetch_session::{FetchContext, FetchKey, TopicRef};
use crate::leader_hint::LeaderHints;
use crate::request::Request;

/// The first version whose response includes the current leader (KIP-951).
const LEADER_HINTS: i16 = 16;
/// The first version with tagged fields.
const TAGGED_FIELDS: i16 = 12;

/// `preferred_read_replica` when the consumer should keep fetching from this broker.
const NO_REPLICA: i32 = -1;

/// Builds the response, omitting partitions that are unchanged in the session. Adjacent partitions
/// of one topic share an entry.
pub(super) fn to_wire(
    request: &Request,
    context: &FetchContext,
    plan: Plan,
    mut outcomes: Vec<Outcome>,
) -> FetchResponse {
    let (session_id, selected) = match super::selection(request, context, &plan, &outcomes) {
        Ok(selection) => selection,
        Err(error) => {
            return FetchResponse { error_code: error.code(), ..FetchResponse::default() };
        }
    };
    let is_of_follower = plan.is_of_follower();
    let mut hints = LeaderHints::default();
    let mut responses: Vec<FetchableTopicResponse> = Vec::new();
    // Outcomes are large, and each iterator adapter would copy them if they were moved.
    let mut answers = outcomes.iter_mut().zip(selected);
    let mut last_topic = None;
    for keys in plan.keys_by_topic() {
        let count = keys.len();
        for (key, (outcome, _)) in keys.zip(&mut answers).filter(|(_, (_, selected))| *selected) {
            if last_topic.replace(&key.topic) != Some(&key.topic) {
                let (topic, topic_id) = names(key);
                responses.push(FetchableTopicResponse {
                    topic,
                    topic_id,
                    partitions: Vec::with_capacity(count),
                    ..FetchableTopicResponse::default()
                });
            }
            if let Some(response) = responses.last_mut() {
                let partitions = &mut response.partitions;
                match outcome {
                    Outcome::Read(read) => {
                        partitions.push(read_partition(request.version, key.partition, read))
                    }
                    Outcome::Unknown(error) => partitions.push(failed(key.partition, *error)),
                    Outcome::Failed(error) => {
                        partitions.push(failed_read(request, key, *error, &mut hints))
                    }
                }
            }
        }
    }
    // Followers get broker endpoints from the cluster metadata.
    let is_consumer = !is_of_follower;
    let node_endpoints =
        if is_consumer { hints.fetch_endpoints(request) } else { Default::default() };
    FetchResponse { session_id, responses, node_endpoints, ..FetchResponse::default() }
}

/// The response to a throttled client: no partitions, and the session stays open (kafka-apis 27).
pub(super) fn throttled(context: &FetchContext) -> FetchResponse {
    match context.finish_empty() {
        Ok(session_id) => FetchResponse { session_id, ..FetchResponse::default() },
        Err(error) => FetchResponse { error_code: error.code(), ..FetchResponse::default() },
    }
}

/// Fails the whole request. Versions without topic IDs repeat the error for each partition.
pub(super) fn refused(version: i16, message: FetchRequest, error: ErrorCode) -> FetchResponse {
    let (error_code, session_id) = (error.code(), message.session_id);
    let topics = message.topics.into_iter().filter(|_| version < TOPIC_IDS);
    let responses = topics.map(|topic| FetchableTopicResponse {
        topic: topic.topic,
        partitions: topic.partitions.iter().map(|data| failed(data.partition, error)).collect(),
        ..FetchableTopicResponse::default()
    });
    let responses = responses.collect();
    FetchResponse { error_code, session_id, responses, ..FetchResponse::default() }
}

fn failed(index: i32, error: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index: index,
        error_code: error.code(),
        high_watermark: -1,
        records: Some(Records::default()),
        aborted_transactions: Some(Vec::new()),
        ..PartitionData::default()
    }
}

fn names(key: &FetchKey) -> (Str, Uuid) {
    match &key.topic {
        TopicRef::Name(name) => (name.clone(), Uuid::ZERO),
        TopicRef::Id(id) => (Str::new(), *id),
    }
}

#[cold]
fn failed_read(
    request: &Request,
    key: &FetchKey,
    error: ErrorCode,
    hints: &mut LeaderHints,
) -> PartitionData {
    let mut data = PartitionData {
        partition_index: key.partition,
        error_code: old_code(request.version, error).code(),
        high_watermark: -1,
        records: Some(Records::default()),
        aborted_transactions: None,
        ..PartitionData::default()
    };
    if request.version >= LEADER_HINTS
        && let Some(topic) = topic_name(request, &key.topic)
        && let Some(leader) = hints.leader_for(request, topic, key.partition, error)
    {
        data.current_leader = LeaderIdAndEpoch {
            leader_id: leader.id,
            leader_epoch: leader.epoch,
            ..LeaderIdAndEpoch::default()
        };
    }
    data
}

fn read_partition(version: i16, index: i32, read: &mut ReadOutcome) -> PartitionData {
    let aborted = read.aborted_transactions.take().map(|aborted| {
        let entries = aborted.into_iter().map(|transaction| AbortedTransaction {
            producer_id: transaction.producer_id,
            first_offset: transaction.first_offset,
            ..AbortedTransaction::default()
        });
        entries.collect()
    });
    let error = match read.remote {
        Some(RemoteState::Moved) => ErrorCode::OffsetMovedToTieredStorage,
        Some(RemoteState::Loading) | None => ErrorCode::None,
    };
    let mut unknown_tagged_fields = TaggedFields::new();
    if let Some(arrived_ms) = read.arrived_ms.filter(|_| version >= TAGGED_FIELDS) {
        unknown_tagged_fields.push(ARRIVED, arrived_ms.to_be_bytes().to_vec().into());
    }
    PartitionData {
        partition_index: index,
        error_code: error.code(),
        high_watermark: read.high_watermark,
        last_stable_offset: read.last_stable_offset,
        log_start_offset: read.log_start_offset,
        diverging_epoch: read.diverging_epoch.map_or_else(EpochEndOffset::default, |diverging| {
            EpochEndOffset {
                epoch: diverging.epoch,
                end_offset: diverging.end_offset,
                ..EpochEndOffset::default()
            }
        }),
        aborted_transactions: aborted,
        preferred_read_replica: read.preferred_read_replica.unwrap_or(NO_REPLICA),
        records: Some(read.range.take().map_or_else(Records::default, Records::from)),
        // `..Default::default()` would build and drop a second struct for every partition.
        current_leader: LeaderIdAndEpoch::default(),
        // As in KRaft, it identifies the records below the log start.
        snapshot_id: read.last_removed_epoch.map_or_else(SnapshotId::default, |epoch| SnapshotId {
            end_offset: read.log_start_offset,
            epoch,
            ..SnapshotId::default()
        }),
        unknown_tagged_fields,
    }
}

/// Clients before version 6 do not understand KAFKA_STORAGE_ERROR (kafka-apis 44).
fn old_code(version: i16, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::KafkaStorageError if version <= 5 => ErrorCode::NotLeaderOrFollower,
        error => error,
    }
}
