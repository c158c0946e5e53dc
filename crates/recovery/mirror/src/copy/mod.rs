//! Copies the records of a link that belong on this broker: one fetcher for each source broker.

mod assigner;
mod cursor;
mod fetcher;
mod fetchers;
mod memory;
mod registries;
mod session;
mod target;
mod throttle;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Cluster, ReadReplicas, TopicPartition};
use env::Instant;
use parking_lot::Mutex;
use system_topics::jobs::is_repartition;
use tokio::sync::Notify;
use wire::{Str, Uuid};

use self::assigner::Assigner;
use self::fetchers::Fetchers;
use self::registries::Registries;
use self::throttle::Throttle;
use crate::coordinator::schemas::{has_keys, has_schemas};
use crate::state::{Errors, Key};
use crate::supervisor::Context;

/// The feeds are asked this often, and after every error and change of the local metadata.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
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
    let has_rack = !rack.is_empty();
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
    let mut assigner = Assigner::new(&shared, has_rack);
    let mut fetchers = Fetchers::default();
    let mut was_signalled = true;
    loop {
        let began = env.now();
        metadata.mark_unchanged();
        state.mark_unchanged();
        match Box::pin(assigner.refresh()).await {
            Ok(updates) => {
                updates.into_iter().for_each(|(id, it)| fetchers.update(&shared, id, it))
            }
            Err(error) => shared.report(None, Some(error.to_string())),
        }
        let (errors, is_failing) = shared.errors();
        // With many partitions a lookup is expensive, so it takes a tenth of the time at most.
        let delay = ((env.now() - began) * 10).clamp(REFRESH_DELAY, RETRY_INTERVAL);
        publish(&context, errors).await;
        env.sleep(delay).await;
        if is_failing {
            assigner.request_lookup();
        }
        // The feed may name a change only after this broker has signalled it.
        let interval = if is_failing || was_signalled { RETRY_INTERVAL } else { REFRESH_INTERVAL };
        was_signalled = true;
        tokio::select! {
            biased;
            () = shared.refresh.notified() => assigner.request_lookup(),
            Ok(()) = state.changed() => {}
            Ok(()) = metadata.changed() => {}
            () = env.sleep(interval) => was_signalled = false,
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
