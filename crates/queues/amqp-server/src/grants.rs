//! What a publisher may do, and with whose account each copy of its message is written.
//!
//! Write on an exchange reaches every queue that is bound to it, since each binding is authorized by
//! itself. The default exchange has no such bindings, so there the queue's own ACLs decide.

use std::collections::BTreeMap;
use std::sync::Arc;

use amqp_codec::Properties;
use amqp_core::topology::{Queue, Route};
use amqp_core::{Code, Message, Schedule, names};
use client_core::Str;
use env::Instant;
use wire::Uuid;

use crate::account::{Operation, PERMISSION_AGE_MAX};
use crate::error::{Result, not_found};
use crate::queues::Client;
use crate::ticket::{Outcome, Ticket};

const EXCHANGES_MAX: usize = 1_000;
/// Beside those of one message.
const QUEUES_MAX: usize = 10_000;

/// The answers of the brokers for one publisher, and until when each is trusted.
#[derive(Default)]
pub(crate) struct Grants {
    exchanges: BTreeMap<Str, Instant>,
    /// Whether the publisher has Write on the queue itself.
    queues: BTreeMap<Uuid, (bool, Instant)>,
}

impl Grants {
    pub(crate) async fn check_exchange(
        &mut self,
        client: &Client,
        name: &Str,
        now: Instant,
    ) -> Result<()> {
        if self.exchanges.get(name).is_none_or(|until| *until <= now) {
            Box::pin(client.check_exchange(Operation::Write, name)).await?;
            if self.exchanges.len() >= EXCHANGES_MAX {
                self.exchanges.clear();
            }
            self.exchanges.insert(name.detach(), now + PERMISSION_AGE_MAX);
        }
        Ok(())
    }

    /// Checks the destinations that a message names itself, before any copy is written.
    pub(crate) async fn check_route(
        &mut self,
        client: &Client,
        message: &Message,
        route: &Route,
        now: Instant,
    ) -> Result<()> {
        let is_known = |it: &Arc<Queue>| self.queues.get(&it.id).is_some_and(|it| now < it.1);
        if !route
            .queues
            .iter()
            .filter(|it| it.topic().is_some() || route.named.contains(&it.id))
            .all(is_known)
        {
            Box::pin(self.refresh(client, route, now)).await?;
        }
        let mut needs_exchange = !route.replies.is_empty();
        for queue in route.queues.iter().filter(|it| route.named.contains(&it.id)) {
            match (self.may_write(queue), queue.topic()) {
                (true, _) => {}
                (false, None) => needs_exchange = true,
                (false, Some(_)) => {
                    Box::pin(client.check_queue(Operation::Write, &queue.name)).await?
                }
            }
        }
        if !message.exchange.is_empty() || !(needs_exchange || route.is_empty()) {
            return Ok(());
        }
        match self.check_exchange(client, &message.exchange, now).await {
            Err(error) if route.is_empty() && error.code == Code::AccessRefused => {
                Box::pin(client.check_queue(Operation::Write, &message.key().text())).await
            }
            result => result,
        }
    }

    async fn refresh(&mut self, client: &Client, route: &Route, now: Instant) -> Result<()> {
        let name = |it: &Arc<Queue>| {
            let stored =
                it.topic().cloned().unwrap_or_else(|| names::resource(&it.vhost, &it.name));
            client.account.name(&stored)
        };
        let topics: Vec<Str> = route.queues.iter().map(name).collect();
        let granted = client.account.probe(&topics.iter().map(Str::as_str).collect()).await?;
        if self.queues.len() >= QUEUES_MAX {
            self.queues.clear();
        }
        for (queue, topic) in route.queues.iter().zip(&topics) {
            self.queues
                .insert(queue.id, (granted(Operation::Write, topic), now + PERMISSION_AGE_MAX));
        }
        Ok(())
    }

    fn may_write(&self, queue: &Queue) -> bool {
        self.queues.get(&queue.id).is_some_and(|it| it.0)
    }

    /// The publisher's own account writes wherever it may, so that its quotas apply.
    pub(crate) fn send(
        &self,
        client: &Client,
        route: &Route,
        message: (&Message, Schedule),
        ticket: Ticket,
    ) {
        let node = &client.node;
        node.statistics.published.add(1);
        node.statistics.unroutable.add(route.is_empty().into());
        let account = |queue: &Queue| {
            if self.may_write(queue) || route.named.contains(&queue.id) {
                Arc::clone(&client.account)
            } else {
                node.service_account(&client.vhost)
            }
        };
        node.send_as(account, route, message, ticket);
    }
}

impl Client {
    pub(crate) fn find_route(
        &self,
        message: &Message,
        properties: &Properties<'_>,
    ) -> Result<Route> {
        let (topology, vhost, name) =
            (self.node.catalog.reviewed(), &self.vhost, &message.exchange);
        let exchange =
            topology.exchange(vhost, name).ok_or_else(|| not_found("exchange", vhost, name))?;
        if exchange.internal {
            let label = exchange.label("exchange");
            return Err(Code::AccessRefused.because(format!("cannot publish to internal {label}")));
        }
        topology.route(vhost, exchange, &message.key().text(), properties)
    }

    /// Publishes without a channel, and waits for the confirm. Returns whether the message was routed.
    pub(crate) async fn publish(&self, mut message: Message) -> Result<bool> {
        let (mut grants, now) = (Grants::default(), self.node.env.now());
        if !message.exchange.is_empty() {
            grants.check_exchange(self, &message.exchange, now).await?;
        }
        self.node.catalog.sync().await?;
        let properties = Properties::read(&message.properties)?;
        let (route, schedule) =
            (self.find_route(&message, &properties)?, Schedule::of(&properties)?);
        grants.check_route(self, &message, &route, now).await?;
        if properties.header("BCC").is_some() {
            message.hide_blind_keys();
        }
        let (ticket, outcome) = Ticket::awaited();
        grants.send(self, &route, (&message, schedule), ticket);
        match outcome.await {
            Outcome::Stored => Ok(!route.is_empty()),
            Outcome::Refused => {
                Err(Code::PreconditionFailed.because("a queue rejected the message"))
            }
            Outcome::Failed(error) => Err(error),
        }
    }
}
