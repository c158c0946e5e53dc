//! Keeps the logins that the brokers have accepted, and evicts them.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use authentication::token_expiry_ms;
use env::Instant;
use tokio::sync::Semaphore;

use super::{Accepted, Grant, Key, LoginError, User, Users};

/// Logins that are kept, one for each user and client address. Each has its own connections.
const USERS_MAX: usize = 1_000;

impl<T: Clone> Users<T> {
    pub(super) fn find(&self, key: &Key) -> Option<(String, T)> {
        let now = self.env.now();
        let mut known = self.lock();
        let user = known.get_mut(key)?;
        let expires_ms = user.grant.as_ref().map_or(i64::MAX, |grant| grant.expires_ms);
        if expires_ms <= self.env.clock().wall_ms() {
            return None;
        }
        user.last_seen = now;
        user.is_recent(now).then(|| user.serve())
    }

    pub(super) fn keep(&self, key: Key, accepted: Accepted<'_>) -> Result<(String, T), LoginError> {
        let Accepted { cluster, login, mechanism, mut grant } = accepted;
        let now = self.env.now();
        let mut known = self.lock();
        // A new tenant can adopt an existing user.
        let tenant = cluster.known_tenant().cloned();
        let is_relayed = cluster.config().security.is_relayed();
        let is_same_user =
            |user: &User<T>| user.tenant == tenant && user.login.owner() == login.owner();
        let is_same = |user: &User<T>| {
            is_same_user(user)
                && user.is_relayed == is_relayed
                && user.login.authorization.voucher() == key.voucher.as_ref()
        };
        if let Some(user) = known.get_mut(&key).filter(|user| is_same(user)) {
            user.logged_in = Some(now);
            mechanism.clone_into(&mut user.mechanism);
            return Ok(user.serve());
        }
        let inherited = grant.as_mut().and_then(|grant| take_over(&mut known, grant, is_same, now));
        if known.len() >= USERS_MAX && !known.contains_key(&key) {
            let evicted = least_needed(&known).ok_or(LoginError::TooMany)?;
            known.remove(&evicted);
        }
        let value = inherited.unwrap_or_else(|| {
            let mut value = (self.make)(&cluster, &login);
            let is_same_login = |(other, user): &(&Key, &User<T>)| {
                is_same_user(user)
                    && match (&user.grant, &grant) {
                        (Some(one), Some(other)) => one.claims == other.claims,
                        _ => other.secret == key.secret,
                    }
            };
            if let Some((_, elsewhere)) = known.iter().find(is_same_login) {
                (self.share)(&mut value, &elsewhere.value);
            }
            value
        });
        let user = User {
            login,
            value,
            tenant,
            is_relayed,
            logged_in: Some(now),
            last_seen: now,
            mechanism: mechanism.to_owned(),
            checking: Arc::new(Semaphore::new(1)),
            grant,
        };
        let served = user.serve();
        known.insert(key, user);
        Ok(served)
    }
}

/// The least recently used login of the tenant that has the most, so that no tenant displaces another.
fn least_needed<T>(known: &HashMap<Key, User<T>>) -> Option<Key> {
    let mut counts = HashMap::<_, usize>::new();
    known.values().for_each(|user| *counts.entry(&user.tenant).or_default() += 1);
    let idle = known.iter().filter(|(_, user)| !user.is_checked());
    let ranked = idle.map(|(key, user)| (Reverse(counts[&user.tenant]), user.last_seen, key));
    ranked.min().map(|(_, _, key)| key.clone())
}

/// Gives a new token the state of the earlier tokens of its grant, and evicts the unused ones.
fn take_over<T: Clone>(
    known: &mut HashMap<Key, User<T>>,
    new: &mut Grant,
    is_same_user: impl Fn(&User<T>) -> bool,
    now: Instant,
) -> Option<T> {
    let is_same = |user: &User<T>| {
        is_same_user(user) && user.grant.as_ref().is_some_and(|it| it.claims == new.claims)
    };
    let earlier = known.values().find(|user| is_same(user))?;
    let (value, newest) = (earlier.value.clone(), earlier.grant.as_ref()?.newest.clone());
    known.retain(|_, user| !is_same(user) || user.is_recent(now) || user.is_checked());
    if token_expiry_ms(&newest.text()) <= Some(new.expires_ms) {
        newest.renew(&new.newest);
    }
    new.newest = newest;
    Some(value)
}
