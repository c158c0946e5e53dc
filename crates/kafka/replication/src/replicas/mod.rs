//! The table of this broker's replicas, kept in sync with the cluster image.

mod branches;
mod duplicates;
mod keys;
mod leaderless;
mod pinned;
mod placement;
mod replaced;
mod start;
mod strays;
mod trash;
mod trash_keys;
mod trash_limits;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwap;
use env::{Env, Instant, watch};
use log::{Loaded, Log, LogDirs, TopicPartition};
use metadata::{Image, LocalReplica, ResourceType, Topic, Update};
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use replica::{Assignment, LogOffsets, ReplicaState, ReplicationRules};
use tokio::sync::mpsc;
use wire::{Str, Uuid};

use crate::broker_context::{BrokerContext, DirectoryAssignment, Queues, ToController};
use crate::checkpoints::Written;
use crate::error::LookupError;
use crate::fetcher::{LeaderChange, LeaderLosses};
use crate::isr_changes::Proposed;
use crate::moves::{DirectorySettings, Moves};
use crate::partition::{Circumstances, Partition, Retired, State, committable_offset};
use crate::settings::TopicSettings;
use crate::throttles::{ThrottleSettingsOf, Throttles};

use branches::Branches;
pub use branches::Staged;
pub use keys::KeyFigures;
use keys::Keys;
use leaderless::Leaderless;
use placement::Placement;

/// Returns a topic's settings in an image.
pub type TopicSettingsOf = dyn Fn(&Image, &str) -> Arc<TopicSettings> + Send + Sync;

/// Returns the current log directory settings.
pub type DirectorySettingsOf = dyn Fn() -> DirectorySettings + Send + Sync;

pub struct ReplicasOptions {
    pub node_id: i32,
    pub dirs: Arc<LogDirs>,
    /// The current cluster image.
    pub image: Arc<ArcSwap<Image>>,
    pub settings_of: Arc<TopicSettingsOf>,
    /// `replica.lag.time.max.ms`.
    pub replica_lag_time_max_ms: i64,
    /// `broker.session.timeout.ms`: a follower without a fetch for this long counts as unreachable.
    pub follower_silence_max_ms: i64,
    /// The replication throttle rates.
    pub throttle_settings: Arc<ThrottleSettingsOf>,
    /// The queue of ISR changes for the controller.
    pub proposals: mpsc::UnboundedSender<Proposed>,
    /// The queue of leader changes for the fetchers.
    pub leader_changes: mpsc::UnboundedSender<LeaderChange>,
    /// The queue of directory assignments for the controller.
    pub assignments: mpsc::UnboundedSender<DirectoryAssignment>,
    pub directory_settings: Arc<DirectorySettingsOf>,
}

/// All replicas on this broker.
pub struct Replicas {
    pub(crate) node_id: i32,
    env: Env,
    dirs: Arc<LogDirs>,
    settings_of: Arc<TopicSettingsOf>,
    replica_lag_time_max_ms: i64,
    follower_silence_max_ms: i64,
    pub(crate) context: Arc<BrokerContext>,
    image: Arc<ArcSwap<Image>>,
    topics: RwLock<HashMap<Str, Slots>>,
    /// Locked after `topics`.
    retired: Mutex<Retired>,
    /// The topics here that are compacted.
    compacted: Mutex<BTreeSet<Str>>,
    directory_settings: Arc<DirectorySettingsOf>,
    pub(crate) moves: Moves,
    pub(crate) placement: Placement,
    leaderless: Leaderless,
    branches: Branches,
    keys: Keys,
    copies: trash::Copies,
    replaced: replaced::Replaced,
    /// Held while creating, removing or moving replicas.
    change: Mutex<()>,
    pub(crate) written: Mutex<Written>,
    losses: Arc<LeaderLosses>,
    /// When a metadata update last changed a partition that this broker leads.
    led_since: watch::Sender<Option<Instant>>,
}

/// The replicas of one topic, by partition index.
type Slots = Vec<Slot>;

/// The state of a partition on this broker.
#[derive(Debug, Clone, Default)]
pub(crate) enum Slot {
    /// No replica here.
    #[default]
    Elsewhere,
    Online(Arc<Partition>),
    /// The replica's log cannot be used.
    Offline,
}

impl Slot {
    /// The replica, if it is served.
    pub(crate) fn online(&self) -> Option<&Arc<Partition>> {
        match self {
            Self::Online(partition) => Some(partition),
            Self::Elsewhere | Self::Offline => None,
        }
    }
}

