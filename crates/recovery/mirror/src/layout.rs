//! The topics of a cluster, with their leaders and offsets.

use std::collections::BTreeMap;

use client_core::{Admin, Cluster, Partitions};
use wire::messages::metadata_response::MetadataResponsePartition;
use wire::{Str, Uuid};

use crate::Error;
use crate::error::During as _;

/// Timestamps of ListOffsets.
pub(crate) const LATEST: i64 = -1;
pub(crate) const EARLIEST: i64 = -2;

#[derive(Debug)]
pub(crate) struct Layout {
    pub(crate) cluster_id: String,
    /// With their addresses.
    pub(crate) brokers: BTreeMap<i32, (Str, i32)>,
    pub(crate) topics: BTreeMap<Str, TopicLayout>,
}

#[derive(Debug)]
pub(crate) struct TopicLayout {
    pub(crate) id: Uuid,
    /// By index.
    pub(crate) partitions: Vec<MetadataResponsePartition>,
}

impl TopicLayout {
    pub(crate) fn count(&self) -> i32 {
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }
}

impl Layout {
    /// Describes these topics or all, without those that do not exist or may not be described.
    pub(crate) async fn of(
        cluster: &Cluster,
        topics: Option<&[Str]>,
        whose: &str,
    ) -> Result<Self, Error> {
        let response = cluster.metadata(topics).await.during(format!("reach {whose}"))?;
        let described = response.topics.into_iter().filter(|topic| !topic.partitions.is_empty());
        let topics = described.filter_map(|mut topic| {
            topic.partitions.sort_by_key(|partition| partition.partition_index);
            Some((topic.name?, TopicLayout { id: topic.topic_id, partitions: topic.partitions }))
        });
        Ok(Layout {
            cluster_id: response.cluster_id.unwrap_or_default().to_string(),
            brokers: response
                .brokers
                .iter()
                .map(|it| (it.node_id, (it.host.clone(), it.port)))
                .collect(),
            topics: topics.collect(),
        })
    }

    pub(crate) async fn local(cluster: &Cluster, topics: Option<&[Str]>) -> Result<Self, Error> {
        Self::of(cluster, topics, "this cluster").await
    }

    /// Describes the source, if it is still the cluster that the link was made for.
    pub(crate) async fn source(
        cluster: &Cluster,
        topics: Option<&[Str]>,
        cluster_id: &str,
    ) -> Result<Self, Error> {
        let layout = Self::of(cluster, topics, "the source").await?;
        check_identity(&layout.cluster_id, cluster_id)?;
        Ok(layout)
    }

    /// The leader of a partition and its epoch, if it has one.
    pub(crate) fn leader(&self, topic: &str, index: i32) -> Option<(i32, i32)> {
        let partition = self.topics.get(topic)?.partitions.get(usize::try_from(index).ok()?)?;
        (partition.leader_id >= 0).then_some((partition.leader_id, partition.leader_epoch))
    }
}

pub(crate) fn check_identity(found: &str, expected: &str) -> Result<(), Error> {
    if found == expected {
        Ok(())
    } else {
        Err(Error::Rejected(format!(
            "another cluster answers at the source's address: its ID is {found}, not {expected}"
        )))
    }
}

/// An offset of each partition of some topics. A topic has the error of any of its partitions.
pub(crate) type TopicOffsets = BTreeMap<Str, Result<Vec<i64>, client_core::Error>>;

pub(crate) async fn offsets(
    cluster: &Cluster,
    topics: &[(Str, i32)],
    (timestamp, read_committed): (i64, bool),
) -> Result<TopicOffsets, Error> {
    let partitions = |(topic, count): &(Str, i32)| {
        (0..*count).map(|index| ((topic.clone(), index), timestamp)).collect::<Vec<_>>()
    };
    let asked: Partitions<i64> = topics.iter().flat_map(partitions).collect();
    if asked.is_empty() {
        return Ok(TopicOffsets::new());
    }
    let found = Admin::new(cluster).list_offsets(asked, read_committed).await;
    let mut found = found.during("list offsets")?;
    let missing =
        || Err(client_core::Error::refused(wire::ErrorCode::LeaderNotAvailable.code(), None));
    let of_topic = |(topic, count): &(Str, i32)| {
        let offsets = (0..*count).map(|index| found.remove(&(topic.clone(), index)));
        (topic.clone(), offsets.map(|it| Ok(it.unwrap_or_else(missing)?.offset)).collect())
    };
    Ok(topics.iter().map(of_topic).collect())
}

/// The offsets of one topic.
pub(crate) async fn offsets_of(
    cluster: &Cluster,
    topic: (Str, i32),
    which: (i64, bool),
) -> Result<Vec<i64>, Error> {
    let step = format!("list the offsets of topic {}", topic.0);
    let found = offsets(cluster, &[topic], which).await?.into_values().next();
    found.unwrap_or_else(|| Ok(Vec::new())).during(step)
}
