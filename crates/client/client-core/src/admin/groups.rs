//! Lists, describes and deletes groups, and changes their committed offsets.

use std::collections::BTreeMap;

use wire::messages::consumer_group_describe_response::DescribedGroup as ConsumerGroup;
use wire::messages::describe_groups_response::DescribedGroup as ClassicGroup;
use wire::messages::list_groups_response::ListedGroup;
use wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
};
use wire::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, OffsetFetchResponse,
};
use wire::{ApiRequest, ErrorCode, Str};

use super::{Admin, Partitions, by_topic};
use crate::CallFuture;
use crate::error::{Error, check};

/// The last versions with topic names; later ones have only ids.
const OFFSET_FETCH_BY_NAME: i16 = 9;
const OFFSET_COMMIT_BY_NAME: i16 = 9;
/// From this version on, a request can contain several groups.
const OFFSET_FETCH_GROUPS: i16 = 8;

/// A committed offset of a group.
pub type GroupOffset = crate::CommittedOffset;

/// Before [`OFFSET_FETCH_GROUPS`], which came with Kafka 3.0, the one group is at the top level.
fn offset_fetch(
    group: &Str,
    topics: Option<Vec<OffsetFetchRequestTopics>>,
    version: i16,
) -> OffsetFetchRequest {
    let group_id = group.clone();
    if version >= OFFSET_FETCH_GROUPS {
        let group =
            OffsetFetchRequestGroup { group_id, member_epoch: -1, topics, ..Default::default() };
        return OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
    }
    let topic = |OffsetFetchRequestTopics { name, partition_indexes, .. }| {
        OffsetFetchRequestTopic { name, partition_indexes, ..Default::default() }
    };
    let topics = topics.map(|topics| topics.into_iter().map(topic).collect());
    OffsetFetchRequest { group_id, topics, ..OffsetFetchRequest::default() }
}

fn fetched_group(response: OffsetFetchResponse) -> OffsetFetchResponseGroup {
    let partition = |it: OffsetFetchResponsePartition| OffsetFetchResponsePartitions {
        partition_index: it.partition_index,
        committed_offset: it.committed_offset,
        committed_leader_epoch: it.committed_leader_epoch,
        metadata: it.metadata,
        error_code: it.error_code,
        ..Default::default()
    };
    let topics = response.topics.into_iter().map(|topic| OffsetFetchResponseTopics {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
        ..Default::default()
    });
    response.groups.into_iter().next().unwrap_or_else(|| OffsetFetchResponseGroup {
        error_code: response.error_code,
        topics: topics.collect(),
        ..Default::default()
    })
}

