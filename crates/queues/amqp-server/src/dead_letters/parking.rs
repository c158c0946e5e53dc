//! Parks the messages that would otherwise be dropped by a limit that no user has set.
//!
//! They go to the dead letter topic of their queue, in the form that brokers give dead letters. So
//! they raise the problem `DeadLetters`, and `ottla queue redrive` moves them back. The topic is
//! created with the first message, and deleted with the queue. The brokers let nobody read it who may
//! not read the queue's topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::topology::Queue;
use amqp_core::{Message, Schedule, names};
use client_core::{Error, ErrorCode, Str, check};
use config::ENCRYPTION_KEY;
use tokio::sync::mpsc;
use wire::Uuid;
use wire::queue::{self, header};

use super::encryption::key_of;
use crate::error::from_kafka;
use crate::local::{Entry, Writer};
use crate::node::Node;
use crate::statistics::Loss;
use crate::ticket::{Outcome, Ticket};
use crate::{relay, topics};

/// A message that cannot be stored stays where it is, and comes again after this time.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Why a message is parked.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cause {
    DeliveryLimit { deliveries: u32 },
    NoDeadLetterTarget,
    UncheckedPublisher,
    WouldWaitInClear,
}

impl Cause {
    fn text(self) -> &'static str {
        match self {
            Self::DeliveryLimit { .. } => queue::DELIVERY_LIMIT,
            Self::NoDeadLetterTarget => "Its dead-letter target is missing, full or in a cycle.",
            Self::WouldWaitInClear => {
                "Its dead letter could not be routed, and would have waited without encryption."
            }
            Self::UncheckedPublisher => {
                "It was delayed or held on its way to the default exchange."
            }
        }
    }
}

pub(crate) struct Parked {
    queue: Arc<Queue>,
    entry: Entry,
}

/// Finishes the ticket once the message is stored. An exclusive queue has no dead letter topic, so its
/// message is dropped. No queue's lock may be held.
pub(crate) fn park(node: &Node, queue: Arc<Queue>, message: Message, cause: Cause, ticket: Ticket) {
    let Some(topic) = queue.topic() else {
        node.statistics.dropped(Loss::Unroutable, 1);
        return ticket.finish(Outcome::Stored);
    };
    let name = names::local(&queue.vhost, topic);
    // A redrive keeps the headers with the TTL and the priority, and returns to this partition.
    let schedule = Schedule::of(&message.properties()).unwrap_or_default();
    let mut entry = Entry::for_queue(&queue, message, schedule, ticket);
    entry.headers.extend([
        Entry::header(header::TOPIC, name),
        Entry::header(header::PARTITION, entry.partition),
        Entry::header(header::GROUP, name),
        Entry::header(header::MESSAGE, cause.text()),
    ]);
    if let Cause::DeliveryLimit { deliveries } = cause {
        entry.headers.push(Entry::header(header::DELIVERY_COUNT, deliveries));
    }
    entry.partition = 0;
    _ = node.parked.send(Parked { queue, entry });
}

pub(crate) async fn store_all(node: Arc<Node>, mut parked: mpsc::UnboundedReceiver<Parked>) {
    let mut writers = BTreeMap::new();
    let mut batch = Vec::new();
    while parked.recv_many(&mut batch, relay::IN_FLIGHT_MAX).await > 0 {
        let mut by_queue: BTreeMap<Uuid, Vec<Entry>> = BTreeMap::new();
        for Parked { queue, entry } in batch.drain(..) {
            by_queue.entry(queue.id).or_default().push(entry);
        }
        for (id, entries) in by_queue {
            store(&node, &mut writers, id, entries).await;
        }
    }
}

async fn store(node: &Node, writers: &mut BTreeMap<Uuid, Writer>, id: Uuid, entries: Vec<Entry>) {
    let queue = node.catalog.read().queue_by_id(id).cloned();
    let source = queue.as_ref().and_then(|it| it.topic());
    let Some((source, topic)) = source.and_then(|it| Some((it, topic_of(it)?))) else {
        node.statistics.dropped(Loss::QueueDeleted, entries.len() as u64);
        return entries.into_iter().for_each(|it| it.ticket.finish(Outcome::Stored));
    };
    if let Err(error) = Box::pin(create(node, &topic, source)).await {
        if node.statistics.may_warn("parking", node.now_ms()) {
            tracing::warn!("cannot park the messages of {source} in {topic}: {error}");
        }
        return fail_later(node, entries.into_iter().map(|it| it.ticket).collect(), &error);
    }
    writers.retain(|_, writer| !writer.has_ended());
    let writer = writers.entry(id).or_insert_with(|| Writer::plain(node, topic));
    node.statistics.parked.add(entries.len() as u64);
    entries.into_iter().for_each(|entry| writer.send(entry));
}

pub(super) fn fail_later(node: &Node, tickets: Vec<Ticket>, error: &Error) {
    let failure = Outcome::Failed(from_kafka(error));
    let env = node.env.clone();
    let retry = async move {
        env.sleep(RETRY_DELAY).await;
        tickets.into_iter().for_each(|it| it.finish(failure.clone()));
    };
    drop(node.env.spawn("amqp parking retry", Box::pin(retry)));
}

fn topic_of(source: &str) -> Option<Str> {
    system_topics::jobs::amqp_dead_letter_topic(source).map(Str::from)
}

pub(super) async fn find(node: &Node, topic: &Str) -> Result<Option<Uuid>, Error> {
    let cluster = node.system.admin.cluster();
    let metadata = cluster.retrying(|| cluster.metadata(Some(std::slice::from_ref(topic)))).await?;
    let is_absent = |code| code == ErrorCode::UnknownTopicOrPartition.code();
    let found = metadata.topics.into_iter().find(|it| !is_absent(it.error_code));
    found.map(|it| check(it.error_code, None).map(|()| it.topic_id)).transpose()
}

/// Creates the dead letter topic of `source` unless it exists. Fails if it would store the messages
/// of an encrypted queue in clear.
async fn create(node: &Node, name: &Str, source: &Str) -> Result<(), Error> {
    let key = key_of(node, source).await?;
    if find(node, name).await?.is_none() {
        let mut topic = node.config.queue_topic(name);
        topic.configs.push((queue::DEAD_LETTER_ENABLE.into(), "true".into()));
        topic.configs.extend(key.clone().map(|key| (ENCRYPTION_KEY.into(), key)));
        topics::ensure(&node.system.admin, topic, 1).await?;
    }
    if key.is_some() && key_of(node, name).await?.is_none() {
        let message = format!(
            "the topic has no {ENCRYPTION_KEY}, and would store encrypted messages in clear; \
             delete it, and it is created again with the queue's key"
        );
        return Err(Error::Refused { code: ErrorCode::PolicyViolation, message });
    }
    Ok(())
}

/// Deletes the dead letter topic of a queue's topic, so that a later queue of the same name does not
/// inherit it. A failure must not keep the queue, whose own topic is gone already.
pub(crate) async fn delete_topic(node: &Node, source: &Str) {
    let Some(topic) = topic_of(source) else { return };
    let deleted = match find(node, &topic).await {
        Ok(Some(id)) => topics::delete(&node.system.admin, id).await,
        other => other.map(drop),
    };
    if let Err(error) = deleted {
        tracing::warn!("cannot delete {topic} with its queue: {error}");
    }
}
