//! The token bucket for changes of topics and partitions (KIP-599).

use super::QuotaWindow;

/// Tokens that are left. They may be below zero: a change is made as a whole if any token is left
/// when it comes, and those after it wait.
#[derive(Debug, Default)]
pub struct TokenBucket {
    /// The tokens at a time; `None` while the bucket has never been used, and so is full.
    left: Option<(f64, u64)>,
}

impl TokenBucket {
    /// Takes tokens, whether there are any or not.
    pub fn take(&mut self, count: f64, bound: f64, now_ms: u64, window: QuotaWindow) {
        let left = self.left(bound, now_ms, window);
        self.left = Some((left - count, now_ms));
    }

    /// The tokens at present: `bound` more each second, up to what a whole window brings.
    pub fn left(&self, bound: f64, now_ms: u64, window: QuotaWindow) -> f64 {
        let full = bound * window.span_ms() as f64 / 1_000.0;
        self.left.map_or(full, |(left, at_ms)| {
            (left + bound * now_ms.saturating_sub(at_ms) as f64 / 1_000.0).min(full)
        })
    }

    /// The time until the bucket is no longer below zero.
    pub fn wait_ms(&self, bound: f64, now_ms: u64, window: QuotaWindow) -> u64 {
        let left = self.left(bound, now_ms, window);
        if left < 0.0 { (-left / bound * 1_000.0).round() as u64 } else { 0 }
    }

    /// Whether the bucket is as good as a new one.
    pub fn is_full(&self, bound: f64, now_ms: u64, window: QuotaWindow) -> bool {
        self.left(bound, now_ms, window) >= bound * window.span_ms() as f64 / 1_000.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: QuotaWindow = QuotaWindow { samples: 11, sample_ms: 1_000 };

    #[test]
    fn kafka_semantics_180_a_full_bucket_lets_a_burst_through_and_then_waits() {
        let mut bucket = TokenBucket::default();
        assert_eq!(bucket.left(2.0, 0, WINDOW), 22.0);
        bucket.take(30.0, 2.0, 0, WINDOW);
        assert_eq!(bucket.wait_ms(2.0, 0, WINDOW), 4_000);
        assert_eq!(bucket.wait_ms(2.0, 3_000, WINDOW), 1_000);
        assert_eq!(bucket.wait_ms(2.0, 4_000, WINDOW), 0);
        assert!(!bucket.is_full(2.0, 14_000, WINDOW));
        assert!(bucket.is_full(2.0, 15_000, WINDOW));
    }
}
