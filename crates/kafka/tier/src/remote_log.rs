//! The remote part of one replica's log.
//!
//! Segments overlap, because replicas roll at different offsets and compaction writes new ones, and
//! an unclean election leaves some that belong to another history. [`RemoteLog`] resolves that once,
//! into disjoint pieces.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use replica::EpochEntry;

use crate::{RemoteSegment, SegmentState, Segments};

/// The offsets that are read from one segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    pub offsets: Range<i64>,
    pub segment: Arc<RemoteSegment>,
}

impl Piece {
    /// Whether it ends where its segment does, so that the segment's producer snapshot applies.
    pub fn has_snapshot(&self) -> bool {
        self.offsets.end == self.segment.next_offset
    }

    /// Its share of the segment's bytes, estimated by offsets.
    pub fn size(&self) -> u64 {
        let span = |start: i64, end: i64| u128::from(end.abs_diff(start));
        let whole = span(self.segment.start_offset, self.segment.next_offset).max(1);
        (u128::from(self.segment.size) * span(self.offsets.start, self.offsets.end) / whole) as u64
    }
}

/// The finished segments that match a leader epoch history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteLog {
    /// Disjoint and ascending.
    pieces: Vec<Piece>,
    history: Vec<EpochEntry>,
}

impl RemoteLog {
    /// The last epoch of `history` counts as open-ended.
    pub fn new(segments: &Segments, history: &[EpochEntry]) -> Self {
        let matching = segments.finished().filter_map(|segment| {
            let end = segment.matching_end(history)?;
            Some(Piece { offsets: segment.start_offset..end, segment: Arc::clone(segment) })
        });
        let mut candidates: Vec<Piece> = matching.collect();
        candidates.sort_by_key(|piece| {
            (Reverse(piece.segment.cleaned), !piece.has_snapshot(), piece.offsets.start)
        });
        // By end offset. Each candidate fills what the preferred ones have left open.
        let mut pieces: BTreeMap<i64, Piece> = BTreeMap::new();
        for Piece { offsets, segment } in candidates {
            let mut start = offsets.start;
            while start < offsets.end {
                let next = pieces.range(start + 1..).next().map(|(_, next)| next.offsets.clone());
                let next = next.unwrap_or(i64::MAX..i64::MAX);
                let end = next.start.min(offsets.end);
                if start < end {
                    pieces
                        .insert(end, Piece { offsets: start..end, segment: Arc::clone(&segment) });
                }
                start = next.end;
            }
        }
        Self { pieces: pieces.into_values().collect(), history: history.to_vec() }
    }

    /// The leader epochs that it was made for.
    pub fn history(&self) -> &[EpochEntry] {
        &self.history
    }

    /// The pieces that end above `offset`.
    pub fn pieces_from(&self, offset: i64) -> &[Piece] {
        &self.pieces[self.pieces.partition_point(|piece| piece.offsets.end <= offset)..]
    }

    /// The pieces that have offsets in the range.
    pub fn pieces_in(&self, offsets: Range<i64>) -> &[Piece] {
        let from = self.pieces_from(offsets.start);
        if offsets.is_empty() {
            &[]
        } else {
            &from[..from.partition_point(|piece| piece.offsets.start < offsets.end)]
        }
    }

    pub fn piece_at(&self, offset: i64) -> Option<&Piece> {
        self.pieces_from(offset).first().filter(|piece| piece.offsets.start <= offset)
    }

    /// The pieces from the one that has `offset` up to the first gap.
    pub fn contiguous_from(&self, offset: i64) -> &[Piece] {
        let (pieces, mut next) = (self.pieces_from(offset), offset);
        let count = pieces.iter().take_while(|piece| {
            std::mem::replace(&mut next, piece.offsets.end) >= piece.offsets.start
        });
        &pieces[..count.count()]
    }

    /// The offset after the last remote record.
    pub fn end_offset(&self) -> Option<i64> {
        self.pieces.last().map(|piece| piece.offsets.end)
    }

