//! Reads the records that the brokers have given up from the transit topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use amqp_core::Message;
use amqp_core::dead_letter::Reason;
use amqp_core::topology::Queue;
use client_core::{ConsumedRecord, Str};
use parking_lot::Mutex;
use wire::Uuid;
use wire::queue::{self, header};

use super::DeadLetter;
use crate::node::Node;
use crate::relay::{self, text};
use crate::statistics::Loss;
use crate::ticket::{Outcome, Ticket};

/// The transit topic, and its share group.
pub(crate) const TOPIC: Str = Str::from_static(system_topics::AMQP_TRANSIT);
/// How long a deleted queue's dead letters may stay in transit.
const ORIGIN_MS_MAX: i64 = 600_000;

/// By topic, the last definition of each queue that had a dead-letter exchange. A queue that only
/// delays messages is often deleted, by `x-expires`, just after its last message has expired.
#[derive(Default)]
pub(crate) struct Origins(Mutex<BTreeMap<Str, Origin>>);

struct Origin {
    queue: Arc<Queue>,
    deleted_ms: Option<i64>,
}

impl Origins {
    pub(crate) fn remember(&self, queue: &Arc<Queue>) {
        if let Some(topic) = queue.topic().filter(|_| queue.settings.dead_letter_exchange.is_some())
        {
            self.0
                .lock()
                .insert(topic.clone(), Origin { queue: Arc::clone(queue), deleted_ms: None });
        }
    }

    pub(super) fn by_id(&self, id: Uuid) -> Option<Arc<Queue>> {
        self.0.lock().values().find(|it| it.queue.id == id).map(|it| Arc::clone(&it.queue))
    }

    pub(crate) fn forget_old(&self, node: &Node) {
        let (topology, now_ms) = (node.catalog.read(), node.now_ms());
        self.0.lock().retain(|_, it| {
            topology.queue_by_id(it.queue.id).is_some()
                || now_ms - *it.deleted_ms.get_or_insert(now_ms) < ORIGIN_MS_MAX
        });
    }
}

pub(crate) fn transit_topic(vhost: &str) -> Str {
    relay::topic(system_topics::AMQP_TRANSIT, vhost)
}

/// Creates a transit topic and its group.
pub(crate) async fn open(node: &Node, name: &Str) -> Result<(), client_core::Error> {
    let mut topic = node.config.queue_topic(name);
    topic.configs.push((queue::DEAD_LETTER_ENABLE.into(), "true".into()));
    relay::open(node, topic).await
}

pub(crate) async fn read_transit(node: Arc<Node>, topic: Str) {
    relay::read(node, topic, forward).await;
}

fn origin(node: &Node, record: &ConsumedRecord) -> Option<Arc<Queue>> {
    // A tenant can write any header, but this keeps it inside its prefix.
    let prefix = record.topic.strip_suffix(&*TOPIC)?;
    let topic = Str::from(format!("{prefix}{}", text(record, header::TOPIC)?));
    let known = node.origins.0.lock().get(&topic).map(|it| Arc::clone(&it.queue));
    let queue = known.or_else(|| node.catalog.read().queue_by_topic(&topic).cloned());
    queue.filter(|queue| transit_topic(&queue.vhost) == record.topic)
}

fn forward(node: &Arc<Node>, mut record: ConsumedRecord, ticket: Ticket) {
    let Some(queue) = origin(node, &record) else {
        node.statistics.dropped(Loss::QueueDeleted, 1);
        return ticket.finish(Outcome::Stored);
    };
    let reason = match text(&record, header::MESSAGE) {
        Some(queue::EXPIRED) => Reason::Expired,
        Some(queue::DELIVERY_LIMIT) => Reason::DeliveryLimit,
        _ => Reason::Rejected,
    };
    record.headers.retain(|it| !it.key.starts_with(header::DEAD_LETTER_PREFIX.as_bytes()));
    let message = Message::from_record(&queue.name, record.key, record.value, &record.headers);
    DeadLetter { was_in_transit: true, ..DeadLetter::new(queue, message, reason, ticket) }
        .send(node);
}
