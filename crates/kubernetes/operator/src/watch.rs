//! Keeps the cache up to date.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use env::{Backoff, Env};
use futures_util::StreamExt as _;
use kube::api::{DynamicObject, PartialObjectMeta};
use kube::runtime::watcher::{self, Config, Error, Event};
use operator_core::kinds::Cached;
use operator_core::{Dependency, Key, Kind, Object, labels};

use crate::api::Api;
use crate::state::Shared;

/// The first and the longest pause before a kind that is unavailable is looked for again.
const MISSING_PAUSE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(300));

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Starting,
    /// The namespace may have been deleted, with the operator's Role. The others do not wait for it.
    Denied,
    Listed,
}

fn is_denial(error: &Error) -> bool {
    match error {
        Error::InitialListFailed(kube::Error::Api(status))
        | Error::WatchStartFailed(kube::Error::Api(status))
        | Error::WatchError(status) => status.code == 403,
        _ => false,
    }
}

/// Watches one kind in one namespace, or in all.
pub(crate) struct Watch<'a> {
    pub(crate) env: &'a Env,
    pub(crate) api: &'a Api,
    pub(crate) shared: &'a Shared,
    pub(crate) kind: Kind,
    pub(crate) namespace: Option<&'a str>,
}

impl Watch<'_> {
    fn typed<
        K: kube::Resource<
                DynamicType = kube::api::ApiResource,
                Scope = kube::core::DynamicResourceScope,
            >,
    >(
        &self,
    ) -> kube::Api<K> {
        let (client, resource) = (self.api.client.clone(), self.api.resource(self.kind));
        match self.namespace {
            Some(namespace) => kube::Api::namespaced_with(client, namespace, &resource),
            None => kube::Api::all_with(client, &resource),
        }
    }

    /// Caches the objects. It never returns.
    pub(crate) async fn objects(self) {
        let mut config = Config::default().page_size(250);
        if self.kind.cached != Cached::All {
            config = config.labels(&format!("{}={}", labels::MANAGED_BY, labels::OPERATOR));
        }
        let mut events = pin!(watcher::watcher(self.typed::<DynamicObject>(), config).boxed());
        let (mut phase, mut failures) = (Phase::Starting, 0_u32);
        // What was cached before a new listing, and has not been in it so far.
        let mut unseen: BTreeSet<(Key, String)> = BTreeSet::new();
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => unseen = self.cached(),
                Ok(Event::InitApply(object) | Event::Apply(object)) => {
                    let object = self.object(&object);
                    unseen.remove(&(object.key(), object.uid().to_owned()));
                    self.shared.observe(object, None);
                    failures = 0;
                }
                Ok(Event::Delete(object)) => {
                    let object = self.object(&object);
                    // An object that has lost its label looks deleted too, and may come back.
                    let is_deleted = self.kind.cached == Cached::All || object.is_deleting();
                    self.shared.forget(&object.key(), object.uid(), is_deleted, None);
                }
                Ok(Event::InitDone) => {
                    for (key, uid) in std::mem::take(&mut unseen) {
                        self.shared.forget(&key, &uid, false, None);
                    }
                    self.reach(&mut phase, Phase::Listed);
                    failures = 0;
                }
                // The API server checks permissions first, so a missing CRD can be either.
                Err(Error::InitialListFailed(kube::Error::Api(status)))
                    if status.code == 404 || (status.code == 403 && self.kind.is_optional) =>
                {
                    let name = self.kind.name;
                    match (phase, status.code) {
                        (Phase::Listed, _) => {}
                        (_, 404) => tracing::info!("the CRD of {name} is not installed"),
                        _ => tracing::warn!("ignoring the kind {name}: {}", status.message),
                    }
                    self.reach(&mut phase, Phase::Listed);
                    let (first, max) = MISSING_PAUSE;
                    self.env.sleep(Backoff::delay(first, max, failures, self.env.random())).await;
                    failures = failures.saturating_add(1);
                }
                Err(error) => {
                    if is_denial(&error) {
                        self.reach(&mut phase, Phase::Denied);
                    }
                    self.pause(&error, &mut failures).await;
                }
            }
        }
    }

    /// Notices changes to any object of the kind, without keeping it. It never returns.
    pub(crate) async fn changes(self) {
        let api = self.typed::<PartialObjectMeta<DynamicObject>>();
        let mut events = pin!(watcher::watcher(api, Config::default().page_size(100)).boxed());
        let mut failures = 0;
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::InitApply(object) | Event::Apply(object) | Event::Delete(object)) => {
                    let namespace = object.metadata.namespace.unwrap_or_default();
                    let name = object.metadata.name.unwrap_or_default();
                    self.shared.touch(Key { kind: self.kind, namespace, name });
                }
                Ok(Event::Init) => self.shared.lock().fetched.clear(),
                Ok(Event::InitDone) => failures = 0,
                Err(error) => self.pause(&error, &mut failures).await,
            }
        }
    }

    fn object(&self, object: &DynamicObject) -> Object {
        let mut json = serde_json::to_value(object).unwrap_or_default();
        // The items of a list of built-in objects have neither.
        if object.types.is_none() {
            json["apiVersion"] = self.kind.api_version().into();
            json["kind"] = self.kind.name.into();
        }
        Object::new(self.kind, json)
    }

    fn cached(&self) -> BTreeSet<(Key, String)> {
        let state = self.shared.lock();
        let all = state.store.select(&Dependency::Kind(self.kind)).into_iter();
        let own = all.filter(|object| self.namespace.is_none_or(|own| object.namespace() == own));
        own.map(|object| (object.key(), object.uid().to_owned())).collect()
    }

    /// Records how far the first listing has come.
    fn reach(&self, phase: &mut Phase, next: Phase) {
        if *phase >= next {
            return;
        }
        let mut state = self.shared.lock();
        state.starting -= usize::from(*phase == Phase::Starting);
        if next == Phase::Listed {
            state.listed(self.namespace.unwrap_or_default(), self.shared.now_ms());
        }
        *phase = next;
        self.shared.changed.notify_one();
    }

    async fn pause(&self, error: &Error, failures: &mut u32) {
        // A watch that has expired begins again with a listing.
        if matches!(error, Error::WatchError(status) if status.code == 410) {
            return;
        }
        if is_denial(error) {
            let namespace = self.namespace.unwrap_or_default();
            if self.shared.lock().denied.insert(namespace.to_owned()) {
                let place = self
                    .namespace
                    .map_or_else(|| "any namespace".to_owned(), |it| format!("namespace {it}"));
                tracing::warn!("not reconciling in {place} until access is granted: {error}");
            }
        } else if failures.is_power_of_two() {
            tracing::warn!("cannot watch {}: {error}", self.kind.plural);
        }
        let (first, max) = (
            Duration::from_millis(250),
            Duration::from_secs(if is_denial(error) { 60 } else { 10 }),
        );
        self.env.sleep(Backoff::delay(first, max, *failures, self.env.random())).await;
        *failures = failures.saturating_add(1);
    }
}
