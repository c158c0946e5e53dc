//! Limits the number of things per second like Apache Kafka's tools: not evenly, but with a pause
//! whenever the tool is too far ahead.

use std::time::Duration;

use env::{Env, Instant};

/// Shorter pauses are added up until they reach this.
const PAUSE_MIN: Duration = Duration::from_millis(2);

/// Limits the throughput.
pub(crate) struct Throughput {
    began: Instant,
    /// The number per second. Negative means unlimited, and 0 none at all.
    target: f64,
    owed: Duration,
}

impl Throughput {
    pub(crate) fn new(target: f64, began: Instant) -> Self {
        Self { began, target, owed: Duration::ZERO }
    }

    /// Waits if `done` things are too many for the time `now`.
    pub(crate) async fn keep(&mut self, env: &Env, done: u64, now: Instant) {
        // Most runs have no limit.
        if self.target < 0.0 {
            return;
        }
        let elapsed = now.duration_since(self.began).as_millis() as f64 / 1000.0;
        if elapsed <= 0.0 || done as f64 / elapsed <= self.target {
            return;
        }
        if self.target == 0.0 {
            return std::future::pending().await;
        }
        self.owed += Duration::from_secs_f64((1.0 / self.target).min(1e9));
        if self.owed >= PAUSE_MIN {
            env.sleep(std::mem::take(&mut self.owed)).await;
        }
    }
}
