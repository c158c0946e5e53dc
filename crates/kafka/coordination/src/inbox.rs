//! Message delivery to a shard.
//!
//! The calling thread serves a quick request inline if the shard is not locked. An offset commit
//! then needs no context switch, which would double its cost. All other messages are queued for the
//! shard's task.
//!
//! Messages keep their order: while one is in the queue none is served before it, and the task takes
//! messages out of the queue only while it holds the shard.

use std::sync::{Mutex, MutexGuard};

use coordinator::{Error, Shard};
use tokio::sync::{Notify, Semaphore, mpsc};

use crate::message::Message;
use crate::task::ActiveShard;

/// A shard and its message queue.
pub(crate) struct Inbox<S: Shard> {
    /// `None` while the shard is loading.
    shard: Mutex<Option<ActiveShard<S>>>,
    /// The channel is effectively unbounded, but tracks its length.
    queue: mpsc::Sender<Message<S>>,
    queue_max: usize,
    task_wake: Notify,
}

impl<S: Shard> Inbox<S> {
    pub(crate) fn new(queue_max: usize) -> (Self, mpsc::Receiver<Message<S>>) {
        let (queue, receiver) = mpsc::channel(Semaphore::MAX_PERMITS);
        (Self { shard: Mutex::new(None), queue, queue_max, task_wake: Notify::new() }, receiver)
    }

    /// Serves a message, or puts it into the queue unless that is full.
    pub(crate) fn send(&self, message: Message<S>) -> Result<(), Error> {
        let left = match self.queue.max_capacity() - self.queue.capacity() {
            0 => self.serve(message),
            length if length < self.queue_max => Some(message),
            _ => return Err(Error::CoordinatorNotAvailable),
        };
        left.map_or(Ok(()), |message| self.enqueue(message))
    }

    /// Enqueues a message even if the queue is full.
    pub(crate) fn enqueue(&self, message: Message<S>) -> Result<(), Error> {
        self.queue.try_send(message).map_err(|_| Error::NotCoordinator)?;
        self.wake_task();
        Ok(())
    }

    /// Serves a quick message on this thread. Returns the message if it may take long, or if
    /// another thread holds the shard.
    fn serve(&self, message: Message<S>) -> Option<Message<S>> {
        let Ok(mut shard) = self.shard.try_lock() else { return Some(message) };
        let Some(shard) = shard.as_mut().filter(|shard| shard.is_quick(&message)) else {
            return Some(message);
        };
        if shard.serve_now(message) {
            self.wake_task();
        }
        None
    }

    pub(crate) fn wake_task(&self) {
        self.task_wake.notify_one();
    }

    /// Waits until the task is woken.
    pub(crate) async fn task_woken(&self) {
        self.task_wake.notified().await;
    }

    /// Locks the shard. Only its task may call this.
    ///
    /// # Panics
    /// If serving a request panicked: the shard may have made half of a change.
    pub(crate) fn shard(&self) -> MutexGuard<'_, Option<ActiveShard<S>>> {
        self.shard.lock().expect("the shard is whole")
    }
}
