//! Creates a queue with its topics, and changes its settings.

use std::time::Duration;

use client_core::{Admin, BoxFuture, ErrorCode, NewTopic, Partitions, queue};
use wire::Str;

use crate::settings::{self, Changes, is_amqp};
use crate::{Error, describe, reader};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub struct NewQueue {
    pub name: String,
    pub source: Source,
    /// Of the topics that are created. `None` is the broker's default.
    pub replication_factor: Option<i16>,
    pub has_dead_letters: bool,
    /// They override the defaults of a queue.
    pub settings: Changes,
}

/// Where the records of a new queue come from.
pub enum Source {
    /// A new topic with the queue's name. Without a retention, it keeps a record until the queue
    /// has finished it.
    NewTopic {
        partitions: Option<i32>,
        retention_ms: Option<i64>,
    },
    Existing {
        topic: String,
        from_beginning: bool,
    },
}

/// Creates a queue. After a failure, it deletes what it has created.
///
/// # Errors
/// The name is in use, or the cluster rejects a topic or a setting.
pub fn create<'a>(admin: &'a Admin, new: &'a NewQueue) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        check_unused(admin, new).await?;
        let mut created = Vec::new();
        let result = build(admin, new, &mut created).await;
        if result.is_err() && !created.is_empty() {
            _ = admin.delete_topics(&created).await;
        }
        result
    })
}

/// Changes the group settings of a queue. A new `push.url` gets the queue's topic.
///
/// # Errors
/// There is no such queue, or the cluster rejects a setting.
pub fn update<'a>(
    admin: &'a Admin,
    queue: &'a crate::Queue,
    mut changes: Changes,
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        if changes.get("push.url").is_some_and(Option::is_some) {
            let [topic] = &*queue.topics else {
                return Err(Error::Rejected(format!(
                    "a push subscription needs exactly one topic, but queue {} has {}",
                    queue.name,
                    queue.topics.len()
                )));
            };
            changes.insert("push.topic".to_owned(), Some(topic.clone()));
        }
        settings::write(admin, &queue.name, &changes).await
    })
}

async fn check_unused(admin: &Admin, new: &NewQueue) -> Result<(), Error> {
    let name = &new.name;
    let rejected = |text: String| Err(Error::Rejected(text));
    if is_amqp(name) || name == "amqp" {
        return rejected(format!("the name {name} is reserved for the AMQP server"));
    }
    match describe(admin, name).await {
        Err(Error::NotFound(_)) => {}
        Ok(queue) => {
            queue.check_complete()?;
            return rejected(format!("queue {name} already exists"));
        }
        Err(error) => return Err(error),
    }
    if admin.list_groups(&[], &[]).await?.iter().any(|group| group.group_id == **name) {
        return rejected(format!("{name} is the ID of a group that is not a share group"));
    }
    let Source::Existing { topic, .. } = &new.source else { return Ok(()) };
    // A queue's own topic has its name. A client that may not see that group cannot be warned.
    match settings::read_one(admin, topic).await {
        Ok(settings) if settings.owns(topic) => rejected(format!(
            "queue {topic} deletes the records of topic {topic} when it has finished them, so \
             another queue would miss some; share a topic that has a retention instead"
        )),
        _ => Ok(()),
    }
}

