//! Updates of the metadata that wait for a busy broker.
//!
//! The node's controller learns what is committed from the same source, and that waits for its
//! slowest listener: a broker that loads its logs, or whose disk hangs, must not hold it up.

use std::collections::VecDeque;
use std::sync::Arc;

use controller::MetadataEvent;
use env::{Env, Task};
use metadata::Update;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, mpsc};

/// Updates that may wait; beyond that the whole node waits for the broker after all.
const UPDATES_MAX: usize = 10_000;

/// The updates that the broker has not taken yet, in order.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    state: Mutex<State>,
    /// Told when there is an update, when one was taken, and at the end.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    updates: VecDeque<Update>,
    has_ended: bool,
}

impl Backlog {
    /// Begins to collect.
    pub(crate) fn collect(
        env: &Env,
        events: mpsc::Receiver<MetadataEvent>,
    ) -> (Arc<Self>, Task<()>) {
        let backlog = Arc::new(Self::default());
        let task = env.spawn("metadata backlog", Arc::clone(&backlog).fill(events));
        (backlog, task)
    }

    async fn fill(self: Arc<Self>, mut events: mpsc::Receiver<MetadataEvent>) {
        while let Some(event) = events.recv().await {
            let MetadataEvent::Update(update) = event else { continue };
            loop {
                let changed = self.changed.notified();
                if self.state().updates.len() < UPDATES_MAX {
                    break;
                }
                changed.await;
            }
            self.put(update);
        }
        self.state().has_ended = true;
        self.changed.notify_waiters();
    }

    fn put(&self, update: Update) {
        let mut state = self.state();
        // Such come all the time, with the records that show that the controller is there; of
        // several in a row the last one tells all.
        let is_idle = |update: &Update| update.changes.is_empty();
        if is_idle(&update) && state.updates.back().is_some_and(is_idle) {
            state.updates.pop_back();
        }
        state.updates.push_back(update);
        drop(state);
        self.changed.notify_waiters();
    }

    /// Waits for the next update; `None` when the node stops. Dropping the future loses nothing.
    pub(crate) async fn next(&self) -> Option<Update> {
        loop {
            let changed = self.changed.notified();
            let (update, has_ended) = self.take();
            if update.is_some() {
                self.changed.notify_waiters();
            }
            if update.is_some() || has_ended {
                return update;
            }
            changed.await;
        }
    }

    fn take(&self) -> (Option<Update>, bool) {
        let mut state = self.state();
        (state.updates.pop_front(), state.has_ended)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
