//! Who is heard of: followers ask all the time.
//!
//! A follower that does not ask is cut off from this broker. It leaves the in-sync replicas before it
//! has lagged for `replica.lag.time.max.ms`, so that records do not wait for it as long.
//!
//! A leader whose network fails learns nothing of its successors. Clients that still reach it would
//! wait for acknowledgements that cannot come, and for records that others have. So a broker that
//! hears neither a controller nor a follower for a while sends them away, and they ask others for the
//! leader. What needs no follower goes on: reading what is there, partitions without other in-sync
//! replicas, `acks=1`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::partition::{Partition, ReadAsk, ReadOutcome, Visibility};
use crate::replicas::Replicas;

/// Times are in milliseconds since the broker began.
#[derive(Debug, Default)]
pub(crate) struct Isolation {
    is_isolated: AtomicBool,
    heard_controller: AtomicI64,
    /// The last fetch of each broker.
    heard_followers: Mutex<BTreeMap<i32, i64>>,
}

impl Isolation {
    /// Whether this broker hears nobody.
    pub(crate) fn is_isolated(&self) -> bool {
        self.is_isolated.load(Ordering::Relaxed)
    }

    /// Looks again; whether that has changed anything. A node that was the active controller itself
    /// notices only after a while that it is not any more, so half the time is enough there.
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

    /// For how long a broker has fetched nothing; 0 if it never did.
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

    /// This process stood still, and could hear nobody.
    pub(crate) fn excuse_followers(&self, now_ms: i64) {
        self.followers().values_mut().for_each(|heard_ms| *heard_ms = now_ms);
    }

    fn followers(&self) -> MutexGuard<'_, BTreeMap<i32, i64>> {
        self.heard_followers.lock()
    }
}

impl Replicas {
    /// The active controller has answered this broker.
    pub fn heard_controller(&self) {
        let isolation = &self.context.isolation;
        isolation.heard_controller.store(self.context.elapsed_ms(), Ordering::Relaxed);
        if isolation.is_isolated.swap(false, Ordering::Relaxed) {
            tracing::info!("the controller is reachable again");
        }
    }

    /// Whether neither a controller nor a follower was heard for a while.
    pub fn are_isolated(&self) -> bool {
        self.context.isolation.is_isolated()
    }

    /// A broker has fetched from this one.
    pub fn heard_follower(&self, broker_id: i32) {
        let now_ms = self.context.elapsed_ms();
        self.context.isolation.followers().insert(broker_id, now_ms);
    }

    /// To be called from time to time while no controller answers. Once no follower was heard for
    /// `silence_max` either, clients that wait for others are told to look for another leader.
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
    /// Whether this broker hears neither controllers nor followers.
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
