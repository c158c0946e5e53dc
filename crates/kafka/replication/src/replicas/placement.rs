//! Chooses log directories for new replicas, and tracks those whose logs cannot be created yet.
//!
//! **Invariant:** no empty log is created for a replica assigned to a missing directory, whose disk
//! may just be unmounted. The replica is offline until the directory returns, is listed in
//! `lost.log.dirs`, or another in-sync replica can refill the log.
//!
//! After a power loss the ISR is out of date, and its other members may lack their disks, too. So a
//! log that waits to be refilled keeps the missing directory in the metadata until a leader has
//! responded. Until then the controller neither elects it nor learns its log end offset.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use log::{LogDir, TopicPartition};
use metadata::{Image, Topic, directory};
use parking_lot::{Mutex, MutexGuard};
use wire::{Str, Uuid};

use super::{Replicas, Slot};
use crate::partition::Partition;

/// Why a replica has no log yet. It is offline meanwhile.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Unmade {
    /// The disk is full.
    NoRoom,
    /// The replica's log directory is missing.
    DirectoryMissing,
    /// The key with this name has not arrived from the key store.
    NoKey(String),
}

/// What is known of replicas that have no log here.
#[derive(Debug, Default)]
pub(crate) struct Placement {
    /// The requested directories of partitions that are not on this broker yet.
    preferred: Mutex<HashMap<TopicPartition, Uuid>>,
    /// Replicas assigned to this broker whose logs cannot be created yet.
    unmade: Mutex<HashMap<(Str, i32), Unmade>>,
    /// Directories that the metadata has replicas in and this node does not have.
    missing: Mutex<BTreeSet<Uuid>>,
}

impl Placement {
    pub(crate) fn preferred(&self) -> MutexGuard<'_, HashMap<TopicPartition, Uuid>> {
        self.preferred.lock()
    }

    fn unmade(&self) -> MutexGuard<'_, HashMap<(Str, i32), Unmade>> {
        self.unmade.lock()
    }

    /// The name of the key of each replica that waits for one.
    pub(super) fn without_key(&self) -> Vec<String> {
        let name = |why: &Unmade| match why {
            Unmade::NoKey(name) => Some(name.clone()),
            Unmade::NoRoom | Unmade::DirectoryMissing => None,
        };
        self.unmade().values().filter_map(name).collect()
    }

    pub(super) fn stop_waiting(&self, name: &TopicPartition) {
        self.unmade().remove(&(Str::copy_from(&name.topic), name.partition));
    }

    fn missing(&self) -> MutexGuard<'_, BTreeSet<Uuid>> {
        self.missing.lock()
    }
}

impl Replicas {
    /// Creates a replica's log. If that fails, the replica is offline.
    pub(crate) fn create(&self, image: &Image, topic: &Topic, index: i32) {
        let Some(partition) = topic.partition(index) else { return };
        if self.is_away(partition) {
            self.set(&topic.name, index, Slot::Offline);
            let key = (topic.name.clone(), index);
            self.placement.unmade().insert(key, Unmade::DirectoryMissing);
            return;
        }
        let settings = self.settings_of(image, &topic.name);
        let name = TopicPartition { topic: topic.name.to_string().into(), partition: index };
        let Some(dir) = self.place_new(&name, partition.directory(self.node_id)) else {
            tracing::error!(
                "{name} is offline: its log directory is offline, or none accepts new replicas"
            );
            self.set(&topic.name, index, Slot::Offline);
            return;
        };
        let create = || {
            self.forget_checkpoints(&dir, &name);
            self.dirs().create(&dir, &name, topic.id, Arc::clone(&settings.log))
        };
        let made = self.restore_copy(topic, &name, &settings).unwrap_or_else(|| {
            self.adopt_branch(topic, &name, &settings).map_or_else(create, Ok).map(|log| (log, 0))
        });
        match made {
            Ok((log, high_watermark)) => {
                self.admit(image, topic, index, log, high_watermark);
                if let Slot::Online(partition) = self.slot(&topic.name, index) {
                    self.context.new_logs().push(Arc::downgrade(&partition));
                }
            }
            Err(log::Error::NoKey { wanted: Some(wanted), reason, .. }) => {
                self.set(&topic.name, index, Slot::Offline);
                let why = Unmade::NoKey(wanted.name().to_owned());
                if self.placement.unmade().insert((topic.name.clone(), index), why).is_none() {
                    self.keys.is_wanted.notify_one();
                    // With a key store, the keyring logs the failure to fetch the key.
                    if !self.dirs().keyring().has_store() {
                        tracing::error!("{name} is encrypted, and is offline: {reason}");
                    }
                }
            }
            Err(error) => {
                self.set(&topic.name, index, Slot::Offline);
                if !error.is_for_want_of_space() {
                    tracing::error!(
                        "cannot create the log of {name}; it stays offline until a restart: {error}"
                    );
                    return;
                }
                let key = (topic.name.clone(), index);
                if self.placement.unmade().insert(key, Unmade::NoRoom) != Some(Unmade::NoRoom) {
                    tracing::warn!(
                        "{name} is offline until there is disk space for its log: {error}"
                    );
                }
            }
        }
    }

