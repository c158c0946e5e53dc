//! KafkaTopic: keeps a topic as its resource says, and deletes it with the resource.

pub mod adoption;
pub mod calls;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use system_topics::settings::{MIRROR_LINK, RESTORE_MARK, is_owned};

use self::calls::{AddPartitions, ChangeReplicas, Configure, Create, Delete, Describe, Topic};
use crate::cluster::ClusterRef;
use crate::kinds::KindInfo;
use crate::{
    Controller, Kind, Object, Pass, Reader, Step, Stop, clients, finalizers, labels, outage,
};

pub const KIND: Kind = &KindInfo::strimzi("KafkaTopic", "kafkatopics");
pub const CONTROLLER: Controller =
    Controller { batch: 500, index: Some(index), ..Controller::new(KIND, reconcile) };
pub const FINALIZER: &str = "ottla.io/topic";

/// Nobody else would remove it from a resource that was taken over.
const STRIMZI_FINALIZER: &str = "strimzi.io/topic-operator";
const MANAGED: &str = "strimzi.io/managed";
/// The annotation with the names of the settings that the resource has set, separated by commas. Only
/// those are ever removed. Strimzi's CRD would drop such a field of the status.
const SET_CONFIG: &str = "ottla.io/applied-config";
const NAME_MAX: usize = 249;
const POLL: Duration = Duration::from_secs(2);
/// No watch reports the promotion of a mirror topic.
const MIRROR_POLL: Duration = Duration::from_secs(60);
const MIN_IN_SYNC: &str = "min.insync.replicas";

struct Spec {
    name: String,
    partitions: Option<i32>,
    replicas: Option<i32>,
    config: BTreeMap<String, String>,
}

impl Spec {
    fn read(pass: &Pass<'_>) -> Step<Self> {
        let reader = Reader::new(pass.object.spec());
        // With a misspelt `config`, the topic would lose its retention.
        let spec = reader.root().strict();
        let name = spec.get("topicName").str().unwrap_or_else(|| pass.name());
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if matches!(name, "" | "." | "..") || name.len() > NAME_MAX || !name.chars().all(is_legal) {
            spec.get("topicName")
                .error(format!("must be 1 to {NAME_MAX} ASCII letters, digits, '.', '_' or '-'"));
        }
        let found = Self {
            name: name.to_owned(),
            partitions: spec.get("partitions").i32(1..=i32::MAX),
            replicas: spec.get("replicas").i32(1..=i16::MAX.into()),
            config: clients::settings(&spec.get("config")),
        };
        let minimum = found.config.get(MIN_IN_SYNC).and_then(|count| count.parse::<i32>().ok());
        if minimum.zip(found.replicas).is_some_and(|(minimum, replicas)| minimum > replicas) {
            pass.warn("TooFewReplicas", format!("spec.replicas is below {MIN_IN_SYNC}"));
        }
        pass.accept(&reader).map(|()| found)
    }
}

/// The topic that a resource manages or asks for.
pub(crate) fn topic_name(object: &Object) -> &str {
    let name = object.status()["topicName"].as_str();
    name.or_else(|| object.spec()["topicName"].as_str()).unwrap_or_else(|| object.name())
}

fn index(object: &Object) -> String {
    let cluster = object.label(labels::CLUSTER).unwrap_or_default();
    format!("{}/{cluster}/{}", object.namespace(), topic_name(object))
}

pub(crate) fn is_managed(object: &Object) -> bool {
    !object.annotation(MANAGED).is_some_and(|value| value.eq_ignore_ascii_case("false"))
}

/// Returns the resource that decides about the topic: the one that has done so, or else the oldest.
fn manager<'a>(pass: &Pass<'a>) -> Option<&'a Object> {
    let all = pass.indexed(KIND, &index(pass.object)).into_iter();
    all.filter(|other| is_managed(other) && !other.is_deleting())
        .min_by_key(|other| (other.status()["topicName"].is_null(), other.created(), other.name()))
}

fn reconcile(pass: &Pass<'_>) -> Step {
    pass.set_finalizer(STRIMZI_FINALIZER, false)?;
    if !is_managed(pass.object) {
        pass.state("Unmanaged", "");
        for field in ["topicName", "topicId", "replicasChange"] {
            pass.status(field, Value::Null);
        }
        return pass.set_finalizer(FINALIZER, false);
    }
    let Some(cluster) = finalizers::cluster(pass)? else { return Ok(()) };
    let cluster = cluster.reference();
    if pass.object.is_deleting() {
        return delete(pass, cluster);
    }
    let spec = Spec::read(pass)?;
    let name = topic_name(pass.object);
    if spec.name != name {
        let message = format!("spec.topicName cannot change: the topic is named {name}");
        return Err(Stop::not_ready("NotSupported", message));
    }
    if let Some(other) = manager(pass).filter(|other| other.name() != pass.name()) {
        pass.set_finalizer(FINALIZER, false)?;
        let message = format!("topic {name} is managed by KafkaTopic {}", other.name());
        return Err(Stop::not_ready("ResourceConflict", message));
    }
    crate::job_queue::check_not_owned(pass, name)?;
    pass.set_finalizer(FINALIZER, true)?;
    let describe = Describe { cluster: cluster.clone(), name: spec.name.clone() };
    let Some(found) = outage::describe(pass, &describe)? else { return Ok(()) };
    let Some(topic) = found else {
        let Spec { name, partitions, replicas, config } = spec;
        record_settings(pass, config.keys().map(String::as_str).collect())?;
        let id = pass.call(&Create { cluster, name, partitions, replicas, config })?;
        pass.status("topicName", describe.name);
        pass.status("topicId", id);
        pass.status("replicasChange", Value::Null);
        return Ok(());
    };
    adopt(pass, &spec, &topic)?;
    if let Some(link) = mirror_link(&topic) {
        let message = format!(
            "the topic follows mirror link {link}; spec.config and spec.partitions apply after its \
             promotion"
        );
        pass.warn("Mirrored", message);
        pass.wake_after(MIRROR_POLL);
        return change_replicas(pass, &cluster, &spec, &topic);
    }
    configure(pass, &cluster, &spec, &topic)?;
    let partitions = add_partitions(pass, &cluster, &spec, &topic);
    if partitions != Err(Stop::Pending) {
        change_replicas(pass, &cluster, &spec, &topic)?;
    }
    partitions
}

