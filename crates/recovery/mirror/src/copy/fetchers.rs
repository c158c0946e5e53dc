//! The running fetchers of a link on this broker.
//!
//! A fetcher that starts opens each of its partitions, with a request to this broker and a comparison of
//! the last batch. So a large one is not restarted for a change, but told of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::TopicPartition;
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::Uuid;

use super::assigner::Update;
use super::fetcher::Fetcher;
use super::{Assigned, FetcherId, Role, Shared};
use crate::supervisor::Running;

/// A smaller fetcher is restarted, which need not wait for the end of its fetch.
pub(super) const UPDATED_PARTITIONS_MIN: usize = 32;

/// The changes that a fetcher has not taken yet.
#[derive(Default)]
pub(super) struct Inbox {
    pub(super) update: Mutex<Update>,
    pub(super) filled: Notify,
}

struct Handle {
    assigned: BTreeMap<TopicPartition, Assigned>,
    /// The partitions that the fetcher has lost. Each still has a slot there.
    removals: usize,
    inbox: Arc<Inbox>,
    _task: Running,
}

#[derive(Default)]
pub(super) struct Fetchers(BTreeMap<FetcherId, Handle>);

impl Fetchers {
    pub(super) fn update(&mut self, shared: &Arc<Shared>, id: FetcherId, update: Update) {
        let mut assigned = BTreeMap::new();
        if let Some(mut handle) = self.0.remove(&id) {
            if handle.can_take(id, &update) {
                handle.removals += update.values().filter(|it| it.is_none()).count();
                apply(&mut handle.assigned, update.clone());
                handle.inbox.update.lock().extend(update);
                handle.inbox.filled.notify_one();
                self.0.insert(id, handle);
                return;
            }
            assigned = handle.assigned;
            shared.report(Some(id), None);
        }
        apply(&mut assigned, update);
        if !assigned.is_empty() {
            let inbox = Arc::new(Inbox::default());
            let fetcher = Fetcher::new(shared, id, assigned.values().cloned().collect(), &inbox);
            let task = Running(shared.context.env().spawn_metered("mirror fetcher", fetcher.run()));
            self.0.insert(id, Handle { assigned, removals: 0, inbox, _task: task });
        }
    }
}

impl Handle {
    fn can_take(&self, id: FetcherId, update: &Update) -> bool {
        let removals = update.values().filter(|it| it.is_none()).count();
        let kept = self.assigned.len().saturating_sub(removals);
        // A follower is checked as a whole, and a topic without an ID needs an older Fetch.
        kept >= UPDATED_PARTITIONS_MIN
            && self.removals + removals <= kept
            && id.role != Role::Follower
            && update.values().flatten().all(|it| it.source_id != Uuid::ZERO)
    }
}

fn apply(assigned: &mut BTreeMap<TopicPartition, Assigned>, update: Update) {
    for (key, at) in update {
        match at {
            Some(at) => assigned.insert(key, at),
            None => assigned.remove(&key),
        };
    }
}
