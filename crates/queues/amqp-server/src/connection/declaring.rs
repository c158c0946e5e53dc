//! The methods of the classes `exchange` and `queue`.

use amqp_codec::{Method, Table};
use amqp_core::topology::Declaration;
use amqp_core::{Code, names};
use client_core::Str;
use wire::Uuid;

use super::channel::unexpected;
use super::{Connection, audit};
use crate::account::Operation;
use crate::error::{Result, not_found};
use crate::exchanges::{Link, Target, reserved};
use crate::local::Local;

fn count(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

impl Connection {
    /// Removes line breaks from a name, unless an older release has declared it with them.
    pub(super) fn stripped(&self, name: &str) -> Str {
        let (topology, vhost) = (self.client.node.catalog.read(), &self.client.vhost);
        let exists =
            topology.queue(vhost, name).is_some() || topology.exchange(vhost, name).is_some();
        if exists { Str::copy_from(name) } else { names::without_line_breaks(name) }
    }

    /// An empty name stands for the queue that the channel has declared last.
    pub(super) fn queue_name(&mut self, number: u16, name: &str) -> Result<Str> {
        if !name.is_empty() {
            return Ok(self.stripped(name));
        }
        let last = self.channel(number)?.last_queue.clone();
        last.ok_or_else(|| Code::NotFound.because("no previously declared queue"))
    }

    fn declaration(
        &self,
        name: &str,
        durable: bool,
        auto_delete: bool,
        arguments: Table,
    ) -> Declaration {
        let (vhost, name) = (self.client.vhost.clone(), self.stripped(name));
        Declaration { vhost, name, durable, auto_delete, arguments, has_default_type: false }
    }

    pub(super) async fn topology_method(
        &mut self,
        class: u16,
        number: u16,
        method: Method<'_>,
    ) -> Result<()> {
        let last_queue = self.channel(number)?.last_queue.clone();
        audit::begin(&self.client.vhost, last_queue.as_deref(), &method);
        let result = match class {
            40 => self.exchange_method(number, method).await,
            _ => self.queue_method(number, method).await,
        };
        audit::finish(&result);
        result
    }

    async fn exchange_method(&mut self, number: u16, method: Method<'_>) -> Result<()> {
        let client = &self.client;
        let (reply, no_wait) = match method {
            Method::ExchangeDeclare { exchange, passive: true, no_wait, .. } => {
                client.find_exchange(&self.stripped(exchange)).await?;
                (Method::ExchangeDeclareOk, no_wait)
            }
            Method::ExchangeDeclare {
                exchange,
                kind,
                durable,
                auto_delete,
                internal,
                no_wait,
                arguments,
                ..
            } => {
                let declaration = self.declaration(exchange, durable, auto_delete, arguments);
                client.declare_exchange(declaration, kind, internal).await?;
                (Method::ExchangeDeclareOk, no_wait)
            }
            Method::ExchangeDelete { exchange, if_unused, no_wait } => {
                client.delete_exchange(&self.stripped(exchange), if_unused).await?;
                (Method::ExchangeDeleteOk, no_wait)
            }
            Method::ExchangeBind { destination, source, routing_key, no_wait, arguments } => {
                let key = &routing_key.text();
                let (source, destination) = (&self.stripped(source), &self.stripped(destination));
                client
                    .bind(Link { source, target: Target::Exchange(destination), key, arguments })
                    .await?;
                (Method::ExchangeBindOk, no_wait)
            }
            Method::ExchangeUnbind { destination, source, routing_key, no_wait, arguments } => {
                let key = &routing_key.text();
                let (source, destination) = (&self.stripped(source), &self.stripped(destination));
                client
                    .unbind(Link { source, target: Target::Exchange(destination), key, arguments })
                    .await?;
                (Method::ExchangeUnbindOk, no_wait)
            }
            method => return Err(unexpected(&method)),
        };
        self.reply(number, &reply, no_wait);
        Ok(())
    }

    async fn queue_method(&mut self, number: u16, method: Method<'_>) -> Result<()> {
        let (reply, no_wait) = match method {
            Method::QueueDeclare { queue, no_wait, .. } if queue.starts_with(names::REPLY_TO) => {
                self.find_reply_consumer(queue)?;
                (Method::QueueDeclareOk { queue, messages: 0, consumers: 1 }, no_wait)
            }
            Method::QueueDeclare { queue, passive: true, no_wait, .. } => {
                let name = self.queue_name(number, queue)?;
                let local = self.client.find_queue(Operation::Describe, &name).await?;
                return self.declared(number, (local, false), no_wait).await;
            }
            Method::QueueDeclare { queue, .. } if names::is_reserved(&self.stripped(queue)) => {
                return Err(reserved("queue", queue));
            }
            Method::QueueDeclare {
                queue,
                durable,
                exclusive,
                auto_delete,
                no_wait,
                arguments,
                ..
            } => {
                let generated = format!("amq.gen-{}", Uuid(self.client.node.env.random().uuid()));
                let name = if self.stripped(queue).is_empty() { &generated } else { queue };
                let declaration = self.declaration(name, durable, auto_delete, arguments);
                let declared = self.client.declare_queue(declaration, exclusive).await?;
                return self.declared(number, declared, no_wait).await;
            }
            Method::QueueBind { queue, exchange: source, routing_key, no_wait, arguments } => {
                let name = self.queue_name(number, queue)?;
                let given = routing_key.text();
                let key = if queue.is_empty() && given.is_empty() { &*name } else { &*given };
                let source = &self.stripped(source);
                self.client
                    .bind(Link { source, target: Target::Queue(&name), key, arguments })
                    .await?;
                (Method::QueueBindOk, no_wait)
            }
            Method::QueueUnbind { queue, exchange: source, routing_key, arguments } => {
                let name = self.queue_name(number, queue)?;
                let given = routing_key.text();
                let key = if queue.is_empty() && given.is_empty() { &*name } else { &*given };
                let source = &self.stripped(source);
                self.client
                    .unbind(Link { source, target: Target::Queue(&name), key, arguments })
                    .await?;
                (Method::QueueUnbindOk, false)
            }
            Method::QueuePurge { queue, no_wait } => {
                let name = self.queue_name(number, queue)?;
                let local = self.client.find_queue(Operation::Read, &name).await?;
                let messages = count(local.purge(&self.client.account).await?);
                (Method::QueuePurgeOk { messages }, no_wait)
            }
            Method::QueueDelete { queue, if_unused, if_empty, no_wait } => {
                let name = self.queue_name(number, queue)?;
                let messages = count(self.client.delete_queue(&name, if_unused, if_empty).await?);
                (Method::QueueDeleteOk { messages }, no_wait)
            }
            method => return Err(unexpected(&method)),
        };
        self.reply(number, &reply, no_wait);
        Ok(())
    }

    /// Declaring a reply address tells whether its consumer is still there. One on another node is
    /// assumed to be.
    fn find_reply_consumer(&self, name: &str) -> Result<()> {
        let node = &self.client.node;
        let is_there = |(at, id)| at != node.incarnation.node || node.existing_local(id).is_some();
        if name == names::REPLY_TO || names::parse_reply_address(name).is_some_and(is_there) {
            Ok(())
        } else {
            Err(not_found("queue", &self.client.vhost, name))
        }
    }

    async fn declared(
        &mut self,
        number: u16,
        (local, is_new): (Local, bool),
        no_wait: bool,
    ) -> Result<()> {
        let (node, queue) = (std::sync::Arc::clone(&self.client.node), local.queue());
        self.channel(number)?.last_queue = Some(queue.name.clone());
        if queue.topic().is_none()
            && self.exclusive_queues.insert(queue.id)
            && self.exclusive_queues.len().is_power_of_two()
        {
            self.exclusive_queues.retain(|id| node.existing_local(*id).is_some());
        }
        if !is_new {
            node.touch(&local).await?;
        }
        if !no_wait {
            let messages = if is_new { 0 } else { count(local.ready().await?) };
            let consumers = local.consumer_count(&node);
            self.output.method(
                number,
                &Method::QueueDeclareOk { queue: &queue.name, messages, consumers },
            );
        }
        Ok(())
    }
}
