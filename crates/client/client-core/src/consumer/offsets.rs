//! Finds start offsets: committed offsets of a group, and the ends of partitions.

use std::collections::BTreeMap;

use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use wire::messages::{ListOffsetsRequest, OffsetCommitRequest, OffsetFetchRequest};
use wire::{ApiKey, ErrorCode, Str};

use super::config::Isolation;
use crate::cluster::Cluster;
use crate::error::{Error, check};

/// A topic and the index of a partition.
pub type TopicPartition = (Str, i32);

/// What a group stores for a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: i64,
    /// The leader epoch of the record before it, -1 if unknown.
    pub leader_epoch: i32,
    pub metadata: Str,
}

impl CommittedOffset {
    /// Creates an offset without leader epoch and metadata.
    pub fn new(offset: i64) -> Self {
        Self { offset, leader_epoch: records::NO_PARTITION_LEADER_EPOCH, metadata: Str::new() }
    }
}

/// Offsets by partition.
pub type CommittedOffsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The identity of the member that commits offsets. The coordinator uses it to fence members that
/// the group has replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMetadata {
    pub group_id: Str,
    /// Empty for a client that is not a member.
    pub member_id: Str,
    /// The generation or the member epoch; -1 for a client that is not a member.
    pub epoch: i32,
    pub instance_id: Option<Str>,
}

impl GroupMetadata {
    /// Stands for a client that commits for a group without being its member.
    pub fn without_member(group_id: Str) -> Self {
        Self { group_id, member_id: Str::new(), epoch: -1, instance_id: None }
    }
}

/// The last version with topic names; later ones need ids.
const BY_NAME: i16 = 9;

/// Groups partition indexes by topic.
pub(crate) fn by_topic<'a>(
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> BTreeMap<Str, Vec<i32>> {
    let mut topics: BTreeMap<Str, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic.clone()).or_default().push(*partition);
    }
    topics
}

/// Looks up a timestamp ([`EARLIEST`], [`LATEST`], or ms since the Unix epoch) in partitions with
/// the same leader. Each partition has its own result.
pub(crate) async fn list_offsets(
    cluster: &Cluster,
    leader: i32,
    partitions: &[TopicPartition],
    (timestamp, isolation): (i64, Isolation),
) -> Result<Vec<(TopicPartition, Result<i64, Error>)>, Error> {
    let partition = |index: i32| ListOffsetsPartition {
        partition_index: index,
        current_leader_epoch: records::NO_PARTITION_LEADER_EPOCH,
        timestamp,
        ..ListOffsetsPartition::default()
    };
    let topics = by_topic(partitions.iter()).into_iter().map(|(name, indexes)| ListOffsetsTopic {
        name,
        partitions: indexes.into_iter().map(partition).collect(),
        ..ListOffsetsTopic::default()
    });
    let connection = cluster.leader(leader, partitions.to_vec()).await?;
    let version = connection.version(ApiKey::ListOffsets, i16::MAX)?;
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: if version >= 2 { isolation.code() } else { 0 },
        topics: topics.collect(),
        ..ListOffsetsRequest::default()
    };
    let response = connection.call(&request).await?;
    let found = response.topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        topic.partitions.into_iter().map(move |partition| {
            let result = check(partition.error_code, None).map(|()| partition.offset);
            ((name.detach(), partition.partition_index), result)
        })
    });
    Ok(found.collect())
}

/// Returns the committed offsets of a group. Omits partitions without one.
pub(crate) async fn committed(
    cluster: &Cluster,
    group_id: &Str,
    partitions: &[TopicPartition],
) -> Result<CommittedOffsets, Error> {
    let connection = cluster.coordinator(group_id).await?;
    let version = connection.version(ApiKey::OffsetFetch, BY_NAME)?;
    let topics = by_topic(partitions.iter()).into_iter();
    let request = if version >= 8 {
        let topics = topics.map(|(name, partition_indexes)| OffsetFetchRequestTopics {
            name,
            partition_indexes,
            ..OffsetFetchRequestTopics::default()
        });
        OffsetFetchRequest {
            groups: vec![OffsetFetchRequestGroup {
                group_id: group_id.clone(),
                topics: Some(topics.collect()),
                ..OffsetFetchRequestGroup::default()
            }],
            require_stable: true,
            ..OffsetFetchRequest::default()
        }
    } else {
        let topics = topics.map(|(name, partition_indexes)| OffsetFetchRequestTopic {
            name,
            partition_indexes,
            ..OffsetFetchRequestTopic::default()
        });
        OffsetFetchRequest {
            group_id: group_id.clone(),
            topics: Some(topics.collect()),
            require_stable: version >= 7,
            ..OffsetFetchRequest::default()
        }
    };
    let timeout = cluster.config().request_timeout;
    let response = connection.call_version(&request, version, timeout).await?;
    check(response.error_code, None)?;
    let mut found = BTreeMap::new();
    let mut take = |topic: &Str, partition: i32, code: i16, stored: (i64, i32, Option<&Str>)| {
        check(code, None)?;
        let (offset, leader_epoch, metadata) = stored;
        if offset >= 0 {
            let metadata = metadata.map(Str::detach).unwrap_or_default();
            found.insert(
                (topic.detach(), partition),
                CommittedOffset { offset, leader_epoch, metadata },
            );
        }
        Ok::<(), Error>(())
    };
    for topic in &response.topics {
        for at in &topic.partitions {
            let stored = (at.committed_offset, at.committed_leader_epoch, at.metadata.as_ref());
            take(&topic.name, at.partition_index, at.error_code, stored)?;
        }
    }
    for group in &response.groups {
        check(group.error_code, None)?;
        for topic in &group.topics {
            for at in &topic.partitions {
                let stored = (at.committed_offset, at.committed_leader_epoch, at.metadata.as_ref());
                take(&topic.name, at.partition_index, at.error_code, stored)?;
            }
        }
    }
    Ok(found)
}

/// Commits offsets for a group.
pub(crate) async fn commit(
    cluster: &Cluster,
    member: &GroupMetadata,
    offsets: &CommittedOffsets,
) -> Result<(), Error> {
    if offsets.is_empty() {
        return Ok(());
    }
    let partition = |name: &Str, partition_index: i32| {
        let offset = &offsets[&(name.clone(), partition_index)];
        OffsetCommitRequestPartition {
            partition_index,
            committed_offset: offset.offset,
            committed_leader_epoch: offset.leader_epoch,
            committed_metadata: Some(offset.metadata.clone()),
            ..OffsetCommitRequestPartition::default()
        }
    };
    let topics = by_topic(offsets.keys()).into_iter().map(|(name, indexes)| {
        let partitions = indexes.into_iter().map(|index| partition(&name, index)).collect();
        OffsetCommitRequestTopic { name, partitions, ..OffsetCommitRequestTopic::default() }
    });
    let group_id = &member.group_id;
    let request = OffsetCommitRequest {
        group_id: group_id.clone(),
        generation_id_or_member_epoch: member.epoch,
        member_id: member.member_id.clone(),
        group_instance_id: member.instance_id.clone(),
        topics: topics.collect(),
        ..OffsetCommitRequest::default()
    };
    let connection = cluster.coordinator(group_id).await?;
    let version = connection.version(ApiKey::OffsetCommit, BY_NAME)?;
    let timeout = cluster.config().request_timeout;
    let response = connection.call_version(&request, version, timeout).await?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let failed = partitions.find(|at| at.error_code != ErrorCode::None.code());
    failed.map_or(Ok(()), |at| check(at.error_code, None))
}
