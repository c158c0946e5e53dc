//! The memory budget that all stores of a process share.
//!
//! Half of it is for write buffers. When they exceed it, each stream thread that holds more than
//! half of an equal share commits, checkpoints and evicts its own stores. The threads that do not
//! hold at most half of the limit together.
//!
//! In a server, all of it is also reserved from the memory pool. A thread frees its buffers in the
//! same way when the pool has nothing to spare.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, OnceLock};

use budget::{Exhausted, Pool, Reservation, Service};
use env::watch;
use parking_lot::Mutex;

/// The default of `state.memory.max.bytes`. In a server it is at most a quarter of the pool.
const DEFAULT_BYTES: usize = 128 << 20;
/// A reservation changes in steps of this size. It is rounded down, so that a small application
/// holds none.
const STEP_BYTES: usize = 256 << 10;
/// Less than this is not worth a commit and a file, whatever the pool needs.
const FREED_BYTES_MIN: usize = 1 << 20;

pub(crate) struct Budget {
    total: AtomicUsize,
    used: AtomicUsize,
    accounts: AtomicUsize,
    /// Wakes idle threads when the write buffers exceed their share.
    pressure: watch::Sender<()>,
    /// For the block cache and the memtables, once a database is open.
    shared: OnceLock<Mutex<Reservation>>,
}

impl Budget {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            total: AtomicUsize::new(DEFAULT_BYTES),
            used: AtomicUsize::new(0),
            accounts: AtomicUsize::new(0),
            pressure: watch::Sender::new(()),
            shared: OnceLock::new(),
        })
    }

    pub(super) fn of_process() -> Arc<Self> {
        static BUDGET: LazyLock<Arc<Budget>> = LazyLock::new(Budget::new);
        Arc::clone(&BUDGET)
    }

    /// Only the first call has an effect.
    pub(super) fn join(&self, pool: &Pool) {
        self.shared.get_or_init(|| {
            self.total.fetch_min(pool.limit() / 4, Relaxed);
            Mutex::new(pool.account(Service::Sql, "state stores").reservation())
        });
    }

    /// Reserves what all open databases have in common.
    pub(super) fn reserve_shared(&self) {
        if let Some(shared) = self.shared.get() {
            shared.lock().resize_anyway(self.total.load(Relaxed) - self.write_buffer_bytes());
        }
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

    pub(crate) fn account(self: &Arc<Self>, of_pool: &budget::Account) -> Account {
        self.accounts.fetch_add(1, Relaxed);
        Account {
            budget: Arc::clone(self),
            used: 0,
            pressure: self.pressure.subscribe(),
            spare: of_pool.reservation(),
            is_overdrawn: false,
            kept: of_pool.reservation(),
        }
    }
}

/// The memory of one thread.
pub(crate) struct Account {
    budget: Arc<Budget>,
    /// By write buffers that can be evicted.
    used: usize,
    pressure: watch::Receiver<()>,
    /// For all that a commit and an eviction free.
    spare: Reservation,
    /// Whether the pool has refused the last growth of that.
    is_overdrawn: bool,
    /// For the stores that exist only in memory.
    kept: Reservation,
}

impl Account {
    /// Reports the thread's write buffers, and the `other` memory that a commit frees. Tells whether
    /// it has to free them.
    pub(crate) fn report(&mut self, used: usize, other: usize) -> bool {
        let is_refused = !self.reserve(used + other);
        let budget = &*self.budget;
        let change = used.wrapping_sub(std::mem::replace(&mut self.used, used));
        let before = budget.used.fetch_add(change, Relaxed);
        let limit = budget.write_buffer_bytes();
        if before.wrapping_add(change) <= limit {
            return is_refused;
        }
        if before <= limit {
            budget.pressure.send_replace(());
        }
        is_refused || used > limit / (2 * budget.accounts.load(Relaxed))
    }

    /// Returns false if the pool needs the memory back.
    fn reserve(&mut self, bytes: usize) -> bool {
        let wanted = bytes / STEP_BYTES * STEP_BYTES;
        if wanted != self.spare.bytes() {
            let growth = wanted.saturating_sub(self.spare.bytes());
            self.is_overdrawn = growth > 0 && self.spare.try_grow_spare(growth).is_err();
            self.spare.resize_anyway(wanted);
        }
        wanted < FREED_BYTES_MIN || !self.is_overdrawn && !self.spare.account().should_release()
    }

    /// Reports the memory that the thread cannot free.
    pub(crate) fn keep(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.kept.try_resize(bytes / STEP_BYTES * STEP_BYTES)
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
        let mut small = budget.account(&budget::Account::unlimited());
        let mut large = budget.account(&budget::Account::unlimited());
        assert!(!small.report(200, 0));
        assert!(!large.report(800, 0));
        assert!(large.report(801, 0));
        assert!(!small.report(250, 0));
        assert!(small.report(251, 0));
        drop(large);
        assert!(!small.report(1_000, 0));
    }

    #[test]
    fn a_thread_frees_what_the_pool_cannot_spare_and_fails_on_what_it_cannot_free() {
        let of_pool = Pool::new(16 << 20).account(Service::Sql, "view");
        let mut thread = Budget::new().account(&of_pool);
        assert!(!thread.report(2 << 20, 2 << 20));
        assert_eq!(of_pool.reserved(), 4 << 20);
        assert!(thread.report(13 << 20, 2 << 20));
        assert!(!thread.report(0, 0));
        thread.keep(8 << 20).unwrap();
        thread.keep(16 << 20).unwrap_err();
        drop(thread);
        assert_eq!(of_pool.reserved(), 0);
    }
}
