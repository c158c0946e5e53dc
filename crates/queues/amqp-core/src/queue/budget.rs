//! A memory limit that the queues of a node share, within the node's memory pool.

use std::sync::Arc;

use budget::{Account, Reservation};
use parking_lot::Mutex;

/// The reservation changes in steps, since each change takes the pool's lock.
const STEP_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub struct Budget {
    limit: usize,
    account: Account,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    used: usize,
    reservation: Reservation,
    /// The pool had no room for the last step.
    is_overdrawn: bool,
}

/// A part of the budget, which is returned when this is dropped.
#[derive(Debug)]
pub struct Charge {
    budget: Arc<Budget>,
    bytes: usize,
}

impl Budget {
    /// It takes at most half of what the pool gives to one account. Its messages can stay for long, and
    /// publishers would be blocked meanwhile.
    pub fn new(account: Account, limit: usize) -> Arc<Self> {
        let state = State { used: 0, reservation: account.reservation(), is_overdrawn: false };
        let limit = limit.min(account.limit() / 2);
        Arc::new(Self { limit, account, state: Mutex::new(state) })
    }

    pub fn used(&self) -> usize {
        self.state.lock().used
    }

    /// Takes `bytes` for a queue that holds `held` already. A queue gets no more than remains free,
    /// so one stalled consumer cannot take the memory of all others.
    ///
    /// A full pool loses no message: the budget is then [overdrawn](Self::is_overdrawn).
    pub(super) fn charge(self: &Arc<Self>, bytes: usize, held: usize) -> Option<Charge> {
        self.charge_with(bytes, held, |state, step| {
            state.is_overdrawn = state.reservation.try_grow(step).is_err();
            if state.is_overdrawn {
                state.reservation.resize_anyway(state.reservation.bytes() + step);
            }
            true
        })
    }

    /// Takes `bytes` for a cache, if the pool can spare them.
    pub(super) fn charge_spare(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        self.charge_with(bytes, 0, |state, step| state.reservation.try_grow_spare(step).is_ok())
    }

    fn charge_with(
        self: &Arc<Self>,
        bytes: usize,
        held: usize,
        grow: fn(&mut State, usize) -> bool,
    ) -> Option<Charge> {
        let mut state = self.state.lock();
        let used = state.used + bytes;
        let step = used.next_multiple_of(STEP_BYTES).saturating_sub(state.reservation.bytes());
        if used + held > self.limit || (step > 0 && !grow(&mut state, step)) {
            return None;
        }
        state.used = used;
        Some(Charge { budget: Arc::clone(self), bytes })
    }

    /// Whether the publishers of its queues have to wait for [`room`](Self::room).
    pub fn is_overdrawn(&self) -> bool {
        self.state.lock().is_overdrawn
    }

    /// Waits until the pool has room for the budget to grow.
    pub async fn room(&self) {
        // If there can never be room, the budget's limit rejects messages instead.
        drop(self.account.reserve(STEP_BYTES).await);
        self.state.lock().is_overdrawn = false;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let mut state = self.budget.state.lock();
        state.used -= self.bytes;
        // One step stays, so that a queue with one message at a time leaves the pool alone.
        let kept = state.used.next_multiple_of(STEP_BYTES) + STEP_BYTES;
        let excess = state.reservation.bytes().saturating_sub(kept);
        state.reservation.shrink(excess);
        state.is_overdrawn &= excess == 0 && state.used > 0;
    }
}
