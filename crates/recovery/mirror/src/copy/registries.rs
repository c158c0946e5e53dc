//! Holds back fetched records until the mirror has their schemas, and the keys of their fields.
//!
//! A producer registers a schema before it uses the ID. So after a fetch, the source's schema topic has
//! every schema of the response. After a failover without one, its records could not be decoded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Cluster};
use env::{Backoff, Instant};
use futures_util::future::join_all;
use parking_lot::Mutex;
use system_topics::{DEK_REGISTRY_KEYS, SCHEMAS};
use wire::Str;
use wire::offset_spec::LATEST;

use crate::coordinator::schemas::has_keys;
use crate::layout;
use crate::supervisor::{Context, Running};

/// After this time, records are copied without their schemas: one unavailable topic must not stop a link.
const TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(500));

/// The source's registries: the cluster's and its tenants'. The fetchers of a link share them.
pub(super) struct Registries {
    context: Arc<Context>,
    source: Cluster,
    /// By schema topic, as is `overdue`.
    known: Mutex<BTreeMap<Str, Arc<Registry>>>,
    overdue: Mutex<BTreeMap<Str, Overdue>>,
}

/// A registry that has timed out. Records that are requested afterwards do not wait for it.
struct Overdue {
    since: Instant,
    /// Ends when the mirror has caught up.
    watch: Running,
}

impl Registries {
    pub(super) fn new(context: &Arc<Context>, source: &Cluster) -> Self {
        let (known, overdue) = Default::default();
        Registries { context: Arc::clone(context), source: source.separate(), known, overdue }
    }

    /// Waits for the schemas of records that were fetched from these topics.
    ///
    /// # Errors
    /// This schema topic has timed out. The records must be fetched again, which fails if the whole source
    /// is lost.
    pub(super) async fn wait_for(
        &self,
        topics: impl Iterator<Item = &Str>,
        requested_at: Instant,
    ) -> Result<(), Str> {
        let topics = BTreeSet::from_iter(topics).into_iter();
        let mut names = BTreeSet::from_iter(topics.filter_map(|topic| self.schema_topic(topic)));
        let keys = Vec::from_iter(names.iter().flat_map(|it| self.keys_topics(it)));
        names.extend(keys);
        join_all(names.into_iter().map(|name| self.wait(name, requested_at)))
            .await
            .into_iter()
            .collect()
    }

    /// `None` if the link copies no schemas for the topic.
    fn schema_topic(&self, topic: &str) -> Option<Str> {
        let Context { name, link, store, .. } = &*self.context;
        let of_tenant = topic.split_once('.').map(|(it, _)| system_topics::for_tenant(SCHEMAS, it));
        store.with(name, |state| match of_tenant.filter(|it| state.follows(it)) {
            Some(topic) => Some(topic.into()),
            None => (link.options.schemas && state.schemas.is_some()).then(|| SCHEMAS.into()),
        })
    }

    /// The keys topics that the link copies with these schemas.
    fn keys_topics(&self, schema_topic: &str) -> Vec<Str> {
        let prefix = schema_topic.replacen(SCHEMAS, DEK_REGISTRY_KEYS, 1);
        let tenant = system_topics::tenant_of(schema_topic);
        self.context.store.with(&self.context.name, |state| {
            let names = state.topics.range(prefix.clone()..).map(|(name, _)| name.as_str());
            names
                .take_while(|it| it.starts_with(prefix.as_str()))
                .filter(|it| {
                    system_topics::tenant_of(it) == tenant && has_keys(it) && state.follows(it)
                })
                .map(Str::copy_from)
                .collect()
        })
    }

    async fn wait(&self, topic: Str, requested_at: Instant) -> Result<(), Str> {
        if let Some(overdue) = self.overdue.lock().get(&topic)
            && !overdue.watch.0.is_finished()
        {
            return if requested_at > overdue.since { Ok(()) } else { Err(topic) };
        }
        let registry = Arc::clone(self.known.lock().entry(topic.clone()).or_insert_with(|| {
            let (context, source) = (Arc::clone(&self.context), self.source.clone());
            let (leader, copied_end) = Default::default();
            Arc::new(Registry { context, source, topic: topic.clone(), leader, copied_end })
        }));
        if registry.is_copied_in_time().await {
            return Ok(());
        }
        tracing::warn!(
            "mirror link {}: topic {topic} was not copied within {TIMEOUT:?}; until it is, records \
             can arrive before their schemas",
            self.context.name
        );
        let watch = async move { while !registry.is_copied_in_time().await {} };
        let env = self.context.env();
        let watch = Running(env.spawn("mirror registry", watch));
        self.overdue.lock().insert(topic.clone(), Overdue { since: env.now(), watch });
        Err(topic)
    }
}

struct Registry {
    context: Arc<Context>,
    source: Cluster,
    topic: Str,
    /// The topic's leader in the source. With it, a check takes one round trip, like the fetch beside it.
    leader: Mutex<Option<i32>>,
    /// The last end offset of the source that the mirror was seen to have.
    copied_end: Mutex<i64>,
}

impl Registry {
    /// Whether the mirror gets all that the source's topic has now.
    async fn is_copied_in_time(&self) -> bool {
        let (env, mut backoff, mut end) = (self.context.env(), BACKOFF, None);
        let copied = async {
            loop {
                if end.is_none() {
                    end = self.source_end().await;
                }
                if let Some(end) = end
                    && (end == *self.copied_end.lock() || self.mirror_end().await >= Some(end))
                {
                    *self.copied_end.lock() = end;
                    return;
                }
                env.sleep(backoff.next(env.random())).await;
            }
        };
        tokio::select! {
            biased;
            () = Box::pin(copied) => true,
            () = env.sleep(TIMEOUT) => {
                // That broker may hang.
                *self.leader.lock() = None;
                false
            }
        }
    }

    /// The coordinator reads the same topic, and reports why that fails.
    async fn source_end(&self) -> Option<i64> {
        let known = *self.leader.lock();
        let leader = match known {
            Some(leader) => leader,
            None => {
                let layout = self.source.snapshot(Some(std::slice::from_ref(&self.topic))).await;
                layout.ok()?.leader(&self.topic, 0)?.0
            }
        };
        let partition = [((self.topic.clone(), 0), LATEST)].into();
        let listed = Admin::new(&self.source).list_offsets_at(leader, partition, true).await;
        let end = listed.ok().and_then(|it| Some(it.into_values().next()?.ok()?.offset));
        *self.leader.lock() = end.map(|_| leader);
        end
    }

    /// Returns how far the mirror has the source's topic. Only `_schemas` gets other offsets.
    async fn mirror_end(&self) -> Option<i64> {
        let Context { name, store, local, .. } = &*self.context;
        if *self.topic == *SCHEMAS {
            return store.with(name, |state| Some(state.schemas.as_ref()?.next_offset));
        }
        layout::offsets_of(local, (self.topic.clone(), 1), (LATEST, true)).await.ok()?.pop()
    }
}
