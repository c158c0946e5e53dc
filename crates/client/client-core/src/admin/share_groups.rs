//! Describes share groups (KIP-932), and changes their start offsets.

use std::collections::BTreeMap;

use wire::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use wire::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use wire::messages::share_group_describe_response::DescribedGroup;
use wire::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest, ShareGroupDescribeRequest,
};
use wire::{ErrorCode, Str};

use super::groups::nothing;
use super::{Admin, Partitions, by_topic};
use crate::CallFuture;
use crate::error::{Error, check};

/// The start offset of a share group in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareOffset {
    /// The first offset that may still be delivered.
    pub start_offset: i64,
    /// The leader epoch of the partition when the offset was stored.
    pub leader_epoch: i32,
    /// The number of records that the group has not finished yet; `None` if the server does not
    /// send it.
    pub lag: Option<i64>,
}

impl Admin {
    /// Describes a share group with its members.
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn describe_share_group<'a>(&'a self, group: &'a Str) -> CallFuture<'a, DescribedGroup> {
        Box::pin(async move {
            let request = |_| ShareGroupDescribeRequest {
                group_ids: vec![group.clone()],
                ..ShareGroupDescribeRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                let described = response.groups.into_iter().next().ok_or_else(nothing)?;
                check(described.error_code, described.error_message.as_deref())?;
                Ok(described)
            })
            .await
        })
    }

    /// Returns this client's "authorized operations" on a share group; `None` if the coordinator
    /// omits them, or the group does not exist.
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn share_group_operations<'a>(&'a self, group: &'a Str) -> CallFuture<'a, Option<i32>> {
        Box::pin(async move {
            let request = |_| ShareGroupDescribeRequest {
                group_ids: vec![group.clone()],
                include_authorized_operations: true,
                ..ShareGroupDescribeRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                let described = response.groups.into_iter().next().ok_or_else(nothing)?;
                if described.error_code == ErrorCode::GroupIdNotFound.code() {
                    return Ok(None);
                }
                check(described.error_code, described.error_message.as_deref())?;
                let bits = described.authorized_operations;
                Ok((bits >= 0).then_some(bits))
            })
            .await
        })
    }

    /// Returns the start offset of a share group in each partition that it has ever subscribed to;
    /// `None` if there is no start offset yet.
    ///
    /// # Errors
    /// The coordinator rejects the request, or does not know the offset of a partition.
    pub fn share_group_offsets<'a>(
        &'a self,
        group: &'a Str,
    ) -> CallFuture<'a, Partitions<Option<ShareOffset>>> {
        Box::pin(async move {
            let request = |_| DescribeShareGroupOffsetsRequest {
                groups: vec![DescribeShareGroupOffsetsRequestGroup {
                    group_id: group.clone(),
                    topics: None,
                    ..DescribeShareGroupOffsetsRequestGroup::default()
                }],
                ..DescribeShareGroupOffsetsRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                let found = response.groups.into_iter().next().ok_or_else(nothing)?;
                check(found.error_code, found.error_message.as_deref())?;
                let mut offsets = Partitions::new();
                for topic in found.topics {
                    for partition in topic.partitions {
                        check(partition.error_code, partition.error_message.as_deref())?;
                        let offset = ShareOffset {
                            start_offset: partition.start_offset,
                            leader_epoch: partition.leader_epoch,
                            lag: (partition.lag >= 0).then_some(partition.lag),
                        };
                        let offset = (offset.start_offset >= 0).then_some(offset);
                        offsets
                            .insert((topic.topic_name.clone(), partition.partition_index), offset);
                    }
                }
                Ok(offsets)
            })
            .await
        })
    }

    /// Sets the start offsets of a share group without members.
    ///
    /// # Errors
    /// The coordinator rejects the request or a partition.
    pub fn alter_share_group_offsets<'a>(
        &'a self,
        group: &'a Str,
        offsets: &'a Partitions<i64>,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let partition = |(partition_index, start_offset): (i32, i64)| {
                AlterShareGroupOffsetsRequestPartition {
                    partition_index,
                    start_offset,
                    ..AlterShareGroupOffsetsRequestPartition::default()
                }
            };
            let topic = |(topic_name, partitions): (Str, Vec<(i32, i64)>)| {
                AlterShareGroupOffsetsRequestTopic {
                    topic_name,
                    partitions: partitions.into_iter().map(partition).collect(),
                    ..AlterShareGroupOffsetsRequestTopic::default()
                }
            };
            let topics: Vec<_> = by_topic(offsets.clone()).into_iter().map(topic).collect();
            let request = |_| AlterShareGroupOffsetsRequest {
                group_id: group.clone(),
                topics: topics.clone(),
                ..AlterShareGroupOffsetsRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                check(response.error_code, response.error_message.as_deref())?;
                for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
                    check(partition.error_code, partition.error_message.as_deref())?;
                }
                Ok(())
            })
            .await
        })
    }

    /// Deletes the state of topics in a share group without members. Returns the result for each
    /// topic.
    ///
    /// # Errors
    /// The coordinator rejects the whole request.
    pub fn delete_share_group_offsets<'a>(
        &'a self,
        group: &'a Str,
        topics: &'a [Str],
    ) -> CallFuture<'a, BTreeMap<Str, Result<(), Error>>> {
        Box::pin(async move {
            let topic = |name: &Str| DeleteShareGroupOffsetsRequestTopic {
                topic_name: name.clone(),
                ..DeleteShareGroupOffsetsRequestTopic::default()
            };
            let request = |_| DeleteShareGroupOffsetsRequest {
                group_id: group.clone(),
                topics: topics.iter().map(topic).collect(),
                ..DeleteShareGroupOffsetsRequest::default()
            };
            self.call_coordinator(group, i16::MAX, request, |response| {
                check(response.error_code, response.error_message.as_deref())?;
                let outcome = |error, message: Option<&str>| check(error, message);
                let results = response.responses.into_iter().map(|topic| {
                    let result = outcome(topic.error_code, topic.error_message.as_deref());
                    (topic.topic_name, result)
                });
                Ok(results.collect())
            })
            .await
        })
    }
}
