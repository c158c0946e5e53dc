//! The followers that a reader with a `client.rack` fetches from (KIP-392).
//!
//! A follower may lag, so a reader takes only records from it. After any other response it falls
//! back to the leaders, which alone decide that an offset is out of range or a log was truncated.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Instant;
use wire::Str;

/// After this time a follower is checked against its leader. One that is cut off from the leader
/// returns no error, and looks like an idle partition.
const EXPIRY: Duration = Duration::from_secs(5);
/// How long requests have no rack after a failure. With a rack, a leader would name the same
/// follower again, also one that the reader cannot reach.
const FALLBACK: Duration = Duration::from_secs(30);

/// A leader's choice of a preferred read replica.
#[derive(Clone, Copy, Debug)]
pub struct Redirect {
    /// Negative if the leader serves the partition itself.
    pub broker: i32,
    pub leader_epoch: i32,
    /// The leader's.
    pub high_watermark: i64,
}

#[derive(Debug)]
struct Preferred {
    /// Its high watermark stays until the follower has reached it.
    redirect: Redirect,
    reached: i64,
    /// True if the follower was behind at the last check. Its response may have been on the way.
    was_behind: bool,
    expires: Instant,
}

/// The preferred read replicas of partitions, each under a key of the caller's.
#[derive(Debug)]
pub struct ReadReplicas<K> {
    rack: Str,
    preferred: BTreeMap<K, Preferred>,
    fallback_until: Option<Instant>,
}

impl<K: Ord> ReadReplicas<K> {
    /// With an empty rack, all partitions are read from their leaders.
    pub fn new(rack: Str) -> Self {
        Self { rack, preferred: BTreeMap::new(), fallback_until: None }
    }

    /// Returns the rack for a fetch request. It is empty during a fallback.
    pub fn rack(&self, now: Instant) -> Str {
        if self.fallback_until > Some(now) { Str::new() } else { self.rack.clone() }
    }

    /// Returns the follower that the leader with this epoch has chosen.
    pub fn follower(&self, key: &K, leader_epoch: i32) -> Option<i32> {
        let redirect = self.preferred.get(key)?.redirect;
        (redirect.leader_epoch == leader_epoch).then_some(redirect.broker)
    }

    /// Returns whether a partition's follower has to be checked against the leader.
    pub fn is_expired(&self, key: &K, now: Instant) -> bool {
        self.preferred.get(key).is_some_and(|it| it.expires <= now)
    }

    pub(crate) fn next_expiry(&self, now: Instant) -> Option<Instant> {
        self.preferred.values().map(|it| it.expires).filter(|when| *when > now).min()
    }

    /// Takes a leader's response. Falls back if the follower stays behind the leader.
    pub fn redirect(&mut self, key: K, redirect: Redirect, now: Instant) {
        let known = self.preferred.remove(&key).filter(|it| {
            it.redirect.broker == redirect.broker
                && it.redirect.leader_epoch == redirect.leader_epoch
        });
        if redirect.broker < 0 || self.rack(now).is_empty() {
            return;
        }
        let fresh = Preferred { redirect, reached: 0, was_behind: false, expires: now + EXPIRY };
        let next = match known {
            None => fresh,
            Some(it) if it.expires > now => it,
            Some(it) if it.reached >= it.redirect.high_watermark => {
                Preferred { reached: it.reached, ..fresh }
            }
            Some(it) if it.was_behind => return self.fall_back(&"it lags behind the leader", now),
            Some(it) => Preferred { was_behind: true, expires: fresh.expires, ..it },
        };
        self.preferred.insert(key, next);
    }

    /// Notes an offset that a partition's follower, or the reader itself, has reached.
    pub fn reached(&mut self, key: &K, offset: i64) {
        if let Some(it) = self.preferred.get_mut(key) {
            it.reached = it.reached.max(offset);
        }
    }

    /// Reads all partitions from their leaders for a while, because a follower has failed.
    pub fn fall_back(&mut self, reason: &dyn std::fmt::Display, now: Instant) {
        if !self.rack(now).is_empty() {
            tracing::info!("fetching from leaders, not a follower in rack {}: {reason}", self.rack);
            self.fallback_until = Some(now + FALLBACK);
        }
        self.preferred.clear();
    }

    /// Forgets the other partitions.
    pub fn retain(&mut self, is_read: impl Fn(&K) -> bool) {
        self.preferred.retain(|key, _| is_read(key));
    }
}
