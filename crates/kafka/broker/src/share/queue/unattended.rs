//! Serves the `queue.topics` of groups without consumers.
//!
//! A group's coordinator initializes its share state, and each broker keeps the share partitions
//! that it leads loaded. One task, started with the first such queue, does this for all of them. A
//! *pass* of that task looks only at the groups that a change concerns.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::{Backoff, Env, Instant};
use group::{GROUP_TOPIC, KeepStates};
use metadata::{Image, ResourceType};
use parking_lot::Mutex;
use share::coordinator::SHARE_TOPIC;
use share::session::TopicIdPartition;
use tokio::sync::Notify;
use wire::{Str, queue};

use super::kept::{Kept, KeptQueues};
use super::trim::Trimmer;
use crate::auto_create::AutoCreation;
use crate::share::partition::Kind;
use crate::state::Broker;

/// The initial backoff after an incomplete pass, and the pause after a pass over all groups.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// Added to that pause for each queue, so that such passes take a bounded share of the CPU.
const PAUSE_PER_QUEUE: Duration = Duration::from_micros(20);
/// How many queues are checked for a deleted group or a lost state in each [`INTERVAL`], in turn.
const RECHECKS: usize = 100;
/// The time between two deletions of finished records.
const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(in crate::share) struct Unattended {
    is_started: AtomicBool,
    changed: Arc<Notify>,
    changes: Mutex<Changes>,
    /// The groups whose state was deleted here. The next recheck takes them out of turn.
    deleted: Mutex<BTreeSet<Str>>,
}

/// What has happened since the last pass.
#[derive(Debug, Default)]
struct Changes {
    concerns_all: bool,
    groups: BTreeSet<Str>,
    topics: BTreeSet<Str>,
    /// Groups with a share partition that has ended. Loading it at once could end the same way.
    unloaded: BTreeSet<Str>,
}

impl Unattended {
    /// Triggers a pass over all groups.
    pub(in crate::share) fn wake(&self) {
        self.note(|changes| changes.concerns_all = true);
    }

    pub(in crate::share) fn group_changed(&self, group_id: &Str) {
        self.note(|changes| _ = changes.groups.insert(group_id.clone()));
    }

    pub(in crate::share) fn topics_changed<'a>(&self, topics: impl Iterator<Item = &'a Str>) {
        self.note(|changes| changes.topics.extend(topics.cloned()));
    }

    pub(in crate::share) fn unloaded(&self, group_id: &Str) {
        self.note(|changes| _ = changes.unloaded.insert(group_id.clone()));
    }

    /// A task that starts later begins with all groups.
    fn note(&self, change: impl FnOnce(&mut Changes)) {
        let mut changes = self.changes.lock();
        if self.is_started.load(Ordering::Relaxed) {
            change(&mut changes);
            self.changed.notify_one();
        }
    }

    /// Has the state of a group initialized again, if it has `queue.topics`.
    pub(in crate::share) fn recheck(&self, image: &Image, group_id: &Str) {
        if has_topics(image, group_id) {
            self.deleted.lock().insert(group_id.detach());
        }
    }

    /// Starts the task if this group needs it.
    pub(in crate::share) fn start_for(&self, broker: &Arc<Broker>, image: &Image, group_id: &str) {
        if has_topics(image, group_id) && !self.is_started.swap(true, Ordering::Relaxed) {
            self.wake();
            let task = run(Arc::downgrade(broker), broker.env.clone(), Arc::clone(&self.changed));
            drop(broker.env.spawn("unattended queues", task));
        }
    }
}

fn has_topics(image: &Image, group_id: &str) -> bool {
    image.configs.value(ResourceType::Group, group_id, queue::TOPICS).is_some()
}

/// The state of the task.
struct Keeper {
    queues: KeptQueues,
    trimmer: Trimmer,
    /// When finished records are deleted next.
    trim_at: Instant,
    /// The groups with work left, and when that is tried again.
    incomplete: BTreeSet<Str>,
    retry_at: Option<Instant>,
    retry: Backoff,
}

async fn run(weak: Weak<Broker>, env: Env, changed: Arc<Notify>) {
    let mut keeper = Keeper {
        queues: KeptQueues::default(),
        trimmer: Trimmer::default(),
        trim_at: env.now() + INTERVAL,
        incomplete: BTreeSet::new(),
        retry_at: None,
        retry: Backoff::new(PAUSE_MIN, INTERVAL),
    };
    while let Some(broker) = weak.upgrade() {
        let pause = keeper.pass(&broker).await;
        drop(broker);
        if let Some(pause) = pause {
            env.sleep(pause).await;
        }
        let next = keeper.retry_at.map_or(keeper.trim_at, |at| at.min(keeper.trim_at));
        tokio::select! {
            biased;
            () = changed.notified() => {}
            () = env.sleep_until(next), if !keeper.queues.is_empty() => {}
        }
    }
}

