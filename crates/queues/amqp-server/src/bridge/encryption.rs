//! Keeps the records of an encrypted topic out of destinations that would store them in clear.

use std::collections::BTreeSet;

use amqp_core::topology::{Home, Route};
use amqp_core::{Code, names};
use client_core::Str;
use wire::Uuid;

use super::worker::Worker;
use crate::dead_letters::{is_waiting_encrypted, key_of};
use crate::error::{OrException, Result};
use crate::inbox;

/// What a source has found out, so that most batches need no request. A topic keeps its key.
#[derive(Default)]
pub(super) struct Keys {
    /// The ID of the source's topic when its key was read.
    topic_id: Option<Uuid>,
    is_encrypted: bool,
    /// The topics that have a key, each with the ID of its queue or exchange.
    safe: BTreeSet<(Uuid, Str)>,
    may_wait: bool,
}

impl Keys {
    /// Call before each batch, since the topic may have been created again.
    pub(super) async fn follow(&mut self, worker: &Worker) -> Result<()> {
        let topic_id = *worker.topic_id.borrow();
        if topic_id.is_none() || topic_id != self.topic_id {
            let topic = stored_name(&worker.bridge.vhost, &worker.bridge.topic);
            let is_encrypted = key_of(&worker.node, &topic).await.or_exception()?.is_some();
            *self = Self { topic_id, is_encrypted, ..Self::default() };
        }
        Ok(())
    }

    /// Fails if a message on this route would be stored in clear, although its record is encrypted.
    pub(super) async fn check(&mut self, worker: &Worker, route: &Route) -> Result<()> {
        if !self.is_encrypted {
            return Ok(());
        }
        let Worker { node, bridge, .. } = worker;
        for (id, topic) in topics_of(worker, route) {
            if self.safe.contains(&(id, topic.clone())) {
                continue;
            }
            if key_of(node, &topic).await.or_exception()?.is_none() {
                return Err(Code::PreconditionFailed.because(format!(
                    "its records are encrypted, and topic {topic} would store them in clear; unbind \
                     that destination, or create its topic with encryption.key first"
                )));
            }
            self.safe.insert((id, topic));
        }
        let must_wait = !route.delayed.is_empty() || !route.held.is_empty();
        if must_wait && !self.may_wait {
            self.may_wait = is_waiting_encrypted(node, &bridge.vhost).await.or_exception()?;
            if !self.may_wait {
                return Err(Code::PreconditionFailed.because(
                    "its records are encrypted, and would wait in clear for a delayed exchange or a \
                     suspended binding",
                ));
            }
        }
        Ok(())
    }
}

/// The topics to which a route writes at once.
fn topics_of(worker: &Worker, route: &Route) -> Vec<(Uuid, Str)> {
    let own_node = worker.node.incarnation.node;
    let inbox_of = |node: i32| (node != own_node).then(|| (Uuid::ZERO, inbox::topic(node)));
    let queues = route.queues.iter().filter_map(|queue| match &queue.home {
        Home::Topic(topic) => Some((queue.id, topic.clone())),
        Home::Memory { owner, .. } => inbox_of(owner.node),
    });
    let sinks = route.topics.iter().map(|sink| (sink.id, stored_name(&sink.vhost, &sink.topic)));
    let replies = route.replies.iter().filter_map(|(node, _)| inbox_of(*node));
    queues.chain(sinks).chain(replies).collect()
}

fn stored_name(vhost: &str, topic: &Str) -> Str {
    match names::tenant_of(vhost) {
        Some(tenant) => format!("{tenant}.{topic}").into(),
        None => topic.clone(),
    }
}
