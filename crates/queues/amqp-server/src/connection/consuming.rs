//! Consumers, deliveries and acknowledgements.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use amqp_codec::{Method, Table, Value};
use amqp_core::queue::{Consumer, ConsumerId, Item, Verdict};
use amqp_core::topology::{Declaration, Queue};
use amqp_core::{Code, names};
use client_core::Str;
use wire::Uuid;

use super::Connection;
use super::channel::{Channel, Mode, find, unexpected};
use super::mailbox::{Event, Outlet, SharedPrefetch};
use super::prefetch::Prefetch;
use super::read_check::ReadCheck;
use crate::account::Operation;
use crate::error::Result;
use crate::local::{Local, Member, Source, presented};
use crate::management::ConsumerReport;
use crate::node::Node;

const CONSUMERS_PER_CHANNEL_MAX: usize = 10_000;

pub(super) struct Subscription {
    tag: Str,
    no_ack: bool,
    prefetch: u16,
    priority: i64,
    local: Local,
    pub(super) source: Source,
    _read_check: Option<ReadCheck>,
}

impl Subscription {
    /// Tells whether closing `channel` deletes this subscription's queue, and the queue drops its head
    /// when it is full.
    pub(super) fn ends_limited_queue(&self, channel: &Channel, node: &Node) -> bool {
        let queue = self.local.queue();
        let own = channel.consumers.values().filter(|it| it.local.queue().id == queue.id);
        queue.auto_delete
            && queue.settings.drops_head()
            && self.local.consumer_count(node) as usize == own.count()
    }

    pub(super) fn describe(&self, id: ConsumerId) -> ConsumerReport {
        let (queue, roster) = (self.local.queue(), self.local.roster());
        ConsumerReport {
            tag: self.tag.to_string(),
            queue: queue.name.to_string(),
            ack_required: !self.no_ack,
            exclusive: roster.is_exclusive,
            prefetch: self.prefetch,
            priority: self.priority,
            active: !queue.settings.single_active_consumer || roster.active == Some(id),
        }
    }

    fn is_for_replies(&self) -> bool {
        self.local.queue().name == names::REPLY_TO
    }
}

impl Channel {
    fn limit_running_consumers(&mut self) {
        let prefetch = self.prefetch.count();
        for (id, subscription) in &mut self.consumers {
            subscription.prefetch = prefetch;
            subscription.source.set_prefetch(*id, prefetch);
            subscription.source.advance();
        }
    }
}

/// An unacknowledged delivery.
pub(super) struct Held {
    source: Source,
    /// `None` after `basic.get`.
    consumer: Option<ConsumerId>,
    item: Item,
    since_ms: i64,
}

impl Held {
    fn new(source: &Source, consumer: Option<ConsumerId>, mut item: Item, since_ms: i64) -> Self {
        source.delivered(&mut item);
        Self { source: source.clone(), consumer, item, since_ms }
    }
}

impl Connection {
    pub(super) async fn basic_method(&mut self, number: u16, method: Method<'_>) -> Result<()> {
        match method {
            Method::BasicQos { prefetch_size: 0, prefetch_count, global } => {
                self.set_prefetch(number, prefetch_count, global)?;
                self.output.method(number, &Method::BasicQosOk);
            }
            Method::BasicQos { prefetch_size, .. } => {
                return Err(
                    Code::NotImplemented.because(format!("prefetch_size!=0 ({prefetch_size})"))
                );
            }
            Method::BasicConsume {
                queue,
                consumer_tag,
                no_ack,
                exclusive,
                no_wait,
                arguments,
                ..
            } => {
                let tag = self.consumer_tag(number, consumer_tag)?;
                self.consume(number, (queue, &tag), (no_ack, exclusive), &arguments).await?;
                self.reply(number, &Method::BasicConsumeOk { consumer_tag: &tag }, no_wait);
            }
            Method::BasicCancel { consumer_tag, no_wait } => {
                self.cancel(number, consumer_tag).await?;
                self.reply(number, &Method::BasicCancelOk { consumer_tag }, no_wait);
            }
            // Some clients answer the server's `basic.cancel`.
            Method::BasicCancelOk { .. } => {}
            Method::BasicGet { queue, no_ack } => self.get(number, queue, no_ack).await?,
            Method::BasicRecover { requeue: true }
            | Method::BasicRecoverAsync { requeue: true } => {
                self.take_events();
                let channel = self.channel(number)?;
                let prefetch = Arc::clone(&channel.shared_prefetch);
                for (_, held) in channel.unacked.take_all() {
                    self.settle(&prefetch, held, Verdict::Requeue);
                }
                self.offer_shared_room(number);
                let no_wait = matches!(method, Method::BasicRecoverAsync { .. });
                self.reply(number, &Method::BasicRecoverOk, no_wait);
            }
            Method::BasicRecover { .. } | Method::BasicRecoverAsync { .. } => {
                return Err(Code::NotImplemented.because("requeue=false"));
            }
            method => return Err(unexpected(&method)),
        }
        Ok(())
    }