impl Keeper {
    /// Returns the pause that has to follow.
    async fn pass(&mut self, broker: &Arc<Broker>) -> Option<Duration> {
        // Before the image is taken, so that no change after it goes unnoticed.
        let changes = std::mem::take(&mut *broker.shares.unattended.changes.lock());
        let Changes { concerns_all, groups: mut due, topics, unloaded } = changes;
        let image = broker.image();
        let concerns_all =
            concerns_all || topics.contains(GROUP_TOPIC) || topics.contains(SHARE_TOPIC);
        if concerns_all {
            due = self.queues.all_groups(&image);
        }
        due.extend(topics.iter().flat_map(|topic| self.queues.readers_of(topic)).cloned());
        for group_id in &due {
            self.queues.update(&image, group_id);
            self.trimmer.invalidate();
        }
        let has_news = !due.is_empty() || !unloaded.is_empty();
        let pause = concerns_all.then(|| PAUSE_MIN + PAUSE_PER_QUEUE * due.len() as u32);
        let now = broker.env.now();
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            due.append(&mut self.incomplete);
        }
        if self.trim_at <= now {
            self.trim_at = now + INTERVAL;
            due.extend(self.recheck(broker));
            self.trimmer.trim(broker, &self.queues.all()).await;
        }
        let mut has_new_work = !unloaded.is_empty();
        for group_id in due {
            if serve(broker, &image, self.queues.of_group(&group_id)).await {
                self.incomplete.remove(&group_id);
            } else {
                has_new_work |= self.incomplete.insert(group_id);
            }
        }
        self.incomplete.extend(unloaded);
        self.plan_retry(&broker.env, has_news && has_new_work);
        pause
    }

    /// Returns the groups whose state is checked again.
    fn recheck(&mut self, broker: &Broker) -> BTreeSet<Str> {
        let mut groups = std::mem::take(&mut *broker.shares.unattended.deleted.lock());
        groups.extend(self.queues.next_turn(RECHECKS));
        for group_id in &groups {
            self.queues.of_group(group_id).iter_mut().for_each(|kept| kept.is_initialized = false);
        }
        groups
    }

    fn plan_retry(&mut self, env: &Env, is_urgent: bool) {
        if is_urgent || self.incomplete.is_empty() {
            self.retry.reset();
        }
        if self.incomplete.is_empty() {
            self.retry_at = None;
        } else if is_urgent || self.retry_at.is_none() {
            // A retry takes all incomplete groups, so many of them are retried less often.
            let pause =
                self.retry.next(env.random()) + PAUSE_PER_QUEUE * self.incomplete.len() as u32;
            let at = env.now() + pause;
            self.retry_at = Some(self.retry_at.map_or(at, |planned| planned.min(at)));
        }
    }
}

/// Returns whether nothing is left to do for a group's queues on this broker.
async fn serve(broker: &Arc<Broker>, image: &Image, queues: &mut [Kept]) -> bool {
    let mut is_complete = true;
    for kept in queues {
        is_complete &= match initialize(broker, image, kept).await {
            Initialization::Done => load(broker, image, kept),
            Initialization::Running => false,
            // The state may exist all the same.
            Initialization::Unknown => {
                load(broker, image, kept);
                false
            }
        };
    }
    is_complete
}

enum Initialization {
    /// The state exists, or another broker coordinates the group.
    Done,
    Running,
    Unknown,
}

async fn initialize(broker: &Arc<Broker>, image: &Image, kept: &mut Kept) -> Initialization {
    let group_id = &kept.group_id;
    let Some(shard) = image.topics.partition(GROUP_TOPIC, broker.groups.partition_for(group_id))
    else {
        AutoCreation::start(broker, &[Str::from_static(GROUP_TOPIC)]);
        return Initialization::Unknown;
    };
    if shard.leader != broker.node_id || kept.is_initialized {
        return Initialization::Done;
    }
    let request = KeepStates { group_id: group_id.clone(), topics: vec![kept.topic.clone()] };
    match broker.groups.call(group_id, request).await {
        Ok(Ok(None)) => {}
        Ok(Ok(Some(begin))) => {
            broker.begin_states_later(begin);
            return Initialization::Running;
        }
        Ok(Err(error)) => {
            tracing::warn!("{} of group {group_id} has no effect: {error}", queue::TOPICS);
        }
        Err(_) => return Initialization::Unknown,
    }
    kept.is_initialized = true;
    Initialization::Done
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