/// The replicas of one topic on this broker.
pub struct TopicReplicas<'a> {
    name: &'a str,
    /// The topic's ID in the image.
    id: Option<Uuid>,
    slots: &'a [Slot],
    image: &'a Image,
}

impl TopicReplicas<'_> {
    /// As [`Replicas::get`].
    pub fn get(&self, index: i32) -> Result<Arc<Partition>, LookupError> {
        match usize::try_from(index).ok().and_then(|index| self.slots.get(index)) {
            Some(Slot::Online(partition)) => match self.id {
                Some(id) if id == partition.topic_id() => Ok(Arc::clone(partition)),
                Some(_) => Err(LookupError::NotLeaderOrFollower),
                None => Err(LookupError::UnknownTopicOrPartition),
            },
            Some(Slot::Offline) => Err(LookupError::Offline),
            Some(Slot::Elsewhere) | None => match self.image.topics.partition(self.name, index) {
                Some(_) => Err(LookupError::NotLeaderOrFollower),
                None => Err(LookupError::UnknownTopicOrPartition),
            },
        }
    }
}

impl Replicas {
    /// Builds the table from the loaded logs. Logs that the image does not assign to this broker
    /// are set aside as strays (kafka-storage §4.9).
    pub fn new(env: &Env, options: ReplicasOptions, loaded: Loaded) -> Self {
        let image = options.image.load_full();
        let to_controller =
            ToController { proposals: options.proposals, assignments: options.assignments };
        let queues = Queues { to_controller, leader_changes: options.leader_changes };
        let context = BrokerContext::new(
            env.clone(),
            Arc::clone(&options.image),
            queues,
            Throttles::new(options.node_id, options.throttle_settings),
        );
        let replicas = Self {
            node_id: options.node_id,
            env: env.clone(),
            dirs: options.dirs,
            settings_of: options.settings_of,
            replica_lag_time_max_ms: options.replica_lag_time_max_ms,
            follower_silence_max_ms: options.follower_silence_max_ms,
            context: Arc::new(context),
            image: options.image,
            topics: RwLock::default(),
            retired: Mutex::default(),
            compacted: Mutex::default(),
            directory_settings: options.directory_settings,
            moves: Moves::default(),
            placement: Placement::default(),
            leaderless: Leaderless::default(),
            branches: Branches::default(),
            keys: Keys::default(),
            copies: trash::Copies::default(),
            replaced: replaced::Replaced::default(),
            change: Mutex::default(),
            written: Mutex::default(),
            losses: Arc::default(),
            led_since: watch::Sender::new(None),
        };
        replicas.context.trash.follow(&image);
        replicas.look_for_missing(&image);
        replicas.take_in(&image, loaded);
        replicas.lead_and_follow_all(&image);
        replicas.follow_trash(&image);
        replicas
    }

    /// The replica of a partition.
    ///
    /// The table lags behind the image. A recreated topic is not served while the table still has
    /// the old one: records appended to the old log would be deleted with it.
    ///
    /// # Errors
    /// See [`LookupError`].
    pub fn get(&self, topic: &str, index: i32) -> Result<Arc<Partition>, LookupError> {
        self.with_topic(topic, |replicas| replicas.get(index))
    }

    /// Looks up a topic once for many partitions. `act` runs under the table's read lock, so it
    /// must neither block nor use the table.
    pub fn with_topic<T>(&self, name: &str, act: impl FnOnce(&TopicReplicas<'_>) -> T) -> T {
        let topics = self.read();
        let image = self.image.load();
        let slots = topics.get(name).map(Vec::as_slice).unwrap_or_default();
        act(&TopicReplicas { name, id: image.topics.id(name), slots, image: &image })
    }

    /// All replicas that are served.
    pub fn online(&self) -> Vec<Arc<Partition>> {
        let topics = self.read();
        topics.values().flatten().filter_map(Slot::online).cloned().collect()
    }

    pub(crate) fn online_of<'a>(
        &self,
        names: impl Iterator<Item = &'a Str>,
    ) -> Vec<Arc<Partition>> {
        let topics = self.read();
        let slots = names.filter_map(|name| topics.get(name)).flatten();
        slots.filter_map(Slot::online).cloned().collect()
    }

