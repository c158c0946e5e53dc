//! Decides which resources are reconciled next, and which of them together.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Dependency, Key, Store, labels};

const BACKOFF_FIRST_MS: i64 = 250;
const BACKOFF_MAX_MS: i64 = 60_000;

#[derive(Default)]
struct Entry {
    dependencies: BTreeSet<Dependency>,
    due_ms: Option<i64>,
    failures: u32,
}

/// The work queue. A resource is in at most one running batch, and a change during its pass gives
/// it another.
#[derive(Default)]
pub struct Queue {
    entries: BTreeMap<Key, Entry>,
    due: BTreeSet<(i64, Key)>,
    dependents: BTreeMap<Dependency, BTreeSet<Key>>,
    /// The resources that are being reconciled, each with the lane of its batch.
    running: BTreeMap<Key, Key>,
    /// The resources that are due, by lane.
    waiting: BTreeMap<Key, BTreeSet<Key>>,
    /// The number of running resources in each lane that has some.
    busy: BTreeMap<Key, usize>,
}

/// Returns what a resource shares with those that may be in its batch. A lane runs one batch at a
/// time, so an unreachable cluster delays only its own resources.
fn lane(store: &Store, key: &Key) -> Key {
    if batch_size(key) == 1 {
        return key.clone();
    }
    let cluster = store.get(key).and_then(|object| object.label(labels::CLUSTER));
    Key::new(key.kind, &key.namespace, cluster.unwrap_or_default())
}

fn batch_size(key: &Key) -> usize {
    crate::controller(key.kind).map_or(1, |controller| controller.batch.max(1))
}

impl Queue {
    /// Reconciles a resource at this time at the latest.
    pub fn schedule(&mut self, key: &Key, time_ms: i64) {
        let entry = self.entries.entry(key.clone()).or_default();
        if entry.due_ms.is_some_and(|due_ms| due_ms <= time_ms) {
            return;
        }
        if let Some(old) = entry.due_ms.replace(time_ms) {
            self.due.remove(&(old, key.clone()));
        }
        self.due.insert((time_ms, key.clone()));
    }

    /// Schedules the resources that have read something, except one that knows of the change.
    pub fn changed(&mut self, dependency: &Dependency, except: Option<&Key>, now_ms: i64) {
        let keys = self.dependents.get(dependency).into_iter().flatten();
        let keys: Vec<Key> = keys.filter(|key| Some(*key) != except).cloned().collect();
        keys.iter().for_each(|key| self.schedule(key, now_ms));
    }

    /// Returns the next batch that is due and can start; an empty one if there is none.
    pub fn take(&mut self, store: &Store, now_ms: i64) -> Vec<Key> {
        while self.due.first().is_some_and(|(due_ms, _)| *due_ms <= now_ms)
            && let Some((_, key)) = self.due.pop_first()
        {
            self.entries.entry(key.clone()).or_default().due_ms = None;
            self.waiting.entry(lane(store, &key)).or_default().insert(key);
        }
        let mut lanes = self.waiting.iter_mut();
        let can_start = |(lane, keys): &(&Key, &mut BTreeSet<Key>)| {
            !self.busy.contains_key(*lane) && keys.iter().any(|key| !self.running.contains_key(key))
        };
        let Some((lane, keys)) = lanes.find(can_start) else {
            return Vec::new();
        };
        // A resource whose label has changed may still be running in another lane.
        let free = keys.iter().filter(|key| !self.running.contains_key(*key));
        let batch: Vec<Key> = free.take(batch_size(lane)).cloned().collect();
        keys.retain(|key| batch.binary_search(key).is_err());
        let lane = lane.clone();
        if keys.is_empty() {
            self.waiting.remove(&lane);
        }
        self.running.extend(batch.iter().map(|key| (key.clone(), lane.clone())));
        self.busy.insert(lane, batch.len());
        batch
    }

    /// Returns the next time after `now_ms` at which a resource is due.
    pub fn next_ms(&self, now_ms: i64) -> Option<i64> {
        self.due.iter().map(|(due_ms, _)| *due_ms).find(|due_ms| *due_ms > now_ms)
    }

    /// Returns the number of resources that are waiting or running.
    pub fn depth(&self) -> usize {
        self.running.len() + self.waiting.values().map(BTreeSet::len).sum::<usize>()
    }

