//! Monotonic and wall-clock time.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

/// A point of monotonic time, which is virtual in a simulation.
pub use tokio::time::Instant;

#[cfg(feature = "sim")]
use crate::sim::SimClock;

/// How far the wall time of this process is ahead of the machine's.
static AHEAD_MS: AtomicI64 = AtomicI64::new(0);

/// Reads the monotonic and the wall clock of a node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Clock(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Os,
    #[cfg(feature = "sim")]
    Sim(SimClock),
}

impl Clock {
    /// Returns the machine's real clocks.
    #[must_use]
    pub fn os() -> Self {
        Self(Kind::Os)
    }

    /// Sets the wall time of all real clocks in this process ahead of the machine's, for a server
    /// that tests control. Monotonic time is not affected.
    pub fn set_ahead_ms(ahead_ms: i64) {
        AHEAD_MS.store(ahead_ms, Ordering::Relaxed);
    }

    #[cfg(feature = "sim")]
    pub(crate) fn sim(clock: SimClock) -> Self {
        Self(Kind::Sim(clock))
    }

    /// Returns the current monotonic time.
    #[must_use]
    pub fn now(&self) -> Instant {
        match &self.0 {
            Kind::Os => Instant::now(),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.now(),
        }
    }

    /// Returns the wall time of this node, in ms since 1970-01-01 UTC. It may jump forward or back.
    #[must_use]
    pub fn wall_ms(&self) -> i64 {
        match &self.0 {
            Kind::Os => SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .map_or(0, |since| i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
                .saturating_add(AHEAD_MS.load(Ordering::Relaxed)),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.wall_ms(),
        }
    }
}
