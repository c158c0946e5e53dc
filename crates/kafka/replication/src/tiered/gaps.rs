//! Decides about offsets below the local log start that no remote segment has. Either this replica's
//! log start is stale, or the metadata has lost records.

use std::ops::Range;

use env::Instant;
use object_storage::ErrorKind;

use super::{Failure, RETRY_PASSES, Tiering, id_of};
use crate::partition::Partition;

/// What a leader does about its gaps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The records below this offset were deleted.
    Deleted(i64),
    /// The store has segments there. Nothing is uploaded or deleted, since the metadata partition
    /// may be replaced by its original, which would lack those events.
    Unrecorded,
    /// The store lacks the records too. They are reported, and other work goes on.
    Lost,
}

/// Gaps that no deletion explains.
pub(super) struct Gaps {
    /// Each with whether the store has segments in it.
    pub(super) ranges: Vec<(Range<i64>, bool)>,
    expires: Instant,
}

impl Gaps {
    fn verdict(&self) -> Verdict {
        if self.ranges.iter().any(|(_, is_stored)| *is_stored) {
            Verdict::Unrecorded
        } else {
            Verdict::Lost
        }
    }
}

impl Tiering {
    /// `gaps` is not empty, and comes from current metadata.
    pub(super) async fn judge_gaps(
        &self,
        partition: &Partition,
        gaps: Vec<Range<i64>>,
    ) -> Result<Verdict, Failure> {
        let is_current = |known: &&Gaps| {
            self.env.now() < known.expires && known.ranges.iter().map(|it| &it.0).eq(&gaps)
        };
        if let Some(verdict) =
            self.track(partition, |it| it.gaps.as_ref().filter(is_current).map(Gaps::verdict))
        {
            return Ok(verdict);
        }
        let (first, start) = (gaps[0].clone(), partition.log_start_offset());
        let deletions = self.deletions(partition).await?;
        let recorded = deletions.log_start().min(first.end);
        if recorded > start {
            return Ok(Verdict::Deleted(recorded));
        }
        let deleted_end = Some(deletions.deleted_end(start).min(first.end));
        let deleted_end = deleted_end.filter(|end| first.start == start && *end > start);
        let inventory = match (self.inventory(partition).await, deleted_end) {
            // Aiven's plugin needs no permission to list, and never replaces a segment.
            (Err(Failure::Store(error)), Some(end))
                if error.kind == ErrorKind::Denied && !partition.settings().cleanup.compact =>
            {
                return Ok(Verdict::Deleted(end));
            }
            (result, _) => result?,
        };
        let segments = self.sync(id_of(partition)).await?;
        let unrecorded = inventory.unrecorded(&segments, &deletions);
        if let Some(end) = deleted_end.filter(|end| unrecorded.iter().all(|(_, at)| at >= end)) {
            return Ok(Verdict::Deleted(end));
        }
        // Records that expired without a copy are in no event, but the leader epochs were cut for
        // them. A rebuilt checkpoint looks the same, so the store must have nothing to lose.
        let epochs_start =
            partition.lock().log.leader_epochs().entries().first().map(|it| it.start_offset);
        if let Some(offset) = epochs_start.map(|it| it.min(first.end)).filter(|it| *it > start)
            && inventory
                .0
                .iter()
                .all(|(id, it)| it.start_offset >= offset || deletions.contains(*id))
            && segments.finished().all(|it| it.start_offset >= offset)
        {
            self.confirm_ownership().await?;
            return Ok(Verdict::Deleted(offset));
        }
        // The log start can be inside a segment.
        let below = inventory.0.values().map(|it| it.start_offset).filter(|it| *it <= start).max();
        let is_stored = |gap: &Range<i64>| {
            unrecorded
                .iter()
                .any(|(_, at)| gap.contains(at) || gap.start == start && below == Some(*at))
        };
        let ranges = gaps.iter().map(|gap| (gap.clone(), is_stored(gap))).collect();
        let gaps = Gaps { ranges, expires: self.env.now() + self.task_interval() * RETRY_PASSES };
        let verdict = gaps.verdict();
        self.track(partition, |it| it.gaps = Some(gaps));
        match partition.remote_refusal() {
            Some(refusal) => tracing::error!("{refusal}"),
            None => partition.log_remote_damage(),
        }
        Ok(verdict)
    }
}

impl Partition {
    /// Why this leader neither uploads nor deletes segments, and what to do.
    pub fn remote_refusal(&self) -> Option<String> {
        let gap = self.remote_damage().into_iter().find(|it| it.is_rebuildable)?;
        Some(format!(
            "tiered storage of {self:?} is read-only, and offsets {} to {} cannot be read: {}. \
             Restore the files of that partition, or run `ottla tier rebuild {}`",
            gap.start_offset,
            gap.end_offset - 1,
            gap.reason,
            self.topic()
        ))
    }
}
