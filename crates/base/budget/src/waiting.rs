//! The futures that wait for memory, and for an account to be stopped.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use crate::pool::Waiter;
use crate::{Account, Exhausted, Reservation};

/// Waits until the pool grants memory.
pub(crate) struct Granted<'a> {
    stopped: Stopped<'a>,
    bytes: usize,
    /// Its place among the pool's waiters. If the pool no longer lists it, the memory is granted.
    id: Option<u64>,
}

impl<'a> Granted<'a> {
    pub(crate) fn new(account: &'a Account, bytes: usize) -> Self {
        Self { stopped: Stopped::new(account), bytes, id: None }
    }

    /// Returns whether the memory is granted. Otherwise `waker` is woken when it is.
    fn is_granted(&mut self, waker: &Waker) -> Result<bool, Exhausted> {
        let account = self.stopped.account;
        let mut state = account.ledger.pool.lock();
        if let Some(id) = self.id {
            let Some(waiter) = state.waiters.get_mut(&id) else { return Ok(true) };
            let replaced = std::mem::replace(&mut waiter.waker, waker.clone());
            // Dropping a waker can drop a task, and its reservations.
            drop(state);
            drop(replaced);
            return Ok(false);
        }
        account.check_caps(|_| self.bytes)?;
        state.check_size(self.bytes)?;
        let service = account.service() as usize;
        let is_behind =
            state.services[service].waiting > 0 && state.must_queue(account, self.bytes);
        if self.bytes == 0 || !is_behind && state.admit(account, self.bytes).is_ok() {
            state.add(account, self.bytes);
            return Ok(true);
        }
        let id = state.next_id();
        let waiter = Waiter { account: account.clone(), bytes: self.bytes, waker: waker.clone() };
        state.waiters.insert(id, waiter);
        state.services[service].waiting += 1;
        self.id = Some(id);
        drop(state);
        if is_behind {
            // The earlier waiters may wait only for their own caps.
            account.ledger.pool.change(|_| ());
        }
        Ok(false)
    }
}

impl Future for Granted<'_> {
    type Output = Result<Reservation, Exhausted>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let account = self.stopped.account;
        account.check()?;
        if self.is_granted(cx.waker())? {
            self.id = None;
            return Poll::Ready(Ok(Reservation::granted(account.clone(), self.bytes)));
        }
        Pin::new(&mut self.stopped).poll(cx).map(Err)
    }
}

impl Drop for Granted<'_> {
    fn drop(&mut self) {
        let Some(id) = self.id else { return };
        let account = self.stopped.account;
        let mut removed = None;
        account.ledger.pool.change(|state| {
            removed = state.remove_waiter(id);
            if removed.is_none() {
                state.remove(account, self.bytes);
            }
        });
    }
}

/// Waits until an account is stopped.
pub(crate) struct Stopped<'a> {
    account: &'a Account,
    /// Its place among the account's listeners.
    id: Option<u64>,
}

impl<'a> Stopped<'a> {
    pub(crate) fn new(account: &'a Account) -> Self {
        Self { account, id: None }
    }
}

impl Future for Stopped<'_> {
    type Output = Exhausted;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Exhausted> {
        let account = self.account;
        // A stop takes the lock after it is set, so it is either seen here or finds the waker.
        let mut listeners = account.ledger.listeners.lock();
        if let Err(cause) = account.check() {
            return Poll::Ready(cause);
        }
        let id = *self.id.get_or_insert_with(|| {
            listeners.last_id += 1;
            listeners.last_id
        });
        let replaced = listeners.wakers.insert(id, cx.waker().clone());
        drop(listeners);
        drop(replaced);
        Poll::Pending
    }
}

impl Drop for Stopped<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            let removed = self.account.ledger.listeners.lock().wakers.remove(&id);
            drop(removed);
        }
    }
}
