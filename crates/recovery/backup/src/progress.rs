//! How far a long operation is, for another task to show.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

/// Work is counted in any unit: only the ratio is shown.
#[derive(Debug, Default)]
pub struct Progress {
    done: AtomicU64,
    total: AtomicU64,
    bytes: AtomicU64,
    activity: Mutex<String>,
}

impl Progress {
    /// From 0 to 100, or `None` while the amount of work is not known.
    pub fn percent(&self) -> Option<u64> {
        let done = u128::from(self.done.load(Relaxed)) * 100;
        done.checked_div(self.total.load(Relaxed).into()).map(|percent| percent.min(100) as u64)
    }

    /// The bytes that were transferred.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// What the operation does or waits for, while it transfers nothing.
    pub fn activity(&self) -> Option<String> {
        Some(self.activity.lock().clone()).filter(|text| !text.is_empty())
    }

    /// The text stands until work is counted.
    pub(crate) fn doing(&self, activity: impl Into<String>) {
        *self.activity.lock() = activity.into();
    }

    pub(crate) fn begin(&self, total: u64) {
        self.doing("");
        self.done.store(0, Relaxed);
        self.total.store(total, Relaxed);
    }

    pub(crate) fn add(&self, work: u64, bytes: u64) {
        self.doing("");
        self.done.fetch_add(work, Relaxed);
        self.bytes.fetch_add(bytes, Relaxed);
    }
}