/// Takes the topic over, unless that would cost it records. A topic that somebody has created again
/// or restored under the name is another one. A mirror topic would lose them at its promotion.
fn adopt(pass: &Pass<'_>, spec: &Spec, topic: &Topic) -> Step {
    let is_replaced = pass.object.status()["topicId"].as_str().is_some_and(|id| id != topic.id);
    if (is_replaced || !has_adopted(pass.object))
        && let Err(stop) = adoption::check(&spec.config, topic)
    {
        // So that the topic is not deleted with the resource.
        pass.status("topicName", Value::Null);
        pass.status("topicId", Value::Null);
        return Err(stop);
    }
    pass.status("topicName", spec.name.as_str());
    pass.status("topicId", topic.id.as_str());
    Ok(())
}

/// Whether the resource has created its topic or taken it over.
fn has_adopted(object: &Object) -> bool {
    !object.status()["topicName"].is_null()
}

fn mirror_link(topic: &Topic) -> Option<&String> {
    topic.config.get(MIRROR_LINK).filter(|link| !link.is_empty())
}

fn delete(pass: &Pass<'_>, cluster: ClusterRef) -> Step {
    let name = topic_name(pass.object);
    // Kafka's internal topics and mirror topics outlive their resources.
    if has_adopted(pass.object)
        && manager(pass).is_none()
        && !system_topics::is_of_coordinator(name)
    {
        let topic = pass.call(&Describe { cluster: cluster.clone(), name: name.to_owned() })?;
        if topic.as_ref().and_then(mirror_link).is_none() {
            pass.call(&Delete { cluster, name: name.to_owned() })?;
        }
    }
    pass.set_finalizer(FINALIZER, false)
}

fn configure(pass: &Pass<'_>, cluster: &ClusterRef, spec: &Spec, topic: &Topic) -> Step {
    let is_marked = |config: &BTreeMap<String, String>| {
        config.get(RESTORE_MARK).is_some_and(|value| value == "0")
    };
    if is_marked(&topic.config) && !is_marked(&spec.config) {
        let message = format!("the topic is being restored: its {RESTORE_MARK} is 0");
        return Err(Stop::failed("Restoring", message));
    }
    let mut set = spec.config.clone();
    set.retain(|name, value| topic.config.get(name) != Some(value));
    let wanted: BTreeSet<&str> = spec.config.keys().map(String::as_str).collect();
    let recorded = pass.object.annotation(SET_CONFIG).unwrap_or_default().split(',');
    let dropped: BTreeSet<&str> = recorded
        .filter(|name| {
            topic.config.contains_key(*name) && !wanted.contains(name) && !is_owned(name)
        })
        .collect();
    // A name is recorded before its setting is made, and until the topic is seen without it.
    record_settings(pass, &wanted | &dropped)?;
    if set.is_empty() && dropped.is_empty() {
        return Ok(());
    }
    if !dropped.is_empty() {
        pass.wake_after(POLL);
    }
    let remove = dropped.into_iter().map(str::to_owned).collect();
    pass.call(&Configure { cluster: cluster.clone(), name: spec.name.clone(), set, remove })
}

fn record_settings(pass: &Pass<'_>, names: BTreeSet<&str>) -> Step {
    if names.is_empty() {
        return pass.remove_annotation(pass.object, SET_CONFIG);
    }
    let names = Vec::from_iter(names).join(",");
    pass.patch(pass.object, json!({"metadata": {"annotations": {SET_CONFIG: names}}}))
}

fn add_partitions(pass: &Pass<'_>, cluster: &ClusterRef, spec: &Spec, topic: &Topic) -> Step {
    let Some(partitions) = spec.partitions.filter(|count| *count != topic.partitions) else {
        return Ok(());
    };
    if partitions < topic.partitions {
        let message =
            format!("spec.partitions cannot decrease: the topic has {}", topic.partitions);
        return Err(Stop::not_ready("NotSupported", message));
    }
    pass.call(&AddPartitions { cluster: cluster.clone(), name: spec.name.clone(), partitions })
}

fn change_replicas(pass: &Pass<'_>, cluster: &ClusterRef, spec: &Spec, topic: &Topic) -> Step {
    pass.status("replicasChange", Value::Null);
    // One more step after the last move removes the throttle.
    let ongoing = pass.object.status()["replicasChange"]["targetReplicas"].as_i64();
    let ongoing = ongoing.and_then(|count| i32::try_from(count).ok());
    let Some(replicas) = spec.replicas.or(ongoing) else { return Ok(()) };
    if topic.replicas == [replicas] && ongoing.is_none() {
        return Ok(());
    }
    let change = ChangeReplicas { cluster: cluster.clone(), name: spec.name.clone(), replicas };
    if pass.call(&change)? > 0 {
        pass.status("replicasChange", json!({"state": "ongoing", "targetReplicas": replicas}));
        pass.wake_after(POLL);
    }
    Ok(())
}
