//! Reads a range of offsets without a group, so that no record is acquired.

use std::ops::Range;
use std::time::Duration;

use client_core::{
    Admin, ConsumedRecord, Consumer, ConsumerConfig, ErrorCode, Isolation, OffsetReset, Partitions,
    TopicPartition, check,
};
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use crate::Error;

const POLL_TIMEOUT: Duration = Duration::from_millis(200);

/// The offsets that each partition of these topics has. Missing topics are left out.
pub(crate) async fn spans(
    admin: &Admin,
    topics: &[Str],
) -> Result<Partitions<Range<i64>>, client_core::Error> {
    let spans = || async {
        let mut partitions = Vec::new();
        for topic in admin.cluster().metadata(Some(topics)).await?.topics {
            if topic.error_code != ErrorCode::UnknownTopicOrPartition.code() {
                check(topic.error_code, None)?;
            }
            let name = topic.name.unwrap_or_default();
            partitions.extend(topic.partitions.iter().map(|it| (name.clone(), it.partition_index)));
        }
        if partitions.is_empty() {
            return Ok(Partitions::new());
        }
        let at = |time: i64| partitions.iter().map(|it| (it.clone(), time)).collect();
        let starts = admin.list_offsets(at(EARLIEST), false).await?;
        let ends = admin.list_offsets(at(LATEST), false).await?;
        let both = starts.into_iter().zip(ends.into_values());
        both.map(|((partition, start), end)| Ok((partition, start?.offset..end?.offset))).collect()
    };
    admin.cluster().retrying(spans).await
}

pub(crate) async fn count(admin: &Admin, spans: &Partitions<Range<i64>>) -> i64 {
    backup::count_offsets(admin.cluster(), spans).await.values().sum()
}

/// Deletes the records below these offsets.
pub(crate) async fn delete_below(
    admin: &Admin,
    ends: Partitions<i64>,
    erases: bool,
) -> Result<(), Error> {
    let delete = || async {
        let deletion = if erases {
            admin.erase_records(ends.clone())
        } else {
            admin.trim_records(ends.clone())
        };
        deletion.await?.into_values().try_for_each(|it| it.map(drop))
    };
    Ok(admin.cluster().retrying(delete).await?)
}

/// Deletes the records below an offset of one partition, and returns its new start offset.
pub(crate) async fn delete_in(admin: &Admin, at: &TopicPartition, end: i64) -> Result<i64, Error> {
    let delete = || async {
        let starts = admin.delete_records([(at.clone(), end)].into()).await?;
        starts.into_values().next().unwrap_or(Ok(end))
    };
    Ok(admin.cluster().retrying(delete).await?)
}

pub(crate) struct Reader<'a> {
    admin: &'a Admin,
    consumer: Consumer,
    partition: TopicPartition,
    end: i64,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(
        admin: &'a Admin,
        partition: &TopicPartition,
        span: Range<i64>,
        isolation: Isolation,
    ) -> Self {
        let config = ConsumerConfig {
            // Finished records may be deleted meanwhile.
            offset_reset: OffsetReset::Earliest,
            isolation,
            auto_commit_interval: None,
            fetch_wait_max: Duration::ZERO,
            may_create_topics: false,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(admin.cluster(), config);
        consumer.assign(std::slice::from_ref(partition));
        consumer.seek(partition, span.start);
        Reader { admin, consumer, partition: partition.clone(), end: span.end }
    }

    pub(crate) fn skip_to(&mut self, offset: i64) {
        if self.consumer.position(&self.partition).is_some_and(|position| position < offset) {
            self.consumer.seek(&self.partition, offset);
        }
    }

    /// Returns the next records; none at the end of the range.
    pub(crate) async fn next(&mut self) -> Result<Vec<ConsumedRecord>, Error> {
        let cluster = self.admin.cluster();
        let deadline = cluster.env().now() + cluster.config().api_timeout;
        loop {
            // Under read_committed, the consumer's end is the last stable offset.
            let end = self.consumer.end_offset(&self.partition).unwrap_or(i64::MAX).min(self.end);
            if self.consumer.position(&self.partition).is_some_and(|position| position >= end) {
                return Ok(Vec::new());
            }
            if cluster.env().now() >= deadline {
                let (topic, partition) = &self.partition;
                let text = format!("partition {partition} of {topic} could not be read in time");
                return Err(client_core::Error::refused(
                    ErrorCode::RequestTimedOut.code(),
                    Some(&text),
                )
                .into());
            }
            let mut records = self.consumer.poll(POLL_TIMEOUT).await?;
            records.retain(|record| record.offset < self.end);
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }
}
