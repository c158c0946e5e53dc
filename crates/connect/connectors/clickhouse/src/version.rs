//! The `_version` of change events, by which `ReplacingMergeTree` keeps the latest row of a key.
//!
//! Source positions do not order a key's changes: a snapshot has no GTID, binlog positions restart
//! in each file and on each server, and a transaction that commits after a snapshot may have lower
//! LSNs than the snapshot. The topic does order them. The offset alone would restart in a new topic
//! or partition, so the version is `timestamp × 2^20 + offset`. That is also greater than any LSN,
//! GTID number or binlog position, which earlier releases and ClickHouse's connector write.

use std::collections::HashMap;

use connector::{SinkRecord, TopicPartition};

/// From 2001 to 2160, in milliseconds: above all source positions, and below `i64::MAX`.
const TIMES: (i64, i64) = (1_000_000_000_000, 6_000_000_000_000);

/// Assigns versions.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// The latest timestamp of each partition, in case a producer's clock goes back.
    latest: HashMap<TopicPartition, i64>,
}

impl Versions {
    /// Makes the partition's next versions greater than one that is stored, whatever the clocks and
    /// offsets of a restored or promoted cluster are.
    pub(crate) fn start_after(&mut self, partition: &TopicPartition, stored: i64) {
        let latest = self.latest.entry(partition.clone()).or_insert(TIMES.0);
        *latest = ((stored >> 20) + 1).clamp(*latest, TIMES.1);
    }

    pub(crate) fn of(&mut self, record: &SinkRecord) -> i64 {
        self.at(record, record.record.timestamp, record.offset)
    }

    /// For a record, or for a row that it carries.
    pub(crate) fn at(&mut self, record: &SinkRecord, timestamp: Option<i64>, offset: i64) -> i64 {
        let processed = || record.record.value.field("ts_ms")?.0.as_integer();
        let time = timestamp.filter(|time| *time > 0).or_else(processed);
        let latest = self.latest.entry(record.origin.clone()).or_insert(TIMES.0);
        *latest = time.unwrap_or(0).clamp(*latest, TIMES.1);
        (*latest << 20).saturating_add(offset)
    }
}

#[cfg(test)]
mod tests {
    use connector_testkit::record;

    use super::*;

    #[test]
    fn a_new_task_continues_after_the_stored_version() {
        let (record, stored) = (record("t", 0, "{}"), (1_900_000_000_000 << 20) + 7);
        let mut versions = Versions::default();
        versions.start_after(&record.origin, stored);
        assert!(versions.of(&record) > stored);
    }

    #[test]
    fn later_records_have_greater_versions() {
        const NOW: i64 = 1_800_000_000_000;
        let mut versions = Versions::default();
        let mut version = |time, offset| {
            let mut record = record("t", offset, "{}");
            record.record.timestamp = time;
            versions.of(&record)
        };
        let in_order = [
            // An LSN after a petabyte of WAL.
            1 << 50,
            version(None, 0),
            version(Some(NOW), 1),
            version(Some(NOW), 2),
            // The clock goes back.
            version(Some(NOW - 5_000), 3),
            version(Some(NOW + 1), 1_000_000_000),
            // The topic is created again.
            version(Some(NOW + 2_000), 0),
        ];
        assert!(in_order.is_sorted_by(|before, after| before < after), "{in_order:?}");
    }
}
