//! Asks for groups, and how far they are.

use std::collections::BTreeMap;

use client::Cluster;
use wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use wire::messages::list_groups_response::ListedGroup;
use wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use wire::messages::{DescribeShareGroupOffsetsRequest, ListGroupsRequest, OffsetFetchRequest};
use wire::{ApiKey, Str};

use super::picture::{ClusterSnapshot, Group, Progress};
use crate::error::Error;

/// The last version with names of topics, and the first with several groups.
const OFFSETS_BY_NAME: i16 = 9;
const OFFSETS_OF_GROUPS: i16 = 8;
/// Groups in one request.
const GROUPS_MAX: usize = 200;

pub(super) async fn survey(
    cluster: &Cluster,
    picture: &ClusterSnapshot,
) -> Result<Vec<Group>, Error> {
    let mut groups = BTreeMap::new();
    for broker in &picture.brokers {
        let connection = cluster.broker(broker.id).await?;
        let response = connection.call(&ListGroupsRequest::default()).await?;
        client::check(response.error_code, None)?;
        // Each broker lists the groups that it coordinates.
        for listed in response.groups {
            groups.insert(listed.group_id.detach(), group(listed, broker.id));
        }
        let mut shared = Vec::new();
        let mut others = Vec::new();
        for (id, group) in groups.iter().filter(|(_, group)| group.coordinator == broker.id) {
            let list = if group.kind == "share" { &mut shared } else { &mut others };
            list.push(id.clone());
        }
        for ids in others.chunks(GROUPS_MAX) {
            committed(cluster, broker.id, ids, (picture, &mut groups)).await?;
        }
        for ids in shared.chunks(GROUPS_MAX) {
            shared_progress(cluster, broker.id, ids, &mut groups).await?;
        }
    }
    Ok(groups.into_values().collect())
}

fn group(listed: ListedGroup, coordinator: i32) -> Group {
    let kind = listed.group_type.to_lowercase();
    Group {
        id: listed.group_id.detach(),
        kind: if kind.is_empty() { "classic".into() } else { kind.into() },
        protocol: listed.protocol_type.detach(),
        state: listed.group_state.detach(),
        coordinator,
        topics: BTreeMap::new(),
        growth: None,
    }
}

async fn committed(
    cluster: &Cluster,
    coordinator: i32,
    ids: &[Str],
    (picture, groups): (&ClusterSnapshot, &mut BTreeMap<Str, Group>),
) -> Result<(), Error> {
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
    for found in response.groups {
        let Some(group) = groups.get_mut(&found.group_id) else { continue };
        for topic in found.topics {
            let known = picture.topic(&topic.name);
            let mut progress = Progress::default();
            for partition in topic.partitions.iter().filter(|found| found.committed_offset >= 0) {
                progress.partitions += 1;
                progress.committed += partition.committed_offset;
                let end = known.and_then(|known| known.partition(partition.partition_index)?.end);
                let lag = end.map_or(0, |end| end - partition.committed_offset);
                progress.lag += lag.max(0);
            }
            if progress.partitions > 0 {
                group.topics.insert(topic.name.detach(), progress);
            }
        }
    }
    Ok(())
}

async fn shared_progress(
    cluster: &Cluster,
    coordinator: i32,
    ids: &[Str],
    groups: &mut BTreeMap<Str, Group>,
) -> Result<(), Error> {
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
    for found in response.groups {
        let Some(group) = groups.get_mut(&found.group_id) else { continue };
        for topic in found.topics {
            let mut progress = Progress::default();
            for partition in topic.partitions.iter().filter(|found| found.start_offset >= 0) {
                progress.partitions += 1;
                progress.committed += partition.start_offset;
                progress.lag += partition.lag.max(0);
            }
            if progress.partitions > 0 {
                group.topics.insert(topic.topic_name.detach(), progress);
            }
        }
    }
    Ok(())
}
