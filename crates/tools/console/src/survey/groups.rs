//! Lists groups with their members, offsets and lag.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::Cluster;
use sorting::SharedSort as _;
use wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use wire::messages::list_groups_response::ListedGroup;
use wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use wire::messages::{DescribeShareGroupOffsetsRequest, ListGroupsRequest, OffsetFetchRequest};
use wire::{ApiKey, Str};

use super::lag::{self, Position, Positions};
use super::members;
use super::snapshot::{ClusterSnapshot, Group};
use crate::connectors::Connector;
use crate::error::Error;

/// The last version with names of topics, and the first with several groups.
const OFFSETS_BY_NAME: i16 = 9;
const OFFSETS_OF_GROUPS: i16 = 8;
/// Groups in one request.
const GROUPS_MAX: usize = 200;
const DENIED: i16 = wire::ErrorCode::GroupAuthorizationFailed.code();
/// How long a denied group is left alone. Each attempt is an event in the audit log.
const DENIED_PAUSE: Duration = Duration::from_mins(10);

pub(super) async fn survey(
    cluster: &Cluster,
    snapshot: &ClusterSnapshot,
    before: Option<&ClusterSnapshot>,
    connectors: &[Connector],
) -> Result<Vec<Group>, Error> {
    let mut all = Vec::new();
    for broker in &snapshot.brokers {
        let connection = cluster.broker(broker.id).await?;
        let response = connection.call(&ListGroupsRequest::default()).await?;
        client_core::check(response.error_code, None)?;
        // Each broker lists the groups that it coordinates.
        let mut groups: Vec<Group> =
            response.groups.into_iter().map(|listed| group(&listed, broker.id)).collect();
        // Whoever may describe the cluster gets all groups listed, even without any topic.
        all.extend(groups.extract_if(.., |group| {
            let denied = before.and_then(|it| it.group(&group.id)?.denied);
            group.denied =
                denied.filter(|at| snapshot.began.saturating_duration_since(*at) < DENIED_PAUSE);
            group.denied.is_some() || snapshot.topics.is_empty()
        }));
        groups.shared_sort_by(|a, b| a.kind.cmp(&b.kind));
        for of_kind in groups.chunk_by_mut(|a, b| a.kind == b.kind) {
            for batch in of_kind.chunks_mut(GROUPS_MAX) {
                complete(cluster, batch, snapshot, connectors).await?;
            }
        }
        all.extend(groups);
    }
    all.shared_sort_by(|a, b| a.id.cmp(&b.id));
    // While a coordinator moves, two brokers may list a group.
    all.dedup_by(|a, b| a.id == b.id);
    Ok(all)
}

/// Adds members and lag to groups of one type that have the same coordinator.
async fn complete(
    cluster: &Cluster,
    groups: &mut [Group],
    snapshot: &ClusterSnapshot,
    connectors: &[Connector],
) -> Result<(), Error> {
    let Some(Group { coordinator, kind, .. }) = groups.first().cloned() else { return Ok(()) };
    let ids: Vec<Str> = groups.iter().map(|group| group.id.clone()).collect();
    let mut offsets = match kind.as_str() {
        "share" => share_offsets(cluster, coordinator, &ids).await?,
        _ => committed(cluster, coordinator, &ids).await?,
    };
    let active: Vec<Str> =
        groups.iter().filter(|group| group.has_members()).map(|group| group.id.clone()).collect();
    let mut described = BTreeMap::new();
    if !active.is_empty() {
        // Committed offsets are worth showing even if the members are unknown.
        let found = members::describe(cluster, (coordinator, &kind), active).await;
        described.extend(found.unwrap_or_default());
    }
    for group in groups {
        let members = described.get(&group.id).and_then(|members| members.as_ref().ok());
        group.members = if group.has_members() { members.map(Vec::len) } else { Some(0) };
        group.denied = (!offsets.contains_key(&group.id)).then_some(snapshot.began);
        let mut positions = offsets.remove(&group.id).unwrap_or_default();
        let is_sink = add_expected(
            &mut positions,
            (&group.id, members.map(Vec::as_slice).unwrap_or_default()),
            snapshot,
            connectors,
        );
        let bounds = |(topic, index): &client_core::TopicPartition| {
            let partition = snapshot.topic(topic).and_then(|topic| topic.partition(*index));
            partition.map_or((None, None), |partition| (partition.start, partition.end))
        };
        group.topics = lag::by_topic(&lag::by_partition(&positions, is_sink, bounds));
    }
    Ok(())
}

