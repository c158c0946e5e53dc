//! A table's topic.

mod continuity;
mod divergence;
mod gaps;
mod group;
mod loss;
mod ranges;
pub(crate) mod sink;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use client_core::{
    Admin, Cluster, Consumer, ConsumerConfig, Isolation, OffsetReset, PartitionRecords, Record,
    TopicPartition,
};
use wire::offset_spec::{EARLIEST, LATEST};

pub(crate) use continuity::{Continuity, SKIP_OR_REBUILD};
pub(crate) use divergence::last_common;
pub(crate) use gaps::Gaps;
pub(crate) use group::Group;
pub(crate) use loss::lost_rows;
pub(crate) use ranges::RangeReader;

use crate::error::Error;
use crate::settings::TableSettings;
use crate::shared::Shared;

/// How long records that exist may fail to arrive before the status says so.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// About the bytes of a fetched record.
pub(crate) fn size_of_record(record: &Record) -> usize {
    let headers = record.headers.iter().map(|header| &header.value);
    let parts = [&record.key, &record.value].into_iter().chain(headers);
    parts.map(|part| 32 + part.as_ref().map_or(0, bytes::Bytes::len)).sum()
}

pub(crate) fn stalled() -> Error {
    Error::Retry(format!(
        "the topic has more records, but none arrived for {} s; check its leaders and its tiered storage",
        STALL_TIMEOUT.as_secs()
    ))
}

/// Reads a topic with `read_committed`. Lists of offsets are by partition.
#[derive(Clone, Copy)]
pub(crate) struct Log<'a> {
    cluster: &'a Cluster,
    settings: &'a TableSettings,
    fetch_bytes: i32,
}

impl<'a> Log<'a> {
    pub(crate) fn new(shared: &'a Shared, settings: &'a TableSettings) -> Self {
        Log { cluster: &shared.cluster, settings, fetch_bytes: shared.fetch_bytes() }
    }

    fn partitions(self) -> Vec<TopicPartition> {
        (0..self.settings.partitions)
            .map(|partition| (self.settings.topic.clone(), partition))
            .collect()
    }

    async fn offsets(self, spec: i64, read_committed: bool) -> Result<Vec<i64>, Error> {
        let found =
            Admin::new(self.cluster).offsets(self.partitions(), spec, read_committed).await?;
        Ok(found.into_values().collect::<Result<_, _>>()?)
    }

    pub(crate) async fn starts(self) -> Result<Vec<i64>, Error> {
        self.offsets(EARLIEST, false).await
    }

    /// The offsets of the first records with a later timestamp; negative where there is none.
    pub(crate) async fn first_after(self, timestamp: i64) -> Result<Vec<i64>, Error> {
        self.offsets(timestamp.saturating_add(1).max(0), false).await
    }

    /// The last stable offsets.
    pub(crate) async fn ends(self) -> Result<Vec<i64>, Error> {
        self.offsets(LATEST, true).await
    }

    /// Returns a consumer of these partitions, at these offsets.
    pub(crate) fn consumer(self, offsets: Vec<(i32, i64)>, fetch_bytes_min: i32) -> Consumer {
        let config = ConsumerConfig {
            offset_reset: OffsetReset::None,
            isolation: Isolation::ReadCommitted,
            auto_commit_interval: None,
            may_create_topics: false,
            fetch_bytes_min,
            fetch_bytes_max: self.fetch_bytes,
            ..ConsumerConfig::default()
        };
        let (mut consumer, topic) =
            (Consumer::long_lived(self.cluster, config), &self.settings.topic);
        consumer.assign(
            &offsets.iter().map(|(partition, _)| (topic.clone(), *partition)).collect::<Vec<_>>(),
        );
        for (partition, offset) in offsets {
            consumer.seek(&(topic.clone(), partition), offset);
        }
        consumer
    }

    /// Returns no records of another topic with the same name.
    pub(crate) async fn poll(
        self,
        consumer: &mut Consumer,
        timeout: Duration,
    ) -> Result<Vec<PartitionRecords>, Error> {
        let fetched = consumer.poll_partitions(timeout).await?;
        if !fetched.is_empty()
            && consumer.topic_id(&self.settings.topic) != Some(self.settings.topic_id)
        {
            return Err(Error::Retry("the topic was deleted".to_owned()));
        }
        Ok(fetched)
    }

    /// Reads ranges of offsets, none of which is empty.
    pub(crate) async fn read(
        self,
        ranges: BTreeMap<i32, Range<i64>>,
        each: &mut (dyn FnMut(&PartitionRecords) + Send),
    ) -> Result<(), Error> {
        let mut reader = RangeReader::new(self, ranges);
        while let Some(polled) = reader.next().await? {
            polled.iter().for_each(&mut *each);
        }
        Ok(())
    }
}
