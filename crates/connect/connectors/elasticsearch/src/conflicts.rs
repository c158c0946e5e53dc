//! Tells a replay from a lost update, when the index has a later offset as a document's version.
//!
//! In a replay, the record at that offset is for the same document, and is still to come. If no such
//! record comes, the version is from another partition or a former topic, and is overridden.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use connector::{SinkRecord, TopicPartition};
use sorting::SharedSort as _;

/// The memory for records that wait, per task.
const BYTES_MAX: usize = 64 << 20;

/// The index and the ID of a document.
pub(crate) type DocumentId = (String, String);

#[derive(Clone)]
pub(crate) struct Conflict {
    pub(crate) record: SinkRecord,
    /// The version in the index.
    pub(crate) version: i64,
    is_lost_update: bool,
}

/// The last record of each document and partition, if the index has rejected it.
#[derive(Default)]
pub(crate) struct Conflicts {
    partitions: BTreeMap<TopicPartition, HashMap<DocumentId, Conflict>>,
    bytes: usize,
}

fn bytes(record: &SinkRecord) -> usize {
    // The converted value takes about three times as much as its bytes.
    size_of::<Conflict>() + 4 * record.original.value.as_ref().map_or(0, |value| value.len())
}

/// Reads the version from the reason of a `version_conflict_engine_exception`.
pub(crate) fn stored_version(reason: &str) -> Option<i64> {
    reason.rsplit_once("current version [")?.1.split_once(']')?.0.parse().ok()
}

impl Conflicts {
    pub(crate) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Keeps a rejected record. Returns `false` if there is no room for it.
    pub(crate) fn hold(&mut self, id: DocumentId, record: &SinkRecord, version: i64) -> bool {
        self.release(&id, record);
        if self.bytes >= BYTES_MAX {
            return false;
        }
        self.partitions.entry(record.origin.clone()).or_default().entry(id).or_insert_with(|| {
            self.bytes += bytes(record);
            Conflict { record: record.clone(), version, is_lost_update: false }
        });
        true
    }

    /// Forgets a document's record, unless it is later than this one.
    pub(crate) fn release(&mut self, id: &DocumentId, record: &SinkRecord) {
        let Some(held) = self.partitions.get_mut(&record.origin) else { return };
        if held.get(id).is_some_and(|it| it.record.offset <= record.offset) {
            self.bytes -= held.remove(id).map_or(0, |it| bytes(&it.record));
        }
        if held.is_empty() {
            self.partitions.remove(&record.origin);
        }
    }

    pub(crate) fn partitions(&self) -> Vec<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    pub(crate) fn set_unread(&mut self, partition: &TopicPartition, offsets: &Range<i64>) {
        for conflict in self.partitions.get_mut(partition).into_iter().flat_map(HashMap::values_mut)
        {
            conflict.is_lost_update |= !offsets.contains(&conflict.version);
        }
    }

    pub(crate) fn lost_updates(&self) -> Vec<Conflict> {
        let all = self.partitions.values().flat_map(HashMap::values);
        let mut lost: Vec<_> = all.filter(|it| it.is_lost_update).cloned().collect();
        // If two partitions have a record for one document, the later record is written last.
        lost.shared_sort_by_key(|it| (it.record.record.timestamp, it.record.offset));
        lost
    }

    /// Returns the offset up to which a partition may be committed, if a record of it waits.
    pub(crate) fn first_offset(&self, partition: &TopicPartition) -> Option<i64> {
        self.partitions.get(partition)?.values().map(|it| it.record.offset).min()
    }

    pub(crate) fn close(&mut self, partition: &TopicPartition) {
        let held = self.partitions.remove(partition).unwrap_or_default();
        self.bytes -= held.values().map(|it| bytes(&it.record)).sum::<usize>();
    }
}
