//! Which partitions of a follower's session its next fetch has to look at.
//!
//! **Invariant:** a fetch of a follower costs what has changed, not what its session holds.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use replication::{Changes, Partition, Subscription};

/// The places of partitions that were named by the last request, have changed, or are not settled:
/// there are more records for the follower, it is not in sync, or there was an error.
#[derive(Debug, Default)]
pub(super) struct Due {
    pub(super) changes: Arc<Changes>,
    pub(super) places: BTreeSet<u64>,
}

impl Due {
    /// Adds what has changed since the last call.
    pub(super) fn collect(&mut self) {
        self.places.extend(self.changes.take());
    }
}

/// A replica whose changes are noted for the session, until this is dropped.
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
