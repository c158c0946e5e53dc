//! Routes messages to their queue's dead-letter exchange.
//!
//! A node routes what it rejects or drops itself. What the brokers expire, or give up after too many
//! deliveries, they write to a transit topic, which all nodes read as a share group. Either way a
//! message is accepted only after its dead letter is stored.

use std::sync::Arc;
use std::time::Duration;

use amqp_core::arguments::Settings;
use amqp_core::dead_letter::{Reason, dead_letter, is_cycle};
use amqp_core::topology::{Queue, Route};
use amqp_core::{Message, Schedule, names};
use client_core::{AcknowledgeType, ConsumedRecord, ShareEvent, ShareHandle, ShareStream, Str};
use tokio::sync::mpsc;
use wire::queue::{self, header};

use crate::error::{OrException, Result};
use crate::local::stream_config;
use crate::node::Node;
use crate::ticket::{Outcome, Ticket};
use crate::topics;

/// The transit topic, and its share group.
pub(crate) const TOPIC: Str = Str::from_static(system_topics::AMQP_TRANSIT);
const IN_FLIGHT_MAX: usize = 500;
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct DeadLetter {
    pub(crate) queue: Arc<Queue>,
    pub(crate) message: Message,
    pub(crate) reason: Reason,
    pub(crate) ticket: Ticket,
}

/// The stored name of the transit topic for a virtual host. A tenant has its own, so that its
/// messages stay under its limits and its encryption key.
pub(crate) fn transit_topic(vhost: &str) -> Str {
    names::tenant_of(vhost).map_or(TOPIC, |tenant| format!("{tenant}.{TOPIC}").into())
}

/// Creates a transit topic and its group.
pub(crate) async fn open(node: &Node, name: &Str) -> std::result::Result<(), client_core::Error> {
    let (admin, mut topic) = (&node.system.admin, node.config.queue_topic(name));
    topic.configs.push((queue::DEAD_LETTER_ENABLE.into(), "true".into()));
    let settings = Settings { retry_delay_ms: Some((1_000, 30_000)), ..Settings::default() };
    topics::configure_group(admin, &node.config, name, Some(("", &settings))).await?;
    topics::ensure(admin, topic, 1).await.map(drop)
}

pub(crate) async fn route_all(node: Arc<Node>, mut letters: mpsc::UnboundedReceiver<DeadLetter>) {
    let mut batch = Vec::new();
    while letters.recv_many(&mut batch, IN_FLIGHT_MAX).await > 0 {
        // A stale topology would drop a dead letter whose target was just declared elsewhere.
        let mut synced = None;
        for DeadLetter { queue, message, reason, ticket } in batch.drain(..) {
            let Some(message) = dead_letter(&message, &queue, reason, node.env.clock().wall_ms())
            else {
                ticket.finish(Outcome::Stored);
                continue;
            };
            let mut found = route(&node, &queue, &message);
            if found.is_empty() {
                if synced.is_none() {
                    synced = Some(node.catalog.sync().await);
                }
                if let Some(Err(error)) = &synced {
                    ticket.finish(Outcome::Failed(error.clone()));
                    continue;
                }
                found = route(&node, &queue, &message);
            }
            found.queues.retain(|target| !is_cycle(&message, &target.name));
            let properties = message.properties();
            let schedule = Schedule::of(&properties).unwrap_or_default();
            let schedule = if found.is_delayed { schedule.delayed(&properties) } else { schedule };
            node.statistics.dead_letter(reason);
            node.send(&node.system, &found, (&message, schedule), ticket);
        }
    }
}

fn route(node: &Node, from: &Queue, message: &Message) -> Route {
    let (topology, message) = (node.catalog.read(), message.as_routed());
    let exchange = topology.exchange(&from.vhost, &message.exchange);
    let route = exchange
        .map(|it| topology.route(&from.vhost, it, &message.routing_key, &message.properties()));
    route.and_then(Result::ok).unwrap_or_default()
}

/// Reads a transit topic.
pub(crate) async fn read_transit(node: Arc<Node>, topic: Str) {
    loop {
        let Err(error) = read_stream(&node, &topic).await;
        tracing::warn!("cannot read {topic}: {error}");
        node.env.sleep(RETRY_DELAY).await;
    }
}

async fn read_stream(node: &Node, topic: &Str) -> Result<std::convert::Infallible> {
    let stream =
        ShareStream::open(&node.system.cluster, stream_config(topic), std::slice::from_ref(topic));
    let mut stream = stream.or_exception()?;
    let handle = stream.handle();
    handle.set_limit(IN_FLIGHT_MAX);
    loop {
        let ShareEvent::Records(records) = stream.next().await.or_exception()? else { continue };
        if records.iter().any(|record| source(node, record).is_none()) {
            node.catalog.sync().await?;
        }
        records.into_iter().for_each(|record| forward(node, &handle, record));
    }
}

fn text<'a>(record: &'a ConsumedRecord, name: &str) -> Option<&'a str> {
    let header = record.headers.iter().rev().find(|header| header.key == name)?;
    str::from_utf8(header.value.as_deref()?).ok()
}

fn source(node: &Node, record: &ConsumedRecord) -> Option<Arc<Queue>> {
    // A tenant can write any header, but this keeps it inside its prefix.
    let prefix = record.topic.strip_suffix(&*TOPIC)?;
    let topic = Str::from(format!("{prefix}{}", text(record, header::TOPIC)?));
    let queue = node.catalog.read().queue_by_topic(&topic).cloned();
    queue.filter(|queue| transit_topic(&queue.vhost) == record.topic)
}

fn forward(node: &Node, handle: &ShareHandle, mut record: ConsumedRecord) {
    let (handle, partition, offset) = (handle.clone(), record.partition, record.offset);
    let topic = record.topic.clone();
    let ticket = Ticket::new(move |outcome| {
        let has_failed = matches!(outcome, Outcome::Failed(_));
        let kind = if has_failed { AcknowledgeType::Release } else { AcknowledgeType::Accept };
        handle.acknowledge(&topic, partition, offset, kind);
    });
    // The messages of a deleted queue are gone with it.
    let Some(queue) = source(node, &record) else { return ticket.finish(Outcome::Stored) };
    let reason = match text(&record, header::MESSAGE) {
        Some(queue::EXPIRED) => Reason::Expired,
        Some(queue::DELIVERY_LIMIT) => Reason::DeliveryLimit,
        _ => Reason::Rejected,
    };
    record.headers.retain(|it| !it.key.starts_with(header::DEAD_LETTER_PREFIX.as_bytes()));
    let message = Message::from_record(&queue.name, record.key, record.value, &record.headers);
    _ = node.dead_letters.send(DeadLetter { queue, message, reason, ticket });
}
