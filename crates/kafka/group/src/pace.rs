//! Rate limiting of new target assignments.
//!
//! Kafka computes one at most every `assignment.interval.ms`, to batch members that join together.
//! That also delays a member that joins alone, and the whole group after the last join. Here the
//! interval applies only while the group keeps changing: a group that has been unchanged for a
//! tenth of the interval gets its assignment immediately.

/// The fraction of the interval after which a group counts as quiet.
const QUIET_SHARE: i64 = 10;

/// When the group's epoch changed last, as far as heartbeats have seen. It is not stored: after
/// loading, the whole interval counts until the next epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pace {
    epoch: i32,
    since_ms: i64,
}

/// The last assignment, and the shortest time between two.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Last {
    /// 0 if there is no assignment yet.
    pub(crate) made_ms: i64,
    /// `assignment.interval.ms`.
    pub(crate) interval_ms: i32,
}

impl Pace {
    /// Whether a new assignment may be made. The heartbeat found the group in epoch `before` and
    /// leaves it in `after`.
    pub(crate) fn allows(&mut self, before: i32, after: i32, last: Last, now_ms: i64) -> bool {
        let interval_ms = i64::from(last.interval_ms);
        // A time in the future means that the clock was set back, so it does not count.
        let is_over = |since_ms: i64, wait_ms: i64| {
            !(since_ms..since_ms.saturating_add(wait_ms)).contains(&now_ms)
        };
        let is_quiet = self.epoch == before && is_over(self.since_ms, interval_ms / QUIET_SHARE);
        if self.epoch != after {
            *self = Self { epoch: after, since_ms: now_ms };
        }
        last.made_ms == 0 || is_quiet || is_over(last.made_ms, interval_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the times of the heartbeats that may compute an assignment. Each heartbeat has a
    /// time and the group epochs before and after it.
    fn allowed(interval_ms: i32, heartbeats: &[(i64, i32, i32)]) -> Vec<i64> {
        let (mut pace, mut made_ms) = (Pace::default(), 0);
        let mut times = Vec::new();
        for (now_ms, before, after) in heartbeats {
            if pace.allows(*before, *after, Last { made_ms, interval_ms }, *now_ms) {
                made_ms = *now_ms;
                times.push(*now_ms);
            }
        }
        times
    }

    #[test]
    fn many_that_come_at_once_share_an_assignment_soon_after_the_last() {
        let joins = (0..50).map(|n| (1_000 + i64::from(n) * 10, n, n + 1));
        let beats = (0..50).map(|n| (1_500 + n * 10, 50, 50));
        let heartbeats: Vec<_> = joins.chain(beats).collect();
        assert_eq!(allowed(1_000, &heartbeats)[..2], [1_000, 1_590]);
    }

    #[test]
    fn one_that_comes_alone_does_not_wait() {
        assert_eq!(allowed(1_000, &[(1_000, 0, 1), (1_100, 1, 2), (1_150, 2, 3)]), [1_000, 1_100]);
    }

    #[test]
    fn a_group_that_keeps_changing_waits_for_the_interval() {
        let joins: Vec<_> = (0..200).map(|n| (1_000 + i64::from(n) * 50, n, n + 1)).collect();
        let expected: Vec<i64> = (1..11).map(|second| second * 1_000).collect();
        assert_eq!(allowed(1_000, &joins), expected);
    }

    /// Leaving members bumped the epoch outside of a regular heartbeat.
    #[test]
    fn changes_that_no_heartbeat_made_count() {
        assert_eq!(allowed(1_000, &[(1_000, 0, 1), (1_500, 7, 7), (1_550, 8, 9)]), [1_000]);
    }
}
