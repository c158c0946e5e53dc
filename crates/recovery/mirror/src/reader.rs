//! Reads ranges of records.

use std::collections::VecDeque;
use std::time::Duration;

use client_core::{
    Cluster, ConsumedRecord, Consumer, ConsumerConfig, Isolation, OffsetReset, TopicPartition,
};

use crate::Error;
use crate::error::During as _;

const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// Without progress.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Reads the records of a partition in a range of offsets.
pub(crate) struct Reader {
    cluster: Cluster,
    consumer: Consumer,
    at: TopicPartition,
    end: i64,
    records: VecDeque<ConsumedRecord>,
}

impl Reader {
    pub(crate) fn new(
        cluster: &Cluster,
        at: &TopicPartition,
        range: (i64, i64),
        isolation: Isolation,
    ) -> Self {
        let config = ConsumerConfig {
            isolation,
            offset_reset: OffsetReset::None,
            may_create_topics: false,
            poll_records_max: 10_000,
            fetch_wait_max: POLL_TIMEOUT,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(cluster, config);
        consumer.assign(std::slice::from_ref(at));
        consumer.seek(at, range.0);
        Reader {
            cluster: cluster.clone(),
            consumer,
            at: at.clone(),
            end: range.1,
            records: VecDeque::new(),
        }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<ConsumedRecord>, Error> {
        let (env, (topic, index)) = (self.cluster.env(), &self.at);
        let mut progress = (self.consumer.position(&self.at), env.now());
        while self.records.is_empty() && progress.0.is_none_or(|position| position < self.end) {
            let polled = self.consumer.poll_once(POLL_TIMEOUT).await;
            self.records = polled.during(format!("read {topic}-{index}"))?.into();
            let position = self.consumer.position(&self.at);
            if position != progress.0 {
                progress = (position, env.now());
            } else if env.now() - progress.1 > TIMEOUT {
                return Err(Error::Unavailable(format!("{topic}-{index} returns no records")));
            }
        }
        Ok(self.records.pop_front().filter(|record| record.offset < self.end))
    }

    /// Whether there is a record at this offset. Earlier records are skipped.
    pub(crate) async fn has(&mut self, offset: i64) -> Result<bool, Error> {
        while let Some(record) = self.next().await? {
            if record.offset >= offset {
                let is_there = record.offset == offset;
                self.records.push_front(record);
                return Ok(is_there);
            }
        }
        Ok(false)
    }
}
