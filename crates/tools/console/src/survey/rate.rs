//! Steady rates from offsets that advance in bursts, as committed offsets do.

use std::collections::VecDeque;

/// A rate is averaged over at least this time, once that much is known.
const WINDOW_MS: i64 = 10_000;
/// Longer than Kafka Connect's default of a minute between commits.
const IDLE_MS: i64 = 75_000;
/// A counter has stopped if it is unchanged for three of its intervals, and at least this long.
const STOPPED_MS: i64 = 5_000;
/// The time over which the growth of lag is measured.
const GROWTH_OVER_MS: i64 = 60_000;

/// The times at which a sum of offsets was seen to change, with its values. Measuring from one
/// change to another gives the same rate wherever between two commits it is read.
pub(super) struct Counter {
    changes: VecDeque<(i64, i64)>,
    /// Whether the oldest entry is when watching began, which is no change.
    starts_midway: bool,
}

impl Counter {
    pub(super) fn new(time_ms: i64, value: i64) -> Self {
        Self { changes: VecDeque::from([(time_ms, value)]), starts_midway: true }
    }

    pub(super) fn is_idle(&self, now_ms: i64) -> bool {
        self.changes.back().is_none_or(|(time, _)| now_ms - time > IDLE_MS)
    }

    /// Adds an observation and returns the rate per second. The one before was at `previous_ms`.
    pub(super) fn observe(&mut self, previous_ms: i64, (now_ms, value): (i64, i64)) -> f64 {
        let last = self.changes.back().map_or(value, |(_, value)| *value);
        if value < last {
            // The offsets were reset, or the topic was recreated.
            *self = Self::new(now_ms, value);
        } else if value > last {
            if self.is_idle(previous_ms) {
                *self = Self::new(previous_ms, last);
            }
            self.changes.push_back((now_ms, value));
            while self.changes.len() > 2
                && (self.starts_midway || now_ms - self.changes[1].0 >= WINDOW_MS)
            {
                self.changes.pop_front();
                self.starts_midway = false;
            }
        }
        let (Some(first), Some(last)) = (self.changes.front(), self.changes.back()) else {
            return 0.0;
        };
        let (span_ms, intervals) = (last.0 - first.0, self.changes.len() as i64 - 1);
        if span_ms <= 0 || now_ms - last.0 > (3 * span_ms / intervals).max(STOPPED_MS) {
            return 0.0;
        }
        // After only one change, its interval is unknown: it is at least the time since.
        let span_ms = if self.starts_midway { now_ms - first.0 } else { span_ms };
        (last.1 - first.1) as f64 * 1_000.0 / span_ms as f64
    }
}

/// How fast lag grows per second, from samples of time and lag.
///
/// Lag rises between commits and drops with each. It counts as growing only if its lows rise by more
/// than half of what it drops, and as shrinking likewise.
pub(super) fn growth(samples: &[(i64, i64)]) -> Option<f64> {
    let (now, _) = *samples.last()?;
    let recent = samples.partition_point(|(time, _)| now - time > GROWTH_OVER_MS);
    let samples = &samples[recent.min(samples.len().checked_sub(2)?)..];
    let half_ms = (now - samples[0].0) / 2;
    let (early, late) = samples.split_at(samples.partition_point(|(at, _)| *at < now - half_ms));
    let low = |half: &[(i64, i64)]| half.iter().copied().min_by_key(|(_, lag)| *lag);
    let ((from_ms, from), (to_ms, to)) = (low(early)?, low(late)?);
    let against = |pair: &[(i64, i64)]| (pair[0].1 - pair[1].1) * (to - from).signum();
    let swing = samples.windows(2).map(against).max()?;
    let is_noise = (to - from).abs() * 2 <= swing;
    let span_ms = (to_ms - from_ms).max(half_ms).max(1);
    Some(if is_noise { 0.0 } else { (to - from) as f64 * 1_000.0 / span_ms as f64 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commits_every_five_seconds_give_a_steady_rate_until_they_stop() {
        let committed = |second: i64| (second.min(60) + 2) / 5 * 500;
        let mut counter = Counter::new(0, committed(0));
        let rates: Vec<f64> = (1..=80)
            .map(|second| {
                counter.observe((second - 1) * 1_000, (second * 1_000, committed(second)))
            })
            .collect();
        assert!(rates[8..70].iter().all(|rate| (rate - 100.0).abs() < 0.01), "{rates:?}");
        assert_eq!(rates.last(), Some(&0.0));
        assert!(counter.observe(80_000, (81_000, 0)).abs() < f64::EPSILON, "a reset is no traffic");
    }

    #[test]
    fn lag_that_drops_with_each_commit_does_not_grow() {
        let samples = |lag: fn(i64) -> i64, seconds: i64| -> Vec<(i64, i64)> {
            (0..=seconds).map(|second| (second * 1_000, lag(second))).collect()
        };
        for seconds in 25..90 {
            assert_eq!(growth(&samples(|at| at % 10 * 200 + at % 7, seconds)), Some(0.0));
        }
        assert_eq!(growth(&samples(|at| at % 10 * 200 + at * 100, 60)), Some(100.0));
        assert_eq!(growth(&samples(|at| 9_000 - at * 30, 60)), Some(-30.0));
        assert_eq!(growth(&[(0, 0), (300_000, 600)]), Some(2.0));
        assert_eq!(growth(&[(0, 5)]), None);
    }
}
