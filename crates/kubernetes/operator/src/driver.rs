//! Takes batches from the queue, runs their rounds, and performs the effects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, join, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use operator_core::kinds::{self, Cached, KindInfo};
use operator_core::{
    Answers, CONTROLLERS, Dependency, Done, Effect, Event, Failure, Key, Kind, Object, Write,
    connect, job_queue, labels, link, tenant, timestamp,
};
use serde_json::{Value, json};

use crate::api::Api;
use crate::calls::Io;
use crate::options::Options;
use crate::state::Shared;
use crate::watch::Watch;

const EVENT: Kind = &KindInfo::managed("", "Event", "events");
const POLLED: [Kind; 6] = [
    kinds::KAFKA,
    connect::connector::KIND,
    connect::mirror::KIND,
    link::KIND,
    job_queue::KIND,
    tenant::KIND,
];
const BATCHES_MAX: usize = 64;
/// A pass with more rounds than this is a bug.
const ROUNDS_MAX: usize = 5_000;
/// Before a pass, discovery is repeated if it is older than this: Strimzi may have been installed.
const DISCOVERY_MS: i64 = 60_000;

pub(crate) struct Driver {
    io: Io,
    api: Arc<Api>,
    shared: Arc<Shared>,
    /// `None` stands for all.
    namespaces: Vec<Option<String>>,
    resync_ms: Option<i64>,
    discovered_ms: AtomicI64,
}

/// The pass of one resource.
struct Running {
    key: Key,
    answers: Answers,
    events: Vec<Event>,
    done: Option<Done>,
}

impl Driver {
    pub(crate) fn new(io: Io, api: Arc<Api>, shared: Arc<Shared>, options: &Options) -> Self {
        let named = options.watch_namespaces.iter().filter(|name| !name.is_empty());
        let mut namespaces: Vec<Option<String>> = named.cloned().map(Some).collect();
        if namespaces.is_empty() {
            namespaces.push(None);
        }
        let resync_ms = Some(i64::from(options.resync_seconds) * 1_000).filter(|ms| *ms > 0);
        Self { io, api, shared, namespaces, resync_ms, discovered_ms: AtomicI64::new(0) }
    }

    /// Reconciles until it is dropped.
    pub(crate) async fn run(&self) {
        self.shared.lock().is_leader = true;
        while let Err(failure) = self.discover().await {
            tracing::warn!("cannot list the API groups: {}", failure.message);
            self.io.env.sleep(Duration::from_secs(2)).await;
        }
        let mut tasks = self.watches();
        let watches = tasks.len();
        loop {
            let now_ms = self.shared.now_ms();
            let next_ms = {
                let state = &mut *self.shared.lock();
                while state.starting == 0 && tasks.len() < watches + BATCHES_MAX {
                    let batch = state.queue.take(&state.store, now_ms);
                    if batch.is_empty() {
                        break;
                    }
                    tasks.push(Box::pin(self.reconcile(batch)));
                }
                state.queue.next_ms(now_ms)
            };
            // The wall clock may jump, so a long wait is taken in parts.
            let wait_ms = next_ms.map_or(i64::MAX, |next_ms| next_ms - now_ms).clamp(1, 600_000);
            tokio::select! {
                biased;
                _ = tasks.next() => {}
                () = self.shared.changed.notified() => {}
                () = self.io.env.sleep(Duration::from_millis(wait_ms.unsigned_abs())) => {}
            }
        }
    }

