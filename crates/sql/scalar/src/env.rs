//! What an expression may depend on besides its row.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use budget::{Account, Exhausted};
use jiff::tz::TimeZone;

use crate::{Result, Type, check_size, datetime};

/// A smaller value is built without asking the memory pool.
const LARGE_VALUE_BYTES: usize = 1 << 20;

/// Names of catalog objects, for `regclass`, `regproc`, `regnamespace` and `regrole`.
pub trait Catalog: Send + Sync {
    fn oid(&self, ty: &Type, name: &str) -> Result<u32>;
    fn name(&self, ty: &Type, oid: u32) -> Option<String>;
}

/// The environment of a statement. Clones share one sequence of random numbers.
#[derive(Clone)]
pub struct Env {
    /// The time of the statement, in microseconds since the Unix epoch. 0 stands for no clock, as in
    /// a materialized view: reading `now` or `today` from text then fails.
    pub now: i64,
    pub zone: TimeZone,
    pub catalog: Option<Arc<dyn Catalog>>,
    random: Arc<AtomicU64>,
    memory: Option<Arc<Memory>>,
}

struct Memory {
    account: Account,
    /// The first refusal of a value.
    refusal: OnceLock<Exhausted>,
}

impl Env {
    pub fn new(now: i64, seed: u64) -> Self {
        Env { now, zone: TimeZone::UTC, catalog: None, random: Arc::new(seed.into()), memory: None }
    }

    pub fn with_zone(self, name: &str) -> Result<Self> {
        Ok(Env { zone: datetime::zone(name)?, ..self })
    }

    pub fn with_catalog(self, catalog: Arc<dyn Catalog>) -> Self {
        Env { catalog: Some(catalog), ..self }
    }

    /// Makes functions ask an account before they build a large value. The caller must then call
    /// [`Self::check_memory`] before it relies on any result.
    pub fn with_account(self, account: Account) -> Self {
        Env { memory: Some(Arc::new(Memory { account, refusal: OnceLock::new() })), ..self }
    }

    /// Fails if the account is stopped, or has ever refused a value. Unlike other errors, a refusal
    /// does not follow from the row, so it must end the whole query or task.
    pub fn check_memory(&self) -> Result<()> {
        let Some(memory) = &self.memory else { return Ok(()) };
        memory.account.check()?;
        memory.refusal.get().map_or(Ok(()), |refusal| Err(refusal.clone().into()))
    }

    /// Fails if a value of this size is too large, or the account has no room to build it.
    pub fn check_value(&self, bytes: usize) -> Result<()> {
        check_size(bytes)?;
        // A buffer is copied into the value.
        self.check_room(2 * bytes)
    }

    /// Fails if the account has no room for so many further bytes. It does not keep them.
    #[inline]
    pub fn check_room(&self, bytes: usize) -> Result<()> {
        match &self.memory {
            Some(memory) if bytes >= LARGE_VALUE_BYTES => match memory.account.try_reserve(bytes) {
                Ok(_) => Ok(()),
                Err(refusal) => Err(memory.refusal.get_or_init(|| refusal).clone().into()),
            },
            _ => Ok(()),
        }
    }

    /// Returns the next number of a SplitMix64 sequence, which is not cryptographically secure.
    pub fn random(&self) -> u64 {
        const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
        let mut bits = self.random.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }
}

impl Default for Env {
    fn default() -> Self {
        Env::new(0, 0)
    }
}

impl fmt::Debug for Env {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Env").field("now", &self.now).finish_non_exhaustive()
    }
}
