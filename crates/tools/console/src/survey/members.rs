//! Describes the members of groups and their assignments, for each of Kafka's group protocols.

use client_core::{Cluster, TopicPartition};
use wire::consumer_protocol::ConsumerProtocolAssignment;
use wire::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest,
    StreamsGroupDescribeRequest,
};
use wire::{Bytes, Reader, Str};

use crate::error::Error;

pub(crate) struct Member {
    pub(crate) id: Str,
    pub(crate) client: Str,
    pub(crate) host: Str,
    pub(crate) partitions: Vec<TopicPartition>,
}

/// Each group's id with its members, or with the coordinator's error.
type Described = Vec<(Str, Result<Vec<Member>, client_core::Error>)>;

/// The responses of the four protocols have the same fields, but no common type.
macro_rules! described {
    ($response:expr, |$group:ident, $member:ident| $partitions:expr) => {{
        let groups = $response.groups.into_iter().map(|mut $group| {
            let members = std::mem::take(&mut $group.members).into_iter().map(|$member| Member {
                partitions: $partitions,
                id: $member.member_id,
                client: $member.client_id,
                host: $member.client_host,
            });
            let members = members.collect();
            let checked = client_core::check($group.error_code, $group.error_message.as_deref());
            ($group.group_id, checked.map(|()| members))
        });
        groups.collect()
    }};
}

/// Describes groups of one type that have the same coordinator.
pub(crate) async fn describe(
    cluster: &Cluster,
    (coordinator, kind): (i32, &str),
    group_ids: Vec<Str>,
) -> Result<Described, Error> {
    let connection = cluster.broker(coordinator).await?;
    Ok(match kind {
        "consumer" => {
            let request = ConsumerGroupDescribeRequest { group_ids, ..Default::default() };
            described!(connection.call(&request).await?, |group, member| {
                let topics = member.assignment.topic_partitions.into_iter();
                flatten(topics.map(|topic| (topic.topic_name, topic.partitions)))
            })
        }
        "share" => {
            let request = ShareGroupDescribeRequest { group_ids, ..Default::default() };
            described!(connection.call(&request).await?, |group, member| {
                let topics = member.assignment.topic_partitions.into_iter();
                flatten(topics.map(|topic| (topic.topic_name, topic.partitions)))
            })
        }
        "streams" => {
            let request = StreamsGroupDescribeRequest { group_ids, ..Default::default() };
            described!(connection.call(&request).await?, |group, member| Vec::new())
        }
        _ => {
            let request = DescribeGroupsRequest { groups: group_ids, ..Default::default() };
            described!(connection.call(&request).await?, |group, member| {
                match group.protocol_type.as_str() {
                    "" | "consumer" => assigned(member.member_assignment).unwrap_or_default(),
                    _ => Vec::new(),
                }
            })
        }
    })
}

/// Decodes the assignment of a classic consumer.
fn assigned(bytes: Bytes) -> Option<Vec<TopicPartition>> {
    let mut reader = Reader::new(bytes);
    let version = reader.i16().ok()?.clamp(0, ConsumerProtocolAssignment::MAX_VERSION);
    let topics = ConsumerProtocolAssignment::decode(&mut reader, version).ok()?.assigned_partitions;
    Some(flatten(topics.into_iter().map(|topic| (topic.topic, topic.partitions))))
}

fn flatten(topics: impl Iterator<Item = (Str, Vec<i32>)>) -> Vec<TopicPartition> {
    let each = topics.flat_map(|(name, partitions)| {
        partitions.into_iter().map(move |partition| (name.clone(), partition))
    });
    each.collect()
}
