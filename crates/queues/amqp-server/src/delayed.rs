//! Holds the messages of delayed exchanges in a topic, and routes each when it is due.
//!
//! Until then a message is in no queue, as with RabbitMQ's plugin, so no TTL, length limit, purge or
//! deletion affects it. The topic is created with the first message.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use amqp_core::Message;
use amqp_core::arguments::Overflow;
use amqp_core::topology::Route;
use client_core::{ConsumedRecord, ErrorCode, Str};
use env::Task;
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::queue::header;

use crate::error::is_code;
use crate::local::{Entry, Writer};
use crate::node::Node;
use crate::relay::{self, text};
use crate::statistics::{Loss, lost};
use crate::ticket::{Outcome, Ticket};
use crate::{dead_letters, held};

const VHOST: &str = "amqp.vhost";
/// Absent in a postponed dead letter, and in a held message.
pub(crate) const EXCHANGE: &str = "amqp.delayed.exchange";
/// The whole delay, from the record's timestamp.
const DELAY_MS: &str = "amqp.delay.ms";
/// A message that waits longer is written again after this time. A topic is deleted from its start,
/// so one long delay would otherwise keep all later messages on disk.
const STAY_MS_MAX: i64 = 86_400_000;
/// The pause before a due message is sent again to the queues that could not store it.
const RETRY_MS: i64 = 10_000;
/// The pause of a postponed dead letter or a held message doubles between these. The longest is
/// RabbitMQ's.
const PAUSE_MS_MIN: i64 = 1_000;
const PAUSE_MS_MAX: i64 = 180_000;
/// How often a node looks for topics that other nodes have created.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Delayed {
    /// By topic.
    writers: Mutex<BTreeMap<Str, Writer>>,
    new_writer: Notify,
}

struct Reading(Task<()>);

impl Drop for Reading {
    fn drop(&mut self) {
        self.0.abort();
    }
}

pub(crate) fn topic(vhost: &str) -> Str {
    relay::topic(system_topics::AMQP_DELAYED, vhost)
}

pub(crate) fn next_pause_ms(pause_ms: i64) -> i64 {
    pause_ms.saturating_mul(2).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX)
}

/// Stores a copy of the message for each exchange, given as its virtual host and name.
pub(crate) fn hold(node: &Node, exchanges: &[(Str, Str)], message: &Message, ticket: &Ticket) {
    for (vhost, exchange) in exchanges {
        node.statistics.delayed.add(1);
        write(
            node,
            vhost,
            message.delay_ms().unwrap_or(0),
            entry(exchange, message.clone(), ticket.clone()),
        );
    }
}

fn entry(exchange: &str, message: Message, ticket: Ticket) -> Entry {
    Entry {
        message: Some(message),
        partition: 0,
        headers: vec![Entry::header(EXCHANGE, exchange)],
        ticket,
    }
}

pub(crate) fn write(node: &Node, vhost: &str, delay_ms: i64, mut entry: Entry) {
    entry.headers.extend([
        Entry::header(VHOST, vhost),
        Entry::header(DELAY_MS, delay_ms),
        Entry::header(header::DELAY_MS, delay_ms.min(STAY_MS_MAX)),
    ]);
    let (mut writers, topic) = (node.delayed.writers.lock(), topic(vhost));
    if let Some(writer) = writers.get(&topic).filter(|it| !it.has_ended()) {
        return writer.send(entry);
    }
    // The writer waits until `run` has created the topic.
    let writer = Writer::plain(node, topic.clone());
    writer.send(entry);
    writers.insert(topic, writer);
    node.delayed.new_writer.notify_one();
}

/// Creates the topics that this node writes to, and reads all that exist.
pub(crate) async fn run(node: Arc<Node>) {
    let mut readers = BTreeMap::new();
    loop {
        discover(&node, &mut readers).await;
        node.origins.forget_old(&node);
        tokio::select! {
            biased;
            () = node.delayed.new_writer.notified() => {}
            () = node.env.sleep(DISCOVERY_INTERVAL) => {}
        }
    }
}

fn possible_topics(node: &Node) -> BTreeSet<Str> {
    let topology = node.catalog.read();
    let hosts: BTreeSet<&Str> =
        topology.queues().map(|it| &it.vhost).chain(topology.hosts_without_queues()).collect();
    hosts.into_iter().map(|vhost| topic(vhost)).chain([topic("/")]).collect()
}