    /// As in RabbitMQ, each kind of limit replaces the other.
    fn set_prefetch(&mut self, number: u16, count: u16, is_shared: bool) -> Result<()> {
        let now_ms = self.client.node.now_ms();
        let channel = self.channel(number)?;
        let shared = if is_shared { count } else { 0 };
        let had_shared = channel.shared_prefetch.limit.swap(shared.into(), Relaxed) > 0;
        if is_shared {
            channel.prefetch = Prefetch::default();
        } else if channel.prefetch.set(count, !channel.consumers.is_empty(), now_ms) {
            channel.limit_running_consumers();
        }
        if had_shared || shared > 0 {
            channel.consumers.values().for_each(|it| it.source.advance());
        }
        Ok(())
    }

    pub(super) fn apply_due_prefetches(&mut self) {
        let now_ms = self.client.node.now_ms();
        for channel in self.channels.values_mut() {
            if channel.prefetch.becomes_due(now_ms) {
                channel.limit_running_consumers();
            }
        }
    }

    fn consumer_tag(&mut self, number: u16, wanted: &str) -> Result<Str> {
        let random = Uuid(self.client.node.env.random().uuid());
        let consumers = &self.channel(number)?.consumers;
        if consumers.len() >= CONSUMERS_PER_CHANNEL_MAX {
            let reason =
                format!("reached maximum ({CONSUMERS_PER_CHANNEL_MAX}) of consumers per channel");
            return Err(Code::NotAllowed.because(reason));
        }
        if consumers.values().any(|it| it.tag == wanted) {
            return Err(
                Code::NotAllowed.because(format!("attempt to reuse consumer tag '{wanted}'"))
            );
        }
        Ok(if wanted.is_empty() {
            format!("amq.ctag-{random}").into()
        } else {
            Str::copy_from(wanted)
        })
    }

    async fn consume(
        &mut self,
        number: u16,
        (queue, tag): (&str, &Str),
        (no_ack, exclusive): (bool, bool),
        arguments: &Table,
    ) -> Result<()> {
        let priority = arguments.get("x-priority").map_or(Some(0), Value::as_integer);
        let name = self.queue_name(number, queue)?;
        let (node, id) = (Arc::clone(&self.client.node), self.client.node.next_id());
        let local = match &*name {
            names::REPLY_TO => None,
            _ => Some(self.client.find_queue(Operation::Read, &name).await?),
        };
        let priority = priority.ok_or_else(|| {
            Code::PreconditionFailed.because(format!(
                "invalid arg 'x-priority' for queue '{name}': expected an integer"
            ))
        })?;
        let local = local.map_or_else(|| self.reply_queue(number, no_ack), Ok)?;
        let source = local.source(&self.client.account)?;
        node.subscribe(&local, Member { id, priority, source: source.clone() }, exclusive).await?;
        node.statistics.consumers.up();
        let channel = find(&mut self.channels, number)?;
        let sink = Outlet {
            mailbox: Arc::clone(&self.mailbox),
            channel: number,
            consumer: id,
            prefetch: Arc::clone(&channel.shared_prefetch),
            no_ack,
        };
        let prefetch = channel.prefetch.for_new_consumer();
        let is_exclusive_queue = matches!(local, Local::Memory(_)) && &*name != names::REPLY_TO;
        let _read_check = is_exclusive_queue
            .then(|| ReadCheck::start(&self.client, local.queue().name.clone(), &sink));
        source.add(Consumer { id, prefetch, no_ack, priority, sink });
        source.advance();
        channel.consumers.insert(
            id,
            Subscription {
                tag: tag.clone(),
                no_ack,
                prefetch,
                priority,
                local,
                source,
                _read_check,
            },
        );
        Ok(())
    }

