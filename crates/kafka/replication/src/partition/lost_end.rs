//! A leader whose log ends below its checkpointed high watermark.
//!
//! It has lost committed records: without a flush, or on a disk that ignores one. Groups and jobs may
//! have offsets past its end, and would skip the records that get those offsets again. So the log
//! continues after a gap, as a restored one does.

use std::collections::BTreeMap;
use std::ops::Range;

use log::ReadRequest;
use parking_lot::Mutex;
use records::StampedBatch;
use system_topics::{jobs, origin};
use wire::{Str, Uuid};

use super::{Partition, State};
use crate::replicas::Replicas;

/// A partition that has lost committed records at the end of its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostEnd {
    pub topic: Str,
    pub partition: i32,
    /// Those that are known to be lost. The checkpoint lags by some seconds, so there may be more.
    pub offsets: Range<i64>,
    /// When this broker found it, in ms since the Unix epoch.
    pub found_ms: i64,
}

/// By topic ID and partition, since this process started.
#[derive(Debug, Default)]
pub(crate) struct LostEnds(Mutex<BTreeMap<(Uuid, i32), LostEnd>>);

impl Replicas {
    /// The losses of the partitions that still exist, since this process started.
    pub fn lost_ends(&self) -> Vec<LostEnd> {
        let image = self.image();
        let mut all = self.context.lost_ends.0.lock();
        all.retain(|(topic_id, _), _| image.topics.by_id(*topic_id).is_some());
        all.values().cloned().collect()
    }
}

impl Partition {
    /// Call when this replica leads, before it takes an append.
    pub(super) fn continue_after_lost_end(&self, state: &mut State, now_ms: i64) {
        let Some(committed) = state.checkpointed_end.take() else { return };
        let offsets = state.log.log_end_offset()..*committed;
        // A mirror link copies the records again.
        if offsets.is_empty() || !self.settings.load().mirror_link.is_empty() {
            return;
        }
        tracing::error!(
            "{self:?} has lost its committed records from offset {} to at least {}",
            offsets.start,
            offsets.end - 1
        );
        if self.may_have_gap(state)
            && let Err(error) = append_gap(state, offsets.end + origin::SMALLEST_GAP, now_ms)
        {
            tracing::error!("cannot skip the lost offsets of {self:?}: {error}");
        }
        let lost =
            LostEnd { topic: self.topic.clone(), partition: self.index, offsets, found_ms: now_ms };
        self.context.lost_ends.0.lock().insert((self.topic_id, self.index), lost);
    }

    /// Appends a batch without records if the log ends at `end` with offsets that were given up. No
    /// consumer could otherwise reach its end before the next write. Blocks on disk I/O.
    pub(crate) fn close_gap_at_end(&self, end: i64, leader_epoch: i32, now_ms: i64) {
        let state = self.lock();
        // The offsets of a mirror are those of its source.
        let may_append = state.replica.is_leader()
            && self.settings.load().mirror_link.is_empty()
            && self.may_have_gap(&state);
        if !may_append || state.log.log_end_offset() != end {
            return;
        }
        drop(state);
        let last =
            ReadRequest { offset: end - 1, bound: end, max_bytes: 0, at_least_one_batch: true };
        if !self.view.with_reader(|reader| reader.read(last)).is_ok_and(|read| read.is_empty()) {
            return;
        }
        let Ok(Some(mut batch)) = StampedBatch::new(&records::empty_batch(end)) else { return };
        batch.stamp(end, leader_epoch);
        if let Err(error) =
            self.append_stamped(&batch.to_bytes(), (leader_epoch, ""), Some(end), now_ms)
        {
            tracing::warn!(
                "consumers reach the end of {self:?} only after its next write: {error}"
            );
        }
    }

    fn may_have_gap(&self, state: &State) -> bool {
        let topic = self.topic.as_str();
        // Such a log continues at the end of its remote log instead.
        let may_resume = self.is_tiered() && state.log.log_end_offset() == 0;
        !may_resume && !system_topics::is_of_coordinator(topic) && !jobs::must_be_contiguous(topic)
    }
}

/// Makes the log end at `end_offset`, by a batch without records.
fn append_gap(state: &mut State, end_offset: i64, now_ms: i64) -> Result<(), log::Error> {
    let empty = records::empty_batch(end_offset - 1);
    if let Some(mut batch) = StampedBatch::new(&empty).map_err(log::Error::InvalidBatch)? {
        batch.stamp(end_offset - 1, state.replica.leader_epoch());
        let rolled = state.log.append(&batch, now_ms)?.rolled;
        state.note_append(rolled);
        state.flushing.want_records();
    }
    Ok(())
}
