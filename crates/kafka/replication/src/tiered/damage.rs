//! The remote offsets that a leader knows to be unreadable, from checks and failed reads.

use std::collections::BTreeMap;
use std::ops::Range;

use sorting::SharedSort as _;
use tier::{METADATA_TOPIC, Piece};
use wire::Uuid;
use wire::extensions::check_remote_log_response::DamagedRange;

use super::{Failure, Tiering, id_of};
use crate::partition::Partition;

/// The damaged pieces of a partition, by start offset.
pub(super) type Damage = BTreeMap<i64, DamagedPiece>;

#[derive(Clone)]
pub(super) struct DamagedPiece {
    pub(super) segment: Uuid,
    end_offset: i64,
    reason: String,
}

impl DamagedPiece {
    pub(super) fn new(piece: &Piece, failure: &Failure) -> Self {
        Self {
            segment: piece.segment.id,
            end_offset: piece.offsets.end,
            reason: failure.to_string(),
        }
    }
}

pub(super) fn range(offsets: Range<i64>, is_rebuildable: bool, reason: String) -> DamagedRange {
    let (start_offset, end_offset, reason) = (offsets.start, offsets.end, reason.into());
    DamagedRange { start_offset, end_offset, is_rebuildable, reason, ..DamagedRange::default() }
}

impl Tiering {
    /// Describes offsets that no recorded segment has.
    pub(super) fn gap_range(
        &self,
        partition: &Partition,
        gap: Range<i64>,
        is_stored: bool,
    ) -> DamagedRange {
        let index = tier::metadata_partition(id_of(partition), self.sources().len());
        let reason = if is_stored {
            format!("{METADATA_TOPIC}-{index} has lost records of segments that are in the store")
        } else {
            format!("neither {METADATA_TOPIC}-{index} nor the store has their segments")
        };
        range(gap, is_stored, reason)
    }

    /// Adds the damaged pieces to `ranges`, and cuts all to the offsets that are only remote.
    /// Adjacent pieces become one range, with the reason of the first.
    pub(super) fn with_damaged_pieces(
        &self,
        partition: &Partition,
        mut ranges: Vec<DamagedRange>,
    ) -> Vec<DamagedRange> {
        let (segments, mut pieces) = (self.metadata.segments(id_of(partition)), Vec::new());
        self.track(partition, |tracked| {
            tracked
                .damage
                .retain(|_, it| segments.get(it.segment).is_some_and(|it| it.is_finished()));
            for (start, piece) in &tracked.damage {
                match pieces.last_mut() {
                    Some(DamagedRange { end_offset, .. }) if end_offset == start => {
                        *end_offset = piece.end_offset
                    }
                    _ => pieces.push(range(*start..piece.end_offset, false, piece.reason.clone())),
                }
            }
        });
        ranges.append(&mut pieces);
        ranges.retain_mut(|it| {
            it.start_offset = it.start_offset.max(partition.log_start_offset());
            it.end_offset = it.end_offset.min(partition.local_log_start_offset());
            it.start_offset < it.end_offset
        });
        ranges.shared_sort_by_key(|it| it.start_offset);
        ranges
    }
}

impl Partition {
    /// The ranges that are known to be unreadable. Reads only memory.
    pub fn remote_damage(&self) -> Vec<DamagedRange> {
        let Some(tiering) = self.context.tiering.get() else { return Vec::new() };
        let gaps = tiering.track(self, |it| it.gaps.as_ref().map(|gaps| gaps.ranges.clone()));
        let gaps = gaps
            .into_iter()
            .flatten()
            .map(|(gap, is_stored)| tiering.gap_range(self, gap, is_stored));
        tiering.with_damaged_pieces(self, gaps.collect())
    }

    pub(super) fn log_remote_damage(&self) {
        if let Some(DamagedRange { start_offset, end_offset, reason, .. }) =
            self.remote_damage().first()
        {
            tracing::error!(
                "offsets {start_offset} to {} of {self:?} cannot be read: {reason}; \
                 `ottla tier verify {}` lists all such ranges",
                end_offset - 1,
                self.topic()
            );
        }
    }
}
