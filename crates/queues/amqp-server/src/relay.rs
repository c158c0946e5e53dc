//! What dead letters and delayed messages share: they wait in an internal topic, which all nodes read
//! as a share group, and are routed without a publisher.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::arguments::Settings;
use amqp_core::topology::{Edge, Route};
use amqp_core::{Message, Schedule, names};
use client_core::{
    AcknowledgeType, ConsumedRecord, Header, NewTopic, ShareEvent, ShareStream, Str,
};
use parking_lot::Mutex;
use wire::Uuid;

use crate::account::Account;
use crate::error::{OrException, Result};
use crate::local::stream_config;
use crate::node::Node;
use crate::statistics::{Loss, lost};
use crate::ticket::{Outcome, Ticket};
use crate::topics;

pub(crate) const IN_FLIGHT_MAX: usize = 500;
/// The header for the result of [`send_to_each`].
pub(crate) const SERVED: &str = "amqp.served";
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Passes a record on. The record is delivered again if its ticket fails.
type Forward = fn(&Arc<Node>, ConsumedRecord, Ticket);

/// The stored name of an internal topic for a virtual host. A tenant has its own, so that its
/// messages stay under its limits and its encryption key.
pub(crate) fn topic(name: &'static str, vhost: &str) -> Str {
    names::tenant_of(vhost).map_or_else(|| name.into(), |tenant| format!("{tenant}.{name}").into())
}

/// Creates an internal topic and its group.
pub(crate) async fn open(
    node: &Node,
    topic: NewTopic,
) -> std::result::Result<(), client_core::Error> {
    let admin = &node.system.admin;
    let settings = Settings { retry_delay_ms: Some((1_000, 30_000)), ..Settings::default() };
    topics::configure_group(admin, &node.config, &topic.name, Some(("", &settings))).await?;
    topics::ensure(admin, topic, 1).await.map(drop)
}

pub(crate) async fn read(node: Arc<Node>, topic: Str, forward: Forward) {
    loop {
        let Err(error) = read_stream(&node, &topic, forward).await;
        tracing::warn!("cannot read {topic}: {error}");
        node.env.sleep(RETRY_DELAY).await;
    }
}

async fn read_stream(node: &Arc<Node>, topic: &Str, forward: Forward) -> Result<Infallible> {
    let stream =
        ShareStream::open(&node.system.cluster, stream_config(topic), std::slice::from_ref(topic));
    let mut stream = stream.or_exception()?;
    stream.handle().set_limit(IN_FLIGHT_MAX);
    loop {
        let ShareEvent::Records(records) = stream.next().await.or_exception()? else { continue };
        // A stale topology would drop a message whose source or target was just declared elsewhere.
        node.catalog.sync().await?;
        for record in records {
            let (handle, topic, id) = (stream.handle(), topic.clone(), record.id());
            let ticket = Ticket::new(move |outcome| {
                let has_failed = matches!(outcome, Outcome::Failed(_));
                let kind =
                    if has_failed { AcknowledgeType::Release } else { AcknowledgeType::Accept };
                handle.acknowledge(&topic, id, kind);
            });
            forward(node, record, ticket);
        }
    }
}

pub(crate) fn ids_header(name: &'static str, ids: &[Uuid]) -> Header {
    Header { key: name.into(), value: Some(ids.iter().flat_map(|id| id.0).collect()) }
}

pub(crate) fn ids(record: &ConsumedRecord, name: &str) -> Vec<Uuid> {
    bytes(record, name).unwrap_or_default().as_chunks().0.iter().copied().map(Uuid).collect()
}

fn bytes<'a>(record: &'a ConsumedRecord, name: &str) -> Option<&'a [u8]> {
    record.headers.iter().rfind(|header| header.key == name)?.value.as_deref()
}

pub(crate) fn text<'a>(record: &'a ConsumedRecord, name: &str) -> Option<&'a str> {
    str::from_utf8(bytes(record, name)?).ok()
}

/// Routes a message through an exchange that may not exist.
pub(crate) fn route(node: &Node, vhost: &str, exchange: &str, message: &Message) -> Route {
    route_along(node, vhost, exchange, None, message)
}

/// The same for a message that may have been held at an edge.
pub(crate) fn route_along(
    node: &Node,
    vhost: &str,
    exchange: &str,
    edge: Option<&Edge>,
    message: &Message,
) -> Route {
    let (topology, message) = (node.catalog.reviewed(), message.as_routed());
    let Some(exchange) = topology.exchange(vhost, exchange) else { return Route::default() };
    let route = |message: &Message| {
        topology.route_along(vhost, exchange, edge, &message.key().text(), &message.properties())
    };
    // A Kafka producer can write a header `CC` that is not a list of keys.
    let without_keys =
        || Message { routing: Some(bytes::Bytes::new()), ..message.clone() }.as_routed();
    route(&message).or_else(|_| route(&without_keys())).unwrap_or_default()
}

pub(crate) fn leads_nowhere(route: &Route) -> bool {
    route.is_empty() && route.delayed.is_empty()
}

pub(crate) fn send(
    node: &Arc<Node>,
    account: &Arc<Account>,
    route: &Route,
    message: &Message,
    ticket: Ticket,
) {
    let schedule = Schedule::of(&message.properties()).unwrap_or_default();
    node.send(account, route, (message, schedule), ticket);
}

/// Calls `send` for each queue and topic of the route that is not among `served`, and once for all
/// other destinations, which have the zero ID. If not all store the message, `finish` gets those that
/// have it by now, so that a later attempt does not repeat it there.
pub(crate) fn send_to_each(
    mut route: Route,
    served: Vec<Uuid>,
    send: impl Fn(&Route, Ticket),
    finish: impl FnOnce(Option<Vec<Uuid>>) + Send + Sync + 'static,
) {
    let queues = std::mem::take(&mut route.queues).into_iter();
    let mut parts: Vec<_> =
        queues.map(|it| (it.id, Route { queues: vec![it], ..Route::default() })).collect();
    let topics = std::mem::take(&mut route.topics).into_iter();
    parts.extend(topics.map(|it| (it.id, Route { topics: vec![it], ..Route::default() })));
    parts.extend((!leads_nowhere(&route)).then_some((Uuid::ZERO, route)));
    parts.retain(|(id, _)| !served.contains(id));
    let served = Arc::new(Mutex::new(served));
    let all = Arc::clone(&served);
    let whole = Ticket::new(move |outcome| {
        finish((outcome != Outcome::Stored).then(|| all.lock().clone()))
    });
    for (id, part) in parts {
        let (served, whole) = (Arc::clone(&served), whole.clone());
        let ticket = Ticket::new(move |outcome| {
            served.lock().extend((outcome == Outcome::Stored).then_some(id));
            whole.finish(outcome);
        });
        send(&part, ticket);
    }
    whole.finish(Outcome::Stored);
}

/// Returns a ticket that counts the message as dropped, and so as finished, if a full queue rejects it.
pub(crate) fn counting(node: &Arc<Node>, vhost: Str, exchange: Str, ticket: Ticket) -> Ticket {
    let node = Arc::clone(node);
    Ticket::new(move |outcome| {
        if outcome == Outcome::Refused {
            lost(&node, Loss::TargetFull, &vhost, &exchange);
            return ticket.finish(Outcome::Stored);
        }
        ticket.finish(outcome);
    })
}
