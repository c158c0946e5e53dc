//! Which remote segments of a compacted topic to rewrite, and when.
//!
//! Only the remote log is compacted. It is a prefix of the log, and is rewritten oldest first, so a
//! tombstone or a transaction marker is never removed before the records that it applies to.

use crate::{Piece, RemoteLog};

/// The topic settings of the same names.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rules {
    pub min_cleanable_dirty_ratio: f64,
    pub min_compaction_lag_ms: i64,
    pub max_compaction_lag_ms: i64,
}

/// A cleaning that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    pub first_dirty_offset: i64,
    /// Contiguous from the log start. The last one has a producer snapshot.
    pub pieces: Vec<Piece>,
}

/// The first offset from `log_start` on that no cleaning has covered.
pub fn first_dirty_offset(remote: &RemoteLog, log_start: i64) -> i64 {
    let mut offset = log_start;
    for piece in remote.pieces_from(log_start) {
        let Some(cleaned) = piece.segment.cleaned.filter(|_| piece.offsets.start <= offset) else {
            break;
        };
        offset = offset.max(cleaned.clean_offset.min(piece.offsets.end));
        if offset < piece.offsets.end {
            break;
        }
    }
    offset
}

/// Decides whether to compact the remote log below the last stable offset.
pub fn plan(
    remote: &RemoteLog,
    log_start: i64,
    last_stable_offset: i64,
    rules: Rules,
    now_ms: i64,
) -> Option<Plan> {
    let first_dirty_offset = first_dirty_offset(remote, log_start);
    let age_ms = |piece: &Piece| now_ms.saturating_sub(piece.segment.max_timestamp_ms);
    let is_dirty = |piece: &Piece| piece.offsets.end > first_dirty_offset;
    let is_cleanable = |piece: &&Piece| {
        let is_young =
            rules.min_compaction_lag_ms > 0 && age_ms(piece) < rules.min_compaction_lag_ms;
        piece.offsets.end <= last_stable_offset && !(is_dirty(piece) && is_young)
    };
    let cleanable: Vec<_> =
        remote.contiguous_from(log_start).take_while(is_cleanable).cloned().collect();
    let pieces = &cleanable[..=cleanable.iter().rposition(Piece::has_snapshot)?];
    let dirty = &pieces[pieces.iter().position(is_dirty)?..];
    let bytes = |pieces: &[Piece]| pieces.iter().map(Piece::size).sum::<u64>() as f64;
    let is_due = bytes(dirty) / bytes(pieces).max(1.0) >= rules.min_cleanable_dirty_ratio
        || age_ms(&dirty[0]) > rules.max_compaction_lag_ms;
    is_due.then(|| Plan { first_dirty_offset, pieces: pieces.to_vec() })
}

impl Plan {
    /// Divides the pieces that have offsets below `end_offset` into groups, each of which becomes
    /// one segment. A group ends where a producer snapshot is.
    pub fn groups(&self, end_offset: i64, segment_bytes: u64) -> Vec<&[Piece]> {
        let mut groups = Vec::new();
        let (mut start, mut end, mut bytes) = (0, 0, 0);
        for unit in self.pieces.split_inclusive(Piece::has_snapshot) {
            if unit[0].offsets.start >= end_offset {
                break;
            }
            let size: u64 = unit.iter().map(Piece::size).sum();
            let span = unit[unit.len() - 1].offsets.end - self.pieces[start].offsets.start;
            if end > start && (bytes + size > segment_bytes || span > i64::from(i32::MAX)) {
                groups.push(&self.pieces[start..end]);
                (start, bytes) = (end, 0);
            }
            end += unit.len();
            bytes += size;
        }
        groups.extend((end > start).then(|| &self.pieces[start..end]));
        groups
    }
}
