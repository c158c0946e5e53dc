//! The records that a consumer returns.

use bytes::Bytes;
use records::{Header, Record, TimestampType};
use wire::Str;

use super::offsets::TopicPartition;

/// Consecutive records of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRecords {
    pub partition: TopicPartition,
    /// The records share the memory of the response. Empty if the position only passed transaction
    /// markers or aborted records.
    pub records: Vec<Record>,
    /// The position after these records.
    pub next_offset: i64,
    /// The leader epoch of the last batch, -1 if unknown.
    pub leader_epoch: i32,
    /// Whether compaction has removed records among or directly before these.
    pub has_holes: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumedRecord {
    pub topic: Str,
    pub partition: i32,
    pub offset: i64,
    /// In ms since the Unix epoch, -1 if there is none.
    pub timestamp: i64,
    /// `None` for records in the oldest format, which has no timestamps.
    pub timestamp_type: Option<TimestampType>,
    /// The epoch of the leader that appended the record, -1 if unknown.
    pub leader_epoch: i32,
    /// The number of deliveries to members of a share group; `None` without a share group.
    pub delivery_count: Option<i16>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

/// Identifies a record of a topic. An offset alone does not: a truncated log reuses it with another
/// leader epoch. In a re-created topic, only the timestamp can differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId {
    pub partition: i32,
    pub offset: i64,
    pub leader_epoch: i32,
    pub timestamp: i64,
}

impl ConsumedRecord {
    /// The bytes of the key, the value and the headers.
    pub fn size(&self) -> usize {
        let size = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|it| it.key.len() + size(&it.value)).sum();
        size(&self.key) + size(&self.value) + headers
    }

    pub fn id(&self) -> RecordId {
        let Self { partition, offset, leader_epoch, timestamp, .. } = *self;
        RecordId { partition, offset, leader_epoch, timestamp }
    }
}
