//! The keys of encrypted replicas: fetched in the background, and followed when they are rotated or
//! destroyed.
//!
//! **Invariant:** a partition with a locked log is offline, and gets no other log. It stays so
//! until the key is back or the metadata no longer has the replica here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use encryption::{KeyringFigures, Wanted, WrappedKey};
use log::{LockedLog, Log, ReplicaKind, TopicPartition, TrashedLog};
use metadata::Image;
use parking_lot::{Mutex, MutexGuard};
use sorting::SharedSort as _;
use tokio::sync::Notify;
use wire::Str;

use super::{Replicas, Slot};
use crate::partition::Partition;

/// The initial and maximum backoff before a key is requested again.
const RETRY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

#[derive(Debug, Default)]
pub(crate) struct Keys {
    locked: Mutex<BTreeMap<TopicPartition, Vec<LockedLog>>>,
    /// Notified when a replica begins to wait for a key.
    pub(super) is_wanted: Notify,
    /// Notified when a key has arrived or was destroyed, and when jobs of the trash have ended.
    pub(super) changed: Notify,
    /// The data keys of deleted topics, as of the last check.
    pub(super) in_trash: Mutex<BTreeSet<WrappedKey>>,
}

/// The state of encryption at rest on a broker.
#[derive(Debug, Default)]
pub struct KeyFigures {
    pub encrypted: usize,
    pub without_key: usize,
    /// By the name of the key.
    pub oldest_versions: BTreeMap<String, u32>,
    pub store: KeyringFigures,
}

