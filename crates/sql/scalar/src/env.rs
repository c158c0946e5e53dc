//! What an expression may depend on besides its row.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use jiff::tz::TimeZone;

use crate::{Result, Type, datetime};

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
}

impl Env {
    pub fn new(now: i64, seed: u64) -> Self {
        Env { now, zone: TimeZone::UTC, catalog: None, random: Arc::new(seed.into()) }
    }

    pub fn with_zone(self, name: &str) -> Result<Self> {
        Ok(Env { zone: datetime::zone(name)?, ..self })
    }

    pub fn with_catalog(self, catalog: Arc<dyn Catalog>) -> Self {
        Env { catalog: Some(catalog), ..self }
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
