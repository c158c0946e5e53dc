//! The time of each write, by which Cassandra decides which of two writes is later.

use std::collections::BTreeMap;

use connector::{SinkRecord, TopicPartition};

/// Gives each record its own time in microseconds, later than those before it in its partition:
/// Cassandra would take the larger of two values with the same time.
#[derive(Debug, Default)]
pub(crate) struct TimestampGenerator {
    last: BTreeMap<TopicPartition, i64>,
}

impl TimestampGenerator {
    pub(crate) fn next(&mut self, record: &SinkRecord, now_ms: i64) -> i64 {
        // A time in the future would hide all that comes until then.
        let at = record.record.timestamp.unwrap_or(now_ms).min(now_ms).saturating_mul(1_000);
        match self.last.get_mut(&record.origin) {
            Some(last) => {
                *last = at.max(*last + 1);
                *last
            }
            None => {
                // An earlier task may have written records of the same millisecond.
                self.last.insert(record.origin.clone(), at + 999);
                at + 999
            }
        }
    }

    pub(crate) fn forget(&mut self, partitions: &[TopicPartition]) {
        self.last.retain(|partition, _| !partitions.contains(partition));
    }
}

#[cfg(test)]
mod tests {
    use connector::{Data, Original, Record};

    use super::*;

    #[test]
    fn later_records_have_later_times() {
        let mut times = TimestampGenerator::default();
        let mut next = |partition, timestamp| {
            let record = Record {
                topic: "t".into(),
                partition: None,
                key: Data::NULL,
                value: Data::NULL,
                headers: Vec::new(),
                timestamp: Some(timestamp),
            };
            let origin = TopicPartition { topic: "t".into(), partition, topic_id: None };
            times.next(
                &SinkRecord {
                    record,
                    origin,
                    offset: 0,
                    original: Original::default(),
                    rows: Vec::new(),
                },
                100,
            )
        };
        assert_eq!([next(0, 5), next(0, 5), next(0, 4)], [5_999, 6_000, 6_001]);
        assert_eq!([next(1, 1), next(0, 9)], [1_999, 9_000]);
        assert_eq!([next(0, 2_000), next(0, 50)], [100_000, 100_001], "the future does not count");
    }
}
