//! The memory budget that all stores of a process share.
//!
//! Half of it is for write buffers. When they exceed it, each stream thread that holds more than
//! half of an equal share commits, checkpoints and evicts its own stores. The threads that do not
//! hold at most half of the limit together.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};

use env::watch;

/// The default of `state.memory.max.bytes`.
const DEFAULT_BYTES: usize = 128 << 20;

pub(crate) struct Budget {
    total: AtomicUsize,
    used: AtomicUsize,
    accounts: AtomicUsize,
    /// Wakes idle threads when the write buffers exceed their share.
    pressure: watch::Sender<()>,
}

impl Budget {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            total: AtomicUsize::new(DEFAULT_BYTES),
            used: AtomicUsize::new(0),
            accounts: AtomicUsize::new(0),
            pressure: watch::Sender::new(()),
        })
    }

    pub(super) fn of_process() -> Arc<Self> {
        static BUDGET: LazyLock<Arc<Budget>> = LazyLock::new(Budget::new);
        Arc::clone(&BUDGET)
    }

    pub(crate) fn set_total(&self, bytes: usize) {
        self.total.store(bytes, Relaxed);
    }

    fn write_buffer_bytes(&self) -> usize {
        self.total.load(Relaxed) / 2
    }

    pub(super) fn block_cache_bytes(&self) -> u64 {
        self.total.load(Relaxed) as u64 / 8 * 3
    }

    /// Memtables need about twice the bytes that fjall counts, so this is the remaining eighth.
    pub(super) fn memtable_bytes(&self) -> u64 {
        self.total.load(Relaxed) as u64 / 16
    }

    pub(crate) fn account(self: &Arc<Self>) -> Account {
        self.accounts.fetch_add(1, Relaxed);
        Account { budget: Arc::clone(self), used: 0, pressure: self.pressure.subscribe() }
    }
}

/// The write buffers of one thread.
pub(crate) struct Account {
    budget: Arc<Budget>,
    used: usize,
    pressure: watch::Receiver<()>,
}

impl Account {
    /// Reports the thread's usage, and tells whether it has to free it.
    pub(crate) fn report(&mut self, used: usize) -> bool {
        let budget = &*self.budget;
        let change = used.wrapping_sub(std::mem::replace(&mut self.used, used));
        let before = budget.used.fetch_add(change, Relaxed);
        let limit = budget.write_buffer_bytes();
        if before.wrapping_add(change) <= limit {
            return false;
        }
        if before <= limit {
            budget.pressure.send_replace(());
        }
        used > limit / (2 * budget.accounts.load(Relaxed))
    }

    /// Waits until the budget is exceeded. Cancel safe.
    pub(crate) async fn pressure(&mut self) {
        // The budget holds the sender, so the channel stays open.
        _ = self.pressure.changed().await;
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.budget.used.fetch_sub(self.used, Relaxed);
        self.budget.accounts.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_threads_with_a_large_share_free_memory() {
        let budget = Budget::new();
        budget.set_total(2_000);
        let (mut small, mut large) = (budget.account(), budget.account());
        assert!(!small.report(200));
        assert!(!large.report(800));
        assert!(large.report(801));
        assert!(!small.report(250));
        assert!(small.report(251));
        drop(large);
        assert!(!small.report(1_000));
    }
}
