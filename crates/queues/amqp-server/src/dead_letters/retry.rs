//! `x-dead-letter-strategy=at-least-once`: a dead letter that has no route, or that a target does not
//! take, waits among the delayed messages and is routed again.

use std::sync::Arc;

use amqp_core::Message;
use amqp_core::dead_letter::Reason;
use amqp_core::topology::Route;
use client_core::{ConsumedRecord, Header};
use parking_lot::Mutex;
use wire::Uuid;

use super::DeadLetter;
use crate::local::Entry;
use crate::node::Node;
use crate::statistics::Loss;
use crate::ticket::{Outcome, Ticket};
use crate::{delayed, relay};

/// The ID of the source queue, followed by [`Progress::served`].
const QUEUES: &str = "amqp.dead.queues";
const REASON: &str = "amqp.dead.reason";
/// The pause doubles between these. The longest is RabbitMQ's.
const PAUSE_MS_MIN: i64 = 1_000;
const PAUSE_MS_MAX: i64 = 180_000;

#[derive(Default)]
pub(super) struct Progress {
    /// The queues that have the dead letter. The zero ID stands for all other destinations.
    served: Vec<Uuid>,
    /// The pause before this attempt.
    pause_ms: i64,
}

impl Progress {
    pub(super) fn is_first(&self) -> bool {
        self.pause_ms == 0
    }
}

/// Sends `message` to the destinations that do not have it yet.
pub(super) fn attempt(
    node: &Arc<Node>,
    mut letter: DeadLetter,
    mut route: Route,
    message: &Message,
) {
    let queues = std::mem::take(&mut route.queues).into_iter();
    let mut parts: Vec<_> =
        queues.map(|it| (it.id, Route { queues: vec![it], ..Route::default() })).collect();
    parts.extend((!route.is_empty()).then_some((Uuid::ZERO, route)));
    if parts.is_empty() && letter.progress.served.is_empty() {
        return postpone(node, letter);
    }
    parts.retain(|(id, _)| !letter.progress.served.contains(id));
    let served = Arc::new(Mutex::new(Vec::new()));
    let (own, all_served) = (Arc::clone(node), Arc::clone(&served));
    let whole = Ticket::new(move |outcome| {
        if outcome == Outcome::Stored {
            return letter.ticket.finish(outcome);
        }
        letter.progress.served.append(&mut all_served.lock());
        postpone(&own, letter);
    });
    for (id, part) in parts {
        let (served, whole) = (Arc::clone(&served), whole.clone());
        let ticket = Ticket::new(move |outcome| {
            served.lock().extend((outcome == Outcome::Stored).then_some(id));
            whole.finish(outcome);
        });
        relay::send(node, &node.system, &part, message, ticket);
    }
    whole.finish(Outcome::Stored);
}

fn postpone(node: &Arc<Node>, DeadLetter { queue, message, reason, progress, ticket }: DeadLetter) {
    node.statistics.postponed.add(1);
    if node.statistics.may_warn("postponed", node.now_ms()) {
        let label = queue.label("queue");
        tracing::warn!("dead letters of {label} wait: their target is missing, full or in a cycle");
    }
    let ids: Vec<u8> = [queue.id].iter().chain(&progress.served).flat_map(|id| id.0).collect();
    let headers = vec![
        Header { key: QUEUES.into(), value: Some(ids.into()) },
        Entry::header(REASON, reason.name()),
    ];
    let pause_ms = progress.pause_ms.saturating_mul(2).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX);
    let entry = Entry { message: Some(message), partition: 0, headers, ticket };
    delayed::write(node, &queue.vhost, pause_ms, entry);
}

/// Takes up a postponed dead letter with the queue's current policy.
pub(crate) fn resume(
    node: &Node,
    vhost: &str,
    record: &ConsumedRecord,
    (message, pause_ms): (Message, i64),
    ticket: Ticket,
) {
    let (ids, _) = relay::bytes(record, QUEUES).unwrap_or_default().as_chunks();
    let mut ids = ids.iter().copied().map(Uuid);
    let queue = ids.next().and_then(|id| node.catalog.read().queue_by_id(id).cloned());
    let Some(queue) = queue.filter(|queue| queue.vhost == *vhost) else {
        node.statistics.dropped(Loss::QueueDeleted, 1);
        return ticket.finish(Outcome::Stored);
    };
    let reason = Reason::ALL.into_iter().find(|it| Some(it.name()) == relay::text(record, REASON));
    let (reason, progress) =
        (reason.unwrap_or(Reason::Rejected), Progress { served: ids.collect(), pause_ms });
    DeadLetter { queue, message, reason, progress, ticket }.send(node);
}
