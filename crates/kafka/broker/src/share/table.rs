//! The share partitions and share sessions of a broker.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use config::ServerConfig;
use env::{Env, Instant};
use metadata::{ConfigResource, Image, ResourceType, TopicChange, Update};
use parking_lot::{Mutex, MutexGuard};
use share::ShareKey;
use share::session::{Disconnected, SessionKey, Sessions, TopicIdPartition};
use wire::{ErrorCode, Str, Uuid};

use super::handover::Handovers;
use super::loaded::Loaded;
use super::partition::{Kind, SharedPartition};
use super::queue::{Counters, QueueSettings, Unattended};
use super::settings::{GroupSettings, is_enabled};
use super::waiting::WaitingFetches;
use crate::error_map;
use crate::state::Broker;

/// The share partitions that members fetch from this broker, and all share sessions.
pub(crate) struct Shares {
    pub(super) sessions: Mutex<Sessions>,
    partitions: Mutex<Loaded>,
    pub(crate) waiting: WaitingFetches,
    pub(super) unattended: Unattended,
    pub(super) counters: Counters,
    pub(super) handovers: Handovers,
    began: Instant,
}

impl Shares {
    pub(crate) fn new(env: &Env, config: &ServerConfig) -> Self {
        let sessions_max = usize::try_from(config.share.max_share_sessions).unwrap_or(0);
        let began = env.now();
        Self {
            sessions: Mutex::new(Sessions::new(sessions_max)),
            partitions: Mutex::default(),
            waiting: WaitingFetches::default(),
            unattended: Unattended::default(),
            counters: Counters::default(),
            handovers: Handovers::new(env, began),
            began,
        }
    }

    /// Monotonic time for acquisition locks, unaffected by wall clock changes.
    pub(super) fn now_ms(&self, env: &Env) -> i64 {
        let ms = env.now().saturating_duration_since(self.began).as_millis();
        i64::try_from(ms).unwrap_or(i64::MAX)
    }

    pub(crate) fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Loaded> {
        self.partitions.lock()
    }

    pub(super) fn get(&self, key: &ShareKey) -> Option<Arc<SharedPartition>> {
        self.lock().get(key).cloned()
    }

    /// The share partitions of queues, of all groups or of one.
    pub(super) fn queues(&self, group_id: Option<&Str>) -> Vec<Arc<SharedPartition>> {
        self.lock().of_group(group_id).filter(|shared| shared.is_queue).cloned().collect()
    }

    /// Takes a share partition out of the table, so that the next fetch loads it again.
    pub(super) fn forget(&self, partition: &SharedPartition) {
        self.lock().remove(partition);
    }

    /// Removes a share partition if `error` means that it is not led here or has no state.
    pub(super) fn remove(&self, partition: &SharedPartition, error: ErrorCode) {
        let is_gone = matches!(
            error,
            ErrorCode::NotLeaderOrFollower
                | ErrorCode::FencedStateEpoch
                | ErrorCode::GroupIdNotFound
                | ErrorCode::UnknownTopicOrPartition
        );
        if is_gone {
            let mut partitions = self.lock();
            partitions.remove(partition);
            partition.fence(Some(&self.handovers));
        }
    }

    /// Fences the share partitions that `is_gone` selects, of all groups or of one.
    /// The table stays locked, so that a share partition is either in it or has left its handover.
    pub(super) fn fence(&self, group_id: Option<&Str>, is_gone: impl Fn(&SharedPartition) -> bool) {
        let mut partitions = self.lock();
        let gone = partitions.of_group(group_id).filter(|it| is_gone(it)).cloned().collect();
        self.fence_all(&mut partitions, gone);
    }

    /// The same for the share partitions of a topic.
    fn fence_topic(&self, topic_id: Uuid, is_gone: impl Fn(&SharedPartition) -> bool) {
        let mut partitions = self.lock();
        let gone = partitions.of_topic(topic_id).filter(|it| is_gone(it)).cloned().collect();
        self.fence_all(&mut partitions, gone);
    }

    fn fence_all(&self, partitions: &mut Loaded, gone: Vec<Arc<SharedPartition>>) {
        for partition in gone {
            partitions.remove(&partition);
            partition.fence(Some(&self.handovers));
        }
    }
}

impl Broker {
    pub(crate) fn share_settings(&self, group_id: &str) -> GroupSettings {
        GroupSettings::of(&self.image(), &self.config(), group_id)
    }

