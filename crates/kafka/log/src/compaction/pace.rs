//! Throttles the cleaner's I/O (`log.cleaner.io.max.bytes.per.second`).

use std::time::Duration;

/// A limit in bytes per second, shared by all its users. The caller supplies the time.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    bytes_per_second: f64,
    /// When all work so far would be done at this pace, in seconds of the caller's clock.
    done_at: f64,
}

/// The longest burst that idle time can earn.
const BURST_SECONDS: f64 = 0.3;

impl Pace {
    /// Creates a throttle. A rate that is not positive and finite means unlimited.
    pub fn new(bytes_per_second: f64) -> Self {
        Self { bytes_per_second, done_at: f64::NEG_INFINITY }
    }

    /// Changes the rate, and discards the delay accrued at the old one.
    pub fn set(&mut self, bytes_per_second: f64) {
        if bytes_per_second.to_bits() != self.bytes_per_second.to_bits() {
            *self = Self::new(bytes_per_second);
        }
    }

    /// Records I/O done at `now` (relative to any fixed instant). Returns how long to sleep.
    pub fn work(&mut self, bytes: u64, now: Duration) -> Duration {
        if !(self.bytes_per_second.is_finite() && self.bytes_per_second > 0.0) {
            return Duration::ZERO;
        }
        let now = now.as_secs_f64();
        let begin = self.done_at.max(now - BURST_SECONDS);
        self.done_at = begin + bytes as f64 / self.bytes_per_second;
        Duration::try_from_secs_f64(self.done_at - now).unwrap_or(Duration::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_storage_6_9_work_is_held_to_its_pace() {
        let mut pace = Pace::new(1000.0);
        let mut now = Duration::from_secs(100);
        for _ in 0..50 {
            now += pace.work(200, now);
        }
        let took = (now - Duration::from_secs(100)).as_secs_f64();
        assert!((9.6..=10.1).contains(&took), "{took} s for 10,000 bytes at 1,000 a second");
    }

    #[test]
    fn a_bound_can_be_lifted_and_set_anew() {
        let mut pace = Pace::new(f64::MAX);
        assert_eq!(pace.work(u64::MAX, Duration::ZERO), Duration::ZERO);
        pace.set(10.0);
        assert!(pace.work(100, Duration::from_secs(1)) > Duration::from_secs(9));
        pace.set(f64::MAX);
        assert_eq!(pace.work(1 << 40, Duration::from_secs(1)), Duration::ZERO);
    }
}
