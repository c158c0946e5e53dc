//! What a controller's function can see and ask for.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use serde_json::{Value, json};

use crate::json::{self, items};
use crate::kinds::Cached;
use crate::status::Report;
use crate::{
    Answers, Call, Dependency, Effect, Event, Failure, Key, Kind, Object, Random, Reader, Store,
    Write, labels,
};

/// The result of anything that can end a round.
pub type Step<T = ()> = Result<T, Stop>;

/// Why a controller's function ends early. If it returns `Ok`, the resource is Ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop {
    /// An effect has no answer yet. Always pass this on.
    Pending,
    /// Not ready until something changes that the pass has read, or until [`Pass::wake_after`].
    NotReady(Failure),
    /// Not ready, and tried again with back-off.
    Failed(Failure),
}

impl Stop {
    pub fn not_ready(reason: &str, message: impl Display) -> Self {
        Self::NotReady(Failure::new(reason, message))
    }

    pub fn failed(reason: &str, message: impl Display) -> Self {
        Self::Failed(Failure::new(reason, message))
    }

    /// The resource is invalid.
    pub fn invalid(message: impl Display) -> Self {
        Self::not_ready("InvalidResource", message)
    }
}

/// Takes all steps, so that their effects are performed together, and returns the most pressing
/// stop: a pending effect, then a failure, then the first other.
pub fn all(steps: impl IntoIterator<Item = Step>) -> Step {
    let rank = |stop: &Stop| match stop {
        Stop::Pending => 0,
        Stop::Failed(_) => 1,
        Stop::NotReady(_) => 2,
    };
    steps.into_iter().filter_map(Result::err).min_by_key(rank).map_or(Ok(()), Err)
}

/// The operator's own settings.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The image of Ottla, for resources that name none.
    pub image: String,
    pub image_pull_policy: Option<String>,
    pub image_pull_secrets: Vec<String>,
    /// The DNS domain of the Kubernetes cluster.
    pub cluster_domain: String,
    /// The namespace that the operator runs in.
    pub namespace: String,
    /// If Strimzi is installed, only labelled resources are reconciled.
    pub is_strimzi_installed: bool,
    /// OpenShift assigns user IDs itself, and has Routes.
    pub is_openshift: bool,
}

/// What a round has collected.
#[derive(Default)]
pub(crate) struct Output {
    pub(crate) effects: Vec<Effect>,
    pub(crate) dependencies: BTreeSet<Dependency>,
    pub(crate) events: Vec<Event>,
    pub(crate) wake_ms: Option<i64>,
    pub(crate) report: Report,
}

/// One round of the reconciliation of a resource.
pub struct Pass<'a> {
    /// The resource.
    pub object: &'a Object,
    pub settings: &'a Settings,
    /// When the pass began, in milliseconds since the epoch; the same in all its rounds.
    pub now_ms: i64,
    pub(crate) store: &'a Store,
    pub(crate) answers: &'a Answers,
    pub(crate) output: RefCell<Output>,
}