/// Adds the partitions that a group is expected to consume: those assigned to its members, and all
/// of a sink connector's topics. Returns whether it is the group of a sink.
pub(crate) fn add_expected(
    positions: &mut Positions,
    (id, members): (&str, &[members::Member]),
    snapshot: &ClusterSnapshot,
    connectors: &[Connector],
) -> bool {
    for at in members.iter().flat_map(|member| &member.partitions) {
        positions.entry(at.clone()).or_default();
    }
    let sink = connectors.iter().find(|connector| connector.group.as_deref() == Some(id));
    let topics = sink.map(|sink| sink.topics_in(snapshot)).unwrap_or_default();
    for topic in topics.into_iter().filter_map(|name| snapshot.topic(name)) {
        for partition in &topic.partitions {
            positions.entry((topic.name.clone(), partition.index)).or_default();
        }
    }
    sink.is_some()
}

fn group(listed: &ListedGroup, coordinator: i32) -> Group {
    let kind = listed.group_type.to_lowercase();
    Group {
        id: listed.group_id.detach(),
        kind: if kind.is_empty() { "classic".into() } else { kind.into() },
        protocol: listed.protocol_type.detach(),
        state: listed.group_state.detach(),
        coordinator,
        ..Group::default()
    }
}

async fn committed(
    cluster: &Cluster,
    coordinator: i32,
    ids: &[Str],
) -> Result<BTreeMap<Str, Positions>, Error> {
    let connection = cluster.broker(coordinator).await?;
    let version = connection.version(ApiKey::OffsetFetch, OFFSETS_BY_NAME)?;
    if version < OFFSETS_OF_GROUPS {
        return Err(Error::new(501, "lag requires Apache Kafka 3.0 or later"));
    }
    let group = |id: &Str| OffsetFetchRequestGroup {
        group_id: id.clone(),
        member_epoch: -1,
        topics: None,
        ..OffsetFetchRequestGroup::default()
    };
    let request = OffsetFetchRequest {
        groups: ids.iter().map(group).collect(),
        ..OffsetFetchRequest::default()
    };
    let timeout = cluster.config().request_timeout;
    let response = connection.call_version(&request, version, timeout).await?;
    let mut groups: BTreeMap<Str, Positions> = BTreeMap::new();
    for found in response.groups.into_iter().filter(|it| it.error_code != DENIED) {
        let positions = groups.entry(found.group_id).or_default();
        for topic in found.topics {
            for partition in topic.partitions.iter().filter(|found| found.committed_offset >= 0) {
                let position = Position { offset: Some(partition.committed_offset), lag: None };
                positions.insert((topic.name.clone(), partition.partition_index), position);
            }
        }
    }
    Ok(groups)
}

async fn share_offsets(
    cluster: &Cluster,
    coordinator: i32,
    ids: &[Str],
) -> Result<BTreeMap<Str, Positions>, Error> {
    let group = |id: &Str| DescribeShareGroupOffsetsRequestGroup {
        group_id: id.clone(),
        topics: None,
        ..DescribeShareGroupOffsetsRequestGroup::default()
    };
    let request = DescribeShareGroupOffsetsRequest {
        groups: ids.iter().map(group).collect(),
        ..DescribeShareGroupOffsetsRequest::default()
    };
    let response = cluster.broker(coordinator).await?.call(&request).await?;
    let mut groups: BTreeMap<Str, Positions> = BTreeMap::new();
    for found in response.groups.into_iter().filter(|it| it.error_code != DENIED) {
        let positions = groups.entry(found.group_id).or_default();
        for topic in found.topics {
            for partition in topic.partitions.iter().filter(|found| found.start_offset >= 0) {
                let lag = Some(partition.lag).filter(|lag| *lag >= 0);
                let position = Position { offset: Some(partition.start_offset), lag };
                positions.insert((topic.topic_name.clone(), partition.partition_index), position);
            }
        }
    }
    Ok(groups)
}
