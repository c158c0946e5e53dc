//! Copies the records of a link that belong on this broker: one fetcher for each source broker.

mod cursor;
mod fetcher;
mod registries;
mod session;
mod target;
mod throttle;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::{Cluster, ClusterSnapshot, ReadReplicas, TopicPartition};
use env::Instant;
use parking_lot::Mutex;
use system_topics::jobs::is_repartition;
use tokio::sync::Notify;
use wire::{Str, Uuid};

use self::fetcher::Fetcher;
use self::registries::Registries;
use self::throttle::Throttle;
use crate::Error;
use crate::coordinator::schemas::{has_keys, has_schemas};
use crate::layout;
use crate::state::{Errors, Key, LinkState, id_text};
use crate::supervisor::{Context, Running};

/// Leaders are looked up this often, and after every error and change of the local metadata.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
const REFRESH_DELAY: Duration = Duration::from_millis(100);
/// While something fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Shorter errors are those of a leader election.
const REPORT_AFTER: Duration = Duration::from_secs(3);
/// Errors are written again this often. A report leaves out those that are older than twice that.
pub(crate) const REPORT_INTERVAL_MS: i64 = 20_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FetcherId {
    /// In the source.
    broker: i32,
    /// Keys and tenants' schemas have their own fetcher, without a throttle: the others wait for them.
    copies_schemas: bool,
    role: Role,
}

/// What a broker of the source is to the partitions of a fetcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Leader,
    /// A leader that is told the rack, and may name followers in it.
    Redirecting,
    Follower,
}

/// A partition to copy.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Assigned {
    topic: Str,
    index: i32,
    source_id: Uuid,
    local_id: Uuid,
    /// The source's. Its broker rejects a fetch with another, so no election goes unnoticed.
    leader_epoch: i32,
    tombstone_retention_ms: Option<i64>,
    has_own_retention: bool,
    /// A new copy of the topic restarts its fetchers.
    added_ms: i64,
}

impl Assigned {
    fn key(&self) -> TopicPartition {
        (self.topic.clone(), self.index)
    }

    /// Whether the fetcher moves the log start offset. The coordinator moves those of trimmed topics.
    fn follows_log_start(&self, context: &Context) -> bool {
        !self.has_own_retention
            && !context.store.with(&context.name, |state| state.services.is_trimmed(&self.topic))
    }

    /// Whether a cut may need the records that the source deletes before the first one is copied.
    fn needs_first_records(&self, context: &Context) -> bool {
        context.store.with(&context.name, |state| {
            let has_cut = state.status.as_ref().is_some_and(|it| it.offsets_ms.is_some());
            is_repartition(&self.topic) || (has_cut && state.services.is_trimmed(&self.topic))
        })
    }
}

impl std::fmt::Display for Assigned {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// What the fetchers of a link share.
struct Shared {
    context: Arc<Context>,
    source: Cluster,
    registries: Registries,
    throttle: Throttle,
    refresh: Notify,
    replicas: Mutex<ReadReplicas<TopicPartition>>,
    /// With the time of the first. The link's own error has no fetcher.
    errors: Mutex<BTreeMap<Option<FetcherId>, (Instant, String)>>,
}

impl Shared {
    fn fetcher_of(&self, at: &Assigned, leader: i32) -> FetcherId {
        let copies_schemas = has_schemas(&at.topic) || has_keys(&at.topic);
        let replicas = self.replicas.lock();
        // Each replica compacts by itself, so a change of replica could miss a tombstone.
        let needs_leader = copies_schemas
            || at.tombstone_retention_ms.is_some()
            || replicas.rack(self.context.env().now()).is_empty();
        let (broker, role) = match replicas.follower(&at.key(), at.leader_epoch) {
            _ if needs_leader => (leader, Role::Leader),
            Some(follower) => (follower, Role::Follower),
            None => (leader, Role::Redirecting),
        };
        FetcherId { broker, copies_schemas, role }
    }

    fn report(&self, fetcher: Option<FetcherId>, error: Option<String>) {
        let mut errors = self.errors.lock();
        let since =
            errors.remove(&fetcher).map_or_else(|| self.context.env().now(), |(since, _)| since);
        errors.extend(error.map(|error| (fetcher, (since, error))));
    }