    /// The first offset from `local_start` on that is not copied.
    pub fn first_uncopied(&self, local_start: i64) -> i64 {
        self.contiguous_from(local_start).last().map_or(local_start, |piece| piece.offsets.end)
    }

    /// Up to where a replica may delete local segments. A new follower must find a producer
    /// snapshot at or above the leader's local log start, and only a segment that ends within the
    /// replica's log is known to match it.
    pub fn deletable_end(&self, local_start: i64, log_end: i64) -> i64 {
        let mut pieces = self.contiguous_from(local_start).iter();
        let last = pieces.rfind(|piece| piece.has_snapshot() && piece.offsets.end <= log_end);
        last.map_or(local_start, |piece| piece.offsets.end)
    }

    /// The first offset from `log_start` on that either tier has. It is higher if a former leader
    /// deleted segments that this replica has not heard of.
    pub fn first_available(&self, log_start: i64, local_start: i64) -> i64 {
        let first = self.pieces_in(log_start..local_start).first();
        first.map_or(local_start, |piece| piece.offsets.start).max(log_start)
    }

    /// The segments that the leader deletes while no upload of its own is running: unfinished ones,
    /// those below the log start, and those that compaction has replaced. Segments of another
    /// history stay until the log start passes them, since an unclean election can revive it.
    pub fn obsolete(&self, segments: &Segments, log_start: i64) -> Vec<Arc<RemoteSegment>> {
        let used: BTreeSet<_> = self.pieces.iter().map(|piece| piece.segment.id).collect();
        let is_replaced = |segment: &RemoteSegment| {
            let pieces = self.pieces_in(segment.start_offset..segment.next_offset);
            let covered = self.first_uncopied(segment.start_offset.max(log_start));
            pieces.iter().all(|piece| piece.segment.cleaned > segment.cleaned)
                && covered >= segment.next_offset
                && segment.matching_end(&self.history) == Some(segment.next_offset)
        };
        let has_cleaned = self.pieces.iter().any(|piece| piece.segment.cleaned.is_some());
        let obsolete = segments.iter().filter(|segment| {
            segment.state != SegmentState::CopyFinished
                || segment.next_offset <= log_start
                || has_cleaned && !used.contains(&segment.id) && is_replaced(segment)
        });
        let mut obsolete: Vec<_> = obsolete.cloned().collect();
        obsolete.sort_by_key(|segment| segment.start_offset);
        obsolete
    }
}

/// The entries of `history` that have offsets in the range, the first one cut to it.
pub fn epochs_between(history: &[EpochEntry], offsets: Range<i64>) -> Vec<EpochEntry> {
    let first = history.partition_point(|entry| entry.start_offset <= offsets.start);
    let entries = history[first.saturating_sub(1)..].iter();
    entries
        .take_while(|entry| entry.start_offset < offsets.end)
        .map(|entry| EpochEntry { start_offset: entry.start_offset.max(offsets.start), ..*entry })
        .collect()
}

/// Extends a history that begins above the log start with the epochs of the remote segments. That
/// is the state after a corrupt leader epoch checkpoint was rebuilt from the local segments.
/// Returns `None` if there is nothing to add.
pub fn restore_epochs(
    segments: &Segments,
    history: &[EpochEntry],
    log_start: i64,
) -> Option<Vec<EpochEntry>> {
    let mut restored = history.to_vec();
    while let Some(&first) = restored.first().filter(|first| first.start_offset > log_start) {
        let offset = first.start_offset - 1;
        let candidates = segments.finished().filter_map(|segment| {
            let epoch = segment.epoch_at(offset).filter(|epoch| *epoch <= first.epoch)?;
            (segment.start_offset..segment.next_offset)
                .contains(&offset)
                .then_some((epoch, segment))
        });
        let Some((epoch, segment)) = candidates.max_by_key(|(epoch, _)| *epoch) else { break };
        let earlier = epochs_between(&segment.epochs, log_start..first.start_offset);
        if earlier.first().is_none_or(|entry| entry.start_offset >= first.start_offset) {
            break;
        }
        restored.splice(..usize::from(epoch == first.epoch), earlier);
    }
    (restored != history).then_some(restored)
}