    fn watches(&self) -> FuturesUnordered<BoxFuture<'_, ()>> {
        let tasks: FuturesUnordered<BoxFuture<'_, ()>> = FuturesUnordered::new();
        let is_openshift = self.api.serves("security.openshift.io");
        self.shared.lock().settings.is_openshift = is_openshift;
        let is_watched =
            |kind: &Kind| kind.cached != Cached::Never && (*kind != kinds::ROUTE || is_openshift);
        for kind in kinds::all().into_iter().filter(is_watched) {
            for namespace in self.namespaces.iter().map(Option::as_deref) {
                let (env, api, shared) = (&self.io.env, &*self.api, &*self.shared);
                shared.lock().starting += 1;
                *shared
                    .lock()
                    .unlisted
                    .entry(namespace.unwrap_or_default().to_owned())
                    .or_default() += 1;
                tasks.push(Box::pin(Watch { env, api, shared, kind, namespace }.objects()));
                if kind.cached == Cached::ManagedAndChanges {
                    tasks.push(Box::pin(Watch { env, api, shared, kind, namespace }.changes()));
                }
            }
        }
        tasks
    }

    async fn discover(&self) -> Result<(), Failure> {
        let now_ms = self.shared.now_ms();
        self.discovered_ms.store(now_ms, Ordering::Relaxed);
        let is_installed = self.api.discover().await?;
        let state = &mut *self.shared.lock();
        if std::mem::replace(&mut state.settings.is_strimzi_installed, is_installed) != is_installed
        {
            if is_installed {
                let label = labels::MANAGED;
                tracing::info!(
                    "Strimzi is installed: reconciling only resources with {label}=true"
                );
            }
            for controller in CONTROLLERS {
                for object in state.store.select(&Dependency::Kind(controller.kind)) {
                    state.queue.schedule(&object.key(), now_ms);
                }
            }
        }
        Ok(())
    }

    /// Repeats an outdated discovery. Returns whether it was outdated.
    async fn rediscover(&self, now_ms: i64) -> bool {
        let is_outdated = now_ms - self.discovered_ms.load(Ordering::Relaxed) > DISCOVERY_MS;
        if is_outdated && let Err(failure) = self.discover().await {
            tracing::debug!("cannot list the API groups: {}", failure.message);
        }
        is_outdated
    }

    /// Tells whether a pass may be no more than a periodic look at a cluster, a connector, a link or the like.
    fn is_polling(&self, key: &Key) -> bool {
        POLLED.contains(&key.kind)
            && self.shared.lock().store.get(key).is_some_and(Object::is_observed)
    }

    async fn reconcile(&self, batch: Vec<Key>) {
        let now_ms = self.shared.now_ms();
        if !batch.iter().all(|key| self.is_polling(key)) {
            self.rediscover(now_ms).await;
        }
        let running =
            |key| Running { key, answers: Answers::default(), events: Vec::new(), done: None };
        let mut passes: Vec<Running> = batch.into_iter().map(running).collect();
        for _ in 0..ROUNDS_MAX {
            let effects = self.round(&mut passes, now_ms);
            if effects.is_empty() {
                break;
            }
            // A poll that finds work decides again, since the resource may now be Strimzi's.
            let writes = effects.iter().any(|(_, effect)| matches!(effect, Effect::Write(..)));
            if writes && self.rediscover(now_ms).await {
                continue;
            }
            let answers = self.perform(&passes, &effects).await;
            for ((at, effect), answer) in effects.into_iter().zip(answers) {
                passes[at].answers.insert(effect, answer);
            }
        }
        let ending = passes.into_iter().map(|pass| Box::pin(self.finish(pass)));
        ending.collect::<FuturesUnordered<_>>().count().await;
    }

    /// Runs a round of each pass that is not done, and returns the effects with their passes.
    fn round(&self, passes: &mut [Running], now_ms: i64) -> Vec<(usize, Effect)> {
        let (state, mut effects) = (&mut *self.shared.lock(), Vec::new());
        for (at, pass) in passes.iter_mut().enumerate().filter(|(_, pass)| pass.done.is_none()) {
            let round =
                operator_core::run(&state.store, &state.settings, &pass.key, &pass.answers, now_ms);
            let is_known = |dependency: &Dependency| match dependency {
                Dependency::Object(key) | Dependency::Members(key) => {
                    state.is_listed(&key.namespace)
                }
                Dependency::Index(..) | Dependency::Kind(_) => true,
            };
            if !state.is_listed(&pass.key.namespace) || !round.dependencies.iter().all(is_known) {
                state.postponed.insert(pass.key.clone());
                pass.done = Some(Done::default());
                continue;
            }
            state.queue.depend(&pass.key, round.dependencies);
            for event in round.events {
                if !pass.events.contains(&event) {
                    pass.events.push(event);
                }
            }
            if round.effects.is_empty() {
                pass.done = Some(round.done);
            }
            effects.extend(round.effects.into_iter().map(|effect| (at, effect)));
        }
        effects
    }

    /// Performs effects concurrently. Calls of one name go to their handler together.
    async fn perform(
        &self,
        passes: &[Running],
        effects: &[(usize, Effect)],
    ) -> Vec<Result<Value, Failure>> {
        let mut calls: BTreeMap<&str, (Vec<usize>, Vec<Value>)> = BTreeMap::new();
        let mut requests: Vec<BoxFuture<'_, _>> = Vec::new();
        for (index, (at, effect)) in effects.iter().enumerate() {
            let writer = &passes[*at].key;
            match effect {
                Effect::Call(name, call) => {
                    let (indexes, calls) = calls.entry(name).or_default();
                    indexes.push(index);
                    calls.push(call.clone());
                }
                Effect::Fetch(key) => {
                    requests.push(Box::pin(async move { (index, self.fetch(key).await) }));
                }
                Effect::DryRun(key, object) => requests.push(Box::pin(async move {
                    let checked = self.api.create(key.kind, &key.namespace, object, true).await;
                    (index, checked.map(|()| Value::Null))
                })),
                Effect::Write(key, write) => requests.push(Box::pin(async move {
                    (index, self.write(key, write, writer).await.map(|()| Value::Null))
                })),
            }
        }
        let calls = calls.into_iter().map(|(name, (indexes, calls))| async move {
            self.shared.lock().calls += 1;
            indexes.into_iter().zip(self.io.call(name, calls).await)
        });
        let (mut answers, replies) = join(join_all(requests), join_all(calls)).await;
        answers.extend(replies.into_iter().flatten());
        answers.sort_by_key(|(index, _)| *index);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    async fn fetch(&self, key: &Key) -> Result<Value, Failure> {
        let ticket = match self.shared.lock().fetched.get(key) {
            Ok(object) => return Ok(object),
            Err(ticket) => ticket,
        };
        let result = self.api.get(key).await;
        self.shared.lock().fetched.answered(key, ticket, result.as_ref().ok());
        result
    }

    /// Writes, and puts the result into the cache, so that no pass decides on what was before.
    async fn write(&self, key: &Key, write: &Write, writer: &Key) -> Result<(), Failure> {
        let uid = self.shared.lock().store.get(key).map(|known| known.uid().to_owned());
        match write {
            Write::Apply(_) => tracing::debug!("{writer}: applying {key}"),
            Write::Delete(_) => tracing::info!("{writer}: deleting {key}"),
            Write::Patch(_) | Write::PatchStatus(_) => tracing::debug!("{writer}: patching {key}"),
        }
        let object = self.api.write(key, write).await.map_err(|failure| Failure {
            message: format!("{} {}: {}", key.kind.name, key.name, failure.message),
            ..failure
        })?;
        match (object, uid) {
            (Value::Null, Some(uid)) => self.shared.forget(key, &uid, true, Some(writer)),
            (Value::Null, None) => {}
            (object, _) => self.shared.observe(Object::new(key.kind, object), Some(writer)),
        }
        Ok(())
    }

    async fn finish(&self, Running { key, answers, events, done }: Running) {
        drop(answers);
        let endless = || Some(Failure::new("InternalError", "the reconciliation does not end"));
        let mut done = done.unwrap_or_else(|| Done { failure: endless(), ..Done::default() });
        for event in &events {
            self.publish(&key, event).await;
        }
        if let Some(patch) = done.status.take() {
            let written = self.write(&key, &Write::PatchStatus(patch), &key).await;
            done.failure = done.failure.or_else(|| written.err());
        }
        match &done.failure {
            Some(failure) if failure.reason != Failure::OUTDATED => {
                tracing::warn!("{key}: {}: {}", failure.reason, failure.message);
            }
            _ => tracing::debug!("{key}: reconciled"),
        }
        let (now_ms, mut state) = (self.shared.now_ms(), self.shared.lock());
        let resync_ms = self.resync_ms.filter(|_| state.store.get(&key).is_some());
        let wake_ms = resync_ms.map(|ms| now_ms + ms).into_iter().chain(done.wake_ms).min();
        *state.passes.entry((key.kind.name, done.failure.is_some())).or_default() += 1;
        state.queue.finish(&key, done.failure.is_some(), wake_ms, now_ms);
    }

    /// Logs an event and sends it to Kubernetes, if that is possible now.
    async fn publish(&self, key: &Key, event: &Event) {
        if !event.is_warning {
            tracing::info!("{key}: {}", event.message);
        }
        let Some(uid) = self.shared.lock().store.get(key).map(|it| it.uid().to_owned()) else {
            return;
        };
        let now = timestamp(self.shared.now_ms());
        let object = json!({
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": format!("{uid}.{:016x}", self.io.env.random().u64())},
            "involvedObject": {
                "apiVersion": self.api.resource(key.kind).api_version,
                "kind": key.kind.name,
                "namespace": key.namespace,
                "name": key.name,
                "uid": uid,
            },
            "type": if event.is_warning { "Warning" } else { "Normal" },
            "reason": event.reason,
            "message": event.message.chars().take(1_000).collect::<String>(),
            "source": {"component": labels::OPERATOR},
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        });
        if let Err(failure) = self.api.create(EVENT, &key.namespace, &object, false).await {
            tracing::debug!("{key}: cannot publish an event: {}", failure.message);
        }
    }
}