/// Reading. The resource is reconciled again whenever something changes that it has read.
impl<'a> Pass<'a> {
    pub fn name(&self) -> &'a str {
        self.object.name()
    }

    pub fn namespace(&self) -> &'a str {
        self.object.namespace()
    }

    fn select(&self, dependency: Dependency) -> Vec<&'a Object> {
        let found = self.store.select(&dependency);
        self.output.borrow_mut().dependencies.insert(dependency);
        found
    }

    /// Returns a custom resource, or an object that the operator has created, in this namespace.
    pub fn get(&self, kind: Kind, name: &str) -> Option<&'a Object> {
        self.get_in(kind, self.namespace(), name)
    }

    pub fn get_in(&self, kind: Kind, namespace: &str, name: &str) -> Option<&'a Object> {
        self.select(Dependency::Object(Key::new(kind, namespace, name))).pop()
    }

    /// Returns the cached objects of this namespace with the label `strimzi.io/cluster=cluster`.
    pub fn members(&self, kind: Kind, cluster: &str) -> Vec<&'a Object> {
        self.select(Dependency::Members(Key::new(kind, self.namespace(), cluster)))
    }

    /// Returns the resources for which [`crate::Controller::index`] gives this value.
    pub fn indexed(&self, kind: Kind, value: &str) -> Vec<&'a Object> {
        self.select(Dependency::Index(kind, value.to_owned()))
    }

    /// Returns the cached objects of a kind in all namespaces.
    pub fn all(&self, kind: Kind) -> Vec<&'a Object> {
        self.select(Dependency::Kind(kind))
    }

    /// Returns an object whoever has created it, such as a user's Secret.
    pub fn fetch(&self, kind: Kind, namespace: &str, name: &str) -> Step<Option<&'a Object>> {
        // The name becomes part of a URL.
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
        if !name.starts_with(|c: char| c.is_ascii_alphanumeric())
            || !name.chars().chain(namespace.chars()).all(is_valid)
            || namespace.contains('.')
            || namespace.is_empty() == kind.is_namespaced
        {
            let key = Key::new(kind, namespace, name);
            return Err(Stop::invalid(format!("{key} is not a valid name")));
        }
        if let Some(cached) = self.get_in(kind, namespace, name) {
            return Ok(Some(cached));
        }
        let key = Key::new(kind, namespace, name);
        match self.answers.fetched(&key) {
            Some(found) => Ok(found),
            None => self.perform(Effect::Fetch(key))?.map(|_| None).map_err(Stop::Failed),
        }
    }

    /// Returns an entry of a Secret in this namespace; the resource is not ready without it.
    pub fn secret_text(&self, name: &str, key: &str) -> Step<String> {
        let missing = |message| Stop::not_ready("SecretNotFound", message);
        let secret = self.fetch(crate::kinds::SECRET, self.namespace(), name)?;
        let secret = secret.ok_or_else(|| missing(format!("Secret {name} does not exist")))?;
        let text = secret.secret_text(key);
        text.ok_or_else(|| missing(format!("Secret {name} has no key {key} with UTF-8 text")))
    }
}