    /// Reports a replica's directory to the controller if the metadata has another one (KIP-858).
    pub(super) fn tell_directory(
        &self,
        image: &Image,
        known: &metadata::Partition,
        replica: &Partition,
    ) {
        let dir = replica.dir();
        let is_known = known.directory(self.node_id).is_none_or(|directory| {
            // Near the end of a move, the metadata already has the future log's directory.
            directory == dir.id() || replica.future.is_in(directory)
        });
        let awaits_leader = !is_known && self.awaits_leader(image, known);
        let mut state = replica.lock();
        state.is_placeholder = awaits_leader && state.log.log_end_offset() == 0;
        if !is_known && !state.is_placeholder {
            self.context.assign_directory(replica, dir.id(), None);
        }
    }

    /// Whether the replica's directory is missing, and no leader has taken it into the ISR since.
    fn awaits_leader(&self, image: &Image, partition: &metadata::Partition) -> bool {
        let Some(missing) = self.missing_directory(partition) else { return false };
        // Until the broker has registered without the directory, the ISR is an earlier one.
        let own = image.cluster.broker(self.node_id);
        let has_rejoined = own.is_some_and(|own| !own.has_online_directory(missing))
            && partition.has_leader()
            && partition.isr.contains(&self.node_id);
        partition.replicas.len() > 1 && !has_rejoined
    }

    /// Reports the directories of the empty logs that no longer wait, because of `lost.log.dirs`.
    pub(super) fn release_placeholders(&self, image: &Image) {
        if self.placement.missing().is_empty() {
            return;
        }
        for topic in image.topics.iter() {
            for (index, known) in topic.partitions() {
                if let Slot::Online(replica) = self.slot(&topic.name, index) {
                    self.tell_directory(image, known, &replica);
                }
            }
        }
    }

    /// Lets a replica whose directory is missing get a new log, once another replica can fill it.
    pub(crate) fn stop_waiting_for_directory(
        &self,
        topic: &Topic,
        index: i32,
        partition: &metadata::Partition,
    ) {
        if !matches!(self.slot(&topic.name, index), Slot::Offline) {
            return;
        }
        let key = (topic.name.clone(), index);
        let waits = self.placement.unmade().get(&key) == Some(&Unmade::DirectoryMissing);
        if waits && !self.is_away(partition) {
            self.placement.unmade().remove(&key);
            self.set(&topic.name, index, Slot::Elsewhere);
        }
    }

    /// Creates the pending logs that now have a directory and a key, and applies key changes to
    /// existing logs and to the trash. Returns whether a replica went online or offline. Blocks on
    /// disk I/O.
    pub fn make_waiting(&self) -> bool {
        let (_one_at_a_time, image) = (self.change(), self.image());
        let has_changed = self.follow_keys(&image) | self.make_unmade(&image);
        self.follow_trash(&image);
        // A partition that was offline may have become a leader.
        self.context.trash.check_all();
        self.write_missed_markers(&image);
        has_changed
    }

