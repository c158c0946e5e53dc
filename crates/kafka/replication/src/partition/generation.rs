//! Tells readers that records which they have read may no longer be those of the log.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Partition;

/// A number that no other partition of this process has, or had.
#[derive(Debug)]
pub(super) struct Generation(AtomicU64);

impl Generation {
    pub(super) fn new() -> Self {
        Self(AtomicU64::new(unused()))
    }

    /// To be called under the partition's lock, before the log is cut.
    pub(super) fn advance(&self) {
        self.0.store(unused(), Ordering::SeqCst);
    }
}

fn unused() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

impl Partition {
    /// A number that changes whenever the log is cut. If it is the same before a read and at a later
    /// time, the log still has what was read, unless retention or compaction took it.
    pub fn generation(&self) -> u64 {
        self.generation.0.load(Ordering::SeqCst)
    }
}
