//! ListOffsets: finds offsets by timestamp, or special ones such as the latest (kafka-semantics
//! 79–82).

use std::collections::HashMap;
use std::time::Duration;

use log::TimestampOffset;
use replication::{ListAsk, Listed, OffsetSpec, Visibility};
use requests::{Operation, Resource};
use wire::extension::tag::LAST_SERVED;
use wire::messages::{
    ListOffsetsRequest, ListOffsetsResponse,
    list_offsets_request::ListOffsetsPartition,
    list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse},
};
use wire::offset_spec::DEBUGGING_CONSUMER;
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::next_records::NextRecords;
use crate::once::{each_once, join_topics};
use crate::request::Request;
use crate::summaries::Summaries;

/// `replica_id` of consumers.
const CONSUMER: i32 = -1;
/// `current_leader_epoch` when the client does not know the epoch.
const NO_EPOCH: i32 = -1;
/// From this version on the response has the leader epoch of the record found.
const LEADER_EPOCHS: i16 = 4;
/// From this version on clients know OFFSET_NOT_AVAILABLE.
const OFFSET_NOT_AVAILABLE: i16 = 5;

pub(crate) async fn handle(
    request: Request,
    mut message: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let visibility = match (message.replica_id, message.isolation_level) {
        (CONSUMER, 0) => Some(Visibility::HighWatermark),
        (CONSUMER, 1) => Some(Visibility::LastStable),
        (CONSUMER, _) => None,
        _ => Some(Visibility::LogEnd),
    };
    let lister = Lister { request: &request, visibility, replica_id: message.replica_id };
    join_topics(&mut message.topics, |topic| topic.name.clone(), |topic| &mut topic.partitions);
    let duplicates = duplicates(&message);
    let topics = message.topics.into_iter().filter(|topic| !topic.partitions.is_empty());
    let (mut responses, mut searches) = (Vec::new(), Vec::new());
    let mut next_records = NextRecords::default();
    let mut summaries = Summaries::default();
    for mut topic in topics {
        each_once(&mut topic.partitions, |partition| partition.partition_index);
        let is_visible = request.may(Operation::Describe, Resource::Topic(&topic.name));
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let index = partition.partition_index;
            let listed = match duplicates.get(&(topic.name.clone(), index)) {
                _ if !is_visible => Err(ErrorCode::TopicAuthorizationFailed),
                Some(2..) => Err(ErrorCode::InvalidRequest),
                _ => lister.list(&topic.name, partition),
            };
            if matches!(listed, Ok(Listed::Now(_))) {
                let position = (responses.len(), partitions.len());
                next_records.add(&request.broker, &topic.name, partition, position);
                summaries.add(&request, &topic.name, partition, position);
            }
            partitions.push(match listed {
                Ok(Listed::Now(found)) => lister.respond(index, found),
                Ok(search) => {
                    searches.push((responses.len(), partitions.len(), search));
                    failed(index, ErrorCode::RequestTimedOut)
                }
                Err(error) => failed(index, error),
            });
        }
        responses.push(ListOffsetsTopicResponse {
            name: topic.name,
            partitions,
            ..Default::default()
        });
    }
    await_searches(&lister, message.timeout_ms, searches, &mut responses).await;
    if !next_records.is_empty() {
        Box::pin(next_records.respond(&request.broker, &mut responses)).await;
    }
    if !summaries.is_empty() {
        Box::pin(summaries.respond(&request, &mut responses)).await;
    }
    let tags = message.unknown_tagged_fields.as_slice();
    if let Some(tag) = tags.iter().find(|it| it.0 == LAST_SERVED) {
        add_last_served(&request, &tag.1, &mut responses);
    }
    ListOffsetsResponse { topics: responses, ..ListOffsetsResponse::default() }
}

