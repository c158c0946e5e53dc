//! Routes messages to their queue's dead-letter exchange.
//!
//! A node routes what it rejects or drops itself. What the brokers give up, they write to a transit
//! topic. Either way a message is accepted only after its dead letter is stored: in its targets, among
//! those that wait for another attempt, or parked.

mod encryption;
mod parking;
mod retry;
mod transit;

use std::sync::Arc;

use amqp_core::Message;
use amqp_core::arguments::Retries;
use amqp_core::dead_letter::{Reason, dead_letter, is_cycle};
use amqp_core::topology::{Queue, Route};
use tokio::sync::mpsc;

pub(crate) use encryption::{admit_all, is_waiting_encrypted, key_of};
pub(crate) use parking::{Cause, Parked, delete_topic, park, store_all};
pub(crate) use retry::{resume, source};
pub(crate) use transit::{Origins, TOPIC, open, read_transit, transit_topic};

use crate::node::Node;
use crate::relay;
use crate::statistics::{Loss, lost};
use crate::ticket::{Outcome, Ticket};
use retry::Progress;

pub(crate) struct DeadLetter {
    queue: Arc<Queue>,
    /// As it was in the queue.
    message: Message,
    reason: Reason,
    progress: Progress,
    /// It has come through the transit topic.
    was_in_transit: bool,
    ticket: Ticket,
}

impl DeadLetter {
    pub(crate) fn new(queue: Arc<Queue>, message: Message, reason: Reason, ticket: Ticket) -> Self {
        Self {
            queue,
            message,
            reason,
            progress: Progress::default(),
            was_in_transit: false,
            ticket,
        }
    }

    /// Drops the message if the queue has no dead-letter exchange. No queue's lock may be held.
    pub(crate) fn send(self, node: &Node) {
        if self.queue.settings.dead_letter_exchange.is_some() {
            _ = node.dead_letters.send(self);
        } else {
            node.statistics.dropped(Loss::Died(self.reason), 1);
            self.ticket.finish(Outcome::Stored);
        }
    }

    fn deliver(self, node: &Arc<Node>, mut route: Route, message: &Message) {
        if self.progress.is_first() {
            node.statistics.dead_letter(self.reason);
        }
        let cycles = route.queues.extract_if(.., |it| is_cycle(message, &it.name)).count();
        // Unlike a missing target, a cycle is not expected to pass.
        let is_retried = self.queue.settings.dead_letter_retries == Retries::Endless;
        if cycles > 0 && relay::leads_nowhere(&route) && !is_retried {
            return self.park(node, Loss::Cycle);
        }
        retry::attempt(node, self, route, message);
    }

    /// `loss` is for an exclusive queue, which cannot park.
    fn park(self, node: &Node, loss: Loss) {
        if self.queue.topic().is_some() {
            return park(node, self.queue, self.message, Cause::NoDeadLetterTarget, self.ticket);
        }
        let exchange = self.queue.settings.dead_letter_exchange.as_deref().unwrap_or_default();
        lost(node, loss, &self.queue.vhost, exchange);
        self.ticket.finish(Outcome::Stored);
    }
}

pub(crate) async fn route_all(node: Arc<Node>, mut letters: mpsc::UnboundedReceiver<DeadLetter>) {
    let mut batch = Vec::new();
    while letters.recv_many(&mut batch, relay::IN_FLIGHT_MAX).await > 0 {
        // A stale topology would drop a dead letter whose target was just declared elsewhere.
        let mut synced = None;
        for letter in batch.drain(..) {
            let is_held = node.catalog.reviewed().holds_dead_letters(&letter.queue);
            if is_held {
                retry::hold(&node, letter);
                continue;
            }
            let now_ms = node.env.clock().wall_ms();
            let Some(message) = dead_letter(&letter.message, &letter.queue, letter.reason, now_ms)
            else {
                continue;
            };
            let route = || relay::route(&node, &letter.queue.vhost, &message.exchange, &message);
            let mut found = route();
            if found.is_empty() {
                if synced.is_none() {
                    synced = Some(node.catalog.sync().await);
                }
                if let Some(Err(error)) = &synced {
                    letter.ticket.finish(Outcome::Failed(error.clone()));
                    continue;
                }
                found = route();
            }
            letter.deliver(&node, found, &message);
        }
    }
}
