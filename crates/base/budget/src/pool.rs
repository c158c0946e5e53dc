//! The pool, and its rule for granting memory.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::task::Waker;

use parking_lot::{Mutex, MutexGuard};

use crate::account::Ledger;
use crate::exhausted::Refusal;
use crate::holds::Holds;
use crate::{Account, Exhausted, JobId, Service};

/// An account may hold this many times what stays free.
const ACCOUNT_FACTOR: usize = 4;
/// A service may hold this many times what stays free, and its small accounts more.
const SERVICE_FACTOR: usize = 8;
/// An account is small while it holds no more than this part of the pool.
const SMALL_DIVISOR: usize = 128;
/// Memory that an account can do without leaves this part of the pool free.
const SPARE_DIVISOR: usize = 4;

/// The memory that all services of a process share. Clones are the same pool.
#[derive(Clone)]
pub struct Pool(Arc<Mutex<State>>);

/// What the accounts of one service have done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServiceUsage {
    /// The bytes that they hold now.
    pub reserved: usize,
    /// The reservations that wait now.
    pub waiting: usize,
    /// How often the pool has had no room for them.
    pub refusals: u64,
    /// How many of them the guard has stopped.
    pub stops: u64,
}

/// The counters of accounts and caps change only under the lock of this state, too.
#[derive(Default)]
pub(crate) struct State {
    limit: usize,
    withheld: usize,
    reserved: usize,
    pub(crate) services: [ServiceUsage; Service::ALL.len()],
    pub(crate) accounts: BTreeMap<u64, Weak<Ledger>>,
    /// In the order of arrival. A waiter is removed when its memory is granted.
    pub(crate) waiters: BTreeMap<u64, Waiter>,
    pub(crate) holds: Holds,
    last_id: u64,
}

pub(crate) struct Waiter {
    pub(crate) account: Account,
    pub(crate) bytes: usize,
    pub(crate) waker: Waker,
}

impl Waiter {
    /// Returns whether it waits for the pool, and not for room under its own cap.
    fn lacks_pool(&self) -> bool {
        self.account.check_caps(|used| used.saturating_add(self.bytes)).is_ok()
    }
}

impl Pool {
    #[must_use]
    pub fn new(limit_bytes: usize) -> Self {
        Self(Arc::new(Mutex::new(State { limit: limit_bytes, ..State::default() })))
    }

    /// Returns the size of the pool in bytes.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.lock().limit
    }

    /// Returns the most that one account can hold, which it gets only in an empty pool.
    #[must_use]
    pub fn account_limit(&self) -> usize {
        self.lock().account_limit()
    }

    /// Returns the bytes that all accounts hold.
    #[must_use]
    pub fn reserved(&self) -> usize {
        self.lock().reserved
    }

    /// Changes the size of the pool. Existing reservations stay.
    pub fn set_limit(&self, limit_bytes: usize) {
        self.change(|state| state.limit = limit_bytes);
    }

    /// Keeps `bytes` of the pool from being granted, because the process lacks that memory. This
    /// replaces the previous amount. Half of the pool always stays usable, so that work goes on.
    pub fn withhold(&self, bytes: usize) {
        self.change(|state| state.withheld = bytes.min(state.limit / 2));
    }

    /// Opens an account. It is listed until its last clone and reservation are gone.
    #[must_use]
    pub fn account(&self, service: Service, name: &str) -> Account {
        self.open(service, name, None)
    }

    pub(crate) fn open(&self, service: Service, name: &str, job: Option<JobId>) -> Account {
        let name = name.into();
        let mut state = self.lock();
        let id = state.next_id();
        let ledger = Arc::new(Ledger::new(self.clone(), id, service, name, job));
        state.accounts.insert(id, Arc::downgrade(&ledger));
        Account::of(ledger)
    }

    /// Returns the open accounts, oldest first.
    #[must_use]
    pub fn accounts(&self) -> Vec<Account> {
        self.lock().accounts.values().filter_map(Weak::upgrade).map(Account::of).collect()
    }

    #[must_use]
    pub fn usage(&self, service: Service) -> ServiceUsage {
        self.lock().services[service as usize]
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Makes a change that can free memory, and serves the waiters.
    pub(crate) fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        change(&mut state);
        let served = state.serve_waiters();
        // Waking can run any code, and dropping an account takes the lock.
        drop(state);
        served.into_iter().for_each(|waiter| waiter.waker.wake());
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Pool").finish_non_exhaustive()
    }
}

impl State {
    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn account_limit(&self) -> usize {
        self.limit / (ACCOUNT_FACTOR + 1) * ACCOUNT_FACTOR
    }

