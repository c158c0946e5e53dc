//! KafkaQueue: a queue with its settings and its own topics.
//!
//! A topic belongs either to a KafkaQueue or to a KafkaTopic, whichever had it first. A KafkaTopic
//! could override the settings that keep a queue's unfinished records.

pub mod calls;
mod reader;
mod spec;

use serde_json::{Value, json};

use self::calls::{Create, Delete, Describe, Queue, QueueRef, Settings};
use self::reader::{PushReader, is_operators};
use self::spec::{PUSH_URL, Spec, is_of_push};
use crate::cluster::Cluster;
use crate::json::{items, text};
use crate::kinds::KindInfo;
use crate::link::calls::Subject;
use crate::link::standby::Standby;
use crate::secret_ref::Secrets;
use crate::{Controller, Kind, Object, Pass, Step, Stop, declared, labels, outage, tenant, topic};

pub const KIND: Kind = &KindInfo::ottla("KafkaQueue", "kafkaqueues").optional();
pub const CONTROLLER: Controller = Controller {
    batch: 20,
    index: Some(declared::index),
    ..Controller::new(KIND, |pass| declared::reconcile(pass, apply, delete))
};

/// By their stored names.
const OWNED_TOPICS: &str = "ownedTopics";
const SECRETS_HASH: &str = "secretsHash";
/// The queue and its topics existed before this resource.
const ADOPTED: &str = "adopted";

/// Stops the pass of a KafkaTopic that is about to adopt a topic of a KafkaQueue.
pub(crate) fn check_not_owned(pass: &Pass<'_>, topic: &str) -> Step {
    if pass.object.status()["topicName"] == topic {
        return Ok(());
    }
    let queues = pass.members(KIND, pass.object.label(labels::CLUSTER).unwrap_or_default());
    let owner = queues
        .into_iter()
        .find(|it| items(&it.status()[OWNED_TOPICS]).iter().any(|it| it == topic));
    owner.map_or(Ok(()), |owner| {
        let message = format!("topic {topic} is managed by KafkaQueue {}", owner.name());
        Err(Stop::not_ready("ResourceConflict", message))
    })
}

/// Returns the KafkaTopics that name a topic.
fn declarations<'a>(pass: &Pass<'a>, queue: &QueueRef, topic: &str) -> Vec<&'a Object> {
    let index = format!("{}/{}/{topic}", pass.namespace(), queue.cluster.name);
    pass.indexed(topic::KIND, &index).into_iter().filter(|it| topic::is_managed(it)).collect()
}

fn identify(object: &Object, cluster: Cluster<'_>) -> (QueueRef, Subject) {
    let (name, tenant) =
        (declared::name(object), object.spec()["tenant"].as_str().map(str::to_owned));
    let topic = declared::stored(object, object.spec()["topic"].as_str().unwrap_or(name));
    let subject = Subject::Queue { name: declared::stored(object, name), topic };
    (QueueRef { cluster: cluster.reference(), tenant, name: name.to_owned() }, subject)
}

/// Returns the stored names of the queue's own topics, unless a KafkaTopic has one.
fn own_topics(pass: &Pass<'_>, queue: &QueueRef, spec: &Spec) -> Step<Vec<String>> {
    let own = spec.topic.is_none().then_some(&queue.name).into_iter().chain(&spec.dead_letters);
    let own: Vec<String> = own.map(|name| declared::stored(pass.object, name)).collect();
    for name in &own {
        let is_first = items(&pass.object.status()[OWNED_TOPICS]).iter().any(|it| it == name);
        let mut others = declarations(pass, queue, name).into_iter();
        if let Some(other) = others.find(|it| !is_first || it.status()["topicName"].is_string()) {
            let message = format!(
                "topic {name} is managed by KafkaTopic {}; to use it, name it in spec.topic or in \
                 errors.deadletterqueue.topic.name",
                other.name()
            );
            return Err(Stop::not_ready("ResourceConflict", message));
        }
    }
    Ok(own)
}

