//! Limits on the number of connections and on the rate of new ones.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Instant};
use parking_lot::{Mutex, MutexGuard};
use security::quota;
use tokio::sync::Notify;

use crate::{Limits, ListenerLimits};

/// Counts the connections of a server against its limits.
#[derive(Debug)]
pub(crate) struct Admission {
    env: Env,
    state: Mutex<State>,
    /// Notified when a connection ends and when limits change.
    changed: Notify,
}

#[derive(Debug)]
struct State {
    limits: Arc<Limits>,
    listeners: Vec<ListenerState>,
    total: usize,
    addresses: HashMap<IpAddr, usize>,
    address_rates: AddressRates,
    rate: Rate,
}

#[derive(Debug)]
struct ListenerState {
    limits: ListenerLimits,
    count: usize,
    rate: Rate,
}

/// Counts a connection against the limits until dropped.
#[derive(Debug)]
pub(crate) struct Admitted {
    admission: Arc<Admission>,
    listener: usize,
    address: IpAddr,
}

/// The decision on a new connection.
enum Verdict {
    Admit,
    /// Another connection has to end first.
    Full,
    /// The rate of new connections is exceeded.
    NotBefore(Instant),
    Refuse(Refusal),
}

/// Why a connection is rejected.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Refusal {
    /// The IP address has reached this connection limit.
    TooMany(usize),
    /// The IP address exceeds its connection rate. The connection is closed only after this delay,
    /// so that the client does not reconnect at once.
    TooFast(Duration),
}

impl Admission {
    pub(crate) fn new(
        env: Env,
        limits: Limits,
        listeners: impl Iterator<Item = ListenerLimits>,
    ) -> Self {
        let listener = |limits| ListenerState { limits, count: 0, rate: Rate::default() };
        let state = State {
            limits: Arc::new(limits),
            listeners: listeners.map(listener).collect(),
            total: 0,
            addresses: HashMap::new(),
            address_rates: AddressRates::new(env.now()),
            rate: Rate::default(),
        };
        Self { env, state: Mutex::new(state), changed: Notify::new() }
    }

    pub(crate) fn limits(&self) -> Arc<Limits> {
        Arc::clone(&self.state().limits)
    }

    pub(crate) fn set_limits(&self, limits: Limits) {
        self.state().limits = Arc::new(limits);
        self.changed.notify_waiters();
    }

    pub(crate) fn set_listener_limits(&self, listener: usize, limits: ListenerLimits) {
        if let Some(state) = self.state().listeners.get_mut(listener) {
            state.limits = limits;
        }
        self.changed.notify_waiters();
    }

    pub(crate) fn is_protected(&self, listener: usize) -> bool {
        self.state().listeners[listener].limits.protected
    }

    /// Whether a new connection has to wait until another one ends.
    pub(crate) fn is_full(&self, listener: usize) -> bool {
        self.state().is_full(listener)
    }

    /// The number of connections above `max.connections`.
    pub(crate) fn excess(&self) -> usize {
        let state = self.state();
        state.total.saturating_sub(state.limits.connections_max)
    }

