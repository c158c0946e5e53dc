//! The remote part of one replica's log.
//!
//! Segments overlap, because replicas roll at different offsets and compaction writes new ones, and
//! an unclean election leaves some that belong to another history. [`RemoteLog`] resolves that once,
//! into disjoint pieces. After a change, it resolves only the offsets that the change touches.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use replica::EpochEntry;
use sorting::SharedSort as _;

use crate::segments::ByEnd;
use crate::shared_map::SharedMap;
use crate::{RemoteSegment, Segments, epochs};

/// An update that touches more segments is left to [`RemoteLog::new`].
const UPDATE_MAX: usize = 256;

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
        self.size_below(self.offsets.end)
    }

    pub(crate) fn size_below(&self, offset: i64) -> u64 {
        let end = offset.min(self.offsets.end).max(self.offsets.start);
        let span = |start: i64, end: i64| u128::from(end.abs_diff(start));
        let whole = span(self.segment.start_offset, self.segment.next_offset).max(1);
        (u128::from(self.segment.size) * span(self.offsets.start, end) / whole) as u64
    }
}

/// The finished segments that match a leader epoch history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteLog {
    /// Disjoint, by end offset.
    pieces: SharedMap<i64, Piece>,
    /// The segments that are not read as a whole. Usually there are none.
    shadowed: ByEnd,
    /// The bytes and the number of offsets of all pieces.
    size: u64,
    covered: i64,
    finished: ByEnd,
    history: Vec<EpochEntry>,
}

impl RemoteLog {
    /// The last epoch of `history` counts as open-ended.
    pub fn new(segments: &Segments, history: &[EpochEntry]) -> Self {
        let (finished, history) = (segments.finished.clone(), history.to_vec());
        let mut log = Self { finished, history, ..Self::default() };
        log.resolve(segments.finished());
        log
    }

    /// Returns the same as [`new`](Self::new), at a cost that follows what has changed since this
    /// log was made; `None` if that is much.
    pub fn updated(&self, segments: &Segments, history: &[EpochEntry]) -> Option<Self> {
        let (old, new) = (&self.finished, &segments.finished);
        let changed = old.difference(new).chain(new.difference(old));
        let ranges = epochs::differences(&self.history, history);
        let rematched = ranges.into_iter().flat_map(|offsets| self.overlapping(offsets));
        let mut open: Vec<_> = changed.chain(rematched).take(UPDATE_MAX + 1).collect();
        let mut touched = BTreeSet::new();
        let mut log = Self { finished: new.clone(), history: history.to_vec(), ..self.clone() };
        while let Some(segment) = open.pop() {
            if touched.len() + open.len() >= UPDATE_MAX {
                return None;
            }
            if touched.insert((segment.next_offset, segment.id)) {
                open.extend(
                    log.overlapping(segment.offsets())
                        .filter_map(|it| old.get((it.next_offset, it.id))),
                );
                log.clear(segment);
            }
        }
        log.resolve(touched.into_iter().filter_map(|key| new.get(key)));
        Some(log)
    }