/// Waits for the lookups in remote storage, which run concurrently. Each has the positions of its
/// topic and partition in `responses`.
async fn await_searches(
    lister: &Lister<'_>,
    timeout_ms: i32,
    searches: Vec<(usize, usize, Listed)>,
    responses: &mut [ListOffsetsTopicResponse],
) {
    let timeout = u64::try_from(timeout_ms).ok().filter(|ms| *ms > 0);
    let deadline = timeout.map(|ms| lister.request.broker.env.now() + Duration::from_millis(ms));
    for (topic, place, search) in searches {
        let expired = async {
            match deadline {
                Some(deadline) => lister.request.broker.env.sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        let response = &mut responses[topic].partitions[place];
        tokio::select! {
            biased;
            found = search.found() => match found {
                Ok(found) => *response = lister.respond(response.partition_index, found),
                Err(error) => response.error_code = error_map::read(&error).code(),
            },
            () = expired => {}
        }
    }
}

#[cold]
fn add_last_served(request: &Request, client_id: &[u8], topics: &mut [ListOffsetsTopicResponse]) {
    // No request header has a longer one.
    if i16::try_from(client_id.len()).is_err() {
        return;
    }
    let now_ms = request.broker.env.clock().wall_ms();
    for topic in topics {
        for partition in topic.partitions.iter_mut().filter(|it| it.error_code == 0) {
            if let Ok(replica) = request.broker.replicas.get(&topic.name, partition.partition_index)
                && let Some(seconds) = replica.seconds_since_served(client_id, now_ms)
            {
                let value = seconds.to_be_bytes().to_vec();
                partition.unknown_tagged_fields.push(LAST_SERVED, value.into());
            }
        }
    }
}

/// Counts each partition's occurrences in the request; duplicates fail (kafka-semantics 81).
fn duplicates(message: &ListOffsetsRequest) -> HashMap<(Str, i32), usize> {
    let mut counts = HashMap::new();
    for topic in &message.topics {
        for partition in &topic.partitions {
            *counts.entry((topic.name.clone(), partition.partition_index)).or_default() += 1;
        }
    }
    counts
}

struct Lister<'a> {
    request: &'a Request,
    /// `None` for an isolation level that does not exist.
    visibility: Option<Visibility>,
    replica_id: i32,
}

impl Lister<'_> {
    fn list(&self, topic: &Str, asked: &ListOffsetsPartition) -> Result<Listed, ErrorCode> {
        let spec =
            spec(asked.timestamp, self.request.version).ok_or(ErrorCode::UnsupportedVersion)?;
        let replica = self.request.broker.replicas.get(topic, asked.partition_index);
        let replica = replica.map_err(|error| error_map::lookup(&error))?;
        let epoch = asked.current_leader_epoch;
        let ask = ListAsk {
            spec,
            visibility: self.visibility.ok_or(ErrorCode::UnknownServerError)?,
            current_leader_epoch: (epoch != NO_EPOCH).then_some(epoch),
            leader_only: self.replica_id != DEBUGGING_CONSUMER,
        };
        replica.list_offset(&ask).map_err(|error| self.old_code(error_map::read(&error)))
    }

    fn respond(&self, index: i32, found: Option<TimestampOffset>) -> ListOffsetsPartitionResponse {
        let Some(found) = found else { return failed(index, ErrorCode::None) };
        ListOffsetsPartitionResponse {
            partition_index: index,
            offset: found.offset,
            timestamp: found.timestamp,
            leader_epoch: if self.request.version >= LEADER_EPOCHS {
                found.leader_epoch
            } else {
                -1
            },
            ..ListOffsetsPartitionResponse::default()
        }
    }

    fn old_code(&self, error: ErrorCode) -> ErrorCode {
        match error {
            ErrorCode::OffsetNotAvailable if self.request.version < OFFSET_NOT_AVAILABLE => {
                ErrorCode::LeaderNotAvailable
            }
            error => error,
        }
    }
}

/// Decodes a timestamp or negative sentinel; `None` if the version does not support it.
fn spec(timestamp: i64, version: i16) -> Option<OffsetSpec> {
    let (spec, since) = match timestamp {
        -1 => (OffsetSpec::Latest, 1),
        -2 => (OffsetSpec::Earliest, 1),
        -3 => (OffsetSpec::MaxTimestamp, 7),
        -4 => (OffsetSpec::EarliestLocal, 8),
        -5 => (OffsetSpec::LatestTiered, 9),
        -6 => (OffsetSpec::EarliestPendingUpload, 11),
        ..-6 => return None,
        timestamp => (OffsetSpec::Timestamp(timestamp), 1),
    };
    (version >= since).then_some(spec)
}

fn failed(index: i32, error: ErrorCode) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse {
        partition_index: index,
        error_code: error.code(),
        offset: -1,
        timestamp: -1,
        leader_epoch: -1,
        ..ListOffsetsPartitionResponse::default()
    }
}
