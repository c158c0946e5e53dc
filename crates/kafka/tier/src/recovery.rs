//! Tells deleted segments from those that the metadata has lost.
//!
//! **Invariant.** The absence of a record proves nothing: only a recorded deletion moves a log start.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sorting::SharedSort as _;
use wire::Uuid;

use crate::{Event, PartitionId, RemoteSegment, SegmentState, Segments};

/// The deletions in a replay of one partition's events.
#[derive(Debug, Default)]
pub struct Deletions {
    partition: PartitionId,
    live: Segments,
    ids: BTreeSet<Uuid>,
    log_start: i64,
    /// The next offset and the last leader epoch of the highest deleted segment.
    highest: (i64, Option<i32>),
    /// The start and next offsets of finished segments whose deletion names no log start.
    ranges: BTreeMap<i64, i64>,
}

impl Deletions {
    pub fn new(partition: PartitionId) -> Self {
        Self { partition, ..Self::default() }
    }

    pub fn apply(&mut self, event: Event) {
        match event {
            Event::Add(it) if it.partition == self.partition => {
                // A later epoch at an earlier offset: the log has restarted, with other records.
                if it.start_offset < self.highest.0 && it.epoch_at(it.start_offset) > self.highest.1
                {
                    self.log_start = self.log_start.min(it.start_offset);
                    self.ranges.retain(|_, next| *next <= it.start_offset);
                    self.highest = (0, None);
                }
                self.live.add(Arc::new(it));
            }
            Event::Update(update) if update.partition == self.partition => {
                let finished = self.live.get(update.id).filter(|it| it.is_finished());
                if update.state == SegmentState::DeleteStarted && !update.unless_finished {
                    self.ids.insert(update.id);
                    let end = finished.map(|it| (it.next_offset, it.epoch_at(it.next_offset - 1)));
                    self.highest = self.highest.max(end.unwrap_or_default());
                    if let (Some(segment), None) = (finished, update.log_start) {
                        let end = self.ranges.entry(segment.start_offset).or_default();
                        *end = segment.next_offset.max(*end);
                    }
                }
                self.ids
                    .extend((update.state == SegmentState::DeleteFinished).then_some(update.id));
                self.log_start = self.log_start.max(update.log_start.unwrap_or(0));
                self.live.update(update);
            }
            _ => {}
        }
    }

    pub fn contains(&self, id: Uuid) -> bool {
        self.ids.contains(&id)
    }

    /// The highest log start offset that a leader has recorded.
    pub fn log_start(&self) -> i64 {
        self.log_start
    }

    /// Up to where all offsets from `offset` on were in a deleted segment, or below a log start.
    /// Compaction deletes segments too, so this proves nothing while another segment has them.
    pub fn deleted_end(&self, offset: i64) -> i64 {
        let extend = |end: i64, (start, next): (&i64, &i64)| {
            if *start <= end { end.max(*next) } else { end }
        };
        self.ranges.iter().fold(offset.max(self.log_start), extend)
    }
}

/// Sorts segments that were found in the store, and removes those that a later upload covers.
/// Earlier releases did not mark compacted segments in their manifests, and a mix of such segments
/// with their originals could bring back a key without its tombstone.
pub fn without_replaced(mut found: Vec<RemoteSegment>) -> Vec<RemoteSegment> {
    found.shared_sort_by_key(|it| {
        (it.start_offset, Reverse((it.next_offset, it.event_timestamp_ms)))
    });
    found.dedup_by(|old, new| {
        old.next_offset <= new.next_offset
            && old.event_timestamp_ms <= new.event_timestamp_ms
            && (old.cleaned, new.cleaned) == (None, None)
            && old.matching_end(&new.epochs) == Some(old.next_offset)
    });
    found
}

/// The segments that a partition has after a rebuild has recorded the `found` ones.
pub fn rebuilt(segments: &Segments, found: &[RemoteSegment]) -> Segments {
    let mut segments = segments.clone();
    for segment in found {
        segments.remove(segment.id);
        segments.add(Arc::new(segment.clone()));
    }
    segments
}
