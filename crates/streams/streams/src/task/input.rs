//! The fetched records of one source partition, in front of its task.

use std::collections::VecDeque;

use client_core::{Consumer, PartitionRecords, Record, TopicPartition};
use streams_core::{Collector, Prepared, Task};

use super::raw_record;

pub(super) struct Input {
    /// The index among the sub-topology's sources.
    source: usize,
    pub(super) partition: TopicPartition,
    pub(super) head: Option<Prepared>,
    /// None of them is empty.
    batches: VecDeque<std::vec::IntoIter<Record>>,
    buffered: usize,
    /// The consumer's position, which also passes transaction markers.
    fetched_to: i64,
    /// True if the last fetch found no more records.
    pub(super) is_caught_up: bool,
    is_paused: bool,
}

impl Input {
    pub(super) fn new(source: usize, partition: TopicPartition, position: i64) -> Self {
        Self {
            source,
            partition,
            head: None,
            batches: VecDeque::new(),
            buffered: 0,
            fetched_to: position,
            is_caught_up: false,
            is_paused: false,
        }
    }

    /// Returns the offset to commit: all records before it are processed or skipped.
    pub(super) fn position(&self) -> i64 {
        let queued = || Some(self.batches.front()?.as_slice().first()?.offset);
        self.head.as_ref().map(Prepared::offset).or_else(queued).unwrap_or(self.fetched_to)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.head.is_none() && self.buffered == 0
    }

    /// Lets a new consumer continue after the fetched records.
    pub(super) fn assign(&mut self, consumer: &mut Consumer) {
        consumer.add_partitions(std::slice::from_ref(&self.partition));
        consumer.seek(&self.partition, self.fetched_to);
        (self.is_caught_up, self.is_paused) = (false, false);
    }

    pub(super) fn push(&mut self, fetched: PartitionRecords) {
        self.fetched_to = fetched.next_offset;
        self.buffered += fetched.records.len();
        if !fetched.records.is_empty() {
            self.batches.push_back(fetched.records.into_iter());
        }
    }

    /// Deserializes the next record, unless there is a head.
    pub(super) fn prepare(
        &mut self,
        task: &mut Task,
        out: &mut dyn Collector,
    ) -> Result<(), streams_core::Error> {
        while self.head.is_none()
            && let Some(batch) = self.batches.front_mut()
        {
            let record = batch.next();
            if batch.len() == 0 {
                self.batches.pop_front();
            }
            if let Some(record) = record {
                self.buffered -= 1;
                self.head = task.prepare(self.source, self.partition.1, raw_record(record), out)?;
            }
        }
        Ok(())
    }

    /// Fetches only while fewer than `buffered_max` records wait.
    pub(super) fn regulate(&mut self, consumer: &mut Consumer, buffered_max: usize) {
        let is_full = self.buffered >= buffered_max;
        match (std::mem::replace(&mut self.is_paused, is_full), is_full) {
            (false, true) => consumer.pause(&self.partition),
            (true, false) => consumer.resume(&self.partition),
            _ => {}
        }
    }
}
