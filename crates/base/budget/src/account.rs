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
use crate::{Exhausted, JobEvent, JobId, Pool, Reservation, Service};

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
    job: Option<JobId>,
    reserved: AtomicUsize,
    meter: Arc<Meter>,
    stop: OnceLock<Exhausted>,
    pub(crate) listeners: Mutex<Listeners>,
}

/// The tasks that wait for a change.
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
pub struct Meter {
    bytes: AtomicUsize,
    threads: AtomicUsize,
}

impl Meter {
    pub fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Relaxed);
    }

    pub fn remove(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Relaxed);
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// Notes that a thread begins to work for the account.
    pub fn enter(&self) {
        self.threads.fetch_add(1, Relaxed);
    }

    pub fn leave(&self) {
        self.threads.fetch_sub(1, Relaxed);
    }

    /// Returns whether a thread works for the account at this moment.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.threads.load(Relaxed) > 0
    }
}

impl Ledger {
    pub(crate) fn new(
        pool: Pool,
        id: u64,
        service: Service,
        name: Box<str>,
        job: Option<JobId>,
    ) -> Self {
        Self {
            pool,
            id,
            service,
            name,
            job,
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

    /// Returns the job that it was [opened](Pool::start_job) for.
    #[must_use]
    pub fn job(&self) -> Option<&JobId> {
        self.ledger.job.as_ref()
    }

    /// Returns a number that no other account of the pool has had.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.ledger.id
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

    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.ledger.stop.get().is_some()
    }

    /// Waits until the account is stopped. Cancel-safe.
    pub async fn stopped(&self) -> Exhausted {
        Stopped::new(self).await
    }

    /// Tells the owner to end its work and free its memory. This is final: work that starts again
    /// opens a new account. If this is the account of a job, the job is held.
    pub fn stop(&self, cause: Exhausted) {
        if self.is_stopped() {
            return;
        }
        self.ledger.pool.lock().services[self.service() as usize].stops += 1;
        let Some(job) = self.job() else { return self.end(cause) };
        let reason = cause.to_string();
        let hold = job.held(&reason);
        // The hold comes first, since the owner may start the job again as soon as it is woken.
        self.ledger.pool.report(JobEvent::Stopped { job: job.clone(), reason });
        self.end(hold);
    }

    pub(crate) fn end(&self, cause: Exhausted) {
        if self.ledger.stop.set(cause).is_ok() {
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
