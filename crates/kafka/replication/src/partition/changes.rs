//! Tracks which of a reader's partitions have changed since its last fetch.
//!
//! A reader fetches up to thousands of partitions repeatedly, and few of them change. Each partition
//! reports changes to its [`Subscription`]s, so a fetch pays only for the changed partitions.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::waiters::Visibility;

/// The partitions of one reader that have changed.
#[derive(Debug, Default)]
pub struct Changes {
    changed: Mutex<Vec<Arc<Subscription>>>,
    wake: Notify,
}

/// One reader's subscription to the changes of one partition.
#[derive(Debug)]
pub struct Subscription {
    /// Weak, because the list of changes holds the subscription.
    changes: Weak<Changes>,
    visibility: Visibility,
    /// The reader's number for the partition.
    number: AtomicU64,
    is_noted: AtomicBool,
    /// Whether records have become visible since the reader last took its changes.
    has_records: AtomicBool,
    /// Whether the partition reports to this subscription. Changed under the lock of its waiters.
    is_listed: AtomicBool,
}

impl Changes {
    /// Takes the numbers of the partitions that have changed since the last call. Read the
    /// partitions after this call, so that no change is missed.
    pub fn take(&self) -> Vec<u64> {
        let changed = std::mem::take(&mut *self.lock());
        let number = |subscription: Arc<Subscription>| {
            subscription.has_records.store(false, Ordering::Relaxed);
            // Acquires what was written to the partition before the change was noted.
            subscription.is_noted.swap(false, Ordering::AcqRel);
            subscription.number.load(Ordering::Relaxed)
        };
        changed.into_iter().map(number).collect()
    }

    /// Discards the changes so far and their wake-up, before a check of all partitions.
    pub fn clear(&self) {
        // In this order, so that a subscription that lapses meanwhile still wakes the reader.
        pin!(self.wake.notified()).enable();
        self.take();
    }

    /// Waits until there is something for the reader. A change that came before this call counts.
    pub async fn woken(&self) {
        self.wake.notified().await;
    }

    pub(super) fn wake(&self) {
        self.wake.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Subscription>>> {
        self.changed.lock()
    }
}

impl Subscription {
    /// Creates a subscription that reports to `changes` under the reader's `number`.
    pub fn new(changes: &Arc<Changes>, visibility: Visibility, number: u64) -> Arc<Self> {
        Arc::new(Self {
            changes: Arc::downgrade(changes),
            visibility,
            number: AtomicU64::new(number),
            is_noted: AtomicBool::new(false),
            has_records: AtomicBool::new(false),
            is_listed: AtomicBool::new(false),
        })
    }

    /// Gives the partition another number. The reader must not take changes at the same time.
    pub fn renumber(&self, number: u64) {
        self.number.store(number, Ordering::Relaxed);
    }

    pub(super) fn is_listed(&self) -> bool {
        self.is_listed.load(Ordering::Relaxed)
    }

    pub(super) fn set_listed(&self, is_listed: bool) {
        self.is_listed.store(is_listed, Ordering::Relaxed);
    }

    /// Reports that the end offset for `moved` has advanced. Returns the reader if it is to be woken.
    ///
    /// A reader that has not taken the previous change is no longer listed afterwards. A session
    /// outlives its client, and would otherwise slow down every append.
    pub(super) fn on_visible(self: &Arc<Self>, moved: Visibility) -> Option<Arc<Changes>> {
        if moved == self.visibility {
            if self.has_records.swap(true, Ordering::Relaxed) {
                // Noting the change afterwards makes the reader see this, and subscribe again.
                self.set_listed(false);
            }
            return self.note();
        }
        if moved == Visibility::HighWatermark {
            // Every reader receives the high watermark with its next response.
            self.note();
        }
        None
    }

    /// Marks the partition as changed. Returns the reader, unless it is gone.
    pub(super) fn note(self: &Arc<Self>) -> Option<Arc<Changes>> {
        let changes = self.changes.upgrade()?;
        if !self.is_noted.swap(true, Ordering::AcqRel) {
            changes.lock().push(Arc::clone(self));
        }
        Some(changes)
    }
}

#[cfg(test)]
mod tests {
    use super::Visibility::{HighWatermark, LastStable, LogEnd};
    use super::*;

    #[test]
    fn a_change_is_told_once_and_under_the_latest_number() {
        let changes = Arc::new(Changes::default());
        let [one, two] = [1, 2].map(|number| Subscription::new(&changes, LogEnd, number));
        one.note();
        one.note();
        two.note();
        two.renumber(7);
        assert_eq!(changes.take(), [1, 7]);
        assert_eq!(changes.take(), [0; 0]);
        two.note();
        assert_eq!(changes.take(), [7]);
    }

    #[test]
    fn a_reader_is_woken_only_for_records_that_it_may_see() {
        let changes = Arc::new(Changes::default());
        let committed = Subscription::new(&changes, LastStable, 1);
        let effects = [LogEnd, HighWatermark, LastStable]
            .map(|moved| (committed.on_visible(moved).is_some(), changes.take().len()));
        assert_eq!(effects, [(false, 0), (false, 1), (true, 1)]);
    }

    #[test]
    fn only_a_change_after_clearing_wakes_the_reader() {
        let changes = Changes::default();
        changes.wake();
        changes.clear();
        assert!(!pin!(changes.wake.notified()).enable());
        changes.clear();
        changes.wake();
        assert!(pin!(changes.wake.notified()).enable());
    }

    #[test]
    fn changes_that_were_never_taken_are_freed() {
        let changes = Arc::new(Changes::default());
        Subscription::new(&changes, LogEnd, 1).note();
        let weak = Arc::downgrade(&changes);
        drop(changes);
        assert!(weak.upgrade().is_none());
    }
}