    /// Replaces what a resource depends on with what its latest round has read.
    pub fn depend(&mut self, key: &Key, dependencies: BTreeSet<Dependency>) {
        let entry = self.entries.entry(key.clone()).or_default();
        for old in entry.dependencies.difference(&dependencies) {
            if let Some(keys) = self.dependents.get_mut(old)
                && keys.remove(key)
                && keys.is_empty()
            {
                self.dependents.remove(old);
            }
        }
        for new in dependencies.difference(&entry.dependencies) {
            self.dependents.entry(new.clone()).or_default().insert(key.clone());
        }
        entry.dependencies = dependencies;
    }

    /// Ends the pass of a resource.
    pub fn finish(&mut self, key: &Key, has_failed: bool, wake_ms: Option<i64>, now_ms: i64) {
        if let Some(lane) = self.running.remove(key)
            && let Some(count) = self.busy.remove(&lane).filter(|count| *count > 1)
        {
            self.busy.insert(lane, count - 1);
        }
        let entry = self.entries.entry(key.clone()).or_default();
        let delay_ms = (BACKOFF_FIRST_MS << entry.failures.min(16)).min(BACKOFF_MAX_MS);
        entry.failures = if has_failed { entry.failures.saturating_add(1) } else { 0 };
        let retry_ms = has_failed.then_some(now_ms + delay_ms);
        // A wake-up in the past must not become a busy loop.
        let wake_ms = wake_ms.map(|wake_ms| wake_ms.max(now_ms + 100));
        match retry_ms.into_iter().chain(wake_ms).min() {
            Some(time_ms) => self.schedule(key, time_ms),
            None if entry.due_ms.is_none() && entry.dependencies.is_empty() => {
                self.entries.remove(key);
            }
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::{KAFKA, SECRET};

    #[test]
    fn a_change_during_a_pass_gives_another_pass_after_it() {
        let (mut queue, store, key) =
            (Queue::default(), Store::default(), Key::new(KAFKA, "n", "a"));
        let secret = Dependency::Object(Key::new(SECRET, "n", "s"));
        queue.schedule(&key, 0);
        assert_eq!(queue.take(&store, 0).len(), 1);
        queue.depend(&key, [secret.clone()].into());
        queue.changed(&secret, None, 1);
        assert!(queue.take(&store, 1).is_empty());
        queue.finish(&key, false, None, 2);
        assert_eq!(queue.take(&store, 2).len(), 1);
        queue.depend(&key, BTreeSet::new());
        queue.finish(&key, false, None, 3);
        queue.changed(&secret, None, 4);
        assert_eq!((queue.depth(), queue.next_ms(4), queue.entries.len()), (0, None, 0));
    }

    #[test]
    fn a_cluster_runs_one_batch_at_a_time_and_delays_no_other() {
        let kind = crate::kinds::all().into_iter().find(|kind| kind.name == "KafkaTopic").unwrap();
        let (mut queue, store) = (Queue::default(), Store::default());
        let size = batch_size(&Key::new(kind, "", ""));
        (0..=size).for_each(|number| queue.schedule(&Key::new(kind, "a", &number.to_string()), 0));
        queue.schedule(&Key::new(kind, "b", "t"), 0);
        let first = queue.take(&store, 0);
        assert_eq!(first.len(), size);
        assert_eq!(queue.take(&store, 0), [Key::new(kind, "b", "t")]);
        for key in &first {
            assert!(queue.take(&store, 0).is_empty());
            queue.finish(key, false, None, 0);
        }
        assert_eq!(queue.take(&store, 0).len(), 1);
    }

    #[test]
    fn failures_back_off_up_to_a_minute() {
        let (mut queue, store, key) =
            (Queue::default(), Store::default(), Key::new(KAFKA, "n", "a"));
        let (mut now_ms, mut delays) = (0, Vec::new());
        for _ in 0..10 {
            queue.finish(&key, true, None, now_ms);
            let next_ms = queue.next_ms(now_ms).unwrap();
            delays.push(next_ms - now_ms);
            now_ms = next_ms;
            assert_eq!(queue.take(&store, now_ms).len(), 1);
        }
        assert_eq!(delays, [250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]);
    }
}
