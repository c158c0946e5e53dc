//! When a replica appended its records, in bounded memory.
//!
//! A span dates its batches either by being short, or by their timestamps if these all have about the
//! same distance from the broker's clock. So one span is enough for producers with steady clocks.

use std::ops::Range;

const SPANS_MAX: usize = 64;
/// Merging reads all spans, which are rarely in the CPU cache, so it makes room for several.
const MERGED_AT_ONCE: usize = 4;
/// The last span grows while its error is at most this.
const PRECISION_MS: i64 = 5;
/// The bound of a skew, and the skew of batches whose append was not observed.
const SKEW_MAX_MS: i64 = 1 << 52;

/// Batches that were appended from `first_ms` to `last_ms`. A skew is the time of an append minus the
/// largest timestamp of its batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArrivalSpan {
    pub start_offset: i64,
    pub end_offset: i64,
    pub first_ms: i64,
    pub last_ms: i64,
    pub skew_min: i64,
    pub skew_max: i64,
}

impl ArrivalSpan {
    fn joined(&self, next: &Self) -> Self {
        Self {
            end_offset: next.end_offset,
            last_ms: next.last_ms,
            skew_min: self.skew_min.min(next.skew_min),
            skew_max: self.skew_max.max(next.skew_max),
            ..*self
        }
    }

    fn error_ms(&self) -> i64 {
        (self.last_ms - self.first_ms).min(self.skew_max - self.skew_min)
    }
}

/// Contiguous spans, whose offsets and times ascend.
#[derive(Debug, Default)]
pub struct Arrivals(Vec<ArrivalSpan>);

impl Arrivals {
    pub fn spans(&self) -> &[ArrivalSpan] {
        &self.0
    }

    /// Records the append of one batch, which has moved the log end over `offsets`.
    pub fn record(&mut self, offsets: Range<i64>, max_timestamp: i64, now_ms: i64) {
        let now_ms = self.0.last().map_or(now_ms, |last| last.last_ms.max(now_ms));
        if let Some(last) = self.0.last().filter(|last| last.end_offset < offsets.start) {
            // A follower has caught up with records that the leader appended earlier.
            self.push(ArrivalSpan {
                start_offset: last.end_offset,
                end_offset: offsets.start,
                first_ms: last.last_ms,
                last_ms: now_ms,
                skew_min: -SKEW_MAX_MS,
                skew_max: SKEW_MAX_MS,
            });
        }
        let skew = now_ms.saturating_sub(max_timestamp).clamp(-SKEW_MAX_MS, SKEW_MAX_MS);
        self.push(ArrivalSpan {
            start_offset: offsets.start,
            end_offset: offsets.end,
            first_ms: now_ms,
            last_ms: now_ms,
            skew_min: skew,
            skew_max: skew,
        });
    }

    /// Forgets the offsets from `end_offset` on.
    pub fn truncate(&mut self, end_offset: i64) {
        self.0.retain(|span| span.start_offset < end_offset);
        if let Some(last) = self.0.last_mut() {
            last.end_offset = last.end_offset.min(end_offset);
        }
    }

    fn push(&mut self, span: ArrivalSpan) {
        if let Some(last) = self.0.last_mut()
            && last.joined(&span).error_ms() <= PRECISION_MS
        {
            *last = last.joined(&span);
            return;
        }
        if self.0.len() == SPANS_MAX {
            (0..MERGED_AT_ONCE).for_each(|_| self.merge(span.last_ms));
        }
        self.0.push(span);
    }

    /// Joins the neighbors with the least error for their age, so recent times stay the most precise.
    fn merge(&mut self, now_ms: i64) {
        let joined = self.0.windows(2).map(|pair| pair[0].joined(&pair[1]));
        let costs = joined.map(|span| span.error_ms() as f64 / (now_ms - span.last_ms + 1) as f64);
        if let Some((index, _)) = costs.enumerate().min_by(|a, b| a.1.total_cmp(&b.1)) {
            let next = self.0.remove(index + 1);
            self.0[index] = self.0[index].joined(&next);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_timestamp_gets_a_span_of_its_own() {
        let mut arrivals = Arrivals::default();
        for offset in 0..1_000 {
            let ahead_ms = if offset == 100 { 1_800_000 } else { offset % 3 };
            arrivals.record(offset..offset + 1, offset * 50 + ahead_ms, offset * 50);
        }
        arrivals.truncate(500);
        arrivals.record(600..601, i64::MIN, 60_000);
        let ends: Vec<_> = arrivals.spans().iter().map(|span| span.end_offset).collect();
        assert_eq!(ends, [100, 101, 500, 600, 601]);
    }

    #[test]
    fn without_useful_timestamps_the_error_is_a_fraction_of_the_age() {
        let mut arrivals = Arrivals::default();
        (0..10_000).for_each(|offset| arrivals.record(offset..offset + 1, -1, offset * 10));
        let spans = arrivals.spans();
        assert_eq!((spans.len(), spans[0].start_offset), (SPANS_MAX, 0));
        assert!(spans.windows(2).all(|pair| pair[0].end_offset == pair[1].start_offset));
        assert!(spans.iter().all(|span| span.error_ms() * 3 <= 100_000 - span.last_ms));
    }
}
