//! Monotonic and wall-clock time.

use std::time::{SystemTime, UNIX_EPOCH};

/// A point of monotonic time, which is virtual in a simulation.
pub use tokio::time::Instant;

#[cfg(feature = "sim")]
use crate::sim::SimClock;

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
                .map_or(0, |since| i64::try_from(since.as_millis()).unwrap_or(i64::MAX)),
            #[cfg(feature = "sim")]
            Kind::Sim(sim) => sim.wall_ms(),
        }
    }
}