    /// Creates pending logs and returns whether any came online. Call under the `change` lock.
    pub(crate) fn make_unmade(&self, image: &Image) -> bool {
        let mut waiting: Vec<(Str, i32)> = self.placement.unmade().keys().cloned().collect();
        // Sorted to keep simulations deterministic.
        waiting.sort_unstable();
        let mut made_one = false;
        for (name, index) in waiting {
            let topic = image.topics.by_name(&name);
            let known = topic.and_then(|topic| Some((topic, topic.partition(index)?)));
            let here = known.filter(|(_, partition)| partition.replicas.contains(&self.node_id));
            if let Some((topic, partition)) = here
                && matches!(self.slot(&name, index), Slot::Offline)
            {
                if self.is_away(partition) {
                    continue;
                }
                self.set(&name, index, Slot::Elsewhere);
                self.place_partition(image, topic, index);
                made_one |= matches!(self.slot(&name, index), Slot::Online(_));
            }
            if !matches!(self.slot(&name, index), Slot::Offline) {
                self.placement.unmade().remove(&(name, index));
            }
        }
        made_one
    }

    /// Whether the replica must wait for its missing directory. It need not if another in-sync
    /// replica can refill a new log and no directory is offline.
    fn is_away(&self, partition: &metadata::Partition) -> bool {
        let refills = || {
            partition.isr.iter().any(|id| *id != self.node_id)
                && !self.dirs().dirs().iter().any(LogDir::is_offline)
        };
        self.missing_directory(partition).is_some() && !refills()
    }

    /// The replica's assigned directory, if it is neither on this node nor in `lost.log.dirs`.
    pub(crate) fn missing_directory(&self, partition: &metadata::Partition) -> Option<Uuid> {
        let id = partition.directory(self.node_id).filter(|id| !directory::is_reserved(*id))?;
        let is_here = self.dirs().dirs().iter().any(|dir| dir.id() == id);
        (!is_here && !self.directory_settings().lost.contains(&id)).then_some(id)
    }

    /// Updates the set of missing directories, and logs an error for each new one.
    pub(crate) fn look_for_missing(&self, image: &Image) {
        let mut missing: BTreeMap<Uuid, usize> = BTreeMap::new();
        for (_, partition) in image.topics.iter().flat_map(|topic| topic.partitions()) {
            if partition.replicas.contains(&self.node_id)
                && let Some(id) = self.missing_directory(partition)
            {
                *missing.entry(id).or_default() += 1;
            }
        }
        let mut known = self.placement.missing();
        for (id, count) in missing.iter().filter(|(id, _)| !known.contains(id)) {
            let lost = self.directory_settings().lost;
            let lost: Vec<String> = lost.iter().chain([id]).map(Uuid::to_string).collect();
            tracing::error!(
                "the log directory with directory.id={id}, which has {count} partitions, is not in \
                 log.dirs; is its disk mounted? Replicas are copied again from brokers that are in \
                 sync; the others are offline until the directory is back. If it is lost for good, \
                 this recreates them empty: ottla config set broker {} lost.log.dirs={}",
                self.node_id,
                lost.join(",")
            );
        }
        *known = missing.into_keys().collect();
    }

    /// The directory for a new replica: the requested one, the assigned one, or else the usable one
    /// with the fewest replicas. Also `None` while its log may be in an offline directory.
    fn place_new(&self, name: &TopicPartition, assigned: Option<Uuid>) -> Option<LogDir> {
        let dirs = self.dirs().dirs();
        let with_id = |id: Uuid| dirs.iter().find(|dir| dir.id() == id);
        let asked_for = self.placement.preferred().remove(name).and_then(with_id);
        if let Some(dir) = asked_for.filter(|dir| !dir.is_offline()) {
            return Some(dir.clone());
        }
        if let Some(id) = assigned.filter(|id| *id != directory::UNASSIGNED) {
            match with_id(id) {
                Some(dir) if dir.is_offline() => return None,
                Some(dir) => return Some(dir.clone()),
                None if dirs.iter().any(LogDir::is_offline) => return None,
                None => {}
            }
        }
        let settings = self.directory_settings();
        let is_closed = |dir: &LogDir| {
            settings.cordoned.contains(dir) || settings.metadata_only.as_deref() == Some(dir.path())
        };
        let is_one_missing = !self.placement.missing().is_empty();
        // An empty directory may be the missing disk's mount point; a mount would hide new logs.
        let may_be_covered = |dir: &LogDir| is_one_missing && dir.replicas() == 0;
        self.dirs().place(|dir| !is_closed(dir) && !may_be_covered(dir)).cloned()
    }
}
