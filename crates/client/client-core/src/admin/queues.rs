//! The depth of a share group's partitions, as their leaders know it.

use wire::Str;
use wire::extension::Extension;
use wire::extensions::{self, QueueStatsRequest};
use wire::messages::DescribeShareGroupOffsetsRequest;
use wire::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use wire::messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponsePartition;

use super::groups::nothing;
use super::{Admin, Partitions, by_topic};
use crate::CallFuture;
use crate::error::{Error, check};

/// The unfinished records of a share group in one partition. Apache Kafka reports only the first
/// two fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueStats {
    /// All records below are finished.
    pub start_offset: i64,
    /// The number of unfinished records, including those counted below.
    pub depth: i64,
    /// The high watermark.
    pub end_offset: Option<i64>,
    /// Records that consumers have acquired.
    pub in_flight: Option<i64>,
    /// Records that wait for a delay or a back-off, among those that the leader has looked at.
    pub delayed: Option<i64>,
    /// Records that wait to be written to the dead letter topic.
    pub dead_letters_pending: Option<i64>,
    /// The timestamp of the first unfinished record.
    pub oldest_timestamp: Option<i64>,
    /// The leader drops the records that it would otherwise dead-letter. Older releases do not
    /// report it.
    pub lacks_dead_letter_topic: bool,
    /// The leader has not loaded the partition, so the depth can be too high.
    pub is_estimate: bool,
    /// The leader has AMQP consumers of the queue, or had some in the last 10 seconds.
    pub has_amqp_consumers: bool,
}

impl Admin {
    /// Returns the statistics of a share group in the partitions of `topics`. Missing topics, and
    /// partitions in which the group has no position yet, are omitted.
    ///
    /// # Errors
    /// A partition has no leader, or its leader rejects the request.
    pub fn queue_stats<'a>(
        &'a self,
        group: &'a Str,
        topics: &'a [Str],
    ) -> CallFuture<'a, Partitions<QueueStats>> {
        Box::pin(async move {
            match self.try_queue_stats(group, topics).await {
                Err(Error::Abandoned { .. }) => self.try_queue_stats(group, topics).await,
                result => result,
            }
        })
    }

    fn try_queue_stats<'a>(
        &'a self,
        group: &'a Str,
        topics: &'a [Str],
    ) -> CallFuture<'a, Partitions<QueueStats>> {
        Box::pin(async move {
            let mut wanted = Partitions::new();
            for topic in self.cluster.metadata(Some(topics)).await?.topics {
                let name = topic.name.unwrap_or_default();
                let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
                wanted.extend(indexes.map(|index| ((name.clone(), index), ())));
            }
            let mut stats = Partitions::new();
            if wanted.is_empty() {
                return Ok(stats);
            }
            let (led, without) = self.leaders(wanted).await?;
            if let Some(error) = without.into_values().next() {
                return Err(error);
            }
            for (leader, partitions) in led {
                let connection =
                    self.cluster.leader(leader, partitions.keys().cloned().collect()).await?;
                let response = connection.call(&request(group, partitions)?).await?;
                let found = response.groups.into_iter().next().ok_or_else(nothing)?;
                check(found.error_code, found.error_message.as_deref())?;
                for topic in found.topics {
                    for partition in &topic.partitions {
                        let at = (topic.topic_name.clone(), partition.partition_index);
                        stats.extend(read(partition)?.map(|of_partition| (at, of_partition)));
                    }
                }
            }
            Ok(stats)
        })
    }
}

fn request(
    group: &Str,
    partitions: Partitions<()>,
) -> Result<DescribeShareGroupOffsetsRequest, Error> {
    let topic =
        |(topic_name, partitions): (Str, Vec<(i32, ())>)| DescribeShareGroupOffsetsRequestTopic {
            topic_name,
            partitions: partitions.into_iter().map(|(index, ())| index).collect(),
            ..DescribeShareGroupOffsetsRequestTopic::default()
        };
    Ok(DescribeShareGroupOffsetsRequest {
        groups: vec![DescribeShareGroupOffsetsRequestGroup {
            group_id: group.clone(),
            topics: Some(by_topic(partitions).into_iter().map(topic).collect()),
            ..DescribeShareGroupOffsetsRequestGroup::default()
        }],
        unknown_tagged_fields: QueueStatsRequest::default().to_tags()?,
    })
}

fn read(
    partition: &DescribeShareGroupOffsetsResponsePartition,
) -> Result<Option<QueueStats>, Error> {
    check(partition.error_code, partition.error_message.as_deref())?;
    let own = extensions::QueueStats::from_tags(&partition.unknown_tagged_fields).transpose()?;
    let own = own.as_ref();
    let start_offset = own.map_or(partition.start_offset, |own| own.start_offset);
    Ok((start_offset >= 0).then(|| QueueStats {
        start_offset,
        depth: own.map_or(partition.lag, |own| own.depth).max(0),
        end_offset: own.map(|own| own.end_offset),
        in_flight: own.map(|own| own.acquired),
        delayed: own.map(|own| own.delayed),
        dead_letters_pending: own.map(|own| own.dead_letters),
        oldest_timestamp: own.map(|own| own.oldest_timestamp).filter(|time| *time >= 0),
        lacks_dead_letter_topic: own.is_some_and(|own| own.lacks_dead_letter_topic),
        is_estimate: own.is_some_and(|own| own.is_estimate),
        has_amqp_consumers: own.is_some_and(|own| own.has_consumers),
    }))
}