    /// Waits until a connection may be served, or rejects it if `address` exceeds its connection
    /// limit or rate. A protected listener may exceed the total: see [`Self::excess`].
    pub(crate) async fn admit(
        self: &Arc<Self>,
        listener: usize,
        address: IpAddr,
    ) -> Result<Admitted, Refusal> {
        let address = address.to_canonical();
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            let verdict = self.state().verdict(listener, address, self.env.now());
            match verdict {
                Verdict::Admit => {
                    return Ok(Admitted { admission: Arc::clone(self), listener, address });
                }
                Verdict::Refuse(refusal) => return Err(refusal),
                Verdict::Full => changed.await,
                Verdict::NotBefore(time) => {
                    tokio::select! {
                        biased;
                        () = changed => {}
                        () = self.env.sleep_until(time) => {}
                    }
                }
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    fn is_full(&self, listener: usize) -> bool {
        let of_listener = &self.listeners[listener];
        let full = self.total >= self.limits.connections_max && !of_listener.limits.protected;
        full || of_listener.count >= of_listener.limits.connections_max
    }

    fn verdict(&mut self, listener: usize, address: IpAddr, now: Instant) -> Verdict {
        if self.is_full(listener) {
            return Verdict::Full;
        }
        let of_listener = &mut self.listeners[listener];
        let of_address = self.addresses.entry(address).or_default();
        let bound = self.limits.connections_of_address_max(address);
        if *of_address >= bound {
            if *of_address == 0 {
                self.addresses.remove(&address);
            }
            return Verdict::Refuse(Refusal::TooMany(bound));
        }
        let rates = [
            (&mut self.rate, self.limits.connection_creation_rate),
            (&mut of_listener.rate, of_listener.limits.connection_creation_rate),
        ];
        let next = rates.iter().filter_map(|(rate, per_second)| rate.next(*per_second, now)).max();
        if let Some(next) = next {
            if *of_address == 0 {
                self.addresses.remove(&address);
            }
            return Verdict::NotBefore(next);
        }
        let wait = self.address_rates.take(address, &self.limits, now);
        if !wait.is_zero() {
            if *of_address == 0 {
                self.addresses.remove(&address);
            }
            return Verdict::Refuse(Refusal::TooFast(wait));
        }
        for (rate, per_second) in rates {
            rate.count(per_second, now);
        }
        *of_address += 1;
        of_listener.count += 1;
        self.total += 1;
        Verdict::Admit
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let mut state = self.admission.state();
        state.total -= 1;
        state.listeners[self.listener].count -= 1;
        if let Some(count) = state.addresses.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                state.addresses.remove(&self.address);
            }
        }
        drop(state);
        self.admission.changed.notify_waiters();
    }
}

/// The connection creation rate of each IP address that has a quota.
#[derive(Debug)]
struct AddressRates {
    began: Instant,
    rates: HashMap<IpAddr, quota::Rate>,
    /// The size of `rates` at which idle addresses are purged.
    purge_at: usize,
}

/// Idle addresses are not purged below this count.
const ADDRESSES_KEPT: usize = 1_024;

impl AddressRates {
    fn new(began: Instant) -> Self {
        Self { began, rates: HashMap::new(), purge_at: ADDRESSES_KEPT }
    }

    /// Records a connection and returns zero. Over the quota, records nothing and returns the
    /// throttle time, which is at most one sample of the window (kafka-semantics 181).
    fn take(&mut self, address: IpAddr, limits: &Limits, now: Instant) -> Duration {
        let Some(bound) = limits.connection_rate_max(address) else { return Duration::ZERO };
        let window = limits.connection_rate_window;
        let elapsed = now.saturating_duration_since(self.began).as_millis();
        let now_ms = u64::try_from(elapsed).unwrap_or(u64::MAX);
        if self.rates.len() >= self.purge_at {
            self.rates.retain(|_, rate| !rate.is_idle(now_ms, window));
            self.purge_at = ADDRESSES_KEPT.max(self.rates.len() * 2);
        }
        let rate = self.rates.entry(address).or_default();
        rate.record(1.0, now_ms, window);
        let excess_ms = rate.excess_ms(bound, now_ms, window);
        if excess_ms > 0 {
            rate.record(-1.0, now_ms, window);
        }
        Duration::from_millis(excess_ms.min(window.sample_ms))
    }
}

/// A rate limiter that allows a burst of one second's connections.
#[derive(Debug, Default)]
struct Rate {
    /// The time at which the connections so far would have come at an even pace.
    due: Option<Instant>,
}

const UNLIMITED: u32 = i32::MAX as u32;
const SECOND: Duration = Duration::from_secs(1);

impl Rate {
    /// When the next connection is allowed; `None` if it is allowed now.
    fn next(&self, per_second: u32, now: Instant) -> Option<Instant> {
        match (per_second, self.due) {
            (UNLIMITED.., _) => None,
            // The rate is zero: check again when the limits change, or in an hour.
            (0, _) => Some(now + SECOND * 3600),
            (_, Some(due)) => {
                // A new connection moves this time by `1 ÷ rate`; it may be up to a second ahead.
                let next = (due + SECOND / per_second).checked_sub(SECOND)?;
                (next > now).then_some(next)
            }
            (_, None) => None,
        }
    }

    fn count(&mut self, per_second: u32, now: Instant) {
        if per_second < UNLIMITED && per_second > 0 {
            let from = self.due.map_or(now, |due| due.max(now));
            self.due = Some(from + SECOND / per_second);
        }
    }
}
