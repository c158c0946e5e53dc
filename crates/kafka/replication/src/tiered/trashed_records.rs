//! The remote segments below the log start that are kept for a restore.

use log::Restorable;
use tier::{RemoteLog, Segments};

use super::{Tiering, id_of};
use crate::partition::Partition;
use crate::trashed_records::Keeping;

/// The offset below which remote segments are deleted.
pub(super) fn kept_start(
    keeping: &Keeping,
    segments: &Segments,
    log_start: i64,
    now_ms: i64,
) -> i64 {
    let Some(start) = keeping.start_offset else { return log_start };
    let limit_ms = keeping.ordinary.retention_ms;
    let expired = segments
        .finished()
        .take_while(|it| limit_ms >= 0 && now_ms.saturating_sub(it.max_timestamp_ms) > limit_ms);
    expired.map(|it| it.next_offset).fold(start, i64::max).min(log_start)
}

/// The offset below which no restore can lower the log start.
pub(super) fn final_start(partition: &Partition, segments: &Segments) -> i64 {
    let (start, now_ms) = (partition.log_start_offset(), partition.context.expiry_ms());
    kept_start(&partition.keeping(&partition.settings().cleanup), segments, start, now_ms)
}

impl Tiering {
    /// Adds the remote segments from `offset` on that precede `found` without a gap.
    pub(crate) fn extend_restorable(
        &self,
        partition: &Partition,
        offset: i64,
        found: &mut Restorable,
    ) {
        let segments = self.metadata.segments(id_of(partition));
        if let Some(epochs) = tier::restore_epochs(&segments, &found.epochs, offset) {
            found.epochs = epochs;
        }
        let log = RemoteLog::new(&segments, &found.epochs);
        let start = log.gaps(offset..found.start_offset).last().map_or(offset, |gap| gap.end);
        let removed = start..found.start_offset.min(partition.log_start_offset());
        found.bytes += log.pieces_in(removed).map(|it| it.size()).sum::<u64>();
        found.start_offset = start;
    }
}
