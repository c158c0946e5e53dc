//! Delays the return of leaderships to a broker that crashes again and again.
//!
//! Each return moves its partitions' clients twice, and the second time without a handover. Unlike a
//! degraded broker, such a broker keeps up while it runs. So only the controller's own rebalancing
//! waits: the broker joins ISRs as usual, and leads after a failover or a requested election.

use std::collections::{BTreeMap, BTreeSet};

use super::Millis;

/// The delay after the second crash. Each further one doubles it.
const DELAY_MS: Millis = 15_000;
const DELAY_MAX_MS: Millis = 32 * 60_000;
/// A loop has ended if the broker does not start again within this time after its delay. This is
/// longer than the pause with which Kubernetes restarts a container.
const STABLE_MS: Millis = 10 * 60_000;

/// Kept in memory only, so a new active controller counts from zero.
#[derive(Clone, Debug, Default)]
pub(super) struct CrashLoops {
    /// The last start after a crash, by broker ID.
    restarts: BTreeMap<i32, Restart>,
    /// The brokers that have asked to shut down. A registration shows that only if the broker was in
    /// an ISR.
    stopping: BTreeSet<i32>,
}

#[derive(Clone, Copy, Debug)]
struct Restart {
    delay_ms: Millis,
    delay_ends_at: Millis,
}

impl CrashLoops {
    pub(super) fn note_shutdown(&mut self, id: i32) {
        self.stopping.insert(id);
    }

    /// Notes a broker's new process. A controlled shutdown ends its loop, so an operator's restart is
    /// never delayed.
    pub(super) fn note_restart(&mut self, id: i32, was_controlled: bool, now: Millis) {
        if self.stopping.remove(&id) || was_controlled {
            self.restarts.remove(&id);
            return;
        }
        self.restarts.retain(|_, it| now < it.delay_ends_at + STABLE_MS);
        let doubled = |last: &Restart| (2 * last.delay_ms).clamp(DELAY_MS, DELAY_MAX_MS);
        let delay_ms = self.restarts.get(&id).map_or(0, doubled);
        self.restarts.insert(id, Restart { delay_ms, delay_ends_at: now + delay_ms });
    }

    pub(super) fn delay_left_ms(&self, id: i32, now: Millis) -> Millis {
        self.restarts.get(&id).map_or(0, |it| it.delay_ends_at.saturating_sub(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_a_limit_and_ends_with_a_stable_run() {
        let mut loops = CrashLoops::default();
        let mut now = 0;
        for seconds in [0, 15, 30, 60, 120, 240, 480, 960, 1_920, 1_920] {
            loops.note_restart(1, false, now);
            assert_eq!(loops.delay_left_ms(1, now), seconds * 1_000);
            assert_eq!(loops.delay_left_ms(2, now), 0);
            now += seconds * 1_000 + STABLE_MS - 1;
        }
        loops.note_restart(1, false, now + 1);
        assert_eq!(loops.delay_left_ms(1, now + 1), 0);
    }
}
