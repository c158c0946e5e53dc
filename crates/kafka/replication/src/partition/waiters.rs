//! Purgatory: delayed operations that wait for a partition to change.
//!
//! An operation registers with each partition and then rechecks its condition, so that no wakeup is
//! lost. The task that changes the partition wakes it, and it resumes in its own task, on its own
//! thread. Each operation has its own deadline timer.
//!
//! **Invariant:** an append to a partition without waiters takes no lock in this module.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering, fence};

use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;
use tokio::sync::Notify;

use super::changes::{Changes, Subscription};
use super::state::Published;

/// How far a reader may read, and so which offset's movement wakes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Visibility {
    /// Followers: up to the log end offset.
    LogEnd,
    /// `read_uncommitted` consumers: up to the high watermark.
    HighWatermark,
    /// `read_committed` consumers: up to the last stable offset.
    LastStable,
}

/// A delayed operation. It is woken when enough data has arrived or the partition's state changes.
#[derive(Debug)]
pub struct Parked {
    /// Orders the operations that wait for data by arrival.
    id: u64,
    missing_bytes: AtomicI64,
    notify: Notify,
}

impl Parked {
    /// An operation that wants to be woken once `missing_bytes` more bytes became visible.
    pub fn new(missing_bytes: i64) -> Arc<Self> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Arc::new(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            missing_bytes: AtomicI64::new(missing_bytes),
            notify: Notify::new(),
        })
    }

    /// Waits until woken. A wake that came before this call is not lost.
    pub async fn woken(&self) {
        self.notify.notified().await;
    }

    /// Wakes the operation unconditionally.
    pub fn wake(&self) {
        self.notify.notify_one();
    }

    /// Counts newly visible `bytes`, and wakes the operation once it has enough.
    pub fn arrived(&self, bytes: i64) {
        if self.missing_bytes.fetch_sub(bytes, Ordering::Relaxed) <= bytes {
            self.notify.notify_one();
        }
    }
}

#[derive(Debug)]
struct ForOffset {
    offset: i64,
    parked: Arc<Parked>,
}

/// A partition mostly has a single waiting append, which then needs no allocation here.
type OffsetWaiters = SmallVec<ForOffset, 1>;

#[derive(Debug)]
struct ForData {
    visibility: Visibility,
    parked: Arc<Parked>,
}

#[derive(Debug, Default)]
struct Lists {
    for_offset: OffsetWaiters,
    for_sync: OffsetWaiters,
    for_data: BTreeMap<u64, ForData>,
    /// The subscriptions of fetch sessions, which persist across fetches.
    subscriptions: Vec<Arc<Subscription>>,
}

impl Lists {
    fn is_empty(&self) -> bool {
        self.for_offset.is_empty()
            && self.for_sync.is_empty()
            && self.for_data.is_empty()
            && self.subscriptions.is_empty()
    }
}

/// A parked operation that deregisters on drop, so that a disconnected client leaks nothing.
#[derive(Debug)]
pub(crate) struct Waiting<'a> {
    waiters: &'a Waiters,
    parked: Arc<Parked>,
}

impl Waiting<'_> {
    /// Wakes the operation once the high watermark is at or above `offset`.
    pub(crate) fn for_high_watermark(&self, offset: i64) {
        self.waiters.await_high_watermark(offset, &self.parked);
    }

    /// Wakes the operation once everything below `offset` is flushed.
    pub(crate) fn for_sync(&self, offset: i64) {
        self.waiters.await_synced(offset, &self.parked);
    }

    /// Wakes the operation on [`Waiters::wake_all`].
    pub(crate) fn for_news(&self) {
        self.for_high_watermark(i64::MAX);
    }

    /// Waits until woken. A wake that came before this call is not lost.
    pub(crate) async fn woken(&self) {
        self.parked.woken().await;
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.waiters.forget_offsets(&self.parked);
    }
}