    /// The errors that have lasted, and whether there are any at all.
    fn errors(&self) -> (Vec<String>, bool) {
        let (errors, now) = (self.errors.lock(), self.context.env().now());
        let lasting = errors.values().filter(|(since, _)| now - *since >= REPORT_AFTER);
        let mut texts = Vec::from_iter(lasting.map(|(_, text)| text.clone()));
        texts.dedup();
        (texts, !errors.is_empty())
    }
}

type Assignment = BTreeMap<FetcherId, Vec<Assigned>>;

/// Runs until it is dropped.
pub(crate) async fn run(context: Arc<Context>) {
    let env = context.env().clone();
    let source = loop {
        match context.source() {
            Ok(source) => break source,
            Err(error) => publish(&context, vec![error.to_string()]).await,
        }
        env.sleep(REPORT_AFTER).await;
    };
    let (throttle, refresh, errors) = Default::default();
    let registries = Registries::new(&context, &source);
    let of_link = &source.config().rack;
    let rack = if of_link.is_empty() { &context.local.config().rack } else { of_link };
    let replicas = Mutex::new(ReadReplicas::new(rack.clone()));
    let shared = Arc::new(Shared {
        context: Arc::clone(&context),
        source,
        registries,
        throttle,
        refresh,
        replicas,
        errors,
    });
    let (mut metadata, mut state) = (context.host.metadata.clone(), context.store.changes());
    let mut fetchers: BTreeMap<FetcherId, (Vec<Assigned>, Running)> = BTreeMap::new();
    loop {
        let began = env.now();
        metadata.mark_unchanged();
        state.mark_unchanged();
        match assign(&shared).await {
            Ok(assignment) => {
                for (id, _) in
                    fetchers.extract_if(.., |id, (known, _)| assignment.get(id) != Some(known))
                {
                    shared.report(Some(id), None);
                }
                for (id, assigned) in assignment {
                    fetchers.entry(id).or_insert_with(|| {
                        let fetcher = Fetcher::new(&shared, id, assigned.clone());
                        (assigned, Running(env.spawn("mirror fetcher", fetcher.run())))
                    });
                }
            }
            Err(error) => shared.report(None, Some(error.to_string())),
        }
        let (errors, is_failing) = shared.errors();
        // With many partitions a lookup is expensive, so it takes a tenth of the time at most.
        let delay = ((env.now() - began) * 10).clamp(REFRESH_DELAY, RETRY_INTERVAL);
        publish(&context, errors).await;
        env.sleep(delay).await;
        tokio::select! {
            biased;
            Ok(()) = state.changed() => {}
            Ok(()) = metadata.changed() => {}
            () = shared.refresh.notified() => {}
            () = env.sleep(if is_failing { RETRY_INTERVAL } else { REFRESH_INTERVAL }) => {}
        }
    }
}

async fn publish(context: &Context, texts: Vec<String>) {
    let (broker, time_ms) = (context.host.node_id.to_string(), context.now_ms());
    let stored = context.store.with(&context.name, |state| state.errors.get(&broker).cloned());
    let is_new = stored.as_ref().map_or(&Vec::new(), |stored| &stored.texts) != &texts;
    if !is_new && stored.is_none_or(|stored| time_ms - stored.time_ms < REPORT_INTERVAL_MS) {
        return;
    }
    for text in texts.iter().filter(|_| is_new) {
        tracing::warn!("mirror link {}: {text}", context.name);
    }
    let change = if texts.is_empty() {
        Key::Errors(&broker).remove(&context.name)
    } else {
        Key::Errors(&broker).put(&context.name, &Errors { time_ms, texts })
    };
    if let Err(error) = context.store.write(vec![change]).await {
        tracing::debug!("mirror link {}: {error}", context.name);
    }
}

/// Finds the partitions that this broker leads, by their fetchers.
async fn assign(shared: &Shared) -> Result<Assignment, Error> {
    let Shared { context, source, throttle, .. } = shared;
    let names = |state: &LinkState| state.topics.keys().map(|it| Str::copy_from(it)).collect();
    let names: Vec<Str> = context.store.with(&context.name, names);
    let local = layout::local(&context.local, Some(&names)).await?;
    let leaders = |name: &Str| {
        local.topics.get(name).into_iter().flat_map(|it| &it.partitions).map(|it| it.leader_id)
    };
    let brokers: BTreeSet<i32> = names.iter().flat_map(leaders).filter(|id| *id >= 0).collect();
    throttle.set_rate(context.link.options.throttle.map(|rate| rate / brokers.len().max(1) as u64));
    let led: Vec<Str> = names
        .iter()
        .filter(|name| leaders(name).any(|id| id == context.host.node_id))
        .cloned()
        .collect();
    shared.replicas.lock().retain(|(topic, _)| local.topics.contains_key(topic));
    let mut assignment = Assignment::new();
    let mut leaderless = None;
    if !led.is_empty() {
        let remote = layout::source(source, Some(&led), &context.link.cluster_id).await?;
        context.store.with(&context.name, |state| {
            for (leader, assigned) in
                led.iter().flat_map(|name| of_topic(context, state, name, (&local, &remote)))
            {
                match leader {
                    Some(broker) => {
                        let id = shared.fetcher_of(&assigned, broker);
                        assignment.entry(id).or_default().push(assigned);
                    }
                    None => leaderless = Some(format!("{assigned} has no leader in the source")),
                }
            }
        });
    }
    shared.report(None, leaderless);
    Ok(assignment)
}

/// The coordinator reports the topics that are left out here.
fn of_topic(
    context: &Context,
    state: &LinkState,
    name: &Str,
    (local, remote): (&ClusterSnapshot, &ClusterSnapshot),
) -> Vec<(Option<i32>, Assigned)> {
    let (Some(topic), Some(ours), Some(theirs)) =
        (state.topics.get(name.as_str()), local.topics.get(name), remote.topics.get(name))
    else {
        return Vec::new();
    };
    if topic.has_left()
        || id_text(ours.id) != topic.local_id
        || id_text(theirs.id) != topic.source_id
    {
        return Vec::new();
    }
    let is_copied = |index: &i32| {
        local.leader(name, *index).is_some_and(|(leader, _)| leader == context.host.node_id)
            && !state.finding(name, *index).is_some_and(|finding| finding.is_stopped)
    };
    let assigned = |index| {
        let (leader, epoch) = remote.leader(name, index).unzip();
        let assigned = Assigned {
            topic: name.detach(),
            index,
            source_id: theirs.id,
            local_id: ours.id,
            leader_epoch: epoch.unwrap_or(-1),
            tombstone_retention_ms: topic.tombstone_retention_ms,
            has_own_retention: topic.has_own_retention,
            added_ms: topic.added_ms,
        };
        (leader, assigned)
    };
    (0..topic.partitions).filter(is_copied).map(assigned).collect()
}