    /// The replicas of compacted topics. They are indexed, as they are few and scanned often.
    pub(crate) fn compacted(&self) -> Vec<Arc<Partition>> {
        let names = self.compacted_topics().clone();
        let mut partitions = self.online_of(names.iter());
        partitions.retain(|partition| partition.is_compacted());
        partitions
    }

    fn compacted_topics(&self) -> MutexGuard<'_, BTreeSet<Str>> {
        self.compacted.lock()
    }

    fn note_cleanup(&self, topic: &Str, settings: &TopicSettings) {
        let mut compacted = self.compacted_topics();
        if !settings.cleanup.compact {
            compacted.remove(topic);
        } else if !compacted.contains(topic) {
            compacted.insert(topic.detach());
        }
    }

    /// The leaders that this broker's fetchers cannot reach.
    pub fn leader_losses(&self) -> &Arc<LeaderLosses> {
        &self.losses
    }

    /// Watches when a partition that this broker leads last changed. Followers do not fetch from a
    /// new leader until they learn of the change.
    pub fn led_since(&self) -> watch::Receiver<Option<Instant>> {
        self.led_since.subscribe()
    }

    pub fn dirs(&self) -> &Arc<LogDirs> {
        &self.dirs
    }

    pub(crate) fn replica_lag_time_max_ms(&self) -> i64 {
        self.replica_lag_time_max_ms
    }

    pub(crate) fn follower_silence_max_ms(&self) -> i64 {
        self.follower_silence_max_ms
    }

    pub(crate) fn env(&self) -> &Env {
        &self.env
    }

    /// The current log directory settings.
    pub fn directory_settings(&self) -> DirectorySettings {
        (self.directory_settings)()
    }

    pub(crate) fn image(&self) -> Arc<Image> {
        self.image.load_full()
    }

    pub(crate) fn image_cell(&self) -> Arc<ArcSwap<Image>> {
        Arc::clone(&self.image)
    }

    pub(crate) fn settings_of(&self, image: &Image, topic: &str) -> Arc<TopicSettings> {
        (self.settings_of)(image, topic)
    }

    pub(crate) fn change(&self) -> MutexGuard<'_, ()> {
        self.change.lock()
    }

    /// Stores the epoch of the broker's registration, which leaders send in ISR proposals.
    pub fn registered(&self, broker_epoch: i64) {
        self.context.set_broker_epoch(broker_epoch);
    }

    /// The epoch of this broker's registration, -1 before it.
    pub fn broker_epoch(&self) -> i64 {
        self.context.broker_epoch()
    }

    /// Applies a metadata update to the replicas, their roles and settings. May block on disk I/O.
    pub fn apply(&self, update: &Update) {
        let _one_at_a_time = self.change();
        self.context.trash.follow(&update.after);
        self.apply_changes(update);
        self.context.trash.on_applied(update);
    }

    fn apply_changes(&self, update: &Update) {
        self.losses.forget_returned(update);
        let local = update.local_replicas(self.node_id);
        let left: HashSet<PathBuf> =
            local.deleted.iter().filter_map(|gone| self.delete(update, gone)).collect();
        if !left.is_empty() {
            // A deleted log's checkpoint entries must not apply to a later log with its name.
            self.write_checkpoints(|dir| left.contains(dir));
        }
        if update.changes.trash {
            self.pin_copies(&update.after);
        }
        for replica in local.leaders.iter().chain(&local.followers) {
            self.place(&update.after, replica);
        }
        if update.changes.trash || !local.deleted.is_empty() {
            self.follow_trash(&update.after);
        }
        self.write_missed_markers(&update.after);
        if !local.leaders.is_empty() {
            self.led_since.send_replace(Some(self.env.now()));
        }
        if update.changes.configs_changed(ResourceType::Broker)
            || update.before.has_default_min_isr() != update.after.has_default_min_isr()
        {
            let topics: Vec<Str> = self.read().keys().cloned().collect();
            topics.iter().for_each(|topic| self.reconfigure(&update.after, topic));
            self.release_placeholders(&update.after);
            self.look_for_missing(&update.after);
            self.make_unmade(&update.after);
            return;
        }
        let configs = update.changes.configs.iter();
        for resource in configs.filter(|config| config.resource_type == ResourceType::Topic) {
            self.reconfigure(&update.after, &resource.name);
        }
    }

    pub(crate) fn admit(
        &self,
        image: &Image,
        topic: &Topic,
        index: i32,
        log: Log,
        high_watermark: i64,
    ) {
        let settings = self.settings_of(image, &topic.name);
        if let Err(error) = log.check_key(&settings.log) {
            return self.reject_log(log, high_watermark, &error);
        }
        self.note_cleanup(&topic.name, &settings);
        let rules = self.rules(image, &topic.name, index, &settings);
        let offsets = LogOffsets {
            log_start_offset: log.log_start_offset(),
            log_end_offset: log.log_end_offset(),
            committable_offset: committable_offset(&log),
        };
        let replica = ReplicaState::new(self.node_id, high_watermark, offsets, rules);
        let mut state = State::new(log, replica);
        state.checkpointed_end =
            (high_watermark > offsets.log_end_offset).then(|| Box::new(high_watermark));
        let context = Arc::clone(&self.context);
        let name = topic.name.clone();
        let partition = Partition::new(name, topic.id, index, state, settings, context);
        self.context.refills.add_if_incomplete(&partition);
        partition.repair_if_rotten();
        self.set(&topic.name, index, Slot::Online(partition));
    }

    fn lead_and_follow_all(&self, image: &Image) {
        for topic in image.topics.iter() {
            let here = topic
                .partitions()
                .filter(|(_, partition)| partition.replicas.contains(&self.node_id));
            for (index, _) in here {
                self.place_partition(image, topic, index);
            }
        }
    }

    fn place(&self, image: &Image, replica: &LocalReplica) {
        self.place_partition(image, &replica.topic, replica.index);
    }

    /// Creates the replica if it does not exist, and applies its role.
    pub(crate) fn place_partition(&self, image: &Image, topic: &Topic, index: i32) {
        let Some(partition) = topic.partition(index) else { return };
        if let Slot::Online(replica) = self.slot(&topic.name, index)
            && replica.topic_id() != topic.id
        {
            self.remove(&replica);
        }
        self.stop_waiting_for_directory(topic, index, partition);
        if matches!(self.slot(&topic.name, index), Slot::Elsewhere) {
            self.create(image, topic, index);
        }
        if let Slot::Online(replica) = self.slot(&topic.name, index) {
            self.tell_directory(image, partition, &replica);
            // The default minimum ISR follows the number of replicas. It must apply to the new ISR.
            let settings = replica.settings();
            let rules = self.rules(image, &topic.name, index, &settings);
            if replica.lock().replica.rules() != rules {
                replica.reconfigure(settings, rules);
            }
            let assignment = Assignment {
                leader: partition.leader,
                leader_epoch: partition.leader_epoch,
                partition_epoch: partition.partition_epoch,
                replicas: partition.replicas.to_vec(),
                isr: partition.isr.to_vec(),
            };
            let circumstances = Circumstances {
                copying: &partition.copying_replicas(),
                is_reassigning: partition.is_reassigning(),
                is_registered: self.is_registered_in(image),
            };
            let restored =
                image.trashed_records.get(topic.id, index).and_then(|it| it.restored.as_ref());
            match restored.filter(|it| replica.lock().replica.leader_epoch() < it.leader_epoch) {
                Some(restored) => {
                    // The same update may have corrected the retention.
                    let settings = self.settings_of(image, &topic.name);
                    let rules = self.rules(image, &topic.name, index, &settings);
                    replica.reconfigure(settings, rules);
                    let may_lead = partition.isr.contains(&self.node_id)
                        || partition.eligible_leader_replicas.contains(&self.node_id);
                    replica.restore_and_assign(restored, may_lead, &assignment, &circumstances);
                }
                None => replica.assign(&assignment, &circumstances),
            }
            self.leaderless.note(topic, index, partition);
            replica.resume_erasure();
        }
    }

    /// Removes a replica. Returns its log directory if it was online.
    fn delete(&self, update: &Update, gone: &LocalReplica) -> Option<PathBuf> {
        let id = gone.topic.id;
        // One update can have both the deletion and the restore.
        let is_kept = update.after.trash.contains(id)
            || self.assigned(&update.after, id, gone.index).is_some();
        match self.slot(&gone.topic.name, gone.index) {
            Slot::Online(replica) if replica.topic_id() == gone.topic.id => {
                let dir = replica.dir().path().to_owned();
                let was_lost = update.after.topics.by_id(id).is_some()
                    && update.after.cluster.unfenced().all(|it| it.id != self.node_id);
                if is_kept {
                    self.move_to_trash(&replica, &update.before);
                } else if was_lost && self.directory_settings().deletes_replaced {
                    self.remove_with(&replica, &|state| self.retire_replaced(&state.log));
                } else {
                    self.remove(&replica);
                }
                Some(dir)
            }
            Slot::Offline => {
                let name = TopicPartition::new(&*gone.topic.name, gone.index);
                let kept = is_kept.then(|| (name.clone(), id));
                let trashed = self.dirs.trash_unloaded(kept.as_slice());
                self.delete_locked(&name, &trashed);
                for copy in trashed {
                    self.has_left(&copy.dir, &name);
                    self.copies.pin(copy);
                }
                self.set(&gone.topic.name, gone.index, Slot::Elsewhere);
                None
            }
            Slot::Online(_) | Slot::Elsewhere => None,
        }
    }

    pub(crate) fn remove(&self, replica: &Partition) {
        self.remove_with(replica, &|state| self.dirs.delete(&state.log));
    }

    fn remove_with(
        &self,
        replica: &Partition,
        retire: &dyn Fn(&mut State) -> Result<(), log::Error>,
    ) {
        self.set(replica.topic(), replica.index(), Slot::Elsewhere);
        self.leaderless.remove(replica.topic_id(), replica.index());
        self.context.leader_changed(replica, None);
        // Delete the future log first: startup would promote one that has no current log.
        self.retire(|| self.end_move(replica));
        let mut state = replica.lock();
        self.retire(|| retire(&mut state));
        let (dir, name) = (state.log.dir().clone(), state.log.topic_partition().clone());
        drop(state);
        self.has_left(&dir, &name);
        replica.waiters.wake_all();
    }

    pub(crate) fn retire(&self, retire: impl FnOnce() -> Result<(), log::Error>) {
        if let Err(error) = retire() {
            tracing::error!("cannot take a replica out of service: {error}");
        }
    }

    fn reconfigure(&self, image: &Image, topic: &str) {
        let settings = self.settings_of(image, topic);
        let Some((name, slots)) = self.slots_of(topic) else { return };
        self.note_cleanup(&name, &settings);
        for slot in slots {
            if let Slot::Online(replica) = slot {
                let rules = self.rules(image, topic, replica.index(), &settings);
                replica.reconfigure(Arc::clone(&settings), rules);
            }
        }
    }

    fn slots_of(&self, topic: &str) -> Option<(Str, Slots)> {
        self.read().get_key_value(topic).map(|(name, slots)| (name.clone(), slots.clone()))
    }

    fn rules(
        &self,
        image: &Image,
        topic: &str,
        index: i32,
        settings: &TopicSettings,
    ) -> ReplicationRules {
        let configured = settings.min_insync_replicas;
        let partition = image.topics.partition(topic, index);
        ReplicationRules {
            min_insync_replicas: partition
                .map_or(configured, |it| image.min_isr(topic, it, configured)),
            replica_lag_time_max_ms: self.replica_lag_time_max_ms,
            silence_max_ms: self.follower_silence_max_ms,
        }
    }

    pub(crate) fn slot(&self, topic: &str, index: i32) -> Slot {
        let topics = self.read();
        let slots = topics.get(topic);
        slots.and_then(|slots| slots.get(usize::try_from(index).ok()?)).cloned().unwrap_or_default()
    }

    pub(crate) fn set(&self, topic: &Str, index: i32, slot: Slot) {
        let mut topics = self.write();
        self.context.feed.enqueue(topic, index);
        let Ok(index) = usize::try_from(index) else { return };
        let slots = topics.entry(topic.detach()).or_default();
        if slots.len() <= index {
            slots.resize(index + 1, Slot::Elsewhere);
        }
        let before = std::mem::replace(&mut slots[index], slot);
        let is_last = slots.iter().all(|slot| matches!(slot, Slot::Elsewhere));
        if is_last {
            topics.remove(topic);
            self.compacted_topics().remove(topic);
        }
        self.context.behind.logs_changed();
        if let Slot::Online(replica) = before {
            self.retired().add(&replica, is_last);
        }
    }

    pub(crate) fn retired(&self) -> MutexGuard<'_, Retired> {
        self.retired.lock()
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, HashMap<Str, Slots>> {
        self.topics.read()
    }

    fn write(&self) -> RwLockWriteGuard<'_, HashMap<Str, Slots>> {
        self.topics.write()
    }
}

impl std::fmt::Debug for Replicas {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replicas").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}