impl Replicas {
    fn locked(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, Vec<LockedLog>>> {
        self.keys.locked.lock()
    }

    /// Fetches the keys that replicas wait for, and checks those in use every `interval`.
    pub async fn keep_keys(self: Arc<Self>, interval: Duration) {
        let (keyring, env) = (self.dirs().keyring(), self.env());
        if !keyring.has_store() {
            return;
        }
        let (mut check_due, mut pause) = (env.now() + interval, RETRY.0);
        let mut gone = BTreeSet::new();
        loop {
            let wanted = self.wanted_keys();
            if keyring.fetch_all(&wanted).await {
                self.keys.changed.notify_one();
            }
            if env.now() >= check_due {
                Box::pin(self.fetch_trash_keys(&mut gone)).await;
                keyring.check().await;
                let replicas = Arc::clone(&self);
                env.blocking(move || replicas.follow_check()).await;
                check_due = env.now() + interval;
            }
            pause = if wanted.is_empty() { RETRY.0 } else { (pause * 2).min(RETRY.1) };
            let due = if wanted.is_empty() { check_due } else { check_due.min(env.now() + pause) };
            tokio::select! {
                biased;
                () = self.keys.is_wanted.notified() => pause = RETRY.0,
                () = env.sleep_until(due) => {}
            }
        }
    }

    /// Returns when [`make_waiting`](Self::make_waiting) has work because of keys or the trash.
    pub async fn keys_changed(&self) {
        self.keys.changed.notified().await;
    }

    fn wanted_keys(&self) -> BTreeSet<Wanted> {
        let new = self.placement.without_key().into_iter().map(Wanted::AnyOf);
        let new = new.chain(self.copies.wanted_keys());
        let locked = self.locked();
        let waiting = locked.values().filter(|logs| !logs.iter().any(|log| log.is_final));
        waiting.flatten().filter_map(|log| log.wanted.clone()).chain(new).collect()
    }

    /// Stores the data keys whose keys were rotated. Blocks on disk I/O.
    fn follow_check(&self) {
        if let Some(tiering) = self.context.tiering.get() {
            tiering.forget_destroyed_keys();
        }
        self.rewrap_trash();
        let mut rewrapped = 0;
        for partition in self.encrypted() {
            let of_copy = partition.future.lock().as_ref().and_then(|copy| copy.log.rewrap());
            let own = partition.lock().log.rewrap();
            for rewrap in own.into_iter().chain(of_copy) {
                match rewrap() {
                    Ok(()) => rewrapped += 1,
                    Err(log::Error::Closed { .. }) => {}
                    Err(error) => tracing::warn!("cannot rewrap the key of {partition:?}: {error}"),
                }
            }
            if has_lost_key(&partition) {
                self.keys.changed.notify_one();
            }
        }
        if rewrapped > 0 {
            tracing::info!("rewrapped the data keys of {rewrapped} logs after a key rotation");
        }
    }

    fn encrypted(&self) -> Vec<Arc<Partition>> {
        let mut all = self.online();
        all.retain(|partition| partition.lock().log.settings().encryption_key.is_some());
        // Sorted to keep simulations deterministic.
        all.shared_sort_by(|a, b| (a.topic(), a.index()).cmp(&(b.topic(), b.index())));
        all
    }

    /// Locks the logs whose keys were destroyed, and loads those whose keys have arrived. Returns
    /// whether any log was affected. The caller holds the `change` lock.
    pub(super) fn follow_keys(&self, image: &Image) -> bool {
        let keyring = self.dirs().keyring();
        if !keyring.has_store() {
            return false;
        }
        let mut lost = self.encrypted();
        lost.retain(|partition| has_lost_key(partition));
        lost.iter().for_each(|partition| self.take_offline(partition));
        let is_ready = |log: &LockedLog| {
            !log.is_final && log.wanted.as_ref().is_none_or(|wanted| keyring.get(wanted).is_ok())
        };
        let ready: Vec<_> =
            self.locked().extract_if(.., |_, logs| logs.iter().all(is_ready)).collect();
        let has_changed = !lost.is_empty() || !ready.is_empty();
        ready.into_iter().for_each(|(name, logs)| self.bring_online(image, &name, logs));
        has_changed
    }

    fn take_offline(&self, partition: &Partition) {
        self.leaderless.remove(partition.topic_id(), partition.index());
        self.context.leader_changed(partition, None);
        self.retire(|| self.end_move(partition));
        let mut state = partition.lock();
        let (high_watermark, now_ms) = (state.replica.high_watermark(), self.context.wall_ms());
        let reason = "its key is no longer in the key store".to_owned();
        let mut locked = LockedLog::of(&mut state.log, high_watermark, now_ms, reason);
        drop(state);
        // A coordinator would keep the closed log for as long as its leader epoch lasts.
        locked.is_final = partition.topic().starts_with("__");
        self.keep_locked(locked);
        partition.waiters.wake_all();
    }

    fn bring_online(&self, image: &Image, name: &TopicPartition, mut logs: Vec<LockedLog>) {
        let settings = self.settings_of(image, &name.topic);
        logs.iter_mut().for_each(|log| log.set_settings(Arc::clone(&settings.log)));
        self.take_in(image, self.dirs().unlock(&logs));
        let topic = image.topics.by_name(&name.topic);
        if let Some(topic) =
            topic.filter(|_| self.slot(&name.topic, name.partition).online().is_some())
        {
            // A checkpoint that is being written does not know the replica yet.
            let written = self.written();
            logs.iter().for_each(LockedLog::release);
            drop(written);
            self.place_partition(image, topic, name.partition);
            tracing::info!("{name} is online again: its key is available");
        }
    }

    /// Registers a locked log, or sets it aside if it is not assigned to this broker.
    pub(super) fn take_in_locked(&self, image: &Image, locked: LockedLog) {
        let name = locked.topic_partition();
        let is_placed = image.topics.by_name(&name.topic).is_some_and(|topic| {
            topic.partition(name.partition).is_some_and(|it| it.replicas.contains(&self.node_id))
                && locked.topic_id().is_none_or(|id| id == topic.id)
        });
        if is_placed {
            return self.keep_locked(locked);
        }
        if locked.topic_id().is_some_and(|id| image.has_erased(id)) {
            return self.retire(|| self.dirs().retire_locked(&locked, ReplicaKind::Delete));
        }
        tracing::warn!(
            "{name} is not assigned to this broker; setting its log aside as a stray log"
        );
        self.retire(|| self.dirs().retire_locked(&locked, ReplicaKind::Stray));
    }

    /// Keeps a log offline whose encryption does not match its topic's settings.
    pub(super) fn reject_log(&self, mut log: Log, high_watermark: i64, error: &log::Error) {
        let now_ms = self.context.wall_ms();
        let mut locked = LockedLog::of(&mut log, high_watermark, now_ms, error.to_string());
        locked.is_final = true;
        self.keep_locked(locked);
    }

    fn keep_locked(&self, locked: LockedLog) {
        let name = locked.topic_partition().clone();
        tracing::error!(
            path = %locked.path().display(),
            "{name} is offline, and its files stay as they are: {}",
            locked.reason
        );
        self.set(&Str::copy_from(&name.topic), name.partition, Slot::Offline);
        self.placement.stop_waiting(&name);
        self.locked().entry(name).or_default().push(locked);
        self.keys.is_wanted.notify_one();
    }

    /// Deletes the locked logs of a replica that the metadata no longer has here, unless they were
    /// `trashed`.
    pub(super) fn delete_locked(&self, name: &TopicPartition, trashed: &[TrashedLog]) {
        self.placement.stop_waiting(name);
        let logs = self.locked().remove(name);
        for locked in logs.into_iter().flatten() {
            let is_current = locked.path().ends_with(name.to_string());
            if is_current && trashed.iter().any(|copy| copy.dir.is(locked.dir())) {
                locked.release();
            } else {
                self.retire(|| self.dirs().retire_locked(&locked, ReplicaKind::Delete));
            }
            self.has_left(locked.dir(), name);
        }
    }

    /// Encryption metrics; `None` if the broker does not use encryption. Locks every partition.
    pub fn key_figures(&self) -> Option<KeyFigures> {
        let keyring = self.dirs().keyring();
        let without_key = self.locked().len() + self.placement.without_key().len();
        if !keyring.has_store() && without_key == 0 {
            return None;
        }
        let encrypted = self.encrypted();
        let keys =
            encrypted.iter().filter_map(|it| Some(it.lock().log.data_key()?.wrapped().clone()));
        let mut wrapped: Vec<_> = keys.collect();
        wrapped.extend(self.locked().values().flatten().filter_map(|log| match &log.wanted {
            Some(Wanted::Wrapped(wrapped)) => Some(wrapped.clone()),
            _ => None,
        }));
        wrapped.extend(self.keys.in_trash.lock().iter().cloned());
        wrapped.sort_by_cached_key(|key| std::cmp::Reverse(key.version()));
        let versions = wrapped.into_iter().filter_map(|key| key.version().map(|it| (key.name, it)));
        let mut oldest_versions = BTreeMap::new();
        oldest_versions.extend(versions);
        if let Some(tiering) = self.tiering() {
            tiering.count_remote_keys(&encrypted, &mut oldest_versions);
        }
        let store = keyring.figures();
        Some(KeyFigures { encrypted: encrypted.len(), without_key, oldest_versions, store })
    }
}

/// A wrapping that the store has dropped does no harm if a newer one is known.
fn has_lost_key(partition: &Partition) -> bool {
    partition.lock().log.data_key().is_some_and(|key| key.newest().is_destroyed())
}