    fn free(&self) -> usize {
        self.limit.saturating_sub(self.withheld).saturating_sub(self.reserved)
    }

    /// Fails if not even an empty pool would let an account hold `needed` bytes.
    pub(crate) fn check_size(&self, needed: usize) -> Result<(), Exhausted> {
        if needed > self.account_limit() {
            return Err(Exhausted(Refusal::TooLarge { needed, limit: self.limit }));
        }
        Ok(())
    }

    /// Decides whether the account may have `bytes` more now.
    pub(crate) fn admit(&self, account: &Account, bytes: usize) -> Result<(), Exhausted> {
        account.check_caps(|used| used.saturating_add(bytes))?;
        let needed = account.reserved().saturating_add(bytes);
        self.check_size(needed)?;
        let of_service = self.services[account.service() as usize].reserved.saturating_add(bytes);
        let is_fair = |left: usize| {
            left >= needed / ACCOUNT_FACTOR
                && (self.is_small(needed) || left >= of_service / SERVICE_FACTOR)
        };
        if self.free().checked_sub(bytes).is_some_and(is_fair) {
            return Ok(());
        }
        Err(self.full(needed))
    }

    /// Decides the same for memory that the account can do without.
    pub(crate) fn admit_spare(&self, account: &Account, bytes: usize) -> Result<(), Exhausted> {
        self.admit(account, bytes)?;
        let needed = account.reserved() + bytes;
        let is_awaited = !self.is_small(needed) && self.waiters.values().any(Waiter::lacks_pool);
        if is_awaited || self.free() - bytes < self.limit / SPARE_DIVISOR {
            return Err(self.full(needed));
        }
        Ok(())
    }

    fn full(&self, needed: usize) -> Exhausted {
        let held = |service: &Service| self.services[*service as usize].reserved;
        let largest = Service::ALL.into_iter().max_by_key(held).unwrap_or(Service::Sql);
        let largest_bytes = held(&largest);
        Exhausted(Refusal::Full { needed, limit: self.limit, largest, largest_bytes })
    }

    fn is_small(&self, bytes: usize) -> bool {
        bytes <= self.limit / SMALL_DIVISOR
    }

    /// Returns whether the account holds more than it would be granted now, or keeps others waiting.
    pub(crate) fn is_crowding(&self, account: &Account) -> bool {
        let held = account.reserved();
        let is_smaller = |waiter: &Waiter| waiter.lacks_pool() && waiter.account.reserved() < held;
        let is_awaited = || self.waiters.values().any(is_smaller);
        !self.is_small(held) && (self.free() < held / ACCOUNT_FACTOR || is_awaited())
    }

    /// Returns whether a request must stay behind earlier waiters of its service, so that a stream of
    /// requests cannot starve a larger one. A small request may pass. So may an account that holds
    /// memory, since the earlier waiter may need just that.
    pub(crate) fn must_queue(&self, account: &Account, bytes: usize) -> bool {
        !self.is_small(bytes) && account.reserved() == 0
    }

    pub(crate) fn add(&mut self, account: &Account, bytes: usize) {
        self.reserved += bytes;
        self.services[account.service() as usize].reserved += bytes;
        account.update_counters(|used| used + bytes);
    }

    pub(crate) fn remove(&mut self, account: &Account, bytes: usize) {
        self.reserved -= bytes;
        self.services[account.service() as usize].reserved -= bytes;
        account.update_counters(|used| used - bytes);
    }

    pub(crate) fn remove_waiter(&mut self, id: u64) -> Option<Waiter> {
        let waiter = self.waiters.remove(&id)?;
        self.services[waiter.account.service() as usize].waiting -= 1;
        Some(waiter)
    }

    fn serve_waiters(&mut self) -> Vec<Waiter> {
        let mut served = Vec::new();
        let mut is_blocked = [false; Service::ALL.len()];
        let mut next = 0;
        while let Some((&id, waiter)) = self.waiters.range(next..).next() {
            next = id + 1;
            let service = waiter.account.service() as usize;
            if is_blocked[service] && self.must_queue(&waiter.account, waiter.bytes) {
                continue;
            }
            if let Err(refusal) = self.admit(&waiter.account, waiter.bytes) {
                // One that waits for its own account's memory has no claim on that of others.
                is_blocked[service] |= refusal.is_temporary() && waiter.account.reserved() == 0;
            } else if let Some(waiter) = self.remove_waiter(id) {
                self.add(&waiter.account, waiter.bytes);
                served.push(waiter);
            }
        }
        served
    }
}