    /// Returns the share partition of a partition that is led here. A new one is loaded in the
    /// background.
    pub(super) fn share_partition(
        self: &Arc<Self>,
        image: &Image,
        group_id: &Str,
        wanted: TopicIdPartition,
        kind: Kind,
    ) -> Result<Arc<SharedPartition>, ErrorCode> {
        let TopicIdPartition { topic_id, partition } = wanted;
        let key = ShareKey { group_id: group_id.clone(), topic_id, partition };
        if let Some(here) = self.shares.get(&key) {
            if here.is_queue == (kind != Kind::Plain) {
                return Ok(here);
            }
            // The group's settings changed while the share partition was being created.
            self.shares.remove(&here, ErrorCode::NotLeaderOrFollower);
        }
        let topic = image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let registered = topic.partition(partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if registered.leader != self.node_id {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let replica = self.replicas.get(&topic.name, partition);
        let replica = replica.map_err(|error| error_map::lookup(&error))?;
        let key = ShareKey { group_id: group_id.detach(), ..key };
        let mut partitions = self.shares.lock();
        if let Some(first) = partitions.get(&key) {
            return Ok(Arc::clone(first));
        }
        let shared = SharedPartition::new(key, replica, registered.leader_epoch, kind);
        partitions.insert(&shared);
        drop(partitions);
        let running = Arc::clone(&shared).run(Arc::downgrade(self), self.env.clone());
        drop(self.env.spawn("share partition", running));
        Ok(shared)
    }

    /// Releases the records of a member whose session has ended.
    pub(crate) fn close_share_session(&self, key: &SessionKey) {
        self.shares.waiting.interrupt(key);
        let closed = self.shares.sessions().close(key);
        self.release_shares(key, closed.unwrap_or_default());
    }

    /// Has all queues check their delays and TTLs now, after a jump of the wall clock.
    pub fn wake_queues(&self) {
        self.shares.queues(None).iter().for_each(|queue| queue.work.notify_one());
    }

    /// Ends the sessions of members that have failed, and releases their records. Returns how many.
    pub fn close_share_sessions(&self, has_failed: &dyn Fn(&str) -> bool) -> usize {
        let failed = |key: &&SessionKey| has_failed(&key.member_id);
        let mut keys: Vec<SessionKey> =
            self.shares.sessions().keys().filter(failed).cloned().collect();
        keys.sort_unstable();
        for key in &keys {
            self.close_share_session(key);
        }
        keys.len()
    }

    fn release_shares(&self, key: &SessionKey, partitions: Vec<TopicIdPartition>) {
        if partitions.is_empty() {
            return;
        }
        let settings = self.share_settings(&key.group_id).partition;
        for TopicIdPartition { topic_id, partition } in partitions {
            let share = ShareKey { group_id: key.group_id.clone(), topic_id, partition };
            if let Some(shared) = self.shares.get(&share) {
                shared.release(self, &key.member_id, &settings);
            }
        }
    }

    /// Releases the records of members whose connection was closed (kafka-semantics 164).
    pub(crate) fn share_connection_closed(&self, connection: u64) {
        let gone = self.shares.sessions().disconnected(connection);
        self.release_disconnected(gone);
    }

    /// Ends one session of a connection as if that were closed.
    pub(crate) fn disconnect_share_session(&self, key: &SessionKey, connection: u64) {
        let gone = self.shares.sessions().disconnect(key, connection);
        self.release_disconnected(gone);
    }

    fn release_disconnected(&self, gone: Disconnected) {
        for (key, partitions) in gone.closed {
            self.shares.waiting.interrupt(&key);
            self.release_shares(&key, partitions);
        }
        // No member of the group is left. The stored state is enough to start again.
        for group_id in gone.empty_groups {
            self.shares.fence(Some(&group_id), SharedPartition::retire);
        }
    }

    /// Fences the group's share partitions on this broker: their stored state was changed
    /// elsewhere.
    pub(super) fn forget_shares(&self, group_id: &Str) {
        self.shares.fence(Some(group_id), |_| true);
    }

    /// Applies a metadata update after the replicas have. Fences share partitions whose leader or
    /// leader epoch has changed.
    pub fn follow_shares(self: &Arc<Self>, update: &Update) {
        if update.changes.features && !is_enabled(&update.after) {
            self.shares.sessions().clear();
            self.shares.fence(None, |_| true);
        }
        if update.changes.features {
            self.shares.unattended.wake();
        }
        self.interrupt_outdated_fetches(update);
        let configs = update.changes.configs.iter();
        for group in configs.filter(|resource| resource.resource_type == ResourceType::Group) {
            self.follow_group_settings(&update.after, &group.name);
        }
        let changes_copying = |resource: &ConfigResource| {
            let (before, after) = (&update.before.configs, &update.after.configs);
            before.is_being_copied(&resource.name) != after.is_being_copied(&resource.name)
        };
        if update.changes.configs.iter().any(changes_copying) {
            self.wake_queues();
            self.shares.unattended.wake();
        }
        self.follow_tenant_retention(update);
        let deleted = &update.changes.deleted_topics;
        if deleted.is_empty() && update.changes.topics.is_empty() {
            return;
        }
        // A new topic has no share partitions yet.
        let existing = update.changes.topics.iter().filter(|it| *it.1 != TopicChange::Created);
        let changed: BTreeSet<Uuid> =
            existing.map(|(id, _)| *id).chain(deleted.iter().map(|topic| topic.id)).collect();
        for topic_id in changed {
            self.shares.fence_topic(topic_id, |shared| !self.still_leads(&update.after, shared));
        }
        let present = update.changes.topics.keys().filter_map(|id| update.after.topics.by_id(*id));
        self.shares.unattended.topics_changed(present.chain(deleted).map(|topic| &topic.name));
    }

    /// Makes fetches without a timeout start again with new permissions, settings and partitions.
    fn interrupt_outdated_fetches(&self, Update { before, after, changes, .. }: &Update) {
        let waiting = &self.shares.waiting;
        let is_of_brokers = |it: &ConfigResource| it.resource_type == ResourceType::Broker;
        if !changes.acls.is_empty()
            || changes.configs.iter().any(is_of_brokers)
            || !Arc::ptr_eq(&before.tenants, &after.tenants)
        {
            return waiting.interrupt_unlimited(None);
        }
        for group in changes.configs.iter().filter(|it| it.resource_type == ResourceType::Group) {
            waiting.interrupt_unlimited(Some(&group.name));
        }
        for id in changes.topics.keys() {
            let count = |image: &Image| image.topics.by_id(*id).map(|it| it.partition_count());
            if count(before).is_some() && count(before) != count(after) {
                let of_topic: Vec<_> = self.shares.lock().of_topic(*id).cloned().collect();
                for shared in of_topic.iter().filter(|shared| shared.is_queue) {
                    waiting.interrupt_unlimited(Some(&shared.key.group_id));
                }
            }
        }
    }

    /// Starts to serve the `queue.topics` of all groups.
    pub(crate) fn start_queues(self: &Arc<Self>) {
        self.watch_leader_failures();
        let image = self.image();
        for (group_id, _) in image.configs.of_type(ResourceType::Group) {
            self.shares.unattended.start_for(self, &image, group_id);
        }
    }

    /// A group that becomes a queue, or stops being one, is loaded again from its stored state.
    /// So is one whose parked records now go to a dead letter topic, or have no limit.
    fn follow_group_settings(self: &Arc<Self>, image: &Image, group_id: &Str) {
        let is_queue = GroupSettings::of(image, &self.config(), group_id).is_queue;
        let frees_parked = |shared: &SharedPartition| {
            !shared.parking.lock().is_empty()
                && !QueueSettings::of(image, &self.config(), group_id).keeps_parked()
        };
        self.shares
            .fence(Some(group_id), |shared| shared.is_queue != is_queue || frees_parked(shared));
        for shared in self.shares.queues(Some(group_id)) {
            let settings = QueueSettings::of(image, &self.config(), group_id);
            shared.with_queue(self, |served| served.configure(settings));
            shared.work.notify_one();
        }
        if !is_queue {
            self.shares.counters.forget(group_id);
        }
        self.shares.unattended.start_for(self, image, group_id);
        self.shares.unattended.group_changed(group_id);
    }

    pub(super) fn still_leads(&self, image: &Image, shared: &SharedPartition) -> bool {
        let topic = image.topics.by_id(shared.key.topic_id);
        let partition = topic.and_then(|topic| topic.partition(shared.key.partition));
        partition.is_some_and(|partition| {
            partition.leader == self.node_id && partition.leader_epoch == shared.leader_epoch
        })
    }
}

impl Drop for Shares {
    /// Ends the tasks of the share partitions.
    fn drop(&mut self) {
        self.partitions.get_mut().values().for_each(|partition| partition.fence(None));
        self.unattended.wake();
    }
}

impl fmt::Debug for Shares {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shares")
            .field("sessions", &self.sessions().len())
            .field("partitions", &self.lock().len())
            .finish_non_exhaustive()
    }
}
