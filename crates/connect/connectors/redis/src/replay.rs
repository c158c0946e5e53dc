//! Remembers the latest writes, to repeat those that a failover has lost.
//!
//! Redis replicates and persists asynchronously, so a new master can lack acknowledged writes. Its
//! stored offsets tell which, because they were written in the same transactions.

use std::collections::{BTreeMap, VecDeque};

use connector::{Error, TopicPartition};

use crate::connection::Write;

/// The memory for remembered writes, per task.
const BYTES_MAX: usize = 16 << 20;

/// The write of one record.
pub(crate) struct Entry {
    pub(crate) partition: TopicPartition,
    pub(crate) offset: i64,
    pub(crate) write: Write,
}

impl Entry {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.write.key.len() + self.write.value.as_ref().map_or(0, Vec::len)
    }
}

#[derive(Default)]
pub(crate) struct ReplayLog {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// By partition, the last offset that Redis had and that cannot be repeated from here.
    forgotten: BTreeMap<TopicPartition, i64>,
    /// By partition, the last offset that Redis acknowledged.
    pub(crate) written: BTreeMap<TopicPartition, i64>,
}

impl ReplayLog {
    /// Notes the offset that Redis has for a newly assigned partition.
    pub(crate) fn open(&mut self, partition: &TopicPartition, stored: i64) {
        self.forgotten.insert(partition.clone(), stored);
        self.written.insert(partition.clone(), stored);
    }

    pub(crate) fn close(&mut self, partitions: &[TopicPartition]) {
        self.entries.retain(|entry| !partitions.contains(&entry.partition));
        self.bytes = self.entries.iter().map(Entry::bytes).sum();
        self.forgotten.retain(|partition, _| !partitions.contains(partition));
        self.written.retain(|partition, _| !partitions.contains(partition));
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.bytes();
            self.forgotten.insert(oldest.partition, oldest.offset);
        }
    }

    /// Returns the writes that a server with these offsets lacks, in order.
    ///
    /// # Errors
    /// It lacks more than is remembered. A server without an offset was emptied, which is accepted.
    pub(crate) fn missing(
        &self,
        stored: &BTreeMap<TopicPartition, i64>,
    ) -> Result<Vec<&Write>, Error> {
        for (at, offset) in stored {
            if self.forgotten.get(at).is_some_and(|forgotten| offset < forgotten) {
                return Err(Error::Failed(format!(
                    "Redis has lost the records of {}-{} after offset {offset} in a failover or \
                     restart; restart the task to write them again",
                    at.topic, at.partition
                )));
            }
        }
        let is_lost =
            |entry: &&Entry| stored.get(&entry.partition).is_none_or(|last| *last < entry.offset);
        Ok(self.entries.iter().filter(is_lost).map(|entry| &entry.write).collect())
    }
}
