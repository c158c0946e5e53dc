//! The clock of a simulated node.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use tokio::time::Instant;

/// Virtual time: the paused clock of the simulation's runtime, and a wall clock that follows it
/// with an adjustable skew.
#[derive(Clone, Debug)]
pub(crate) struct SimClock {
    runtime: tokio::runtime::Handle,
    started: Instant,
    started_wall_ms: i64,
    skew_ms: Arc<AtomicI64>,
}

impl SimClock {
    /// Creates a clock whose wall time is `started_wall_ms` at this moment, on the paused time of
    /// `runtime`.
    pub(crate) fn new(runtime: tokio::runtime::Handle, started_wall_ms: i64) -> Self {
        let started = {
            let _inside = runtime.enter();
            Instant::now()
        };
        Self { runtime, started, started_wall_ms, skew_ms: Arc::default() }
    }

    /// Returns the same clock with its own skew, which is zero at first.
    pub(crate) fn with_own_skew(&self) -> Self {
        Self { skew_ms: Arc::default(), ..self.clone() }
    }

    pub(crate) fn set_skew_ms(&self, skew_ms: i64) {
        self.skew_ms.store(skew_ms, Ordering::Relaxed);
    }

    pub(crate) fn now(&self) -> Instant {
        // Outside of its runtime, tokio would return the machine's clock.
        let _inside = self.runtime.enter();
        Instant::now()
    }

    pub(crate) fn wall_ms(&self) -> i64 {
        let elapsed = self.now().saturating_duration_since(self.started).as_millis();
        self.started_wall_ms
            .saturating_add(i64::try_from(elapsed).unwrap_or(i64::MAX))
            .saturating_add(self.skew_ms.load(Ordering::Relaxed))
    }
}
