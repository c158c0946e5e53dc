//! Tracks which partitions of a follower's session its next fetch must read.
//!
//! **Invariant:** the cost of a follower fetch scales with the changes, not the session size.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use replication::{Changes, Partition, Subscription};

/// The positions of partitions that were in the last request, have changed, or are not settled (the
/// follower has more records to fetch, is out of sync, or got an error).
#[derive(Debug, Default)]
pub(super) struct Due {
    pub(super) changes: Arc<Changes>,
    pub(super) places: BTreeSet<u64>,
}

impl Due {
    /// Adds the partitions that have changed since the last call.
    pub(super) fn collect(&mut self) {
        self.places.extend(self.changes.take());
    }
}

/// A session's subscription to a replica's changes; unsubscribes on drop.
#[derive(Debug)]
pub(super) struct Watched {
    partition: Weak<Partition>,
    pub(super) subscription: Arc<Subscription>,
}

impl Watched {
    pub(super) fn new(partition: &Arc<Partition>, changes: &Arc<Changes>, place: u64) -> Self {
        let subscription = Subscription::new(changes, place);
        partition.subscribe(&subscription);
        Self { partition: Arc::downgrade(partition), subscription }
    }

    pub(super) fn is_of(&self, partition: &Arc<Partition>) -> bool {
        self.partition.as_ptr() == Arc::as_ptr(partition)
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        if let Some(partition) = self.partition.upgrade() {
            partition.unsubscribe(&self.subscription);
        }
    }
}
