//! The rates of a counter, from its values at the scrapes. Nothing runs between scrapes.

use std::time::Duration;

/// The time constants in seconds: that of Kafka's `-rate` attributes, then those of a meter.
const PERIODS: [f64; 4] = [30.0, 60.0, 300.0, 900.0];
/// Kafka's meters move as often.
const TICK: Duration = Duration::from_secs(5);
/// A lower rate becomes 0, so that the rules need not be matched again for an idle counter.
const RATE_MIN: f64 = 1e-9;

/// Exponentially weighted moving averages, per second.
#[derive(Default)]
pub(crate) struct Rates {
    uptime: Duration,
    count: f64,
    pub(crate) averages: [f64; PERIODS.len()],
}

impl Rates {
    /// The first value gives the mean since the node's start.
    pub(crate) fn update(&mut self, count: f64, uptime: Duration) {
        let (elapsed, is_first) = (uptime.saturating_sub(self.uptime), self.uptime.is_zero());
        if elapsed < TICK {
            return;
        }
        // The counters of a recreated topic start again.
        let added = if count < self.count { count } else { count - self.count };
        let seconds = elapsed.as_secs_f64();
        for (average, period) in self.averages.iter_mut().zip(PERIODS) {
            let weight = if is_first { 1.0 } else { 1.0 - (-seconds / period).exp() };
            let next = *average + weight * (added / seconds - *average);
            *average = if next < RATE_MIN { 0.0 } else { next };
        }
        (self.uptime, self.count) = (uptime, count);
    }

    pub(crate) fn mean(&self) -> f64 {
        if self.uptime.is_zero() { 0.0 } else { self.count / self.uptime.as_secs_f64() }
    }
}
