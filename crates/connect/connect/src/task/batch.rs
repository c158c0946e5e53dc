//! The records of one poll of a sink, after their conversion.

use std::collections::BTreeMap;

use connector::{SinkRecord, TopicPartition};

use super::errors::Failure;

pub(super) struct Batch {
    pub(super) records: Vec<SinkRecord>,
    /// The offsets after all that was read, also after records that were left out. They count once
    /// the sink has the records before them.
    pub(super) ends: BTreeMap<TopicPartition, i64>,
    /// Why the rest of the poll has to be read again later.
    pub(super) interruption: Option<Failure>,
}

impl Batch {
    pub(super) fn push(&mut self, record: SinkRecord) {
        if let Some(last) = record.rows.last() {
            self.has_read(&record.origin, last.offset);
        }
        self.records.push(record);
    }

    pub(super) fn has_read(&mut self, origin: &TopicPartition, offset: i64) {
        match self.ends.get_mut(origin) {
            Some(end) => *end = offset + 1,
            None => _ = self.ends.insert(origin.clone(), offset + 1),
        }
    }
}
