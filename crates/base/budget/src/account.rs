//! The memory of one query, job or request.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::task::Waker;

use parking_lot::Mutex;

use crate::exhausted::Refusal;
use crate::waiting::{Granted, Stopped};
use crate::{Exhausted, Pool, Reservation, Service};

/// The memory of one query, job or request. Clones are the same account.
#[derive(Clone)]
pub struct Account {
    pub(crate) ledger: Arc<Ledger>,
    cap: Option<Arc<Cap>>,
}

pub(crate) struct Ledger {
    pub(crate) pool: Pool,
    id: u64,
    service: Service,
    name: Box<str>,
    reserved: AtomicUsize,
    meter: Arc<Meter>,
    stop: OnceLock<Exhausted>,
    pub(crate) listeners: Mutex<Listeners>,
}

/// The tasks that wait for an account to be stopped.
#[derive(Default)]
pub(crate) struct Listeners {
    pub(crate) wakers: BTreeMap<u64, Waker>,
    pub(crate) last_id: u64,
}

struct Cap {
    limit: usize,
    setting: &'static str,
    used: AtomicUsize,
    outer: Option<Arc<Cap>>,
}

/// The bytes that were allocated for an account and are not yet freed. Allocations can outlive their
/// account, so they refer only to this.
#[derive(Debug, Default)]
pub struct Meter(AtomicUsize);

impl Meter {
    pub fn add(&self, bytes: usize) {
        self.0.fetch_add(bytes, Relaxed);
    }

    pub fn remove(&self, bytes: usize) {
        self.0.fetch_sub(bytes, Relaxed);
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.load(Relaxed)
    }
}

impl Ledger {
    pub(crate) fn new(pool: Pool, id: u64, service: Service, name: Box<str>) -> Self {
        Self {
            pool,
            id,
            service,
            name,
            reserved: AtomicUsize::new(0),
            meter: Arc::default(),
            stop: OnceLock::new(),
            listeners: Mutex::default(),
        }
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        self.pool.lock().accounts.remove(&self.id);
    }
}

impl Account {
    pub(crate) fn of(ledger: Arc<Ledger>) -> Self {
        Self { ledger, cap: None }
    }

    /// Returns an account in a pool of its own that refuses nothing, for tests and command-line
    /// tools.
    #[must_use]
    pub fn unlimited() -> Self {
        Pool::new(usize::MAX).account(Service::Sql, "")
    }

    /// Limits what is reserved through the result and its clones to `bytes` in all. Earlier clones
    /// are not limited, and earlier caps still apply. Errors name the `setting`.
    #[must_use]
    pub fn capped(self, bytes: usize, setting: &'static str) -> Self {
        let cap = Cap { limit: bytes, setting, used: AtomicUsize::new(0), outer: self.cap };
        Self { ledger: self.ledger, cap: Some(Arc::new(cap)) }
    }

    #[must_use]
    pub fn service(&self) -> Service {
        self.ledger.service
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.ledger.name
    }

    /// Returns the bytes of all its reservations.
    #[must_use]
    pub fn reserved(&self) -> usize {
        self.ledger.reserved.load(Relaxed)
    }

    /// Returns the most that this account can ever hold, by the size of the pool and its caps.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.caps().map(|cap| cap.limit).fold(self.ledger.pool.account_limit(), usize::min)
    }

    #[must_use]
    pub fn meter(&self) -> &Arc<Meter> {
        &self.ledger.meter
    }

    /// Returns an empty reservation.
    #[must_use]
    pub fn reservation(&self) -> Reservation {
        Reservation::granted(self.clone(), 0)
    }

    /// Reserves `bytes` without waiting.
    ///
    /// # Errors
    /// The pool or a cap has no room, or the account is stopped.
    pub fn try_reserve(&self, bytes: usize) -> Result<Reservation, Exhausted> {
        let mut reservation = self.reservation();
        reservation.try_grow(bytes)?;
        Ok(reservation)
    }

    /// Reserves `bytes`, and waits until there is room. Cancel-safe. The caller must not hold a
    /// reservation that it releases only afterwards.
    ///
    /// # Errors
    /// So much can never fit, or the account is stopped.
    pub async fn reserve(&self, bytes: usize) -> Result<Reservation, Exhausted> {
        Granted::new(self, bytes).await
    }

    /// Returns whether a holder that can release memory, such as a cache or a write buffer, should do
    /// so now: it holds more than its fair part, or a smaller account waits.
    #[must_use]
    pub fn should_release(&self) -> bool {
        self.ledger.pool.lock().is_crowding(self)
    }

    /// Costs one atomic load. Every loop that can allocate without bound must call it.
    ///
    /// # Errors
    /// The account is stopped.
    #[inline]
    pub fn check(&self) -> Result<(), Exhausted> {
        match self.ledger.stop.get() {
            None => Ok(()),
            Some(cause) => Err(cause.clone()),
        }
    }

    /// Waits until the account is stopped. Cancel-safe.
    pub async fn stopped(&self) -> Exhausted {
        Stopped::new(self).await
    }

    /// Tells the owner to end its work and free its memory. This is final: work that starts again
    /// opens a new account.
    pub fn stop(&self, cause: Exhausted) {
        if self.ledger.stop.set(cause).is_ok() {
            self.ledger.pool.lock().services[self.service() as usize].stops += 1;
            let wakers = std::mem::take(&mut self.ledger.listeners.lock().wakers);
            wakers.into_values().for_each(Waker::wake);
        }
    }

    fn caps(&self) -> impl Iterator<Item = &Cap> {
        std::iter::successors(self.cap.as_deref(), |cap| cap.outer.as_deref())
    }

    /// Fails if a cap is below what is `needed`, given the bytes that are used under it.
    pub(crate) fn check_caps(&self, needed: impl Fn(usize) -> usize) -> Result<(), Exhausted> {
        match self.caps().find(|cap| needed(cap.used.load(Relaxed)) > cap.limit) {
            None => Ok(()),
            Some(cap) => Err(Exhausted(Refusal::Cap { limit: cap.limit, setting: cap.setting })),
        }
    }

    /// The caller holds the pool's lock.
    pub(crate) fn update_counters(&self, update: impl Fn(usize) -> usize) {
        for counter in self.caps().map(|cap| &cap.used).chain([&self.ledger.reserved]) {
            counter.store(update(counter.load(Relaxed)), Relaxed);
        }
    }
}

impl Default for Account {
    fn default() -> Self {
        Self::unlimited()
    }
}

impl fmt::Debug for Account {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = formatter.debug_struct("Account");
        fields.field("service", &self.service()).field("name", &self.name());
        fields.field("reserved", &self.reserved()).finish()
    }
}

// The counters are consistent whenever the pool's lock is free, and no panic can happen under it.
impl std::panic::UnwindSafe for Account {}
impl std::panic::RefUnwindSafe for Account {}
