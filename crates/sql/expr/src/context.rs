//! What functions need from outside: the clock, randomness and settings.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::{Error, Zone};

/// The clock and the source of randomness.
pub trait Context: Send + Sync {
    /// Milliseconds since the epoch.
    fn now_ms(&self) -> i64;
    /// 64 random bits.
    fn random(&self) -> u64;
}

/// A clock that stands still, and a seeded sequence of random numbers.
#[derive(Debug)]
pub struct FixedContext {
    now_ms: i64,
    counter: AtomicU64,
}

impl FixedContext {
    pub fn new(now_ms: i64, seed: u64) -> Self {
        FixedContext { now_ms, counter: AtomicU64::new(seed << 32) }
    }
}

impl Context for FixedContext {
    fn now_ms(&self) -> i64 {
        self.now_ms
    }

    fn random(&self) -> u64 {
        twox_hash::XxHash3_64::oneshot(&self.counter.fetch_add(1, Ordering::Relaxed).to_le_bytes())
    }
}

/// The settings that functions read.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// `ksql.functions.collect_list.limit`.
    pub collect_list_limit: Option<usize>,
    /// `ksql.functions.collect_set.limit`.
    pub collect_set_limit: Option<usize>,
    /// The server's zone, for TIMESTAMP_FORMAT and the deprecated time functions.
    pub time_zone: Zone,
    /// Gives the results that queries of command version 1 have in their state: a failed argument
    /// fails its call, JSON_RECORDS quotes strings, and GEO_DISTANCE is NULL for a NULL unit.
    pub is_legacy: bool,
    /// Rejects a constant that would fail a comparison or a condition for every row, and STDDEV_SAMP.
    /// A stored query is planned without these checks.
    pub checks_constants: bool,
}

impl Options {
    /// Applies a setting, and returns whether it is one of these.
    ///
    /// # Errors
    /// The value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<bool, Error> {
        let limit = match name {
            "ksql.functions.collect_list.limit" => &mut self.collect_list_limit,
            "ksql.functions.collect_set.limit" => &mut self.collect_set_limit,
            _ => return Ok(false),
        };
        let invalid =
            |_| Error::new(format!("{name} must be a whole number from 0, not '{value}'"));
        *limit = Some(value.trim().parse().map_err(invalid)?);
        Ok(true)
    }
}
