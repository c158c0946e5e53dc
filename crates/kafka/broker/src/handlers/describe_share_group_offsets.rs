//! DescribeShareGroupOffsets: the start offsets of share groups (API 90).

use std::collections::BTreeMap;

use ::share::ShareKey;
use ::share::coordinator::{ReadSummary, Summary};
use group::ListStates;
use requests::{Operation, Resource};
use sorting::CollectMap as _;
use wire::extension::Extension;
use wire::extensions::{QueueStats, QueueStatsRequest};
use wire::messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
    describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup,
    describe_share_group_offsets_response::{
        DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
        DescribeShareGroupOffsetsResponseTopic,
    },
};
use wire::parked::{self, Listing};
use wire::{ErrorCode, Str, Uuid};

use crate::error_map;
use crate::request::Request;
use crate::share::{self, Attempts};

const NONE: i64 = -1;

/// What Ottla's tools ask for beside the offsets.
#[derive(Clone, Copy)]
struct Extras {
    has_stats: bool,
    has_parked: bool,
}

/// Queries the share coordinators for the requested partitions; by default, all that have state.
pub(crate) async fn handle(
    request: Request,
    message: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut groups = Vec::with_capacity(message.groups.len());
    let extras = Extras {
        has_stats: QueueStatsRequest::from_tags(&message.unknown_tagged_fields).is_some(),
        has_parked: message.unknown_tagged_fields.has(parked::tag::LIST),
    };
    for group in message.groups {
        groups.push(describe(&request, group, extras).await);
    }
    let mut response = DescribeShareGroupOffsetsResponse {
        groups,
        ..DescribeShareGroupOffsetsResponse::default()
    };
    if extras.has_stats {
        // It tells a broker that has just lost a leadership from one that never has statistics.
        response.unknown_tagged_fields = QueueStatsRequest::default().to_tags().unwrap_or_default();
    }
    response
}

async fn describe(
    request: &Request,
    asked: DescribeShareGroupOffsetsRequestGroup,
    extras: Extras,
) -> DescribeShareGroupOffsetsResponseGroup {
    let group_id = asked.group_id;
    if !share::is_enabled(&request.image) {
        return refused(group_id, ErrorCode::UnsupportedVersion, None);
    }
    if !request.may(Operation::Describe, Resource::Group(&group_id)) {
        return refused(group_id, ErrorCode::GroupAuthorizationFailed, None);
    }
    let may_see = |topic: &Str| request.may(Operation::Describe, Resource::Topic(topic));
    let mut hidden = Vec::new();
    let topics: Vec<(Str, Vec<i32>)> = match asked.topics {
        Some(topics) => {
            let topics = topics.into_iter().map(|topic| (topic.topic_name, topic.partitions));
            let (seen, not_seen) = topics.partition(|(name, _)| may_see(name));
            hidden = not_seen;
            seen
        }
        None => {
            let list = ListStates { group_id: group_id.clone() };
            match request.broker.groups.call(&group_id, list).await {
                Ok(Ok(states)) => {
                    let named = states.into_iter().filter_map(|(topic_id, partitions)| {
                        let topic = request.image.topics.by_id(topic_id)?;
                        may_see(&topic.name).then_some(())?;
                        Some((topic.name.clone(), partitions.into_iter().collect()))
                    });
                    named.collect()
                }
                Ok(Err(error)) => {
                    let text = Str::from(error.to_string());
                    return refused(group_id, error_map::group(&error), Some(text));
                }
                Err(error) => {
                    let error = error_map::coordination(error);
                    return refused(group_id, error, Some(Str::from(error.text())));
                }
            }
        }
    };
    let mut described = Vec::with_capacity(topics.len());
    for (name, partitions) in topics {
        described.push(describe_topic(request, &group_id, name, partitions, extras).await);
    }
    described.extend(hidden.into_iter().map(|(name, partitions)| denied(name, partitions)));
    DescribeShareGroupOffsetsResponseGroup {
        group_id,
        topics: described,
        ..DescribeShareGroupOffsetsResponseGroup::default()
    }
}

/// The result for a topic that the client may not describe.
fn denied(topic_name: Str, partitions: Vec<i32>) -> DescribeShareGroupOffsetsResponseTopic {
    let error = ErrorCode::TopicAuthorizationFailed;
    let partitions = partitions.into_iter();
    let partitions = partitions.map(|partition_index| DescribeShareGroupOffsetsResponsePartition {
        partition_index,
        start_offset: NONE,
        lag: NONE,
        error_code: error.code(),
        error_message: Some(Str::from(error.text())),
        ..DescribeShareGroupOffsetsResponsePartition::default()
    });
    DescribeShareGroupOffsetsResponseTopic {
        topic_name,
        partitions: partitions.collect(),
        ..DescribeShareGroupOffsetsResponseTopic::default()
    }
}