async fn build(admin: &Admin, new: &NewQueue, created: &mut Vec<Str>) -> Result<(), Error> {
    let mut changes = Changes::new();
    let mut set = |name: &str, value: &str| changes.insert(name.to_owned(), Some(value.to_owned()));
    let (topic, from_beginning) = match &new.source {
        Source::NewTopic { partitions, retention_ms } => {
            let retention = retention_ms.unwrap_or(-1).to_string();
            // Delays and the TTL then do not depend on the clocks of producers.
            let configs =
                [("message.timestamp.type", "LogAppendTime"), ("retention.ms", &retention)];
            created.push(create_topic(admin, new, &new.name, *partitions, &configs).await?);
            if retention_ms.is_none() {
                set(queue::TRIM, "true");
            }
            (&new.name, true)
        }
        Source::Existing { topic, from_beginning } => (topic, *from_beginning),
    };
    let starts = starts(admin, topic, from_beginning, created).await?;
    if new.has_dead_letters {
        let name = format!("dlq.{}", new.name);
        let encryption = admin.encryption_of(&[Str::copy_from(topic)]).await?;
        let mut configs = vec![(queue::DEAD_LETTER_ENABLE, "true"), ("retention.ms", "-1")];
        configs.extend(encryption.iter().map(|(name, key)| (name.as_str(), key.as_str())));
        created.push(create_topic(admin, new, &name, Some(1), &configs).await?);
        set(queue::DEAD_LETTER_TOPIC, &name);
        set(queue::DEAD_LETTER_COPY, "true");
    } else {
        // Without this setting, records that fail would be parked.
        set(queue::DEAD_LETTER_TOPIC, "");
    }
    set(queue::TOPICS, topic);
    set("queue.backoff.ms", "1000");
    // For partitions that are added later.
    set("share.auto.offset.reset", "earliest");
    if new.settings.contains_key("push.url") {
        set("push.topic", topic);
    }
    changes.extend(new.settings.clone());
    // The group gets its start offsets before its settings make brokers read the topic.
    let group = Str::copy_from(&new.name);
    let started = admin.cluster().retrying(|| admin.alter_share_group_offsets(&group, &starts));
    started.await.map_err(explained)?;
    let written = settings::write(admin, &new.name, &changes).await;
    if written.is_err() {
        _ = admin.delete_group(&group).await;
    }
    written
}

/// Clients never talk to a share coordinator, so the broker's text would mislead.
fn explained(error: client_core::Error) -> Error {
    match error {
        client_core::Error::Refused { code: ErrorCode::NotCoordinator, .. } => Error::Rejected(
            "no share coordinator is available; check that the cluster has as many brokers as \
             share.coordinator.state.topic.replication.factor"
                .to_owned(),
        ),
        error => error.into(),
    }
}

async fn create_topic(
    admin: &Admin,
    new: &NewQueue,
    name: &str,
    partitions: Option<i32>,
    configs: &[(&str, &str)],
) -> Result<Str, Error> {
    // A tenant's longest retention takes the place of "forever", but not of a chosen one.
    let is_forever = configs.contains(&("retention.ms", "-1"));
    let flexible: &[&str] = if is_forever { &["retention.ms"] } else { &[] };
    // The broker's defaults could compact the topic, or limit its size.
    let configs =
        configs.iter().copied().chain([("cleanup.policy", "delete"), ("retention.bytes", "-1")]);
    let topic = NewTopic {
        name: Str::copy_from(name),
        partitions,
        replication_factor: new.replication_factor,
        assignment: Vec::new(),
        configs: configs
            .map(|(name, value)| (Str::copy_from(name), Str::copy_from(value)))
            .collect(),
    };
    match admin.create_topic_within_limits(topic, flexible).await {
        Err(client_core::Error::Refused { code: ErrorCode::TopicAlreadyExists, .. }) => {
            let advice = if name == new.name {
                format!("to make a queue of it, add --topic {name}")
            } else {
                "delete it, or choose another name for the queue".to_owned()
            };
            Err(Error::Rejected(format!("topic {name} already exists; {advice}")))
        }
        Err(client_core::Error::Refused { code: ErrorCode::TopicAuthorizationFailed, .. }) => {
            Err(Error::Rejected(format!("not authorized to create topic {name}")))
        }
        Err(error) => Err(error.into()),
        Ok(_) => Ok(Str::copy_from(name)),
    }
}

async fn starts(
    admin: &Admin,
    topic: &str,
    from_beginning: bool,
    created: &[Str],
) -> Result<Partitions<i64>, Error> {
    let (cluster, topic) = (admin.cluster(), Str::copy_from(topic));
    let deadline = cluster.env().now() + cluster.config().api_timeout;
    loop {
        let spans = reader::spans(admin, std::slice::from_ref(&topic)).await?;
        if !spans.is_empty() {
            let start =
                |span: std::ops::Range<i64>| if from_beginning { span.start } else { span.end };
            return Ok(spans.into_iter().map(|(at, span)| (at, start(span))).collect());
        }
        // A broker may learn of a new topic after the response to its creation.
        if !created.contains(&topic) || cluster.env().now() >= deadline {
            return Err(Error::Rejected(format!("topic {topic} does not exist")));
        }
        cluster.env().sleep(POLL_INTERVAL).await;
    }
}