    /// Direct reply-to is a queue in memory that the topology does not know.
    fn reply_queue(&mut self, number: u16, no_ack: bool) -> Result<Local> {
        if !no_ack {
            return Err(Code::PreconditionFailed.because("reply consumer cannot acknowledge"));
        }
        if self.reply_address(number).is_ok() {
            return Err(Code::PreconditionFailed.because("reply consumer already set"));
        }
        let (node, vhost) = (&self.client.node, self.client.vhost.clone());
        let declaration =
            Declaration { vhost, name: names::REPLY_TO.into(), ..Declaration::default() };
        let id = names::reply_id(&declaration.vhost, Uuid(node.env.random().uuid()));
        let queue = Queue::new(
            declaration,
            id,
            self.client.own_memory(),
            Table::default(),
            authentication::Ownership::Missing,
        )?;
        Ok(Local::Memory(node.add_memory(&Arc::new(queue))))
    }

    pub(super) fn reply_address(&mut self, number: u16) -> Result<String> {
        let node = self.client.node.incarnation.node;
        let found = self.channel(number)?.consumers.values().find(|it| it.is_for_replies());
        let address = found.map(|it| names::reply_address(node, it.local.queue().id));
        address
            .ok_or_else(|| Code::PreconditionFailed.because("fast reply consumer does not exist"))
    }

    /// An unknown tag is no error. The consumer's deliveries stay unacknowledged.
    async fn cancel(&mut self, number: u16, tag: &str) -> Result<()> {
        let found = self.channel(number)?.consumers.iter().find(|(_, it)| it.tag == tag);
        let Some((&id, Subscription { source, .. })) = found else { return Ok(()) };
        source.remove(id);
        source.advance();
        self.take_events();
        let Some(subscription) = self.channel(number)?.consumers.remove(&id) else { return Ok(()) };
        // Records that were fetched for it are then available to other nodes.
        subscription.source.flush().await;
        self.end_subscription(id, &subscription).await
    }

    pub(super) async fn end_subscription(&self, id: ConsumerId, it: &Subscription) -> Result<()> {
        let node = &self.client.node;
        node.statistics.consumers.down();
        if it.is_for_replies() {
            node.close_local(it.local.queue().id);
            return Ok(());
        }
        node.unsubscribe(&it.local, id).await
    }

    async fn get(&mut self, number: u16, queue: &str, no_ack: bool) -> Result<()> {
        let name = self.queue_name(number, queue)?;
        let local = self.client.find_queue(Operation::Read, &name).await?;
        let (node, source) = (&self.client.node, local.source(&self.client.account)?);
        node.touch(&local).await?;
        let Some((item, left)) = local.get(&source).await? else {
            self.output.method(number, &Method::BasicGetEmpty);
            return Ok(());
        };
        let unacked = &mut find(&mut self.channels, number)?.unacked;
        let (delivery_tag, redelivered) = (unacked.next_tag(), item.redelivered);
        let (exchange, routing_key) = (&*item.message.exchange, item.message.key());
        let messages = u32::try_from(left).unwrap_or(u32::MAX);
        let method =
            Method::BasicGetOk { delivery_tag, redelivered, exchange, routing_key, messages };
        self.output.content(
            number,
            &method,
            presented(&source, &item).as_ref().unwrap_or(&item.message),
        );
        node.statistics.delivered.add(1);
        node.statistics.redelivered.add(redelivered.into());
        if no_ack {
            source.settle(None, item, Verdict::Accept);
            self.touch(&source);
        } else {
            unacked.insert(delivery_tag, Held::new(&source, None, item, node.now_ms()));
        }
        Ok(())
    }

