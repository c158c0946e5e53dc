//! Serves the `queue.topics` of groups without consumers, and deletes their finished records.
//!
//! A group's coordinator initializes its share state, and each broker keeps the share partitions
//! that it leads loaded. One task, started with the first such queue, does this for all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::{Backoff, Env};
use group::{GROUP_TOPIC, KeepStates};
use metadata::{Image, ResourceType};
use replication::Partition;
use share::ShareKey;
use share::session::TopicIdPartition;
use tokio::sync::Notify;
use wire::{Str, Uuid, queue};

use super::settings::{is_on, topics};
use crate::auto_create::AutoCreation;
use crate::share::partition::{Access, Kind};
use crate::share::settings::is_enabled;
use crate::state::Broker;

/// The minimum interval between passes, and the initial backoff after an incomplete pass.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The time between two full passes, which also delete finished records.
const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(in crate::share) struct Unattended {
    is_started: AtomicBool,
    changed: Arc<Notify>,
}

/// A topic in the `queue.topics` of a group.
struct Kept {
    group_id: Str,
    topic: Str,
    topic_id: Uuid,
    partitions: i32,
    trims: bool,
}

/// Groups, topics and numbers of partitions whose states are known to exist.
type Initialized = BTreeSet<(Str, Uuid, i32)>;

impl Unattended {
    /// Triggers another pass, if the task is running.
    pub(in crate::share) fn wake(&self) {
        self.changed.notify_one();
    }

    /// Starts the task if this group needs it.
    pub(in crate::share) fn start_for(&self, broker: &Arc<Broker>, image: &Image, group_id: &str) {
        let has_topics =
            image.configs.value(ResourceType::Group, group_id, queue::TOPICS).is_some();
        if has_topics && !self.is_started.swap(true, Ordering::Relaxed) {
            let task = run(Arc::downgrade(broker), broker.env.clone(), Arc::clone(&self.changed));
            drop(broker.env.spawn("unattended queues", task));
        }
    }
}

async fn run(weak: Weak<Broker>, env: Env, changed: Arc<Notify>) {
    let mut retry = Backoff::new(PAUSE_MIN, INTERVAL);
    let (mut initialized, mut full_at) = (Initialized::new(), env.now() + INTERVAL);
    while let Some(broker) = weak.upgrade() {
        let image = broker.image();
        let all = if is_enabled(&image) { kept(&image) } else { Vec::new() };
        if full_at <= env.now() {
            full_at = env.now() + INTERVAL;
            initialized.clear();
            trim(&broker, &all).await;
        }
        let mut is_complete = true;
        for kept in &all {
            is_complete &= initialize(&broker, &image, kept, &mut initialized).await;
            is_complete &= load(&broker, &image, kept);
        }
        drop((broker, image));
        let next =
            if is_complete { full_at } else { full_at.min(env.now() + retry.next(env.random())) };
        env.sleep(PAUSE_MIN).await;
        tokio::select! {
            biased;
            () = changed.notified() => retry.reset(),
            () = env.sleep_until(next), if !all.is_empty() => {}
        }
    }
}

fn kept(image: &Image) -> Vec<Kept> {
    let mut all = Vec::new();
    for (group_id, own) in image.configs.of_type(ResourceType::Group) {
        // The records of a mirror expire in the cluster where the topic is writable.
        let names =
            topics(own).into_iter().filter(|name| image.configs.mirror_link(name).is_none());
        all.extend(names.filter_map(|name| image.topics.by_name(&name)).map(|topic| Kept {
            group_id: group_id.clone(),
            topic: topic.name.clone(),
            topic_id: topic.id,
            partitions: topic.partition_count() as i32,
            trims: is_on(own, queue::TRIM),
        }));
    }
    all
}

/// Returns whether nothing is left to do on this broker.
async fn initialize(
    broker: &Arc<Broker>,
    image: &Image,
    kept: &Kept,
    done: &mut Initialized,
) -> bool {
    let Kept { group_id, topic, topic_id, partitions, .. } = kept;
    let Some(shard) = image.topics.partition(GROUP_TOPIC, broker.groups.partition_for(group_id))
    else {
        AutoCreation::start(broker, &[Str::from_static(GROUP_TOPIC)]);
        return false;
    };
    let key = (group_id.clone(), *topic_id, *partitions);
    if shard.leader != broker.node_id || done.contains(&key) {
        return true;
    }
    let request = KeepStates { group_id: group_id.clone(), topics: vec![topic.clone()] };
    match broker.groups.call(group_id, request).await {
        Ok(Ok(Some(begin))) => broker.begin_states_later(begin),
        Ok(Ok(None)) => drop(done.insert(key.clone())),
        Ok(Err(error)) => {
            tracing::warn!("{} of group {group_id} has no effect: {error}", queue::TOPICS);
            done.insert(key.clone());
        }
        Err(_) => {}
    }
    done.contains(&key)
}

/// Returns whether the share partitions that this broker leads are loaded.
fn load(broker: &Arc<Broker>, image: &Image, kept: &Kept) -> bool {
    let mut is_loaded = true;
    for partition in 0..kept.partitions {
        if image
            .topics
            .partition(&kept.topic, partition)
            .is_some_and(|it| it.leader == broker.node_id)
        {
            let wanted = TopicIdPartition { topic_id: kept.topic_id, partition };
            let shared =
                broker.share_partition(image, &kept.group_id, wanted, Kind::UnattendedQueue);
            is_loaded &= shared.is_ok_and(|shared| !shared.is_loading());
        }
    }
    is_loaded
}

/// Deletes the records below the stored start offsets, except in topics shared by several queues.
async fn trim(broker: &Broker, all: &[Kept]) {
    let mut readers: BTreeMap<Uuid, usize> = BTreeMap::new();
    all.iter().for_each(|kept| *readers.entry(kept.topic_id).or_default() += 1);
    let mut finished: Vec<(Arc<Partition>, i64)> = Vec::new();
    for kept in all.iter().filter(|kept| kept.trims && readers.get(&kept.topic_id) == Some(&1)) {
        for partition in 0..kept.partitions {
            let key =
                ShareKey { group_id: kept.group_id.clone(), topic_id: kept.topic_id, partition };
            let Some(shared) = broker.shares.get(&key) else { continue };
            let (replica, settings) = (&shared.replica, shared.replica.settings());
            if let Access::Done(offset) = shared.with_queue(broker, |it| it.stored_start_offset)
                && offset > replica.log_start_offset()
                && settings.deletable
                && settings.mirror_link.is_empty()
            {
                finished.push((Arc::clone(replica), offset));
            }
        }
    }
    if !finished.is_empty() {
        // The next full pass retries failures.
        replication::delete_records(&broker.env, finished).await;
    }
}