    fn overlapping(&self, offsets: Range<i64>) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let read = self.pieces_in(offsets.clone()).map(|piece| &piece.segment);
        read.chain(self.shadowed.values().filter(move |segment| segment.overlaps(&offsets)))
    }

    /// Removes a segment, and all pieces at its offsets.
    fn clear(&mut self, segment: &RemoteSegment) {
        self.shadowed.remove((segment.next_offset, segment.id));
        let ends: Vec<_> = self.pieces_in(segment.offsets()).map(|it| it.offsets.end).collect();
        for piece in ends.into_iter().filter_map(|end| self.pieces.remove(end)) {
            self.size -= piece.size();
            self.covered -= piece.offsets.end - piece.offsets.start;
        }
    }

    /// Adds segments. Each fills what the preferred ones have left open.
    fn resolve<'a>(&mut self, segments: impl Iterator<Item = &'a Arc<RemoteSegment>>) {
        let matching =
            segments.map(|it| (it, it.matching_end(&self.history).unwrap_or(it.start_offset)));
        let mut candidates: Vec<_> = matching.collect();
        candidates.shared_sort_by_key(|(it, end)| {
            (Reverse(it.cleaned), *end != it.next_offset, it.start_offset, it.id)
        });
        for (segment, end) in candidates {
            let gaps = self.gaps(segment.start_offset..end);
            if gaps.first() != Some(&segment.offsets()) {
                self.shadowed.insert((segment.next_offset, segment.id), Arc::clone(segment));
            }
            for offsets in gaps {
                let piece = Piece { offsets, segment: Arc::clone(segment) };
                self.size += piece.size();
                self.covered += piece.offsets.end - piece.offsets.start;
                self.pieces.insert(piece.offsets.end, piece);
            }
        }
    }

    /// The leader epochs that it was made for.
    pub fn history(&self) -> &[EpochEntry] {
        &self.history
    }

    /// The pieces that end above `offset`.
    pub fn pieces_from(&self, offset: i64) -> impl Iterator<Item = &Piece> {
        self.pieces.values_from(offset.saturating_add(1))
    }

    /// The pieces that have offsets in the range.
    pub fn pieces_in(&self, offsets: Range<i64>) -> impl Iterator<Item = &Piece> {
        let Range { start, end } = offsets;
        self.pieces_from(start).take_while(move |piece| piece.offsets.start.max(start) < end)
    }

    pub fn piece_at(&self, offset: i64) -> Option<&Piece> {
        self.pieces_from(offset).next().filter(|piece| piece.offsets.start <= offset)
    }

    /// The pieces from the one that has `offset` up to the first gap.
    pub fn contiguous_from(&self, mut offset: i64) -> impl Iterator<Item = &Piece> {
        self.pieces_from(offset).take_while(move |piece| {
            std::mem::replace(&mut offset, piece.offsets.end) >= piece.offsets.start
        })
    }

    /// The parts of a range that no piece has.
    pub fn gaps(&self, offsets: Range<i64>) -> Vec<Range<i64>> {
        let (mut gaps, mut next) =
            (Vec::new(), self.gapless_end(offsets.start).unwrap_or(offsets.start));
        for piece in self.pieces_in(next..offsets.end) {
            gaps.extend((next < piece.offsets.start).then_some(next..piece.offsets.start));
            next = piece.offsets.end;
        }
        gaps.extend((next < offsets.end).then_some(next..offsets.end));
        gaps
    }

    /// The end offset, if the log has `offset` and no gap at all.
    fn gapless_end(&self, offset: i64) -> Option<i64> {
        let (start, end) = (self.pieces.values().next()?.offsets.start, self.end_offset()?);
        (self.covered == end - start && (start..end).contains(&offset)).then_some(end)
    }

    /// The offset after the last remote record.
    pub fn end_offset(&self) -> Option<i64> {
        self.pieces.values().next_back().map(|piece| piece.offsets.end)
    }

    /// The bytes of the pieces in a range, without the offsets above it. Visits only the others.
    pub(crate) fn size_in(&self, offsets: Range<i64>) -> u64 {
        if offsets.is_empty() {
            return 0;
        }
        let below = self.pieces.values().take_while(|piece| piece.offsets.end <= offsets.start);
        let above = self.pieces_from(offsets.end).map(|it| it.size() - it.size_below(offsets.end));
        self.size - below.map(Piece::size).chain(above).sum::<u64>()
    }

    /// The first offset from `local_start` on that is not copied.
    pub fn first_uncopied(&self, local_start: i64) -> i64 {
        let before_gap = || Some(self.contiguous_from(local_start).last()?.offsets.end);
        self.gapless_end(local_start).or_else(before_gap).unwrap_or(local_start)
    }

    /// Up to where a replica may delete local segments. A new follower must find a producer
    /// snapshot at or above the leader's local log start, and only a segment that ends within the
    /// replica's log is known to match it.
    pub fn deletable_end(&self, local_start: i64, log_end: i64) -> i64 {
        let pieces = self.contiguous_from(local_start);
        let last =
            pieces.filter(|piece| piece.has_snapshot() && piece.offsets.end <= log_end).last();
        last.map_or(local_start, |piece| piece.offsets.end)
    }

    /// The segments that the leader deletes while no upload of its own is running: unfinished ones,
    /// those below the log start, and those that compaction has replaced. Segments of another
    /// history stay until the log start passes them, since an unclean election can revive it.
    pub fn obsolete(&self, segments: &Segments, log_start: i64) -> Vec<Arc<RemoteSegment>> {
        let replaced = self.shadowed.values().filter(|segment| {
            segment.next_offset > log_start
                && self.pieces_in(segment.offsets()).all(|it| it.segment.cleaned > segment.cleaned)
                && self.gaps(segment.start_offset.max(log_start)..segment.next_offset).is_empty()
                && segment.matching_end(&self.history) == Some(segment.next_offset)
        });
        let expired = segments.finished().take_while(|segment| segment.next_offset <= log_start);
        let mut obsolete: Vec<_> =
            segments.pending().chain(expired).chain(replaced).cloned().collect();
        obsolete.shared_sort_by_key(|segment| segment.start_offset);
        obsolete
    }
}