async fn describe_topic(
    request: &Request,
    group_id: &Str,
    name: Str,
    partitions: Vec<i32>,
    extras: Extras,
) -> DescribeShareGroupOffsetsResponseTopic {
    let (broker, topic_id) = (&request.broker, request.image.topics.id(&name));
    let key = |topic_id| {
        let key = |partition| ShareKey { group_id: group_id.clone(), topic_id, partition };
        partitions.iter().copied().map(key).collect()
    };
    let keys: Vec<ShareKey> = topic_id.map(key).unwrap_or_default();
    let read = |key: &ShareKey| ReadSummary { key: key.clone(), exists: broker.exists(key) };
    let summaries = share::ask_coordinators(broker, keys, read, Attempts::SHORT).await;
    let summaries = summaries.into_iter();
    let summaries: BTreeMap<i32, Summary> =
        summaries.filter_map(|(key, summary)| Some((key.partition, summary.ok()?))).collect_map();
    let described: Vec<_> = partitions
        .iter()
        .map(|index| {
            let summary = summaries.get(index).copied();
            // Queue all requests to other brokers before awaiting the first response.
            let end = summary.filter(has_lag).map(|_| broker.end_offset(&name, *index));
            (*index, summary, end)
        })
        .collect();
    let mut partitions = Vec::with_capacity(described.len());
    for (index, summary, end) in described {
        let end = match end {
            Some(end) => Some(end.await),
            None => None,
        };
        let mut partition = describe_partition(index, summary, end);
        if let Some(summary) = summary.filter(|_| partition.lag > 0) {
            partition.lag = (partition.lag - broker.skipped_lag(&name, index, &summary)).max(0);
        }
        // Consumers protect their group also while its state cannot be read.
        if extras.has_stats
            && summary.is_none()
            && broker.shares.sessions().has_multiplexed(group_id)
        {
            let stats =
                QueueStats { start_offset: NONE, has_consumers: true, ..QueueStats::default() };
            partition.unknown_tagged_fields = stats.to_tags().unwrap_or_default();
        }
        partitions.push(partition);
    }
    if let Some(topic_id) = topic_id.filter(|_| extras.has_stats || extras.has_parked) {
        let key = |partition| ShareKey { group_id: group_id.clone(), topic_id, partition };
        add_extras(request, extras, key, &summaries, &mut partitions).await;
    }
    DescribeShareGroupOffsetsResponseTopic {
        topic_name: name,
        topic_id: topic_id.unwrap_or(Uuid::ZERO),
        partitions,
        ..DescribeShareGroupOffsetsResponseTopic::default()
    }
}

/// Adds the statistics and the parked records to the partitions of one topic.
async fn add_extras(
    request: &Request,
    extras: Extras,
    key: impl Fn(i32) -> ShareKey,
    summaries: &BTreeMap<i32, Summary>,
    partitions: &mut [DescribeShareGroupOffsetsResponsePartition],
) {
    let broker = &request.broker;
    let keeps_parked = broker.keeps_parked(&key(0).group_id);
    // Parked records are part of the lag. A loaded share partition has statistics without them.
    let mut keys = Vec::new();
    for partition in partitions.iter().filter(|it| it.start_offset != NONE && it.lag != 0) {
        let key = key(partition.partition_index);
        if keeps_parked && (extras.has_parked || !broker.has_share_partition(&key)) {
            keys.push(key);
        }
    }
    let mut listings = broker.list_parked(keys).await;
    for partition in partitions {
        let index = partition.partition_index;
        let summary = summaries.get(&index);
        let unknown = (keeps_parked && summary.is_none()).then_some(Listing::Unknown);
        let listing = listings.remove(&index).or(unknown);
        if let Some(summary) = summary.filter(|_| extras.has_stats) {
            let stats =
                broker.queue_stats(&key(index), &without_parked(*summary, listing.as_ref()));
            let tags = stats.and_then(|stats| stats.to_tags().ok());
            partition.unknown_tagged_fields = tags.unwrap_or_default();
        }
        if let Some(listing) = listing.filter(|_| extras.has_parked) {
            listing.add_to(&mut partition.unknown_tagged_fields);
        }
    }
}

/// The summary if the parked records were finished.
fn without_parked(summary: Summary, listing: Option<&Listing>) -> Summary {
    let Some(Listing::Known(parked)) = listing else { return summary };
    let passed = parked.next_offset - summary.start_offset;
    let complete = i64::from(summary.delivery_complete_count) + parked.count() - passed;
    Summary {
        start_offset: parked.next_offset,
        delivery_complete_count: i32::try_from(complete.max(0)).unwrap_or(i32::MAX),
        ..summary
    }
}

fn has_lag(summary: &Summary) -> bool {
    summary.start_offset != NONE && summary.delivery_complete_count >= 0
}

/// A partition without share state has no offset, which is not an error.
fn describe_partition(
    partition_index: i32,
    summary: Option<Summary>,
    end_offset: Option<Result<i64, ErrorCode>>,
) -> DescribeShareGroupOffsetsResponsePartition {
    let mut response = DescribeShareGroupOffsetsResponsePartition {
        partition_index,
        start_offset: NONE,
        lag: NONE,
        ..DescribeShareGroupOffsetsResponsePartition::default()
    };
    let Some(summary) = summary else { return response };
    response.start_offset = summary.start_offset;
    response.leader_epoch = summary.leader_epoch;
    match end_offset {
        Some(Ok(end_offset)) => {
            let to_deliver = end_offset - summary.start_offset;
            response.lag = to_deliver - i64::from(summary.delivery_complete_count);
        }
        Some(Err(error)) => {
            response.error_code = error.code();
            response.error_message = Some(Str::from(error.text()));
        }
        None => {}
    }
    response
}

fn refused(
    group_id: Str,
    error: ErrorCode,
    text: Option<Str>,
) -> DescribeShareGroupOffsetsResponseGroup {
    DescribeShareGroupOffsetsResponseGroup {
        group_id,
        error_code: error.code(),
        error_message: text,
        ..DescribeShareGroupOffsetsResponseGroup::default()
    }
}
