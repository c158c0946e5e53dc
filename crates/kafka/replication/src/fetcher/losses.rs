//! Tracks the leaders that this broker's fetchers cannot reach.

use std::collections::BTreeMap;

use env::Instant;
use metadata::{Image, Update};
use parking_lot::{Mutex, MutexGuard};

/// The brokers to which fetch requests fail, with the time of the first failure.
#[derive(Debug, Default)]
pub struct LeaderLosses(Mutex<BTreeMap<i32, Instant>>);

impl LeaderLosses {
    pub(super) fn lost(&self, leader: i32, now: Instant) {
        self.lock().insert(leader, now);
    }

    pub(super) fn found(&self, leader: i32) {
        self.lock().remove(&leader);
    }

    /// Forgets the brokers that an update unfences. Such a broker may lead again before a fetcher
    /// here has had a response from it.
    pub(crate) fn forget_returned(&self, update: &Update) {
        let unfenced_epoch = |image: &Image, id: i32| {
            image.cluster.broker(id).filter(|broker| !broker.fenced).map(|broker| broker.epoch)
        };
        self.lock().retain(|id, _| {
            let after = unfenced_epoch(&update.after, *id);
            after.is_none() || after == unfenced_epoch(&update.before, *id)
        });
    }

    /// The leaders that became unreachable at or after `time` and have not responded since.
    pub fn since(&self, time: Instant) -> Vec<i32> {
        self.lock().iter().filter(|(_, lost)| **lost >= time).map(|(leader, _)| *leader).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, Instant>> {
        self.0.lock()
    }
}
