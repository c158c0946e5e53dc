//! Retention over both tiers, and retention of the local one.

use crate::RemoteLog;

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

fn size(spans: &[Span]) -> u64 {
    spans.iter().map(|span| span.size).sum()
}

/// The first of `spans` that are beyond the limits. All of them have `total` bytes.
fn breaching(
    spans: impl Iterator<Item = Span>,
    total: u64,
    limits: Limits,
    now_ms: i64,
) -> impl Iterator<Item = Span> {
    let mut excess = u64::try_from(limits.bytes).ok().and_then(|limit| total.checked_sub(limit));
    let breaches = move |span: &Span| {
        excess = excess.and_then(|excess| excess.checked_sub(span.size));
        excess.is_some() || limits.ms >= 0 && now_ms.saturating_sub(span.timestamp_ms) > limits.ms
    };
    spans.take_while(breaches)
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
/// Offsets in no segment have an unknown age, so only the size limit passes them.
pub fn log_start(
    remote: &RemoteLog,
    local: &[Span],
    bounds: Bounds,
    limits: Limits,
    now_ms: i64,
) -> i64 {
    let Bounds { log_start, local_start, high_watermark } = bounds;
    let known_end = remote.first_uncopied(log_start);
    let pieces = remote.pieces_in(log_start..local_start).map(|piece| Span {
        end_offset: piece.offsets.end.min(local_start),
        size: piece.size_below(local_start),
        timestamp_ms: piece.segment.latest_ms(),
    });
    let local = &local[local.partition_point(|span| span.end_offset <= log_start)..];
    let spans = pieces.chain(local.iter().copied()).map(|span| {
        let follows_gap = known_end < local_start.min(span.end_offset);
        if follows_gap { Span { timestamp_ms: i64::MAX, ..span } } else { span }
    });
    let total = remote.size_in(log_start..local_start) + size(local);
    // An empty segment spans an offset gap, before which groups may stand. It goes with its successor.
    let expired = breaching(spans, total, limits, now_ms).filter(|span| span.size > 0);
    let ends = expired.map(|span| span.end_offset);
    ends.filter(|end| *end <= high_watermark).last().unwrap_or(log_start)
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
    let due =
        breaching(segments.iter().copied(), size(segments), limits, now_ms).count().max(outdated);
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
    lag.ms >= 0 && !(0..lag.ms).contains(&age_ms)
        || u64::try_from(lag.bytes).is_ok_and(|bytes| size(newer) >= bytes)
}
