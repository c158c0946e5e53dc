//! Lets readers detect that records they have read may have been truncated.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Partition;

/// A number that no other partition of this process has, or had.
#[derive(Debug)]
pub(super) struct Generation(AtomicU64);

impl Generation {
    pub(super) fn new() -> Self {
        Self(AtomicU64::new(unused()))
    }

    /// Call under the partition's lock, before truncating the log.
    pub(super) fn advance(&self) {
        self.0.store(unused(), Ordering::SeqCst);
    }
}

fn unused() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

impl Partition {
    /// A number that changes whenever the log is truncated. If it is the same before a read and at
    /// a later time, the log still has what was read, unless retention or compaction removed it.
    pub fn generation(&self) -> u64 {
        self.generation.0.load(Ordering::SeqCst)
    }
}
