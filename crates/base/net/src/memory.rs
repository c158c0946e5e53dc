//! The budgets for requests and replies.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// The memory budget for requests. Waiting connections are served in FIFO order.
#[derive(Debug)]
pub(crate) struct RequestMemory {
    permits: Arc<Semaphore>,
    capacity: usize,
    /// Connections that wait for room.
    waiting: AtomicUsize,
    /// Notified when one more connection waits.
    short: Arc<Notify>,
}

impl RequestMemory {
    pub(crate) fn new(capacity: usize, short: Arc<Notify>) -> Self {
        let capacity = capacity.clamp(1, u32::MAX as usize);
        let permits = Arc::new(Semaphore::new(capacity));
        Self { permits, capacity, waiting: AtomicUsize::new(0), short }
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    pub(crate) fn in_use(&self) -> usize {
        self.capacity - self.permits.available_permits()
    }

    /// Reserves as much of `bytes` as is free, without waiting.
    pub(crate) fn take_free(self: &Arc<Self>, bytes: usize) -> ExtraMemory {
        let taken = self.permits.forget_permits(self.charge(bytes) as usize);
        ExtraMemory { memory: Arc::clone(self), taken }
    }

    /// The bytes that a request is charged. One longer than the whole budget is charged all of it,
    /// so it waits until no other request has any.
    fn charge(&self, bytes: usize) -> u32 {
        // The capacity fits in a `u32`.
        bytes.min(self.capacity) as u32
    }
}

/// A reservation of request memory, released on drop.
#[derive(Debug)]
pub struct ExtraMemory {
    memory: Arc<RequestMemory>,
    taken: usize,
}

impl Drop for ExtraMemory {
    fn drop(&mut self) {
        self.memory.permits.add_permits(self.taken);
    }
}

/// The request memory that one connection has reserved, released on drop.
pub(crate) struct Held {
    memory: Arc<RequestMemory>,
    bytes: u32,
    waiting: Option<Waiting>,
}

type Acquired = Result<OwnedSemaphorePermit, tokio::sync::AcquireError>;
type Waiting = Pin<Box<dyn Future<Output = Acquired> + Send>>;

impl Held {
    pub(crate) fn new(memory: Arc<RequestMemory>) -> Self {
        Self { memory, bytes: 0, waiting: None }
    }

    /// Reserves memory for `bytes`, and returns what was charged; pending until there is room.
    /// While it is pending, it must be called with the same number again.
    pub(crate) fn poll_take(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<u32> {
        let charge = self.memory.charge(bytes);
        let waiting = match &mut self.waiting {
            Some(waiting) => waiting,
            None => {
                if let Ok(permit) = self.memory.permits.try_acquire_many(charge) {
                    permit.forget();
                    self.bytes += charge;
                    return Poll::Ready(charge);
                }
                self.memory.waiting.fetch_add(1, Ordering::Relaxed);
                self.memory.short.notify_waiters();
                let permits = Arc::clone(&self.memory.permits);
                self.waiting.insert(Box::pin(permits.acquire_many_owned(charge)))
            }
        };
        // The semaphore is never closed.
        if let Ok(permit) = ready!(waiting.as_mut().poll(cx)) {
            permit.forget();
        }
        self.end_waiting();
        self.bytes += charge;
        Poll::Ready(charge)
    }

    /// Whether the last [`poll_take`](Self::poll_take) found no room.
    pub(crate) fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes as usize
    }

    fn end_waiting(&mut self) {
        if self.waiting.take().is_some() {
            self.memory.waiting.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Releases the memory that a request was charged.
    pub(crate) fn give(&mut self, charge: u32) {
        self.bytes -= charge;
        self.memory.permits.add_permits(charge as usize);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.end_waiting();
        self.memory.permits.add_permits(self.bytes as usize);
    }
}

/// The memory budget for replies that clients do not read. Replies that are sent at once never
/// touch it.
#[derive(Debug)]
pub(crate) struct ReplyMemory {
    stuck: AtomicUsize,
    capacity: usize,
    /// Notified when the budget is no longer exceeded.
    relieved: Arc<Notify>,
    /// Notified when the budget is exceeded.
    short: Arc<Notify>,
}

impl ReplyMemory {
    pub(crate) fn new(capacity: usize, short: Arc<Notify>) -> Self {
        Self { stuck: AtomicUsize::new(0), capacity, relieved: Arc::default(), short }
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.stuck.load(Ordering::Relaxed) > self.capacity
    }

    pub(crate) fn stuck(&self) -> usize {
        self.stuck.load(Ordering::Relaxed)
    }

    /// Updates the bytes of unsent replies that one connection holds.
    pub(crate) fn change(&self, before: usize, after: usize) {
        if after > before {
            let sum = self.stuck.fetch_add(after - before, Ordering::Relaxed) + (after - before);
            if sum > self.capacity {
                self.short.notify_waiters();
            }
        } else if before > after {
            let was = self.stuck.fetch_sub(before - after, Ordering::Relaxed);
            if was > self.capacity && was - (before - after) <= self.capacity {
                self.relieved.notify_waiters();
            }
        }
    }

    pub(crate) fn relieved(&self) -> &Arc<Notify> {
        &self.relieved
    }
}
