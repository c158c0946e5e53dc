//! A part of `iceberg.memory.bytes` that all tables of a node share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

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
        Account { budget: Arc::clone(self), used: 0 }
    }
}

/// The memory of one buffer.
pub(crate) struct Account {
    budget: Arc<Budget>,
    used: usize,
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
    }

    pub(crate) fn add(&mut self, bytes: usize) {
        self.set(self.used + bytes);
    }

    /// Whether the budget is exceeded, and this account has more than an equal share of it.
    pub(crate) fn must_free(&self) -> bool {
        let budget = &*self.budget;
        budget.used() > budget.limit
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
}
