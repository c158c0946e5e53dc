//! The cache and the queue, which watches and passes share.

use std::collections::{BTreeMap, BTreeSet};

use env::Env;
use operator_core::kinds::Cached;
use operator_core::{Dependency, Key, Object, Queue, Settings, Store};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::fetched::Fetched;

/// How long the version of a deleted object is remembered. Watches lag far less.
const TOMBSTONE_MS: i64 = 120_000;

pub(crate) struct Shared {
    env: Env,
    state: Mutex<State>,
    /// Tells the driver to look at the queue.
    pub(crate) changed: Notify,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) store: Store,
    pub(crate) fetched: Fetched,
    pub(crate) queue: Queue,
    pub(crate) settings: Settings,
    /// The UIDs of objects that were deleted lately, and when.
    tombstones: BTreeMap<String, i64>,
    pub(crate) is_leader: bool,
    /// The watches that have neither listed their objects nor been denied. All passes wait for them.
    pub(crate) starting: usize,
    /// The number of watches that have not listed their objects, by namespace; `""` is all.
    pub(crate) unlisted: BTreeMap<String, usize>,
    /// The namespaces whose denial has been logged.
    pub(crate) denied: BTreeSet<String>,
    /// The resources whose pass has read from a namespace that is not listed.
    pub(crate) postponed: BTreeSet<Key>,
    /// The number of passes by kind, and whether they have failed.
    pub(crate) passes: BTreeMap<(&'static str, bool), u64>,
    pub(crate) calls: u64,
}

impl Shared {
    pub(crate) fn new(env: &Env, settings: Settings) -> Self {
        let state = Mutex::new(State { settings, ..State::default() });
        Self { env: env.clone(), state, changed: Notify::new() }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.env.clock().wall_ms()
    }

    /// Forgets what only the leader knows.
    pub(crate) fn reset(&self) {
        let state = &mut *self.lock();
        (state.store, state.queue) = (Store::default(), Queue::default());
        (state.is_leader, state.starting) = (false, 0);
        state.unlisted.clear();
    }

    /// Caches an object, from a watch or from the response to a write of `writer`. Either may come
    /// first, so an older version never replaces a newer one.
    pub(crate) fn observe(&self, object: Object, writer: Option<&Key>) {
        let (key, mut state) = (object.key(), self.lock());
        let version = |object: &Object| object.resource_version().parse::<u64>().ok();
        let known = state.store.get(&key).and_then(version);
        let is_old = known.zip(version(&object)).is_some_and(|(known, new)| new <= known);
        let is_cached = match key.kind.cached {
            Cached::All => true,
            Cached::Managed | Cached::ManagedAndChanges => object.is_managed(),
            Cached::Never => false,
        };
        if is_cached && !is_old && !state.tombstones.contains_key(object.uid()) {
            state.set(&key, Some(object), writer, self.now_ms());
            self.changed.notify_one();
        }
    }

    /// Removes the object with this UID. `is_deleted` is false if it has only lost its label.
    pub(crate) fn forget(&self, key: &Key, uid: &str, is_deleted: bool, writer: Option<&Key>) {
        let (now_ms, mut state) = (self.now_ms(), self.lock());
        if is_deleted {
            if state.tombstones.len().is_power_of_two() {
                state.tombstones.retain(|_, since_ms| now_ms - *since_ms < TOMBSTONE_MS);
            }
            state.tombstones.insert(uid.to_owned(), now_ms);
        }
        if state.store.get(key).is_some_and(|known| known.uid() == uid) {
            state.set(key, None, writer, now_ms);
            self.changed.notify_one();
        }
    }

    /// Wakes the resources that have fetched an object which is not in the cache.
    pub(crate) fn touch(&self, key: Key) {
        let state = &mut *self.lock();
        state.fetched.changed(&key);
        if state.store.get(&key).is_none() {
            state.queue.changed(&Dependency::Object(key), None, self.now_ms());
            self.changed.notify_one();
        }
    }
}

impl State {
    /// Tells whether the cache has all objects of a namespace, so that a missing one means something.
    pub(crate) fn is_listed(&self, namespace: &str) -> bool {
        !self.unlisted.contains_key("") && !self.unlisted.contains_key(namespace)
    }

    /// Notes that a watch has listed its objects for the first time.
    pub(crate) fn listed(&mut self, namespace: &str, now_ms: i64) {
        let Some(count) = self.unlisted.get_mut(namespace) else { return };
        *count -= 1;
        if *count == 0 {
            self.unlisted.remove(namespace);
            self.denied.remove(namespace);
            std::mem::take(&mut self.postponed)
                .iter()
                .for_each(|key| self.queue.schedule(key, now_ms));
        }
    }

    fn set(&mut self, key: &Key, object: Option<Object>, writer: Option<&Key>, now_ms: i64) {
        let is_same = match (self.store.get(key), &object) {
            (Some(old), Some(new)) => is_same_but_status(old, new),
            _ => false,
        };
        if !is_same && writer != Some(key) && operator_core::controller(key.kind).is_some() {
            self.queue.schedule(key, now_ms);
        }
        // A resource's status is its own output, so it is no reason to reconcile it.
        let except = writer.or_else(|| is_same.then_some(key));
        for dependency in self.store.set(key, object) {
            self.queue.changed(&dependency, except, now_ms);
        }
    }
}

fn is_same_but_status(old: &Object, new: &Object) -> bool {
    let fields = ["uid", "generation", "labels", "annotations", "deletionTimestamp"];
    fields.iter().all(|field| old.metadata()[field] == new.metadata()[field])
}
