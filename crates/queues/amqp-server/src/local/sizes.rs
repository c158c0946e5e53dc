//! Reads the sizes of a queue's messages from its topic, for `x-max-length-bytes`.

use std::time::Duration;

use amqp_core::queue::Tail;
use client_core::{Consumer, ConsumerConfig, OffsetReset, TopicPartition};

use super::stored::{Depth, Stored};
use crate::error::{OrException, Result};

const POLL_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Sizes {
    pub(super) limit: u64,
    consumer: Consumer,
    /// From the lowest priority to the highest.
    levels: Vec<(TopicPartition, Tail)>,
}

impl Sizes {
    pub(super) fn new(stored: &Stored, limit: u64) -> Self {
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            auto_commit_interval: None,
            may_create_topics: false,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(&stored.node.system.cluster.separate(), config);
        let indexes = 0..i32::from(stored.queue.get().settings.levels());
        let partitions: Vec<_> = indexes.map(|index| (stored.topic.clone(), index)).collect();
        consumer.assign(&partitions);
        let levels = partitions.into_iter().map(|it| (it, Tail::new(limit))).collect();
        Self { limit, consumer, levels }
    }

    /// Returns how many of the waiting messages fit, counted from the one that is delivered last.
    /// If all do, it also returns the bytes that are left.
    pub(super) async fn measure(&mut self, depth: &Depth) -> Result<(u64, Option<u64>)> {
        self.catch_up(depth).await?;
        let (mut fitting, mut room) = (0, self.limit);
        for ((_, tail), (ready, _)) in self.levels.iter().zip(&depth.levels) {
            let (count, size) = tail.newest(*ready, room);
            (fitting, room) = (fitting + count, room - size);
            if count < *ready {
                return Ok((fitting, None));
            }
        }
        Ok((fitting, Some(room)))
    }

    async fn catch_up(&mut self, depth: &Depth) -> Result<()> {
        for (level, (_, offsets)) in depth.levels.iter().enumerate().take(self.levels.len()) {
            let partition = self.levels[level].0.clone();
            let position = |consumer: &Consumer| consumer.position(&partition).unwrap_or_default();
            if position(&self.consumer) < offsets.start {
                self.consumer.seek(&partition, offsets.start);
            }
            while position(&self.consumer) < offsets.end {
                for record in self.consumer.poll(POLL_TIMEOUT).await.or_exception()? {
                    if let Some((_, tail)) = self.levels.get_mut(record.partition as usize) {
                        tail.push(record.value.map_or(0, |it| it.len()));
                    }
                }
            }
        }
        Ok(())
    }
}