fn apply(pass: &Pass<'_>, cluster: Cluster<'_>) -> Step {
    let (spec, (queue, subject)) = (Spec::read(pass)?, identify(pass.object, cluster));
    let own = own_topics(pass, &queue, &spec)?;
    // Reading its tenant and its topic wakes the queue when they are ready.
    if let Some(name) = &queue.tenant {
        pass.indexed(tenant::KIND, &format!("{}/{}/{name}", pass.namespace(), queue.cluster.name));
    }
    let topic = spec.topic.clone().unwrap_or_else(|| queue.name.clone());
    declarations(pass, &queue, &declared::stored(pass.object, &topic));
    let Some(standby) = Standby::check(pass, cluster, subject)? else { return Ok(()) };
    let mut secrets = Secrets::default();
    let mut settings = spec.settings(pass, &mut secrets)?;
    let hash = secrets.hash(&json!(settings.get(PUSH_URL)));
    if settings.contains_key(PUSH_URL) {
        outage::poll(pass);
    }
    let reader = PushReader { cluster, queue: &queue, topic: &topic };
    reader.check_owner(&settings)?;
    match pass.call(&Describe { queue: queue.clone() })? {
        None if !standby.is_free() => return Ok(()),
        None => {
            reader.add_to(&mut settings);
            // A rejected target would make each attempt create and delete the topics.
            let (changes, settings): (Settings, _) =
                settings.into_iter().partition(|(key, _)| is_of_push(key));
            let has_own_topic = spec.topic.is_none();
            create(pass, queue.clone(), spec, settings)?;
            declared::bind(pass, cluster, &[(OWNED_TOPICS, json!(own)), (ADOPTED, Value::Null)]);
            if !changes.is_empty() {
                reader.update(pass, &Settings::new(), changes, has_own_topic)?;
            }
        }
        Some(found) => {
            if found.topics.iter().any(|it| *it != topic) {
                let message = format!(
                    "spec.topic cannot change: the queue reads {}",
                    found.topics.join(", ")
                );
                return Err(Stop::not_ready("NotSupported", message));
            }
            let mut growth = Vec::new();
            for (at, name) in own.iter().enumerate() {
                growth.extend(check_topic(
                    pass,
                    cluster,
                    name,
                    spec.partitions.filter(|_| at == 0),
                )?);
            }
            let has_secrets = hash == declared::applied(pass, cluster, SECRETS_HASH);
            update(pass, &reader, &spec, &found, settings, has_secrets)?;
            // Brokers add no partitions while the queue has key order, which the update may end.
            growth.iter().try_for_each(|call| pass.call(call))?;
        }
    }
    declared::bind(pass, cluster, &[(OWNED_TOPICS, own.into()), (SECRETS_HASH, hash)]);
    Ok(())
}

fn update(
    pass: &Pass<'_>,
    reader: &PushReader<'_>,
    spec: &Spec,
    found: &Queue,
    mut wanted: Settings,
    has_secrets: bool,
) -> Step {
    // A resource that names somebody's queue must not get to push that queue's topic.
    let applied = |field| declared::applied(pass, reader.cluster, field);
    let is_adopted = applied(OWNED_TOPICS).is_null() || applied(ADOPTED) == true;
    if is_adopted {
        pass.status(ADOPTED, true);
    }
    if !reader.must_stay(&found.settings, &spec.changes(&found.settings, &wanted, has_secrets)) {
        reader.add_to(&mut wanted);
    } else if is_operators(&found.settings) {
        pass.warn("QueueProblem", "the push subscription reads as the operator; set ottla.owner");
    }
    let changes = spec.changes(&found.settings, &wanted, has_secrets);
    if !changes.is_empty() || !found.warnings.is_empty() {
        outage::poll(pass);
    }
    if changes.is_empty() {
        found.warnings.iter().for_each(|warning| pass.warn("QueueProblem", warning));
        return Ok(());
    }
    reader.update(pass, &found.settings, changes, spec.topic.is_none() && !is_adopted)
}

fn create(pass: &Pass<'_>, queue: QueueRef, spec: Spec, settings: Settings) -> Step {
    // Only a description has the warnings.
    outage::poll(pass);
    let Spec { topic, from_beginning, partitions, dead_letters, .. } = spec;
    let has_dead_letters = dead_letters.is_some();
    pass.call(&Create { queue, topic, from_beginning, partitions, has_dead_letters, settings })
}

/// Checks that one of the queue's own topics exists, and returns the call that gives it its partitions.
fn check_topic(
    pass: &Pass<'_>,
    cluster: Cluster<'_>,
    name: &str,
    partitions: Option<i32>,
) -> Step<Option<topic::calls::AddPartitions>> {
    let describe = topic::calls::Describe { cluster: cluster.reference(), name: name.to_owned() };
    let Some(found) = pass.call(&describe)? else {
        let message =
            format!("topic {name} does not exist; a queue gets its topics only when it is created");
        return Err(Stop::failed("TopicNotFound", message));
    };
    match partitions {
        Some(partitions) if partitions < found.partitions => {
            let message =
                format!("spec.partitions cannot decrease: the topic has {}", found.partitions);
            Err(Stop::not_ready("NotSupported", message))
        }
        // A mirror gets its partitions from its link.
        Some(partitions)
            if partitions > found.partitions
                && !found.config.contains_key(system_topics::settings::MIRROR_LINK) =>
        {
            let topic::calls::Describe { cluster, name } = describe;
            Ok(Some(topic::calls::AddPartitions { cluster, name, partitions }))
        }
        _ => Ok(None),
    }
}

fn delete(pass: &Pass<'_>, cluster: Cluster<'_>) -> Step {
    let (queue, subject) = identify(pass.object, cluster);
    if !Standby::check(pass, cluster, subject)?.is_some_and(|it| it.is_free()) {
        return Ok(());
    }
    let prefix = declared::stored(pass.object, "");
    let own = items(&pass.object.status()[OWNED_TOPICS]).iter().map(text);
    let own = own.filter(|name| declarations(pass, &queue, name).is_empty());
    let topics = own.filter_map(|name| name.strip_prefix(&prefix)).map(str::to_owned).collect();
    let spec = pass.object.spec();
    if ["config", "configFrom"].into_iter().any(|field| !spec[field][PUSH_URL].is_null()) {
        let topic = spec["topic"].as_str().unwrap_or(&queue.name);
        PushReader { cluster, queue: &queue, topic }.revoke(pass)?;
    }
    pass.call(&Delete { queue, topics })
}
