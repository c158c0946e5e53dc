//! A watch channel whose receivers wake in a reproducible order.
//!
//! Tokio's channel puts waiting receivers into random buckets, so two runs of a simulation with the
//! same seed would differ. This one keeps the value in Tokio's channel, and wakes through one queue.

use std::sync::Arc;

use tokio::sync::Notify;
use tokio::sync::watch::{self, Ref, error::RecvError};

/// Creates a channel with its first value.
pub fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
    let sender = Sender::new(value);
    let receiver = sender.subscribe();
    (sender, receiver)
}

/// Sets the value, whether or not there are receivers.
#[derive(Debug, Clone)]
pub struct Sender<T> {
    value: watch::Sender<T>,
    /// Declared last, so that receivers wake after the channel has closed.
    waiters: WakeOnDrop,
}

#[derive(Debug, Clone)]
struct WakeOnDrop(Arc<Notify>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

impl<T> Sender<T> {
    /// Creates a channel without receivers.
    pub fn new(value: T) -> Self {
        Self { value: watch::Sender::new(value), waiters: WakeOnDrop(Arc::default()) }
    }

    /// Returns a receiver that has seen the current value.
    pub fn subscribe(&self) -> Receiver<T> {
        Receiver { value: self.value.subscribe(), waiters: Arc::clone(&self.waiters.0) }
    }

    /// Returns the current value, under a read lock.
    pub fn borrow(&self) -> Ref<'_, T> {
        self.value.borrow()
    }

    /// Sets the value, and returns the previous one.
    pub fn send_replace(&self, value: T) -> T {
        let previous = self.value.send_replace(value);
        self.waiters.0.notify_waiters();
        previous
    }

    /// Changes the value in place. Receivers wake if `modify` returns true.
    pub fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        let is_modified = self.value.send_if_modified(modify);
        if is_modified {
            self.waiters.0.notify_waiters();
        }
        is_modified
    }
}

/// Reads the value, and waits for changes.
#[derive(Debug)]
pub struct Receiver<T> {
    value: watch::Receiver<T>,
    waiters: Arc<Notify>,
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self { value: self.value.clone(), waiters: Arc::clone(&self.waiters) }
    }
}

impl<T> Receiver<T> {
    /// Returns the current value, under a read lock.
    pub fn borrow(&self) -> Ref<'_, T> {
        self.value.borrow()
    }

    /// Returns the current value, and marks it as seen.
    pub fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.value.borrow_and_update()
    }

    /// Marks the current value as not seen.
    pub fn mark_changed(&mut self) {
        self.value.mark_changed();
    }

    /// Waits for a value that this receiver has not seen, and marks it as seen. Cancel safe.
    ///
    /// # Errors
    /// All senders are gone, and the last value was seen.
    pub async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            let woken = self.waiters.notified();
            // This is asked first, so that a value that is set just before the end is not missed.
            let is_open = self.value.has_changed();
            if self.value.borrow_and_update().has_changed() {
                return Ok(());
            }
            is_open?;
            woken.await;
        }
    }

    /// Waits until the value meets a condition, and returns that value. Cancel safe.
    ///
    /// # Errors
    /// All senders are gone, and the last value does not meet the condition.
    pub async fn wait_for(&mut self, mut is_met: impl FnMut(&T) -> bool) -> Result<T, RecvError>
    where
        T: Clone,
    {
        loop {
            let found = Some(self.borrow_and_update()).filter(|value| is_met(value));
            if let Some(value) = found.map(|value| T::clone(&value)) {
                return Ok(value);
            }
            self.changed().await?;
        }
    }
}

#[cfg(test)]
mod tests {

    use parking_lot::Mutex;

    use tokio::task::{spawn, yield_now};

    use super::*;

    #[tokio::test]
    async fn receivers_wake_in_the_order_in_which_they_waited() {
        let sender = Sender::new(0);
        let order = Arc::new(Mutex::new(Vec::new()));
        let wait = |number| {
            let (mut receiver, order) = (sender.subscribe(), Arc::clone(&order));
            spawn(async move {
                assert_eq!(receiver.wait_for(|value| *value == 2).await.unwrap(), 2);
                order.lock().push(number);
            })
        };
        let tasks: Vec<_> = (0..20).map(wait).collect();
        for value in [1, 2] {
            yield_now().await;
            sender.send_replace(value);
        }
        for task in tasks {
            task.await.unwrap();
        }
        assert_eq!(*order.lock(), Vec::from_iter(0..20));
    }

    #[tokio::test]
    async fn the_last_value_is_seen_before_the_end() {
        let (sender, mut receiver) = channel(0);
        let mut waiting = receiver.clone();
        let waiting = spawn(async move { waiting.wait_for(|value| *value == 2).await });
        sender.send_replace(1);
        yield_now().await;
        drop(sender);
        assert!(receiver.changed().await.is_ok());
        assert!(receiver.changed().await.is_err());
        assert!(waiting.await.unwrap().is_err());
    }
}