/// Effects. Those that are asked for before the first `?` are performed concurrently.
impl Pass<'_> {
    fn perform(&self, effect: Effect) -> Step<Result<&Value, Failure>> {
        if let Some(answer) = self.answers.reply(&effect) {
            return Ok(answer.as_ref().map_err(Failure::clone));
        }
        let effects = &mut self.output.borrow_mut().effects;
        if !effects.contains(&effect) {
            effects.push(effect);
        }
        Err(Stop::Pending)
    }

    fn write(&self, key: Key, write: Write) -> Step {
        self.perform(Effect::Write(key, write))?.map(|_| ()).map_err(Stop::Failed)
    }

    /// Makes a call, once in a pass. If it fails, the pass is repeated with back-off.
    pub fn call<C: Call>(&self, call: &C) -> Step<C::Reply> {
        self.try_call(call)?.map_err(Stop::Failed)
    }

    /// Makes a call, and returns its failure to the caller.
    pub fn try_call<C: Call>(&self, call: &C) -> Step<Result<C::Reply, Failure>> {
        let bug = |error| Stop::failed("InternalError", format!("call {}: {error}", C::NAME));
        let request = serde_json::to_value(call).map_err(bug)?;
        match self.perform(Effect::Call(C::NAME, request))? {
            Ok(reply) => serde_json::from_value(reply.clone()).map(Ok).map_err(bug),
            Err(failure) => Ok(Err(failure)),
        }
    }

    /// Returns random letters and digits, the same for one purpose throughout a pass.
    pub fn random(&self, purpose: &str, length: usize) -> Step<String> {
        self.call(&Random { purpose: purpose.to_owned(), length })
    }

    /// Creates or updates an object, unless it is as wanted. Kubernetes deletes it with the
    /// resource. It needs `metadata.name`; fields that are null are left out.
    pub fn apply(&self, kind: Kind, mut object: Value) -> Step {
        object["metadata"]["ownerReferences"] = json!([self.object.owner_reference()]);
        self.apply_retained(kind, object)
    }

    /// Like [`Pass::apply`], but the object outlives the resource, and may be in another namespace.
    pub fn apply_retained(&self, kind: Kind, object: Value) -> Step {
        self.apply_as(&self.object.key(), kind, object)
    }

    /// Like [`Pass::apply_retained`], for an object that several resources apply under one name.
    pub fn apply_as(&self, owner: &Key, kind: Kind, mut object: Value) -> Step {
        json::prune(&mut object);
        let metadata = &mut object["metadata"];
        if metadata.get("namespace").is_none() {
            metadata["namespace"] = self.namespace().into();
        }
        metadata["labels"][labels::MANAGED_BY] = labels::OPERATOR.into();
        metadata["annotations"][labels::OWNER] = owner.to_string().into();
        let key = Key::new(kind, json::text(&metadata["namespace"]), json::text(&metadata["name"]));
        object["metadata"]["annotations"][labels::APPLIED] = json::hash(&object).into();
        if let Some(actual) = self.fetch(kind, &key.namespace, &key.name)? {
            check_owner(actual, owner)?;
            // The caller has not seen it, and may have made up a new key or password in its place.
            if kind.cached != Cached::Never && self.store.get(&key).is_none() {
                return Err(Stop::failed(Failure::OUTDATED, format!("{key} is not cached yet")));
            }
            if json::contains(&actual.json, &object) {
                return Ok(());
            }
        }
        object["apiVersion"] = kind.api_version().into();
        object["kind"] = kind.name.into();
        self.write(key.clone(), Write::Apply(object))?;
        // An equal write is not repeated within a pass, although the object may have gone since.
        if kind.cached != Cached::Never && self.store.get(&key).is_none() {
            return Err(Stop::failed(Failure::OUTDATED, format!("{key} was deleted meanwhile")));
        }
        Ok(())
    }

    /// Stops if the API server would reject an object as invalid or insecure.
    pub fn validate(&self, kind: Kind, mut object: Value) -> Step {
        // The object that it is to replace still has its name.
        let name = format!("dry-run-{}", json::hash(&object));
        let key = Key::new(kind, self.namespace(), &name);
        object["metadata"]["name"] = name.into();
        object["apiVersion"] = kind.api_version().into();
        object["kind"] = kind.name.into();
        match self.perform(Effect::DryRun(key, object))? {
            // A quota counts both objects, and a missing ServiceAccount is about to be created.
            Err(failure)
                if ["quota", "serviceaccount"].iter().any(|it| failure.message.contains(it)) =>
            {
                Ok(())
            }
            Err(failure) if failure.is_refusal() => Err(Stop::invalid(failure.message)),
            result => result.map(drop).map_err(Stop::Failed),
        }
    }

    /// Deletes an object, unless that has begun.
    pub fn delete(&self, object: &Object) -> Step {
        if object.is_deleting() {
            return Ok(());
        }
        self.write(object.key(), Write::Delete(object.uid().to_owned()))
    }

    /// Tells whether an object was applied for this resource.
    pub fn owns(&self, object: &Object) -> bool {
        object.annotation(labels::OWNER) == Some(&self.object.key().to_string())
    }

    /// Sends a JSON merge patch, unless it would change nothing.
    pub fn patch(&self, object: &Object, mut patch: Value) -> Step {
        let mut patched = object.json.clone();
        json::merge(&mut patched, &patch);
        if patched == object.json {
            return Ok(());
        }
        patch["metadata"]["uid"] = object.uid().into();
        self.write(object.key(), Write::Patch(patch))
    }

    /// Merges fields into the status of any resource now, unless that would change nothing. This
    /// records a decision before it is carried out.
    pub fn patch_status(&self, object: &Object, fields: &Value) -> Step {
        let mut status = object.status().clone();
        json::merge(&mut status, fields);
        if status == *object.status() {
            return Ok(());
        }
        let patch = json!({"metadata": {"uid": object.uid()}, "status": fields});
        self.write(object.key(), Write::PatchStatus(patch))
    }

    /// Takes back the Ready condition now, before a change begins that no new generation announces.
    pub fn announce(&self, reason: &str, message: &str) -> Step {
        if !self.object.is_ready() {
            return Ok(());
        }
        let failure = Failure::new(reason, message);
        let status = Report::default().status(self.object, Some(&failure), self.now_ms);
        self.patch_status(self.object, &json!({"conditions": status["conditions"]}))
    }

    /// Removes an annotation, such as one that has asked for a restart.
    pub fn remove_annotation(&self, object: &Object, name: &str) -> Step {
        if object.annotation(name).is_none() {
            return Ok(());
        }
        self.patch(object, json!({"metadata": {"annotations": {name: null}}}))
    }

    /// Adds or removes a finalizer of the resource.
    pub fn set_finalizer(&self, name: &str, is_wanted: bool) -> Step {
        let object = self.object;
        if object.has_finalizer(name) == is_wanted {
            return Ok(());
        }
        let mut finalizers = items(&object.metadata()["finalizers"]).to_vec();
        finalizers.retain(|finalizer| finalizer != name);
        finalizers.extend(is_wanted.then(|| name.into()));
        // The patch replaces the list, which must not have changed meanwhile.
        let version = object.resource_version();
        let metadata = json!({"finalizers": finalizers, "resourceVersion": version});
        self.patch(object, json!({"metadata": metadata}))
    }
}

