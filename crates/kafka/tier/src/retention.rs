//! Retention over both tiers, and retention of the local one.

use crate::{Piece, RemoteLog};

/// Limits by size and by age; a negative one is no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub bytes: i64,
    pub ms: i64,
}

impl Limits {
    pub const NONE: Self = Self { bytes: -1, ms: -1 };
}

/// A segment of either tier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// The offset after its last record.
    pub end_offset: i64,
    pub size: u64,
    /// The time that its age is counted from.
    pub timestamp_ms: i64,
}

/// How many of `spans`, from the front, are beyond the limits.
fn breaching(spans: &[Span], limits: Limits, now_ms: i64) -> usize {
    let total: u64 = spans.iter().map(|span| span.size).sum();
    let mut excess = u64::try_from(limits.bytes).ok().and_then(|limit| total.checked_sub(limit));
    let breaches = |span: &&Span| {
        excess = excess.and_then(|excess| excess.checked_sub(span.size));
        excess.is_some() || limits.ms >= 0 && now_ms.saturating_sub(span.timestamp_ms) > limits.ms
    };
    spans.iter().take_while(breaches).count()
}

/// The offsets of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    pub log_start: i64,
    pub local_start: i64,
    pub high_watermark: i64,
}

/// The log start offset that `retention.bytes` and `retention.ms` give. Each record counts once,
/// however many copies there are, and local segments expire whether or not they were copied.
pub fn log_start(
    remote: &RemoteLog,
    local: &[Span],
    bounds: Bounds,
    limits: Limits,
    now_ms: i64,
) -> i64 {
    let start = remote.first_available(bounds.log_start, bounds.local_start);
    let pieces = remote.pieces_in(start..bounds.local_start).iter().map(|piece| {
        let end_offset = piece.offsets.end.min(bounds.local_start);
        let only_remote = Piece { offsets: piece.offsets.start..end_offset, ..piece.clone() };
        Span { end_offset, size: only_remote.size(), timestamp_ms: piece.segment.max_timestamp_ms }
    });
    let local = local.iter().filter(|span| span.end_offset > start).copied();
    let spans: Vec<Span> = pieces.chain(local).collect();
    let mut expired = spans[..breaching(&spans, limits, now_ms)].iter();
    let last = expired.rfind(|span| span.end_offset <= bounds.high_watermark);
    last.map_or(start, |span| span.end_offset)
}

/// What local retention does with a log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LocalPlan {
    /// Local segments that end at or below this offset go.
    pub delete_below: Option<i64>,
    /// The active segment is beyond the limits too, and has to be closed before it can be copied.
    pub roll: bool,
}

/// Applies `local.retention.bytes` and `local.retention.ms` to all local segments, the active one
/// last. Only segments below `deletable_end` may go. Those below `outdated_end` go whatever the
/// limits say, because their remote copy has been compacted.
pub fn local(
    segments: &[Span],
    deletable_end: i64,
    outdated_end: i64,
    limits: Limits,
    now_ms: i64,
) -> LocalPlan {
    let Some((active, closed)) = segments.split_last() else { return LocalPlan::default() };
    let outdated = closed.partition_point(|span| span.end_offset <= outdated_end);
    let due = breaching(segments, limits, now_ms).max(outdated);
    let count = due.min(closed.partition_point(|span| span.end_offset <= deletable_end));
    LocalPlan {
        delete_below: closed[..count].last().map(|span| span.end_offset),
        roll: due == segments.len() && count == closed.len() && active.size > 0,
    }
}

/// Tells whether the first of `segments` has reached `remote.copy.lag.ms` or
/// `remote.copy.lag.bytes` (KIP-1241). The others are the newer local segments. A timestamp in the
/// future does not delay the copy, because the segment could stay local for ever.
pub fn is_copy_due(segments: &[Span], lag: Limits, now_ms: i64) -> bool {
    let Some((segment, newer)) = segments.split_first() else { return false };
    let age_ms = now_ms.saturating_sub(segment.timestamp_ms);
    let newer_bytes: u64 = newer.iter().map(|span| span.size).sum();
    lag.ms >= 0 && !(0..lag.ms).contains(&age_ms)
        || u64::try_from(lag.bytes).is_ok_and(|bytes| newer_bytes >= bytes)
}
