//! Detects network isolation from the absence of follower fetches and controller responses.
//!
//! A follower that stops fetching is considered unreachable. It leaves the ISR before
//! `replica.lag.time.max.ms` has passed, so that commits are not delayed for that long.
//!
//! An isolated leader does not learn of its successor. Clients that still reach it would wait for
//! acknowledgements that cannot come, and for records that only other brokers have. So a broker
//! that has lost contact with controllers and followers rejects such requests, and clients refresh
//! their metadata. It still serves what needs no follower: reads of existing records, partitions
//! without other in-sync replicas, and `acks=1`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::partition::{Partition, ReadAsk, ReadOutcome, Visibility};
use crate::replicas::Replicas;

/// The last contact with the controller and each follower, in ms since the broker started.
#[derive(Debug, Default)]
pub(crate) struct Isolation {
    is_isolated: AtomicBool,
    heard_controller: AtomicI64,
    /// The time of the last fetch, by broker ID.
    heard_followers: Mutex<BTreeMap<i32, i64>>,
}

impl Isolation {
    pub(crate) fn is_isolated(&self) -> bool {
        self.is_isolated.load(Ordering::Relaxed)
    }

    /// Re-evaluates `is_isolated` and returns whether it changed. The controller timeout is half of
    /// `silence_max`, because a node that was the active controller notices its demotion late.
    pub(crate) fn look(&self, now_ms: i64, silence_max: Duration) -> bool {
        let is_silent = |heard_ms: i64, max: Duration| {
            let silence_ms = now_ms.saturating_sub(heard_ms);
            u128::try_from(silence_ms).is_ok_and(|silence_ms| silence_ms >= max.as_millis())
        };
        let heard_follower = self.followers().values().copied().max().unwrap_or(0);
        let is_isolated = is_silent(heard_follower, silence_max)
            && is_silent(self.heard_controller.load(Ordering::Relaxed), silence_max / 2);
        self.is_isolated.swap(is_isolated, Ordering::Relaxed) != is_isolated
    }

    /// The time since a broker's last fetch; 0 if none is recorded.
    pub(crate) fn silent_ms(&self, broker_id: i32, now_ms: i64) -> i64 {
        self.followers().get(&broker_id).map_or(0, |heard_ms| now_ms.saturating_sub(*heard_ms))
    }

    /// Whether some follower has fetched nothing for longer than `silence_max_ms`. One that has not
    /// for `forgotten_ms` is forgotten.
    pub(crate) fn is_any_silent(
        &self,
        now_ms: i64,
        silence_max_ms: i64,
        forgotten_ms: i64,
    ) -> bool {
        let mut followers = self.followers();
        followers.retain(|_, heard_ms| now_ms.saturating_sub(*heard_ms) <= forgotten_ms);
        followers.values().any(|heard_ms| now_ms.saturating_sub(*heard_ms) > silence_max_ms)
    }

    /// Resets the followers' timers after this process stalled and could not receive fetches.
    pub(crate) fn excuse_followers(&self, now_ms: i64) {
        self.followers().values_mut().for_each(|heard_ms| *heard_ms = now_ms);
    }

    fn followers(&self) -> MutexGuard<'_, BTreeMap<i32, i64>> {
        self.heard_followers.lock()
    }
}

impl Replicas {
    /// Records a response from the active controller.
    pub fn heard_controller(&self) {
        let isolation = &self.context.isolation;
        isolation.heard_controller.store(self.context.elapsed_ms(), Ordering::Relaxed);
        if isolation.is_isolated.swap(false, Ordering::Relaxed) {
            tracing::info!("the controller is reachable again");
        }
    }

    /// Whether this broker has lost contact with all controllers and followers.
    pub fn are_isolated(&self) -> bool {
        self.context.isolation.is_isolated()
    }

    /// Records a fetch from a follower.
    pub fn heard_follower(&self, broker_id: i32) {
        let now_ms = self.context.elapsed_ms();
        self.context.isolation.followers().insert(broker_id, now_ms);
    }

    /// Call periodically while no controller responds. Once no follower has fetched for
    /// `silence_max` either, requests that depend on followers fail with `NOT_LEADER_OR_FOLLOWER`.
    pub fn look_for_isolation(&self, silence_max: Duration) {
        let isolation = &self.context.isolation;
        let is_alone = self.image().cluster.brokers.len() <= 1;
        if is_alone || !isolation.look(self.context.elapsed_ms(), silence_max) {
            return;
        }
        if isolation.is_isolated() {
            tracing::warn!(
                "no contact with a controller or follower for {} ms: this broker is isolated and \
                 rejects requests that wait for them",
                silence_max.as_millis()
            );
            self.online().iter().for_each(|partition| partition.waiters.wake_all());
        }
    }
}

impl Partition {
    /// Whether this broker has lost contact with all controllers and followers.
    pub(crate) fn is_isolated(&self) -> bool {
        self.context.isolation.is_isolated()
    }

    /// Whether a consumer has read all that it may see here, while another leader may have more.
    pub(crate) fn may_lack_records(&self, ask: &ReadAsk, outcome: &ReadOutcome) -> bool {
        let end = match ask.visibility {
            Visibility::LogEnd => return false,
            Visibility::HighWatermark => outcome.high_watermark,
            Visibility::LastStable => outcome.last_stable_offset,
        };
        ask.offset >= end && self.lock().replica.needs_others()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_is_isolated_once_it_hears_nobody() {
        let isolation = Isolation::default();
        let max = Duration::from_secs(6);
        isolation.followers().insert(2, 3_000);
        isolation.heard_controller.store(7_000, Ordering::Relaxed);
        assert!(!isolation.look(9_999, max) && !isolation.is_isolated());
        assert!(isolation.look(10_000, max) && isolation.is_isolated());
        assert!(!isolation.look(10_500, max) && isolation.is_isolated());
        isolation.followers().insert(3, 10_600);
        assert!(isolation.look(10_700, max) && !isolation.is_isolated());
        assert!(!isolation.look(16_599, max));
        assert!(isolation.look(16_600, max) && isolation.is_isolated());
    }

    #[test]
    fn a_follower_that_does_not_ask_is_silent_until_it_is_forgotten() {
        let isolation = Isolation::default();
        isolation.followers().insert(2, 1_000);
        assert_eq!([2, 3].map(|id| isolation.silent_ms(id, 7_000)), [6_000, 0]);
        assert!(!isolation.is_any_silent(7_000, 6_000, 30_000));
        assert!(isolation.is_any_silent(7_001, 6_000, 30_000));
        isolation.excuse_followers(8_000);
        assert!(!isolation.is_any_silent(14_000, 6_000, 30_000));
        assert!(isolation.is_any_silent(38_000, 6_000, 30_000));
        assert!(!isolation.is_any_silent(38_001, 6_000, 30_000));
    }
}