impl Admin {
    /// Returns the groups of a cluster, each with its coordinator. Empty filters match all groups.
    ///
    /// # Errors
    /// A broker rejects the request or cannot be reached.
    pub fn list_groups<'a>(
        &'a self,
        states: &'a [Str],
        types: &'a [Str],
    ) -> CallFuture<'a, Vec<ListedGroup>> {
        // A retry starts again, since the groups of a failed broker move to the others.
        let list = move || async move {
            let mut groups = BTreeMap::new();
            for broker in self.cluster.metadata(Some(&[])).await?.brokers {
                for group in self.list_at(broker.node_id, states, types).await? {
                    groups.insert(group.group_id.clone(), group);
                }
            }
            Ok(groups.into_values().collect())
        };
        Box::pin(self.cluster.retrying(list))
    }

    async fn list_at(
        &self,
        broker: i32,
        states: &[Str],
        types: &[Str],
    ) -> Result<Vec<ListedGroup>, Error> {
        let connection = self.cluster.broker(broker).await?;
        let request = ListGroupsRequest {
            states_filter: states.to_vec(),
            types_filter: types.to_vec(),
            ..ListGroupsRequest::default()
        };
        let response = connection.call(&request).await?;
        check(response.error_code, None)?;
        Ok(response.groups)
    }

    /// Sends a request to the coordinator of a group. Retries after temporary errors.
    pub(super) async fn call_coordinator<R: ApiRequest, T>(
        &self,
        group: &str,
        at_most: i16,
        request: impl Fn(i16) -> R,
        read: impl Fn(R::Response) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.cluster
            .retrying(|| async {
                let connection = self.cluster.coordinator(group).await?;
                let version = connection.version(R::API, at_most)?;
                let timeout = self.cluster.config().request_timeout;
                let request = request(version);
                read(connection.call_version(&request, version, timeout).await?)
            })
            .await
    }

    /// Describes a classic group.
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn describe_classic_group<'a>(&'a self, group: &'a Str) -> CallFuture<'a, ClassicGroup> {
        Box::pin(async move {
            let request = |_| DescribeGroupsRequest {
                groups: vec![group.clone()],
                ..DescribeGroupsRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                let described = response.groups.into_iter().next().ok_or_else(nothing)?;
                check(described.error_code, described.error_message.as_deref())?;
                Ok(described)
            })
            .await
        })
    }

    /// Describes a group of the consumer protocol (KIP-848).
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn describe_consumer_group<'a>(&'a self, group: &'a Str) -> CallFuture<'a, ConsumerGroup> {
        Box::pin(async move {
            let request = |_| ConsumerGroupDescribeRequest {
                group_ids: vec![group.clone()],
                ..ConsumerGroupDescribeRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                let described = response.groups.into_iter().next().ok_or_else(nothing)?;
                check(described.error_code, described.error_message.as_deref())?;
                Ok(described)
            })
            .await
        })
    }

    /// Deletes a group.
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn delete_group<'a>(&'a self, group: &'a Str) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let request = |_| DeleteGroupsRequest {
                groups_names: vec![group.clone()],
                ..DeleteGroupsRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                let result = response.results.into_iter().next().ok_or_else(nothing)?;
                check(result.error_code, result.error_message.as_deref())
            })
            .await
        })
    }

    /// Returns the committed offsets of a group for these partitions, or for all.
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn group_offsets<'a>(
        &'a self,
        group: &'a Str,
        partitions: Option<&'a [(Str, i32)]>,
    ) -> CallFuture<'a, Partitions<GroupOffset>> {
        Box::pin(async move {
            let topics = partitions.map(|partitions| {
                let topics = by_topic(partitions.iter().map(|key| (key.clone(), ())));
                let topic = |(name, partitions): (Str, Vec<(i32, ())>)| OffsetFetchRequestTopics {
                    name,
                    partition_indexes: partitions
                        .into_iter()
                        .map(|(partition, ())| partition)
                        .collect(),
                    ..OffsetFetchRequestTopics::default()
                };
                topics.into_iter().map(topic).collect::<Vec<_>>()
            });
            let request = |version| offset_fetch(group, topics.clone(), version);
            self.call_coordinator(group, OFFSET_FETCH_BY_NAME, request, |response| {
                let found = fetched_group(response);
                check(found.error_code, None)?;
                let mut offsets = Partitions::new();
                for topic in found.topics {
                    for partition in topic.partitions {
                        check(partition.error_code, None)?;
                        if partition.committed_offset < 0 {
                            continue;
                        }
                        let offset = GroupOffset {
                            offset: partition.committed_offset,
                            leader_epoch: partition.committed_leader_epoch,
                            metadata: partition.metadata.unwrap_or_default(),
                        };
                        offsets.insert((topic.name.clone(), partition.partition_index), offset);
                    }
                }
                Ok(offsets)
            })
            .await
        })
    }

    /// Sets committed offsets of a group without members. Returns the result for each partition.
    ///
    /// # Errors
    /// The coordinator rejects the whole request.
    pub fn alter_group_offsets<'a>(
        &'a self,
        group: &'a Str,
        offsets: &'a Partitions<GroupOffset>,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let partition =
                |(partition_index, offset): (i32, GroupOffset)| OffsetCommitRequestPartition {
                    partition_index,
                    committed_offset: offset.offset,
                    committed_leader_epoch: offset.leader_epoch,
                    committed_metadata: Some(offset.metadata),
                    ..OffsetCommitRequestPartition::default()
                };
            let topic =
                |(name, partitions): (Str, Vec<(i32, GroupOffset)>)| OffsetCommitRequestTopic {
                    name,
                    partitions: partitions.into_iter().map(partition).collect(),
                    ..OffsetCommitRequestTopic::default()
                };
            let topics: Vec<_> = by_topic(offsets.clone()).into_iter().map(topic).collect();
            let request = |_| OffsetCommitRequest {
                group_id: group.clone(),
                generation_id_or_member_epoch: -1,
                retention_time_ms: -1,
                topics: topics.clone(),
                ..OffsetCommitRequest::default()
            };
            self.call_coordinator(group, OFFSET_COMMIT_BY_NAME, request, |response| {
                for topic in response.topics {
                    for partition in topic.partitions {
                        check(partition.error_code, None)?;
                    }
                }
                Ok(())
            })
            .await
        })
    }

    /// Deletes committed offsets of a group. Returns the result for each partition.
    ///
    /// # Errors
    /// The coordinator rejects the whole request.
    pub fn delete_group_offsets<'a>(
        &'a self,
        group: &'a Str,
        partitions: &'a [(Str, i32)],
    ) -> CallFuture<'a, Partitions<Result<(), Error>>> {
        Box::pin(async move {
            let partition =
                |(partition_index, ()): (i32, ())| OffsetDeleteRequestPartition { partition_index };
            let topic = |(name, partitions): (Str, Vec<(i32, ())>)| OffsetDeleteRequestTopic {
                name,
                partitions: partitions.into_iter().map(partition).collect(),
            };
            let topics = by_topic(partitions.iter().map(|key| (key.clone(), ())));
            let topics: Vec<_> = topics.into_iter().map(topic).collect();
            let request =
                |_| OffsetDeleteRequest { group_id: group.clone(), topics: topics.clone() };
            self.call_coordinator(group, i16::MAX, request, |response| {
                check(response.error_code, None)?;
                let mut results = Partitions::new();
                for topic in response.topics {
                    for partition in topic.partitions {
                        let result = check(partition.error_code, None);
                        results.insert((topic.name.clone(), partition.partition_index), result);
                    }
                }
                Ok(results)
            })
            .await
        })
    }
}

/// Returns the error for a response that lacks the requested data.
pub(super) fn nothing() -> Error {
    Error::refused(ErrorCode::UnknownServerError.code(), None)
}
