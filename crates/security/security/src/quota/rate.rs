//! Apache Kafka's measure of a rate: the sum of a few samples over the time that they cover.

use std::collections::VecDeque;

use super::QuotaWindow;

/// What was counted of late.
#[derive(Debug, Default)]
pub struct Rate {
    samples: VecDeque<Sample>,
}

#[derive(Debug)]
struct Sample {
    began_ms: u64,
    last_ms: u64,
    sum: f64,
}

impl Rate {
    /// Counts `value`; one below zero takes back what was counted.
    pub fn record(&mut self, value: f64, now_ms: u64, window: QuotaWindow) {
        self.forget(now_ms, window);
        match self.samples.back_mut() {
            Some(sample) if now_ms.saturating_sub(sample.began_ms) < window.sample_ms => {
                sample.sum += value;
                sample.last_ms = now_ms;
            }
            _ => self.samples.push_back(Sample { began_ms: now_ms, last_ms: now_ms, sum: value }),
        }
    }

    /// The rate per second.
    pub fn per_second(&mut self, now_ms: u64, window: QuotaWindow) -> f64 {
        self.forget(now_ms, window);
        self.sum() * 1_000.0 / self.covered_ms(now_ms, window) as f64
    }

    /// How long nothing may be counted for the rate to fall to `bound`; 0 if it is not above.
    pub fn excess_ms(&mut self, bound: f64, now_ms: u64, window: QuotaWindow) -> u64 {
        let rate = self.per_second(now_ms, window);
        if rate <= bound {
            return 0;
        }
        let excess = (rate - bound) / bound * self.covered_ms(now_ms, window) as f64;
        // The conversion saturates, also where the bound is 0.
        excess.round() as u64
    }

    /// Whether nothing of what was counted matters any more.
    pub fn is_idle(&mut self, now_ms: u64, window: QuotaWindow) -> bool {
        self.forget(now_ms, window);
        self.samples.is_empty()
    }

    fn sum(&self) -> f64 {
        // The sum of no numbers would be -0, which metrics would show.
        self.samples.iter().fold(0.0, |sum, sample| sum + sample.sum)
    }

    /// The time that the rate is over. Samples that are still missing count as empty ones, so that
    /// the first requests of a client may be more than its rate.
    fn covered_ms(&self, now_ms: u64, window: QuotaWindow) -> u64 {
        let began_ms = self.samples.front().map_or(now_ms, |oldest| oldest.began_ms);
        let elapsed_ms = now_ms.saturating_sub(began_ms);
        let expected = u64::from(window.samples.saturating_sub(1));
        let missing = expected.saturating_sub(elapsed_ms / window.sample_ms);
        elapsed_ms.saturating_add(missing.saturating_mul(window.sample_ms)).max(1)
    }

    fn forget(&mut self, now_ms: u64, window: QuotaWindow) {
        let is_old =
            |sample: &mut Sample| now_ms.saturating_sub(sample.last_ms) >= window.span_ms();
        while self.samples.pop_front_if(is_old).is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: QuotaWindow = QuotaWindow { samples: 11, sample_ms: 1_000 };

    #[test]
    fn kafka_semantics_177_the_wait_brings_the_rate_back_to_the_bound() {
        let mut rate = Rate::default();
        // Ten seconds' worth may come at once.
        rate.record(10_000.0, 5, WINDOW);
        assert_eq!(rate.excess_ms(1_000.0, 5, WINDOW), 0);
        rate.record(5_000.0, 5, WINDOW);
        assert_eq!(rate.excess_ms(1_000.0, 5, WINDOW), 5_000);
        assert_eq!(rate.excess_ms(1_000.0, 5_005, WINDOW), 5_000);
        // From then on the missing samples are there, and time counts.
        assert_eq!(rate.excess_ms(1_000.0, 11_004, WINDOW), 4_001);
        assert_eq!(rate.excess_ms(1_000.0, 11_005, WINDOW), 0);
    }

    #[test]
    fn a_client_that_waits_as_told_gets_its_rate() {
        let mut rate = Rate::default();
        let (mut now_ms, mut sent) = (0, 0.0);
        while now_ms < 300_000 {
            rate.record(700.0, now_ms, WINDOW);
            sent += 700.0;
            now_ms += rate.excess_ms(1_000.0, now_ms, WINDOW).max(1);
        }
        let per_second = sent / 300.0;
        assert!((980.0..=1_050.0).contains(&per_second), "{per_second}");
    }

    #[test]
    fn what_is_taken_back_does_not_count() {
        let mut rate = Rate::default();
        rate.record(50_000.0, 0, WINDOW);
        rate.record(-50_000.0, 0, WINDOW);
        assert_eq!(rate.excess_ms(1.0, 0, WINDOW), 0);
        assert!(!rate.is_idle(10_999, WINDOW));
        assert!(rate.is_idle(11_000, WINDOW));
    }

    #[test]
    fn a_bound_of_zero_is_a_wait_without_end() {
        let mut rate = Rate::default();
        rate.record(1.0, 0, WINDOW);
        assert_eq!(rate.excess_ms(0.0, 0, WINDOW), u64::MAX);
    }
}
