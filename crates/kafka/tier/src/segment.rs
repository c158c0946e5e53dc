//! The metadata of one remote segment.

use std::ops::Range;

use bytes::Bytes;
use replica::EpochEntry;
use wire::{Str, Uuid};

/// A partition by topic ID and index.
pub type PartitionId = (Uuid, i32);

/// The life cycle of a segment, with the codes of `__remote_log_metadata`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SegmentState {
    #[default]
    CopyStarted = 0,
    /// The only state in which it may be read.
    CopyFinished = 1,
    DeleteStarted = 2,
    DeleteFinished = 3,
}

/// Marks a segment that compaction wrote. Where segments overlap, the greater mark wins: the output
/// of a deposed leader never hides that of its successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cleaned {
    pub leader_epoch: i32,
    /// Counts the cleanings of the partition.
    pub generation: i32,
    /// Keys are unique below this offset.
    pub clean_offset: i64,
}

/// A segment in remote storage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteSegment {
    /// Random, and new for each attempt to copy.
    pub id: Uuid,
    pub topic: Str,
    pub partition: PartitionId,
    pub start_offset: i64,
    /// Exclusive, unlike Kafka's `endOffset`.
    pub next_offset: i64,
    pub max_timestamp_ms: i64,
    /// When its last record arrived. Apache Kafka does not write it: the start of the copy stands in.
    pub arrived_ms: i64,
    pub size: u32,
    /// The leader epochs of its records, ascending.
    pub epochs: Vec<EpochEntry>,
    pub txn_index_empty: bool,
    pub broker_id: i32,
    /// When the copy started.
    pub event_timestamp_ms: i64,
    /// What a storage plugin attached.
    pub custom_metadata: Option<Bytes>,
    pub state: SegmentState,
    /// The offset of the cluster metadata that the uploader had. Apache Kafka does not write it.
    pub image_offset: Option<i64>,
    pub cleaned: Option<Cleaned>,
    /// The version of the key that wraps the data key in its manifest. `None` if the segment is not
    /// encrypted, or an earlier release has uploaded it.
    pub key_version: Option<u32>,
}

impl RemoteSegment {
    pub fn offsets(&self) -> Range<i64> {
        self.start_offset..self.next_offset
    }

    /// The time from which retention counts.
    pub fn latest_ms(&self) -> i64 {
        self.max_timestamp_ms.max(self.arrived_ms)
    }

    pub fn overlaps(&self, offsets: &Range<i64>) -> bool {
        self.start_offset < offsets.end && offsets.start < self.next_offset
    }

    pub fn is_finished(&self) -> bool {
        self.state == SegmentState::CopyFinished
    }

    /// Whether cluster metadata at this offset and time is newer than the segment, so that a topic
    /// that it lacks was deleted, and is not yet to come. Two clocks may differ by `margin_ms`.
    pub fn precedes_image(&self, offset: i64, time_ms: i64, margin_ms: i64) -> bool {
        match self.image_offset {
            Some(uploaded_at) => uploaded_at <= offset,
            None => self.event_timestamp_ms.saturating_add(margin_ms) < time_ms,
        }
    }

    /// The offset up to which it has the same records as a log with these leader epochs; `None` if
    /// nothing shows that it has any. Two logs that have an offset in the same epoch are equal up
    /// to there.
    pub fn matching_end(&self, history: &[EpochEntry]) -> Option<i64> {
        let mut end = self.next_offset;
        for own in self.epochs.iter().rev() {
            if let Ok(at) = history.binary_search_by_key(&own.epoch, |entry| entry.epoch) {
                let common_end = history.get(at + 1).map_or(end, |next| next.start_offset.min(end));
                let start = own.start_offset.max(history[at].start_offset).max(self.start_offset);
                if start < common_end {
                    return Some(common_end);
                }
            }
            end = end.min(own.start_offset);
        }
        None
    }

    /// The leader epoch of the record at `offset`.
    pub fn epoch_at(&self, offset: i64) -> Option<i32> {
        self.epochs.iter().rfind(|entry| entry.start_offset <= offset).map(|entry| entry.epoch)
    }
}
