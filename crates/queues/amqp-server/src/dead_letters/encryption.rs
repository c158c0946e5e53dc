//! Keeps the dead letters of an encrypted queue out of topics without a key.
//!
//! Queues share the topic in which dead letters wait, so it has a key only if the cluster or the tenant
//! has one. Otherwise a dead letter of an encrypted queue is parked at once, under the queue's key.

use std::collections::BTreeMap;
use std::sync::Arc;

use amqp_core::topology::Queue;
use client_core::{Error, Str, TOPIC_RESOURCE};
use config::ENCRYPTION_KEY;
use tokio::sync::mpsc;
use wire::Uuid;

use super::{Cause, DeadLetter, park, parking, retry};
use crate::node::Node;
use crate::{delayed, relay};

pub(crate) async fn key_of(node: &Node, topic: &Str) -> Result<Option<Str>, Error> {
    let mut settings = node.own_settings(TOPIC_RESOURCE, topic).await?;
    Ok(settings.remove(ENCRYPTION_KEY).filter(|key| !key.trim().is_empty()))
}

/// Stores the dead letters that are to wait for the first time.
pub(crate) async fn admit_all(node: Arc<Node>, mut letters: mpsc::UnboundedReceiver<DeadLetter>) {
    let mut batch = Vec::new();
    while letters.recv_many(&mut batch, relay::IN_FLIGHT_MAX).await > 0 {
        let mut by_queue: BTreeMap<Uuid, Vec<DeadLetter>> = BTreeMap::new();
        for letter in batch.drain(..) {
            by_queue.entry(letter.queue.id).or_default().push(letter);
        }
        for (id, letters) in by_queue {
            admit(&node, id, letters).await;
        }
    }
}

async fn admit(node: &Node, id: Uuid, letters: Vec<DeadLetter>) {
    let queue = node.catalog.read().queue_by_id(id).cloned();
    let verdict = match &queue {
        Some(queue) => Box::pin(may_wait(node, queue)).await,
        None => Ok(false),
    };
    let may_wait = match verdict {
        Ok(may_wait) => may_wait,
        Err(error) => {
            if node.statistics.may_warn("waiting", node.now_ms()) {
                tracing::warn!("cannot tell whether dead letters would wait in clear: {error}");
            }
            let tickets = letters.into_iter().map(|it| it.ticket).collect();
            return parking::fail_later(node, tickets, &error);
        }
    };
    for letter in letters {
        // The key of a deleted queue is unknown, but the brokers have checked it for the transit.
        if may_wait || (queue.is_none() && letter.was_in_transit) {
            retry::store(node, letter);
        } else {
            park(node, letter.queue, letter.message, Cause::WouldWaitInClear, letter.ticket);
        }
    }
}

async fn may_wait(node: &Node, queue: &Queue) -> Result<bool, Error> {
    let Some(topic) = queue.topic() else { return Ok(true) };
    if key_of(node, topic).await?.is_none() {
        return Ok(true);
    }
    is_waiting_encrypted(node, &queue.vhost).await
}

/// Whether the topic has a key in which the messages of a virtual host wait.
pub(crate) async fn is_waiting_encrypted(node: &Node, vhost: &str) -> Result<bool, Error> {
    // A topic gets the key of the cluster or of its tenant when it is created.
    let shared = delayed::topic(vhost);
    if parking::find(node, &shared).await?.is_none() {
        relay::open(node, node.config.queue_topic(&shared)).await?;
    }
    Ok(key_of(node, &shared).await?.is_some())
}
