//! How much memory this process may use, and who uses it.

mod alarm;
mod allocator;
mod guard;
mod metered;
mod samples;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::{LazyLock, OnceLock};

use budget::{Account, JobId, Pool};

pub use self::allocator::Allocator;
pub use self::guard::enable_memory_guard;
pub use self::metered::{Metered, current_account};
use crate::{Env, Task};

/// The assumed memory in bytes if the system does not report it.
const UNKNOWN: u64 = 1 << 30;

/// With this much memory or more, budgets have their full size. Together they are about half of it.
const AMPLE: u64 = 2 << 30;
/// Budgets shrink no further than for this much memory.
const SCARCE: u64 = 128 << 20;

/// The default size of the memory pool, in percent of the memory.
const POOL_PERCENT: u64 = 40;
/// The memory of a simulated process, and the size of its pool.
const SIMULATED: u64 = 1 << 30;

/// What all environments of a node share.
#[derive(Debug, Default)]
pub(crate) struct NodeMemory {
    /// Created at its first use, since a client has no need to read the limits.
    pool: OnceLock<Pool>,
}

impl Env {
    /// Returns how much memory this process may use, in bytes: the machine's, or less if a control
    /// group limits it. In a simulation it is one gigabyte.
    #[must_use]
    pub fn memory(&self) -> u64 {
        if self.is_sim() { SIMULATED } else { os() }
    }

    /// Returns the default size of a large buffer or cache of the broker: `full_bytes`, or in
    /// proportion less if the process has under 2 GiB of [memory](Self::memory). A simulation has the
    /// full size.
    #[must_use]
    pub fn memory_budget(&self, full_bytes: usize) -> usize {
        if self.is_sim() { full_bytes } else { scaled(full_bytes, os()) }
    }

    /// Returns the pool from which all services reserve memory. Derived environments have the same.
    #[must_use]
    pub fn memory_pool(&self) -> &Pool {
        self.node_memory().pool.get_or_init(|| {
            let bytes = if self.is_sim() { SIMULATED } else { os() / 100 * POOL_PERCENT };
            Pool::new(usize::try_from(bytes).unwrap_or(usize::MAX))
        })
    }

    /// Has the memory guard watch this environment's pool: when the process is near its limit, it stops
    /// the account that has grown most. It also reports a crash in a job to the pool. This does nothing
    /// in a simulation, or without [`enable_memory_guard`].
    ///
    /// # Errors
    /// The guard's thread cannot be created.
    pub fn guard_memory(&self) -> io::Result<()> {
        if self.is_sim() {
            return Ok(());
        }
        guard::watch(self.node_memory(), usize::try_from(os()).unwrap_or(usize::MAX))
    }

    /// Returns an ID of the host's boot, and how many processes its kernel has killed for their memory
    /// since. `None` if the system does not tell.
    #[must_use]
    pub fn oom_kills(&self) -> Option<(String, u64)> {
        if self.is_sim() { None } else { crate::platform::memory::oom_kills() }
    }

    /// Charges what `future` allocates to `account` until it is freed, on whatever thread. The memory
    /// guard picks its victim by these charges. Tasks that the future starts are not charged.
    pub fn metered<F: Future>(&self, account: &Account, future: F) -> Metered<F> {
        Metered::new(account.clone(), future)
    }

    /// Like [`spawn`](Self::spawn), but the task runs metered for the [caller's](current_account) account.
    pub fn spawn_metered<F>(&self, name: &'static str, future: F) -> Task<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.spawn(name, self.metered(&current_account(), future))
    }

    /// Runs the work of a job metered, unless the job is held. The work is dropped when a hold begins,
    /// and started again when that ends.
    pub async fn run_job<F: Future>(&self, job: &JobId, mut start: impl FnMut() -> F) -> F::Output {
        loop {
            if let Ok(account) = self.memory_pool().start_job(job) {
                tokio::select! {
                    biased;
                    _ = account.stopped() => {}
                    output = self.metered(&account, Box::pin(start())) => return output,
                }
            }
            self.memory_pool().resumed(job).await;
        }
    }

    /// Does the same as [`metered`](Self::metered) for blocking work.
    pub fn metered_call<T>(&self, account: &Account, work: impl FnOnce() -> T) -> T {
        metered::charged_to(account, work)
    }
}

/// Returns the machine's memory, or the limit of this process's control group (version 2 or 1).
fn os() -> u64 {
    static BYTES: LazyLock<u64> =
        LazyLock::new(|| crate::platform::memory::total().unwrap_or(UNKNOWN));
    *BYTES
}

fn scaled(full_bytes: usize, memory: u64) -> usize {
    (full_bytes as u128 * u128::from(memory.clamp(SCARCE, AMPLE)) / u128::from(AMPLE)) as usize
}
