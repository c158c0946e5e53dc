//! Runs a controller's function once, and decides what is common to all kinds.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    Answers, Dependency, Effect, Failure, Key, Kind, Object, Pass, Settings, Step, Stop, Store,
    json, kinds, labels,
};

/// Reconciles one kind of resource.
#[derive(Debug)]
pub struct Controller {
    pub kind: Kind,
    /// Also runs for a resource that is being deleted, if it has finalizers.
    pub reconcile: fn(&Pass<'_>) -> Step,
    /// How many resources of one cluster are reconciled together, so that their calls can share
    /// requests. With 1, all resources are reconciled independently.
    pub batch: usize,
    /// The value that [`Pass::indexed`] finds a resource by.
    pub index: Option<fn(&Object) -> String>,
}

impl Controller {
    pub const fn new(kind: Kind, reconcile: fn(&Pass<'_>) -> Step) -> Self {
        Self { kind, reconcile, batch: 1, index: None }
    }
}

/// A Kubernetes event about the resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub is_warning: bool,
    pub reason: String,
    pub message: String,
}

/// The end of a pass.
#[derive(Debug, Default)]
pub struct Done {
    /// The merge patch for the status subresource, if the status has changed.
    pub status: Option<Value>,
    pub wake_ms: Option<i64>,
    /// Set if the pass is to be repeated with back-off.
    pub failure: Option<Failure>,
}

/// The result of one run of a controller's function.
#[derive(Default)]
pub struct Round {
    /// What to perform before the next round. The pass is done if there is nothing.
    pub effects: Vec<Effect>,
    pub dependencies: BTreeSet<Dependency>,
    pub events: Vec<Event>,
    pub done: Done,
}

/// Runs one round for a resource.
pub fn run(store: &Store, settings: &Settings, key: &Key, answers: &Answers, now_ms: i64) -> Round {
    let (Some(controller), Some(object)) = (crate::controller(key.kind), store.get(key)) else {
        return Round::default();
    };
    let pass = Pass { object, settings, now_ms, store, answers, output: RefCell::default() };
    let is_ours = is_ours(&pass);
    let result = if !is_ours {
        crate::finalizers::release(&pass)
    } else if object.is_annotated(labels::PAUSE) && !object.is_deleting() {
        pass.state("ReconciliationPaused", "");
        Ok(())
    } else {
        (controller.reconcile)(&pass)
    };
    let output = pass.output.into_inner();
    let mut round = Round {
        effects: output.effects,
        dependencies: output.dependencies,
        events: output.events,
        done: Done { wake_ms: output.wake_ms, ..Done::default() },
    };
    let failure = match &result {
        Err(Stop::Pending) => return round,
        Err(Stop::NotReady(failure) | Stop::Failed(failure)) => Some(failure),
        Ok(()) => None,
    };
    if let Err(Stop::Failed(failure)) = &result {
        round.done.failure = Some(failure.clone());
    }
    let is_outdated = failure.is_some_and(|failure| failure.reason == Failure::OUTDATED);
    let is_gone = object.is_deleting() && failure.is_none();
    if !is_ours || is_outdated || is_gone || !round.effects.is_empty() {
        return round;
    }
    let status = output.report.status(object, failure, now_ms);
    if status != *object.status() {
        let patch = json::diff(object.status(), &status);
        round.done.status = Some(json!({"metadata": {"uid": object.uid()}, "status": patch}));
    }
    // Waiting is no reason for a warning, and a failure is reported once.
    if let Some(Failure { reason, message }) = failure
        && (round.done.failure.is_some() || reason == "InvalidResource")
        && object.condition("NotReady").is_none_or(|old| old["reason"] != **reason)
    {
        let (reason, message) = (reason.clone(), message.clone());
        round.events.push(Event { is_warning: true, reason, message });
    }
    round
}

/// Tells whether the resource is this operator's rather than Strimzi's. Its own label decides, or
/// else that of the Kafka or KafkaConnect that it belongs to. Without either, what this operator
/// already runs stays with it when Strimzi is installed.
fn is_ours(pass: &Pass<'_>) -> bool {
    let object = pass.object;
    let parent = object.label(labels::CLUSTER).and_then(|name| {
        let kinds = crate::CONTROLLERS.iter().map(|controller| controller.kind);
        let mut connect = kinds.filter(|kind| kind.name == "KafkaConnect");
        let connect = connect.next().filter(|_| object.kind.name == "KafkaConnector");
        connect.and_then(|kind| pass.get(kind, name)).or_else(|| pass.get(kinds::KAFKA, name))
    });
    if let Some(label) = object.label(labels::MANAGED).or_else(|| parent?.label(labels::MANAGED)) {
        return label == "true";
    }
    let is_running = |resource: &Object| {
        let (owner, services) =
            (resource.key().to_string(), pass.members(kinds::SERVICE, resource.name()));
        services.iter().any(|service| service.annotation(labels::OWNER) == Some(&owner))
    };
    !pass.settings.is_strimzi_installed
        || object.kind.group != kinds::KAFKA.group
        || is_running(parent.unwrap_or(object))
}
