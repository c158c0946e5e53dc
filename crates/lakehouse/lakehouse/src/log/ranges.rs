//! Reads records again that the table already has.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use client_core::{Consumer, PartitionRecords};

use super::{Log, STALL_TIMEOUT, stalled};
use crate::error::Error;

pub(crate) struct RangeReader<'a> {
    log: Log<'a>,
    consumer: Consumer,
    /// Of the partitions that are not finished.
    ranges: BTreeMap<i32, Range<i64>>,
}

impl<'a> RangeReader<'a> {
    /// No range may be empty.
    pub(crate) fn new(log: Log<'a>, ranges: BTreeMap<i32, Range<i64>>) -> Self {
        let starts = ranges.iter().map(|(partition, range)| (*partition, range.start)).collect();
        RangeReader { log, consumer: log.consumer(starts, 1), ranges }
    }

    /// Returns `None` at the end of all ranges.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<PartitionRecords>>, Error> {
        let env = self.log.cluster.env();
        let deadline = env.now() + STALL_TIMEOUT;
        while !self.ranges.is_empty() {
            if env.now() >= deadline {
                return Err(stalled());
            }
            let mut polled = self.log.poll(&mut self.consumer, Duration::from_secs(1)).await?;
            polled.retain_mut(|fetched| self.trim(fetched));
            if !polled.is_empty() {
                return Ok(Some(polled));
            }
        }
        Ok(None)
    }

    /// Drops the records after the range, and returns whether the partition was still being read.
    fn trim(&mut self, fetched: &mut PartitionRecords) -> bool {
        let Some(end) = self.ranges.get(&fetched.partition.1).map(|range| range.end) else {
            return false;
        };
        fetched.records.retain(|record| record.offset < end);
        if fetched.next_offset >= end {
            self.ranges.remove(&fetched.partition.1);
            self.consumer.release(&fetched.partition);
        }
        true
    }
}
