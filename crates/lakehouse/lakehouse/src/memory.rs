//! A part of `iceberg.memory.bytes` that all tables of a node share.
//!
//! Each buffer is also reserved in the node's memory pool, for its table. If the pool has no room, the
//! buffer is freed early.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use budget::Reservation;

const RESERVATION_STEP: usize = 256 << 10;
/// A buffer may grow to this size in a full pool, so that its table goes on.
const UNREFUSED_BYTES: usize = 2 << 20;

pub(crate) struct Budget {
    limit: usize,
    used: AtomicUsize,
    /// The accounts that hold any memory.
    holders: AtomicUsize,
}

impl Budget {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Budget { limit, used: AtomicUsize::new(0), holders: AtomicUsize::new(0) })
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(crate) fn account(self: &Arc<Self>) -> Account {
        let reservation = env::current_account().reservation();
        Account { budget: Arc::clone(self), used: 0, reservation, is_refused: false }
    }
}

/// The memory of one buffer.
pub(crate) struct Account {
    budget: Arc<Budget>,
    used: usize,
    reservation: Reservation,
    /// Whether the pool has no room for what is used.
    is_refused: bool,
}

impl Account {
    pub(crate) fn used(&self) -> usize {
        self.used
    }

    pub(crate) fn set(&mut self, used: usize) {
        let before = std::mem::replace(&mut self.used, used);
        self.budget.used.fetch_add(used.wrapping_sub(before), Relaxed);
        if before == 0 && used > 0 {
            self.budget.holders.fetch_add(1, Relaxed);
        } else if before > 0 && used == 0 {
            self.budget.holders.fetch_sub(1, Relaxed);
        }
        let wanted = used / RESERVATION_STEP * RESERVATION_STEP;
        if wanted <= UNREFUSED_BYTES {
            self.reservation.resize_anyway(wanted);
        }
        self.is_refused = self.reservation.try_resize(wanted).is_err();
    }

    pub(crate) fn add(&mut self, bytes: usize) {
        self.set(self.used + bytes);
    }

    /// Whether the pool is full, or the budget is exceeded and this account has more than an equal share.
    pub(crate) fn must_free(&self) -> bool {
        let budget = &*self.budget;
        self.is_refused
            || budget.used() > budget.limit
                && self.used > budget.limit / budget.holders.load(Relaxed).max(1)
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_account_above_its_share_frees_memory() {
        let budget = Budget::new(1_000);
        let (mut small, mut large, _idle) = (budget.account(), budget.account(), budget.account());
        small.set(400);
        large.set(600);
        assert!(!large.must_free());
        small.add(1);
        assert!(large.must_free() && !small.must_free());
        drop(large);
        assert_eq!(budget.used(), 401);
    }

    #[test]
    fn a_buffer_is_freed_early_in_a_full_pool() {
        let pool = budget::Pool::new(10 << 20);
        let table = pool.account(budget::Service::Iceberg, "orders");
        let mut buffer = env::Env::sim(1).metered_call(&table, || Budget::new(1 << 30).account());
        buffer.set(6 << 20);
        assert!(!buffer.must_free() && table.reserved() == 6 << 20);
        buffer.set(9 << 20);
        assert!(buffer.must_free());
        buffer.set(0);
        let _others = pool.account(budget::Service::Sql, "view").try_reserve(8 << 20).unwrap();
        buffer.set(2 << 20);
        assert!(!buffer.must_free());
    }
}
