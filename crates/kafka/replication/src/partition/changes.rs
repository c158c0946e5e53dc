//! Tracks which of a reader's partitions have changed since its last fetch.
//!
//! A follower fetches thousands of partitions repeatedly, and few of them change. Each partition
//! reports changes to its [`Subscription`]s, so a fetch pays only for the changed partitions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// The partitions of one reader that have changed.
#[derive(Debug, Default)]
pub struct Changes {
    changed: Mutex<Vec<Arc<Subscription>>>,
    wake: Notify,
}

/// One reader's subscription to the changes of one partition.
#[derive(Debug)]
pub struct Subscription {
    changes: Arc<Changes>,
    /// The reader's number for the partition.
    number: AtomicU64,
    is_noted: AtomicBool,
}

impl Changes {
    /// Takes the numbers of the partitions that have changed since the last call. Read the
    /// partitions after this call, so that no change is missed.
    pub fn take(&self) -> Vec<u64> {
        let changed = std::mem::take(&mut *self.lock());
        let number = |subscription: Arc<Subscription>| {
            // Acquires what was written to the partition before the change was noted.
            subscription.is_noted.swap(false, Ordering::AcqRel);
            subscription.number.load(Ordering::Relaxed)
        };
        changed.into_iter().map(number).collect()
    }

    /// Waits until there is something for the reader. A change that came before this call counts.
    pub async fn woken(&self) {
        self.wake.notified().await;
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Subscription>>> {
        self.changed.lock()
    }
}

impl Subscription {
    /// Creates a subscription that reports to `changes` under the reader's `number`.
    pub fn new(changes: &Arc<Changes>, number: u64) -> Arc<Self> {
        let (changes, number) = (Arc::clone(changes), AtomicU64::new(number));
        Arc::new(Self { changes, number, is_noted: AtomicBool::new(false) })
    }

    /// Gives the partition another number. The reader must not take changes at the same time.
    pub fn renumber(&self, number: u64) {
        self.number.store(number, Ordering::Relaxed);
    }

    /// Marks the partition as changed, and wakes the reader if `wakes`.
    pub(super) fn note(self: &Arc<Self>, wakes: bool) {
        if !self.is_noted.swap(true, Ordering::AcqRel) {
            self.changes.lock().push(Arc::clone(self));
        }
        if wakes {
            self.changes.wake.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_told_once_and_under_the_latest_number() {
        let changes = Arc::new(Changes::default());
        let (one, two) = (Subscription::new(&changes, 1), Subscription::new(&changes, 2));
        one.note(false);
        one.note(true);
        two.note(false);
        two.renumber(7);
        assert_eq!(changes.take(), [1, 7]);
        assert_eq!(changes.take(), [0; 0]);
        two.note(false);
        assert_eq!(changes.take(), [7]);
    }
}