async fn discover(node: &Arc<Node>, readers: &mut BTreeMap<Str, Reading>) {
    node.delayed.writers.lock().retain(|_, writer| !writer.has_ended());
    let mut names = possible_topics(node);
    names.extend(readers.keys().chain(node.delayed.writers.lock().keys()).cloned());
    let names = Vec::from_iter(names);
    let Ok(metadata) = node.system.admin.cluster().metadata(Some(&names)).await else { return };
    for found in metadata.topics {
        let Some(name) = found.name else { continue };
        if found.error_code == ErrorCode::UnknownTopicOrPartition.code() {
            readers.remove(&name);
            if !node.delayed.writers.lock().contains_key(&name) {
                continue;
            }
        }
        if readers.contains_key(&name) || node.check_active().is_err() {
            continue;
        }
        match relay::open(node, node.config.queue_topic(&name)).await {
            Ok(()) => {
                let reading = Box::pin(relay::read(Arc::clone(node), name.clone(), release));
                readers.insert(name, Reading(node.env.spawn("amqp delayed reader", reading)));
            }
            Err(error) => {
                tracing::warn!("cannot set up {name} for delayed messages: {error}");
                // A tenant's limit does not pass by itself.
                if is_code(&error, ErrorCode::PolicyViolation) {
                    let writer = node.delayed.writers.lock().remove(&name);
                    writer.into_iter().for_each(Writer::abort);
                }
            }
        }
    }
}

/// A tenant can write any header, but this keeps it inside its virtual host.
pub(crate) fn vhost_of(record: &ConsumedRecord) -> Option<&str> {
    text(record, VHOST).filter(|vhost| topic(vhost) == record.topic)
}

/// The time from a record's timestamp until it is routed or written again.
pub(crate) fn stay_ms(record: &ConsumedRecord) -> i64 {
    let ms = text(record, header::DELAY_MS).and_then(|it| it.parse::<i64>().ok());
    ms.unwrap_or(0).clamp(0, STAY_MS_MAX)
}

fn release(node: &Arc<Node>, record: ConsumedRecord, ticket: Ticket) {
    let Some(vhost) = vhost_of(&record) else {
        node.statistics.dropped(Loss::Unroutable, 1);
        return ticket.finish(Outcome::Stored);
    };
    let delay_ms = text(&record, DELAY_MS).and_then(|it| it.parse().ok()).unwrap_or(0);
    let mut message = Message::from_record(
        &Str::new(),
        record.key.clone(),
        record.value.clone(),
        &record.headers,
    );
    if let Some((source, edge)) = held::edge_of(&record) {
        let due = held::Due { vhost, source, edge, pause_ms: delay_ms };
        return held::resume(node, &due, &record, &message, ticket);
    }
    let Some(exchange) = text(&record, EXCHANGE) else {
        return dead_letters::resume(node, vhost, &record, (message, delay_ms), ticket);
    };
    if delay_ms > STAY_MS_MAX {
        let left_ms = record.timestamp.saturating_add(delay_ms) - node.env.clock().wall_ms();
        return write(node, vhost, left_ms.max(0), entry(exchange, message, ticket));
    }
    message.end_delay();
    let route = relay::route(node, vhost, exchange, &message);
    pass_on(node, vhost, exchange, route, &record, entry(exchange, message, ticket));
}

/// Sends the message of a due record along its route. It waits `again` if a queue cannot store it.
///
/// A held message also waits while a queue is full or a topic is blocked. Without the suspension its
/// publisher would have got a nack, and all held messages arrive at about the same time.
pub(crate) fn pass_on(
    node: &Arc<Node>,
    vhost: &str,
    exchange: &str,
    mut route: Route,
    record: &ConsumedRecord,
    mut again: Entry,
) {
    let Some(message) = again.message.clone() else { return again.ticket.finish(Outcome::Stored) };
    if relay::leads_nowhere(&route) {
        lost(node, Loss::Unroutable, vhost, exchange);
    }
    // Publishing to a queue by name needs a permission, for which the publisher was not checked.
    // So the message is parked, and whoever has that permission can redrive it.
    let named = std::mem::take(&mut route.named);
    let is_held = held::edge_of(record).is_some();
    let pause_ms = if is_held { next_pause_ms(stay_ms(record)) } else { RETRY_MS };
    let send = |part: &Route, ticket: Ticket| {
        if let Some(queue) = part.queues.iter().find(|it| named.contains(&it.id)) {
            let cause = dead_letters::Cause::UncheckedPublisher;
            return dead_letters::park(node, Arc::clone(queue), message.clone(), cause, ticket);
        }
        let has_dead_letter =
            part.queues.iter().any(|it| it.settings.overflow == Overflow::RejectPublishDlx);
        let ticket = if is_held && !has_dead_letter {
            ticket
        } else {
            relay::counting(node, Str::copy_from(vhost), Str::copy_from(exchange), ticket)
        };
        relay::send(node, &node.service_account(vhost), part, &message, ticket);
    };
    let (own, vhost) = (Arc::clone(node), Str::copy_from(vhost));
    relay::send_to_each(route, relay::ids(record, relay::SERVED), send, move |partly| {
        let Some(served) = partly else { return again.ticket.finish(Outcome::Stored) };
        again.headers.push(relay::ids_header(relay::SERVED, &served));
        write(&own, &vhost, pause_ms, again);
    });
}