/// Reporting. Status, warnings and the wake-up time are those of the last round.
impl Pass<'_> {
    /// Names the fields that were not read in a Warning condition, and stops if any is invalid.
    pub fn accept(&self, reader: &Reader<'_>) -> Step {
        let (warnings, errors) = reader.findings();
        for warning in warnings {
            self.warn("IgnoredField", warning);
        }
        if errors.is_empty() { Ok(()) } else { Err(Stop::invalid(errors.join("; "))) }
    }

    /// Sets a field of the status; null removes it. Other fields keep their values.
    pub fn status(&self, field: &str, value: impl Into<Value>) {
        self.output.borrow_mut().report.fields.insert(field.to_owned(), value.into());
    }

    /// Adds a condition of type Warning.
    pub fn warn(&self, reason: &str, message: impl Display) {
        self.output.borrow_mut().report.warnings.push(Failure::new(reason, message));
    }

    /// Reports a condition of this type instead of Ready, if the function returns `Ok`.
    pub fn state(&self, kind: &str, message: impl Display) {
        self.output.borrow_mut().report.state = Some(Failure::new(kind, message));
    }

    /// Publishes an event of type Normal, once in a pass, whichever round asks for it.
    pub fn event(&self, reason: &str, message: impl Display) {
        let (reason, message) = (reason.to_owned(), message.to_string());
        self.output.borrow_mut().events.push(Event { is_warning: false, reason, message });
    }

    /// Reconciles the resource again at this time at the latest.
    pub fn wake_at(&self, time_ms: i64) {
        let wake_ms = &mut self.output.borrow_mut().wake_ms;
        *wake_ms = Some(wake_ms.map_or(time_ms, |known| known.min(time_ms)));
    }

    pub fn wake_after(&self, delay: Duration) {
        let delay = i64::try_from(delay.as_millis()).unwrap_or(i64::MAX);
        self.wake_at(self.now_ms.saturating_add(delay));
    }
}

/// Refuses to overwrite what a user, another operator or another resource has created.
fn check_owner(actual: &Object, owner: &Key) -> Step {
    let (kind, name) = (actual.kind.name, actual.name());
    if !actual.is_managed() {
        let (label, value) = (labels::MANAGED_BY, labels::OPERATOR);
        return Err(Stop::failed(
            "ResourceConflict",
            format!(
                "{kind} {name} exists and was not created by this operator; delete it, or label \
                 it {label}={value} to have it overwritten"
            ),
        ));
    }
    match actual.annotation(labels::OWNER) {
        Some(other) if other != owner.to_string() => {
            Err(Stop::not_ready("ResourceConflict", format!("{kind} {name} belongs to {other}")))
        }
        _ => Ok(()),
    }
}