/// The operations that wait for one partition.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    any: AtomicBool,
    /// Counts what would wake a waiting fetch, also while none waits.
    events: AtomicU64,
    lists: Mutex<Option<Box<Lists>>>,
}

impl Waiters {
    /// An operation that is parked here and waits for nothing yet.
    pub(crate) fn park(&self) -> Waiting<'_> {
        Waiting { waiters: self, parked: Parked::new(i64::MAX) }
    }

    /// Wakes `parked` once the high watermark is at or above `offset`.
    fn await_high_watermark(&self, offset: i64, parked: &Arc<Parked>) {
        let waiter = ForOffset { offset, parked: Arc::clone(parked) };
        self.register(|lists| lists.for_offset.push(waiter));
    }

    /// Wakes `parked` once everything below `offset` is on the disk.
    fn await_synced(&self, offset: i64, parked: &Arc<Parked>) {
        let waiter = ForOffset { offset, parked: Arc::clone(parked) };
        self.register(|lists| lists.for_sync.push(waiter));
    }

    /// Counts what becomes visible to `parked`.
    pub(crate) fn await_data(&self, visibility: Visibility, parked: &Arc<Parked>) {
        let waiter = ForData { visibility, parked: Arc::clone(parked) };
        self.register(|lists| {
            lists.for_data.insert(parked.id, waiter);
        });
    }

    /// Removes `parked` from the waiters for data.
    pub(crate) fn forget_data(&self, parked: &Parked) {
        let mut guard = self.lock();
        let Some(lists) = guard.as_mut() else { return };
        lists.for_data.remove(&parked.id);
        self.settle(&mut guard);
    }

    pub(crate) fn subscribe(&self, subscription: &Arc<Subscription>) {
        if !subscription.is_listed() {
            self.register(|lists| {
                subscription.set_listed(true);
                lists.subscriptions.push(Arc::clone(subscription));
            });
        }
    }

    pub(crate) fn unsubscribe(&self, subscription: &Arc<Subscription>) {
        let mut guard = self.lock();
        let Some(lists) = guard.as_mut() else { return };
        lists.subscriptions.retain(|known| !Arc::ptr_eq(known, subscription));
        self.settle(&mut guard);
    }

    /// Removes `parked` from the waiters for offsets.
    fn forget_offsets(&self, parked: &Arc<Parked>) {
        let mut guard = self.lock();
        let Some(lists) = guard.as_mut() else { return };
        lists.for_offset.retain(|waiter| !Arc::ptr_eq(&waiter.parked, parked));
        lists.for_sync.retain(|waiter| !Arc::ptr_eq(&waiter.parked, parked));
        self.settle(&mut guard);
    }

    /// Reports new `bytes` to readers of `visibility`. `None` means unknown, and wakes them all.
    pub(crate) fn data_visible(&self, visibility: Visibility, bytes: Option<u64>) {
        self.events.fetch_add(1, Ordering::Release);
        if !self.any() {
            return;
        }
        let bytes = bytes.and_then(|bytes| i64::try_from(bytes).ok()).unwrap_or(i64::MAX);
        // Wake outside the lock: a woken thread may preempt this one and then need the lock.
        let mut parked = SmallVec::<Arc<Parked>, 4>::new();
        let mut readers = SmallVec::<Arc<Changes>, 4>::new();
        let mut guard = self.lock();
        if let Some(lists) = guard.as_mut() {
            let waiters = lists.for_data.values().filter(|waiter| waiter.visibility == visibility);
            parked.extend(waiters.map(|waiter| Arc::clone(&waiter.parked)));
            lists.subscriptions.retain(|subscription| {
                readers.extend(subscription.on_visible(visibility));
                subscription.is_listed()
            });
        }
        self.settle(&mut guard);
        drop(guard);
        readers.iter().for_each(|reader| reader.wake());
        parked.iter().for_each(|parked| parked.arrived(bytes));
    }

    /// Wakes the waiters for the published offsets. `bytes` is roughly how much became visible.
    pub(crate) fn tell(&self, published: Published, bytes: Option<u64>) {
        if let Some(high_watermark) = published.high_watermark {
            self.high_watermark_moved(high_watermark);
            self.data_visible(Visibility::HighWatermark, bytes);
        }
        if published.last_stable_offset {
            self.data_visible(Visibility::LastStable, bytes);
        }
    }

    fn high_watermark_moved(&self, high_watermark: i64) {
        self.reached(high_watermark, |lists| &mut lists.for_offset);
    }

    /// Wakes the waiters for a flush up to `offset`.
    pub(crate) fn synced(&self, offset: i64) {
        self.reached(offset, |lists| &mut lists.for_sync);
    }

    fn reached(&self, offset: i64, list: impl FnOnce(&mut Lists) -> &mut OffsetWaiters) {
        if !self.any() {
            return;
        }
        let mut guard = self.lock();
        let Some(lists) = guard.as_mut() else { return };
        list(lists).retain(|waiter| {
            let reached = waiter.offset <= offset;
            if reached {
                waiter.parked.notify.notify_one();
            }
            !reached
        });
        self.settle(&mut guard);
    }

    /// Wakes all waiters, for example after a leader change, a truncation or a deletion.
    pub(crate) fn wake_all(&self) {
        self.events.fetch_add(1, Ordering::Release);
        if let Some(lists) = self.lock().as_ref() {
            let waiters = lists.for_offset.iter().chain(&lists.for_sync);
            waiters.for_each(|waiter| waiter.parked.notify.notify_one());
            lists.for_data.values().for_each(|waiter| waiter.parked.notify.notify_one());
            lists.subscriptions.iter().filter_map(Subscription::note).for_each(|it| it.wake());
        }
    }

    /// The number of events so far. A reader that takes it first sees the effects of all of them.
    pub(crate) fn events(&self) -> u64 {
        self.events.load(Ordering::Acquire)
    }

    /// Whether there may be waiters. The fence orders the caller's change to the partition before
    /// this load, as [`Waiters::register`] orders its store before the waiter's recheck.
    fn any(&self) -> bool {
        fence(Ordering::SeqCst);
        self.any.load(Ordering::Relaxed)
    }

    fn register(&self, add: impl FnOnce(&mut Lists)) {
        let mut guard = self.lock();
        add(guard.get_or_insert_default());
        self.any.store(true, Ordering::Relaxed);
        drop(guard);
        fence(Ordering::SeqCst);
    }

    fn settle(&self, guard: &mut MutexGuard<'_, Option<Box<Lists>>>) {
        if guard.as_ref().is_none_or(|lists| lists.is_empty()) {
            **guard = None;
            self.any.store(false, Ordering::Relaxed);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Box<Lists>>> {
        self.lists.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abandoned_session_costs_appends_nothing_until_it_reads_again() {
        let (waiters, changes) = (Waiters::default(), Arc::new(Changes::default()));
        let subscription = Subscription::new(&changes, Visibility::LastStable, 3);
        let append = || {
            waiters.data_visible(Visibility::HighWatermark, None);
            waiters.data_visible(Visibility::LastStable, None);
        };
        for _ in 0..2 {
            waiters.subscribe(&subscription);
            append();
            assert!(waiters.any());
            append();
            assert!(!waiters.any());
            assert_eq!(changes.take(), [3]);
        }
    }

    #[test]
    fn an_operation_that_ends_early_leaves_nothing_behind() {
        let waiters = Waiters::default();
        let (gone, staying) = (waiters.park(), waiters.park());
        gone.for_high_watermark(7);
        gone.for_sync(7);
        gone.for_news();
        staying.for_high_watermark(8);
        drop(gone);
        let left = |lists: &Lists| lists.for_offset.len() + lists.for_sync.len();
        assert_eq!(waiters.lock().as_deref().map(left), Some(1));
        waiters.high_watermark_moved(8);
        assert!(!waiters.any());
        drop(staying);
        assert!(!waiters.any());
    }
}
