//! Reads ranges of offsets to their ends.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{
    ConsumedRecord, Consumer, ConsumerConfig, Isolation, OffsetReset, Search, TopicPartition,
};
use env::{Env, Instant};

use super::range::Ranges;
use crate::console::Console;
use crate::error::Error;

/// A poll that only skips offsets takes this long, and the search for a gap makes dozens of them.
const POLL_TIMEOUT: Duration = Duration::from_millis(20);
const LIVE_POLL_TIMEOUT: Duration = Duration::from_millis(250);
/// How long no offset may advance before reading fails.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The end of a range that follows new records.
pub(super) const NO_END: i64 = i64::MAX;

pub(super) struct Cursor {
    env: Env,
    consumer: Consumer,
    ranges: Ranges,
    /// The sum of all positions, and when it last changed.
    advanced: (i128, Instant),
    /// For each finished range, an offset at or after its end with no record in between.
    resumes: BTreeMap<TopicPartition, i64>,
}

/// Why ranges were not read to their ends.
pub(super) enum Incomplete {
    /// The brokers sent nothing for [`IDLE_TIMEOUT`].
    Silence,
    Failed(Error),
}

impl Cursor {
    pub(super) fn new(console: &Console, mut ranges: Ranges) -> Self {
        ranges.retain(|_, (start, end)| start < end);
        let config = ConsumerConfig {
            auto_commit_interval: None,
            offset_reset: OffsetReset::Earliest,
            isolation: Isolation::ReadCommitted,
            may_create_topics: false,
            fetch_bytes_max: super::streaming::FETCH_BYTES_MAX,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(console.cluster(), config);
        let partitions: Vec<TopicPartition> = ranges.keys().cloned().collect();
        consumer.assign(&partitions);
        for (at, (start, _)) in &ranges {
            consumer.seek(at, *start);
        }
        let env = console.cluster().env().clone();
        Self { advanced: (0, env.now()), env, consumer, ranges, resumes: BTreeMap::new() }
    }

    /// The next records, perhaps none yet. `None` at the end of all ranges.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<ConsumedRecord>>, Incomplete> {
        let (mut positions, mut is_endless) = (0, false);
        for at in self.consumer.assignment() {
            let (position, end) = (self.consumer.position(&at).unwrap_or(-1), self.end(&at));
            positions += i128::from(position);
            is_endless |= end == NO_END;
            if position >= end {
                self.consumer.release(&at);
                self.resumes.entry(at).or_insert(position);
            }
        }
        if self.consumer.assignment().is_empty() {
            return Ok(None);
        }
        let now = self.env.now();
        if is_endless || positions != self.advanced.0 {
            self.advanced = (positions, now);
        } else if now.saturating_duration_since(self.advanced.1) > IDLE_TIMEOUT {
            return Err(Incomplete::Silence);
        }
        let timeout = if is_endless { LIVE_POLL_TIMEOUT } else { POLL_TIMEOUT };
        let polled = self.consumer.poll(timeout).await;
        let mut records = polled.map_err(|error| Incomplete::Failed(error.into()))?;
        records.retain(|it| {
            let at = (it.topic.clone(), it.partition);
            let is_within = it.offset < self.end(&at);
            if !is_within {
                self.resumes.entry(at).or_insert(it.offset);
            }
            is_within
        });
        Ok(Some(records))
    }

    /// Where reading goes on after a finished range. That is past its end if a gap follows.
    pub(super) fn resume_offset(&self, at: &TopicPartition) -> Option<i64> {
        self.resumes.get(at).copied()
    }

    pub(super) fn set_search(&mut self, search: &Search) {
        self.consumer.set_search(search);
    }

    /// The number of offsets in the ranges that were read or searched.
    pub(super) fn passed(&self) -> i64 {
        let passed = self.ranges.iter().map(|(at, &(start, end))| {
            let position = self.consumer.position(at).or_else(|| self.resume_offset(at));
            position.unwrap_or(start).clamp(start, end) - start
        });
        passed.fold(0, i64::saturating_add)
    }

    /// Reads no more of a range.
    pub(super) fn release(&mut self, at: &TopicPartition) {
        self.consumer.release(at);
    }

    fn end(&self, at: &TopicPartition) -> i64 {
        self.ranges.get(at).map_or(0, |(_, end)| *end)
    }
}
