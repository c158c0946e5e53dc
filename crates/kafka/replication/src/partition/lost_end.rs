//! A leader whose log ends below its checkpointed high watermark.
//!
//! It has lost committed records: without a flush, or on a disk that ignores one. Groups and jobs may
//! have offsets past its end, and would skip the records that get those offsets again. So the log
//! continues after a gap, as a restored one does.

use std::collections::BTreeMap;
use std::ops::Range;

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
