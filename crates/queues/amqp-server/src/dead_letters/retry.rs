//! A dead letter that has no route, or that a target does not take, waits among the delayed messages
//! and is routed again, until it is parked. Any dead letter waits while its route is suspended.

use std::sync::Arc;

use amqp_core::Message;
use amqp_core::arguments::{Overflow, Retries};
use amqp_core::dead_letter::Reason;
use amqp_core::topology::{Queue, Route};
use client_core::ConsumedRecord;
use wire::Uuid;

use super::DeadLetter;
use crate::local::Entry;
use crate::node::Node;
use crate::statistics::Loss;
use crate::ticket::{Outcome, Ticket};
use crate::{delayed, relay};

/// The ID of the source queue.
const QUEUE: &str = "amqp.dead.queue";
const REASON: &str = "amqp.dead.reason";
/// Present if it has only waited for its suspended route so far.
const UNTRIED: &str = "amqp.dead.untried";
/// A dead letter is parked if its attempt after this pause fails, about four minutes after the first.
const LAST_PAUSE_MS: i64 = 128_000;

#[derive(Default)]
pub(super) struct Progress {
    /// The destinations that have the dead letter.
    served: Vec<Uuid>,
    /// The pause before this attempt.
    pause_ms: i64,
    was_tried: bool,
}

impl Progress {
    pub(super) fn is_first(&self) -> bool {
        !self.was_tried
    }
}

/// Sends `message` to the destinations that do not have it yet.
pub(super) fn attempt(node: &Arc<Node>, mut letter: DeadLetter, route: Route, message: &Message) {
    let (own, served) = (Arc::clone(node), letter.progress.served.clone());
    if relay::leads_nowhere(&route) && served.is_empty() {
        return postpone(node, letter, Loss::Unroutable);
    }
    let vhost = letter.queue.vhost.clone();
    let send = |part: &Route, mut ticket| {
        // Such a queue would make a dead letter of its own from each attempt.
        if part.queues.iter().any(|it| it.settings.overflow == Overflow::RejectPublishDlx) {
            ticket = relay::counting(node, vhost.clone(), message.exchange.clone(), ticket);
        }
        relay::send(node, &node.system, part, message, ticket);
    };
    relay::send_to_each(route, served, send, move |partly| {
        let Some(served) = partly else { return letter.ticket.finish(Outcome::Stored) };
        letter.progress.served = served;
        postpone(&own, letter, Loss::TargetFull);
    });
}

fn postpone(node: &Arc<Node>, mut letter: DeadLetter, loss: Loss) {
    let is_over = match letter.queue.settings.dead_letter_retries {
        Retries::None => true,
        // The dead letters of an exclusive queue wait for as long as it exists.
        Retries::Limited => {
            letter.progress.pause_ms >= LAST_PAUSE_MS && letter.queue.topic().is_some()
        }
        Retries::Endless => false,
    };
    if is_over {
        return letter.park(node, loss);
    }
    node.statistics.postponed.add(1);
    if node.statistics.may_warn("postponed", node.now_ms()) {
        let label = letter.queue.label("queue");
        tracing::warn!("dead letters of {label} wait: their target is missing, full or in a cycle");
    }
    letter.progress.was_tried = true;
    wait(node, letter);
}

/// Keeps a dead letter whose route is suspended.
pub(super) fn hold(node: &Node, letter: DeadLetter) {
    node.statistics.held.add((letter.progress.pause_ms == 0).into());
    wait(node, letter);
}

/// Before its first pause, it is checked that a dead letter would not wait in clear.
fn wait(node: &Node, letter: DeadLetter) {
    if letter.progress.pause_ms == 0 && letter.queue.topic().is_some() {
        _ = node.waiting.send(letter);
    } else {
        store(node, letter);
    }
}

pub(super) fn store(node: &Node, letter: DeadLetter) {
    let DeadLetter { queue, message, reason, progress, ticket, .. } = letter;
    let mut headers = vec![
        relay::ids_header(QUEUE, &[queue.id]),
        relay::ids_header(relay::SERVED, &progress.served),
        Entry::header(REASON, reason.name()),
    ];
    headers.extend(progress.is_first().then(|| Entry::header(UNTRIED, true)));
    let pause_ms = delayed::next_pause_ms(progress.pause_ms);
    let entry = Entry { message: Some(message), partition: 0, headers, ticket };
    delayed::write(node, &queue.vhost, pause_ms, entry);
}

/// The queue that a postponed dead letter has left, unless that was deleted long ago.
pub(crate) fn source(node: &Node, vhost: &str, record: &ConsumedRecord) -> Option<Arc<Queue>> {
    let id = relay::ids(record, QUEUE).pop()?;
    let present = node.catalog.read().queue_by_id(id).cloned();
    present.or_else(|| node.origins.by_id(id)).filter(|queue| queue.vhost == *vhost)
}

/// Takes up a postponed dead letter with the queue's current policy.
pub(crate) fn resume(
    node: &Node,
    vhost: &str,
    record: &ConsumedRecord,
    (message, pause_ms): (Message, i64),
    ticket: Ticket,
) {
    let Some(queue) = source(node, vhost, record) else {
        node.statistics.dropped(Loss::QueueDeleted, 1);
        return ticket.finish(Outcome::Stored);
    };
    let reason = Reason::ALL.into_iter().find(|it| Some(it.name()) == relay::text(record, REASON));
    let (reason, progress) = (
        reason.unwrap_or(Reason::Rejected),
        Progress {
            served: relay::ids(record, relay::SERVED),
            pause_ms,
            was_tried: relay::text(record, UNTRIED).is_none(),
        },
    );
    DeadLetter { progress, ..DeadLetter::new(queue, message, reason, ticket) }.send(node);
}