    /// Sends the deliveries and cancellations that wait in the mailbox.
    pub(super) fn take_events(&mut self) {
        let (events, has_held_back) = self.mailbox.take_events();
        if events.is_empty() {
            return;
        }
        let (statistics, now_ms) = (&self.client.node.statistics, self.client.node.now_ms());
        for (number, id, event) in events {
            // A consumer is forgotten only after its source has stopped and this has run.
            let Some(channel) = self.channels.get_mut(&number) else { continue };
            let Some(Subscription { tag, no_ack, source, .. }) = channel.consumers.get(&id) else {
                continue;
            };
            match event {
                Event::Delivery(item) => {
                    let (delivery_tag, redelivered) =
                        (channel.unacked.next_tag(), item.redelivered);
                    let (exchange, routing_key) = (&*item.message.exchange, item.message.key());
                    let method = Method::BasicDeliver {
                        consumer_tag: tag,
                        delivery_tag,
                        redelivered,
                        exchange,
                        routing_key,
                    };
                    self.output.content(
                        number,
                        &method,
                        presented(source, &item).as_ref().unwrap_or(&item.message),
                    );
                    statistics.delivered.add(1);
                    statistics.redelivered.add(redelivered.into());
                    if !no_ack {
                        channel
                            .unacked
                            .insert(delivery_tag, Held::new(source, Some(id), item, now_ms));
                    }
                }
                Event::Cancelled(Some(error)) => {
                    self.failures.push((number, error, amqp_codec::id::BASIC_CONSUME))
                }
                Event::Cancelled(None) => {
                    if self.terms.takes_cancels {
                        self.output.method(
                            number,
                            &Method::BasicCancel { consumer_tag: tag, no_wait: true },
                        );
                    }
                    channel.consumers.remove(&id);
                    statistics.consumers.down();
                }
            }
        }
        if has_held_back {
            let consumers = self.channels.values().flat_map(|channel| channel.consumers.values());
            advance_in_turn(consumers, &mut self.turn);
        }
    }

    pub(super) fn acknowledge(
        &mut self,
        number: u16,
        tag: u64,
        multiple: bool,
        verdict: Verdict,
    ) -> Result<()> {
        let (channel, mut taken) = (self.channel(number)?, Vec::new());
        channel.unacked.take(tag, multiple, &mut taken)?;
        if let Mode::Transaction(transaction) = &mut channel.mode {
            transaction
                .settlements
                .extend(taken.into_iter().map(|(tag, held)| (tag, held, verdict)));
            return Ok(());
        }
        let prefetch = Arc::clone(&channel.shared_prefetch);
        taken.into_iter().for_each(|(_, held)| self.settle(&prefetch, held, verdict));
        self.offer_shared_room(number);
        Ok(())
    }

    pub(super) fn settle(&mut self, prefetch: &SharedPrefetch, held: Held, verdict: Verdict) {
        let (Held { source, consumer, item, .. }, statistics) =
            (held, &self.client.node.statistics);
        match verdict {
            Verdict::Accept => statistics.acknowledged.add(1),
            Verdict::Requeue => statistics.requeued.add(1),
            Verdict::Reject => statistics.rejected.add(1),
        }
        prefetch.unacked.fetch_sub(consumer.is_some().into(), Relaxed);
        source.settle(consumer, item, verdict);
        self.touch(&source);
    }

    /// With a shared prefetch limit, a settled delivery makes room for all the channel's consumers.
    pub(super) fn offer_shared_room(&mut self, number: u16) {
        let is_shared = |it: &&Channel| it.shared_prefetch.limit.load(Relaxed) > 0;
        if let Some(channel) = self.channels.get(&number).filter(is_shared) {
            advance_in_turn(channel.consumers.values(), &mut self.turn);
        }
    }

    pub(super) fn check_consumer_timeouts(&mut self) {
        let node = &self.client.node;
        let of_node = node.config.consumer_timeout.map(|it| it.as_millis() as i64);
        let now_ms = node.now_ms();
        let exceeded = |held: &Held| {
            let timeout_ms = held.source.queue().settings.consumer_timeout_ms.or(of_node)?;
            (now_ms - held.since_ms > timeout_ms).then_some(timeout_ms)
        };
        for (number, channel) in &self.channels {
            if let Some(timeout_ms) = channel.unacked.values().find_map(exceeded) {
                let reason = format!(
                    "delivery acknowledgement on channel {number} timed out after {timeout_ms} ms; \
                     see x-consumer-timeout and amqp.consumer.timeout.ms"
                );
                self.failures.push((*number, Code::PreconditionFailed.because(reason), (0, 0)));
            }
        }
    }
}

/// Offers shared room to the consumers' sources, each time beginning with another.
fn advance_in_turn<'a>(
    consumers: impl Iterator<Item = &'a Subscription> + Clone,
    turn: &mut usize,
) {
    let count = consumers.clone().count();
    *turn = turn.wrapping_add(1);
    consumers.cycle().skip(*turn % count.max(1)).take(count).for_each(|it| it.source.advance());
}
