//! Exponential back-off with jitter.

use std::time::Duration;

use crate::Random;

/// Delays between retries: `first`, then twice as long each time, up to `max`.
///
/// Each delay varies by up to 20 % either way, so that clients that failed together do not retry
/// together. No delay exceeds `max`. The jitter comes from a [`Random`], so a simulation repeats.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    attempt: u32,
}

impl Backoff {
    /// Creates a back-off whose first delay is about `first`.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, attempt: 0 }
    }

    /// Returns the delay before the next retry, and doubles the one after it.
    pub fn next(&mut self, random: &Random) -> Duration {
        let delay = Self::delay(self.first, self.max, self.attempt, random);
        self.attempt = self.attempt.saturating_add(1);
        delay
    }

    /// Starts again at the first delay. Call it after a success.
    pub fn reset(&mut self) {
        self.attempt = 0;
    }

    /// Returns the delay before retry number `attempt`, counted from 0: about `first` × 2^`attempt`.
    #[must_use]
    pub fn delay(first: Duration, max: Duration, attempt: u32, random: &Random) -> Duration {
        let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let max = nanos(max);
        let base = nanos(first).saturating_mul(2_u64.saturating_pow(attempt)).min(max);
        let low = base - base / 5;
        let high = base.saturating_add(base / 5).min(max);
        Duration::from_nanos(low + random.below(high - low + 1))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Backoff;
    use crate::Random;

    const FIRST: Duration = Duration::from_millis(100);
    const MAX: Duration = Duration::from_secs(1);

    #[test]
    fn delays_double_with_jitter_up_to_the_maximum() {
        let random = Random::seeded(1);
        let ranges = [(80, 120), (160, 240), (320, 480), (640, 960), (800, 1000), (800, 1000)];
        for (attempt, (low, high)) in (0..).zip(ranges) {
            let delays: Vec<u128> = (0..2_000)
                .map(|_| Backoff::delay(FIRST, MAX, attempt, &random).as_millis())
                .collect();
            let (shortest, longest) = (delays.iter().min().unwrap(), delays.iter().max().unwrap());
            assert!((low..low + 10).contains(shortest), "attempt {attempt}: {shortest}");
            assert!((high - 10..=high).contains(longest), "attempt {attempt}: {longest}");
        }
    }

    #[test]
    fn next_counts_attempts_until_a_reset() {
        let (random, same) = (Random::seeded(2), Random::seeded(2));
        let mut backoff = Backoff::new(FIRST, MAX);
        for _ in 0..2 {
            for attempt in 0..6 {
                assert_eq!(backoff.next(&random), Backoff::delay(FIRST, MAX, attempt, &same));
            }
            backoff.reset();
        }
    }

    #[test]
    fn extreme_values_do_not_overflow() {
        let random = Random::seeded(3);
        assert!(Backoff::delay(FIRST, MAX, u32::MAX, &random) <= MAX);
        assert!(Backoff::delay(MAX, FIRST, 0, &random) <= FIRST);
        assert!(Backoff::delay(Duration::MAX, Duration::MAX, 70, &random) > MAX);
        assert_eq!(Backoff::delay(Duration::ZERO, MAX, 70, &random), Duration::ZERO);
    }
}
