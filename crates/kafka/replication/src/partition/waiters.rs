//! Purgatory: operations that wait for something to happen to a partition.
//!
//! A waiting operation registers with every partition it waits for and then looks once more, so
//! that nothing that happened in between is missed. Whoever moves the partition wakes it; it then
//! goes on in its own task, on its own thread. A deadline is the operation's own timer.
//!
//! **Invariant:** a partition that nobody waits for takes no lock here when it is appended to.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering, fence};

use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;
use tokio::sync::Notify;

use super::changes::Subscription;
use super::state::Published;

/// What a reader may see, and so which movement of the partition is news to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Visibility {
    /// Followers: up to the log end offset.
    LogEnd,
    /// `read_uncommitted` consumers: up to the high watermark.
    HighWatermark,
    /// `read_committed` consumers: up to the last stable offset.
    LastStable,
}

/// A parked operation. It is woken when enough data arrived, or when something happened that it
/// must look at.
#[derive(Debug)]
pub struct Parked {
    /// Its place among those who wait for data: the order in which they came.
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

    /// Wakes it, whatever it waits for.
    pub fn wake(&self) {
        self.notify.notify_one();
    }

    /// `bytes` more of what it waits for are there.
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

#[derive(Debug)]
struct ForData {
    visibility: Visibility,
    parked: Arc<Parked>,
}

#[derive(Debug, Default)]
struct Lists {
    for_offset: Vec<ForOffset>,
    for_sync: Vec<ForOffset>,
    for_data: BTreeMap<u64, ForData>,
    /// Of followers, which stay from one fetch to the next.
    subscriptions: Vec<Arc<Subscription>>,
}

impl Lists {
    fn is_empty(&self) -> bool {
        self.for_offset.is_empty()
            && self.for_sync.is_empty()
            && self.for_data.is_empty()
            && self.subscriptions.is_empty()
    }

    /// Something has changed for followers; `wakes` if they should look at once.
    fn note_change(&self, wakes: bool) {
        self.subscriptions.iter().for_each(|subscription| subscription.note(wakes));
    }
}

/// A parked operation that a partition wakes, until this is dropped: an operation whose client has
/// gone leaves nothing behind.
#[derive(Debug)]
pub(crate) struct Waiting<'a> {
    waiters: &'a Waiters,
    parked: Arc<Parked>,
}

impl Waiting<'_> {
    /// Wakes it once the high watermark is at or above `offset`.
    pub(crate) fn for_high_watermark(&self, offset: i64) {
        self.waiters.await_high_watermark(offset, &self.parked);
    }

    /// Wakes it once everything below `offset` is on the disk.
    pub(crate) fn for_sync(&self, offset: i64) {
        self.waiters.await_synced(offset, &self.parked);
    }

    /// Wakes it when something happens that everybody must look at.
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

/// Those who wait for one partition.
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

    /// `parked` does not wait for data any more.
    pub(crate) fn forget_data(&self, parked: &Parked) {
        let mut guard = self.lock();
        let Some(lists) = guard.as_mut() else { return };
        lists.for_data.remove(&parked.id);
        self.settle(&mut guard);
    }

    /// Notes changes with `subscription` from now on.
    pub(crate) fn subscribe(&self, subscription: &Arc<Subscription>) {
        self.register(|lists| lists.subscriptions.push(Arc::clone(subscription)));
    }

    pub(crate) fn unsubscribe(&self, subscription: &Arc<Subscription>) {
        let mut guard = self.lock();
        let Some(lists) = guard.as_mut() else { return };
        lists.subscriptions.retain(|known| !Arc::ptr_eq(known, subscription));
        self.settle(&mut guard);
    }

    /// `parked` does not wait for an offset any more.
    fn forget_offsets(&self, parked: &Arc<Parked>) {
        let mut guard = self.lock();
        let Some(lists) = guard.as_mut() else { return };
        lists.for_offset.retain(|waiter| !Arc::ptr_eq(&waiter.parked, parked));
        lists.for_sync.retain(|waiter| !Arc::ptr_eq(&waiter.parked, parked));
        self.settle(&mut guard);
    }

    /// More became visible to readers of `visibility`: so many bytes, or `None` where nobody has
    /// counted, and each has to look.
    pub(crate) fn data_visible(&self, visibility: Visibility, bytes: Option<u64>) {
        self.events.fetch_add(1, Ordering::Release);
        if !self.any() {
            return;
        }
        let bytes = bytes.and_then(|bytes| i64::try_from(bytes).ok()).unwrap_or(i64::MAX);
        // Who is woken may run at once in the place of this thread, and then needs the lock.
        let mut parked = SmallVec::<[Arc<Parked>; 4]>::new();
        if let Some(lists) = self.lock().as_ref() {
            let waiters = lists.for_data.values().filter(|waiter| waiter.visibility == visibility);
            parked.extend(waiters.map(|waiter| Arc::clone(&waiter.parked)));
            // Followers are told the high watermark with what they fetch next.
            lists.note_change(visibility == Visibility::LogEnd);
        }
        parked.iter().for_each(|parked| parked.arrived(bytes));
    }

    /// Wakes those who wait for what was published; `bytes` is how much data that is, roughly.
    pub(crate) fn tell(&self, published: Published, bytes: Option<u64>) {
        if let Some(high_watermark) = published.high_watermark {
            self.high_watermark_moved(high_watermark);
            self.data_visible(Visibility::HighWatermark, bytes);
        }
        if published.last_stable_offset {
            self.data_visible(Visibility::LastStable, bytes);
        }
    }

    /// The high watermark is now `high_watermark`.
    fn high_watermark_moved(&self, high_watermark: i64) {
        self.reached(high_watermark, |lists| &mut lists.for_offset);
    }

    /// Everything below `offset` is on the disk now.
    pub(crate) fn synced(&self, offset: i64) {
        self.reached(offset, |lists| &mut lists.for_sync);
    }

    fn reached(&self, offset: i64, list: impl FnOnce(&mut Lists) -> &mut Vec<ForOffset>) {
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

    /// Something happened that everybody must look at: leadership, truncation, deletion.
    pub(crate) fn wake_all(&self) {
        self.events.fetch_add(1, Ordering::Release);
        if let Some(lists) = self.lock().as_ref() {
            let waiters = lists.for_offset.iter().chain(&lists.for_sync);
            waiters.for_each(|waiter| waiter.parked.notify.notify_one());
            lists.for_data.values().for_each(|waiter| waiter.parked.notify.notify_one());
            lists.note_change(true);
        }
    }

    /// The number of events so far. A reader that takes it first sees the effects of all of them.
    pub(crate) fn events(&self) -> u64 {
        self.events.load(Ordering::Acquire)
    }

    /// Whether somebody may be waiting. The fence orders the caller's change to the partition
    /// before the look, as [`Waiters::register`] orders its mark before the waiter's second look.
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
