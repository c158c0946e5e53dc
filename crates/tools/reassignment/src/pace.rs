//! How fast replicas may be copied while clients use the cluster.

use std::time::Duration;

/// A broker that answers within this time is never called slow.
const QUICK: Duration = Duration::from_millis(20);
/// A broker is slow if it takes so many times as long as before the moves.
const SLOWER: u32 = 4;
/// The throttle is never lower than this share of the one that was asked for.
const LEAST: u64 = 32;

/// What is seen of the cluster while replicas are copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Health {
    /// How long the slowest broker takes to answer.
    pub answer: Duration,
    /// Partitions that are not moved and lack replicas in sync.
    pub behind: usize,
}

/// The throttle: halved while clients suffer, then raised step by step up to what was asked for.
#[derive(Debug, Clone)]
pub struct Throttle {
    asked: u64,
    rate: u64,
    /// Before the moves.
    baseline: Health,
}

impl Throttle {
    /// `asked` is in bytes per second, `baseline` what is seen before the first move.
    pub fn new(asked: u64, baseline: Health) -> Self {
        Self { asked, rate: asked, baseline }
    }

    /// Tells why clients suffer; `None` if they do not.
    pub fn overload_reason(&self, health: Health) -> Option<String> {
        if health.behind > self.baseline.behind {
            let count = health.behind - self.baseline.behind;
            return Some(format!("the ISR of {count} other partitions shrank"));
        }
        let limit = QUICK.max(self.baseline.answer * SLOWER);
        (health.answer > limit).then(|| {
            let (now, baseline) = (health.answer.as_millis(), self.baseline.answer.as_millis());
            format!("broker latency rose from {baseline} ms to {now} ms")
        })
    }

    /// Adapts the throttle. Returns the new one if it changes.
    pub fn adapt(&mut self, health: Health) -> Option<u64> {
        let rate = match self.overload_reason(health) {
            Some(_) => (self.rate / 2).max(self.asked / LEAST).max(1),
            None => self.rate.saturating_add(self.rate / 4 + 1).min(self.asked),
        };
        (std::mem::replace(&mut self.rate, rate) != rate).then_some(rate)
    }

    /// Returns the limit for brokers that need `inflow` bytes per second for new records. Old
    /// records always get half of the throttle, so every move ends.
    pub fn limit(&self, inflow: u64) -> u64 {
        self.rate.max(inflow.saturating_add(self.rate.div_ceil(2)))
    }

    pub fn asked(&self) -> u64 {
        self.asked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASELINE: Health = Health { answer: Duration::from_millis(10), behind: 1 };

    #[test]
    fn moves_slow_down_while_clients_suffer_and_recover_after() {
        let mut pace = Throttle::new(64_000, BASELINE);
        assert_eq!(pace.adapt(BASELINE), None, "it is as fast as it may be");
        let slow = Health { answer: Duration::from_millis(41), ..BASELINE };
        assert_eq!(pace.adapt(slow), Some(32_000));
        let behind = Health { behind: 3, ..BASELINE };
        assert_eq!(pace.overload_reason(behind).unwrap(), "the ISR of 2 other partitions shrank");
        for _ in 0..20 {
            pace.adapt(behind);
        }
        assert_eq!(pace.rate, 2_000, "moves never stop");
        let rates: Vec<u64> = (0..40).filter_map(|_| pace.adapt(BASELINE)).collect();
        assert!(rates.is_sorted() && rates.len() > 10);
        assert_eq!(rates.last(), Some(&64_000));
    }

    #[test]
    fn old_records_keep_half_of_the_throttle() {
        let mut pace = Throttle::new(1_000, BASELINE);
        let limits = [0, 500, 501, 9_000].map(|inflow| pace.limit(inflow));
        assert_eq!(limits, [1_000, 1_000, 1_001, 9_500]);
        pace.adapt(Health { behind: 3, ..BASELINE });
        assert_eq!(pace.limit(9_000), 9_250);
    }

    #[test]
    fn a_few_milliseconds_are_no_suffering() {
        let baseline = Health { answer: Duration::from_micros(200), behind: 0 };
        let pace = Throttle::new(1, baseline);
        let seen = |millis| {
            pace.overload_reason(Health { answer: Duration::from_millis(millis), ..baseline })
        };
        assert_eq!(seen(20), None);
        assert!(seen(21).is_some());
    }
}
