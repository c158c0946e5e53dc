//! Counters for the hot path.

use std::sync::atomic::{AtomicU64, Ordering};

/// A counter that any thread can add to. Threads that add often should each have their own.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Starts at 0.
    pub const fn new() -> Self {
        Self(AtomicU64::new(0))
    }

    /// Adds an amount.
    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The current number of items of some kind, such as waiting requests.
#[derive(Debug, Default)]
pub struct Level(AtomicU64);

/// Counts as one item until it is dropped.
#[derive(Debug)]
pub struct Inside<'a>(&'a Level);

impl Level {
    /// Adds an item until the result is dropped.
    pub fn enter(&self) -> Inside<'_> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Inside(self)
    }

    /// Returns the current number.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for Inside<'_> {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}
