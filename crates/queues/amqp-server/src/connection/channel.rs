//! Opens and closes channels, and hands their frames to the right method.

use std::collections::BTreeMap;
use std::sync::Arc;

use amqp_codec::{Method, MethodId, Payload, id};
use amqp_core::channel::{Assembler, Confirms, Publish, Unacked};
use amqp_core::queue::{ConsumerId, Verdict};
use amqp_core::{Code, Message};
use bytes::Bytes;
use client_core::Str;

use super::Connection;
use super::consuming::{Held, Subscription};
use super::mailbox::SharedPrefetch;
use super::prefetch::Prefetch;
use crate::error::Result;

#[derive(Default)]
pub(super) struct Channel {
    pub(super) id: u64,
    pub(super) assembler: Assembler,
    pub(super) mode: Mode,
    /// The published messages whose outcome has not come back.
    pub(super) in_flight: usize,
    pub(super) unacked: Unacked<Held>,
    pub(super) consumers: BTreeMap<ConsumerId, Subscription>,
    pub(super) prefetch: Prefetch,
    pub(super) shared_prefetch: Arc<SharedPrefetch>,
    /// What an empty queue name stands for.
    pub(super) last_queue: Option<Str>,
}

#[derive(Default)]
pub(super) enum Mode {
    #[default]
    Plain,
    Confirm(Confirms),
    Transaction(Transaction),
}

/// What takes effect with `tx.commit`.
#[derive(Default)]
pub(super) struct Transaction {
    pub(super) publishes: Vec<Publish>,
    /// The memory of the publishes.
    pub(super) bytes: usize,
    pub(super) settlements: Vec<(u64, Held, Verdict)>,
}

impl Channel {
    pub(super) fn stop_deliveries(&self) {
        self.consumers.iter().for_each(|(id, it)| it.source.remove(*id));
    }

    /// Discards the transaction, whose deliveries are unacknowledged again. Returns the memory that
    /// its publishes had.
    pub(super) fn roll_back(&mut self) -> usize {
        let Mode::Transaction(transaction) = &mut self.mode else { return 0 };
        let Transaction { bytes, settlements, .. } = std::mem::take(transaction);
        settlements.into_iter().for_each(|(tag, held, _)| self.unacked.insert(tag, held));
        bytes
    }
}

pub(super) fn find(channels: &mut BTreeMap<u16, Channel>, number: u16) -> Result<&mut Channel> {
    channels.get_mut(&number).ok_or_else(|| Code::ChannelError.because("expected 'channel.open'"))
}

impl Connection {
    pub(super) fn channel(&mut self, number: u16) -> Result<&mut Channel> {
        find(&mut self.channels, number)
    }

    pub(super) async fn channel_frame(&mut self, number: u16, payload: Payload) -> Result<()> {
        if self.closing.contains(&number) {
            match payload {
                Payload::Method(id::CHANNEL_CLOSE_OK, _) => _ = self.closing.remove(&number),
                Payload::Method(id::CHANNEL_CLOSE, _) => {
                    self.output.method(number, &Method::ChannelCloseOk)
                }
                _ => {}
            }
            return Ok(());
        }
        let size_max = self.client.node.config.message_bytes_max;
        let complete = match payload {
            Payload::Method(id::CHANNEL_OPEN, _) => return self.open_channel(number),
            // The client's answer to a close that crossed its own.
            Payload::Method(id::CHANNEL_CLOSE_OK, _) => return Ok(()),
            Payload::Method(id, arguments) => return self.method(number, id, arguments).await,
            Payload::Header(size, properties) => {
                // The assembler rejects a body that is too large.
                let body = usize::try_from(size).ok().filter(|size| *size <= size_max);
                let bytes = body.unwrap_or(0) + properties.len();
                self.publisher.announced = 0;
                if !self.try_room(bytes) {
                    Box::pin(self.await_room(bytes, 0)).await?;
                }
                self.publisher.announced = body.unwrap_or(0);
                self.assemble(number, |it| it.header(size, properties, size_max))
            }
            Payload::Body(piece) => {
                let announced = std::mem::take(&mut self.publisher.announced);
                if piece.len() > announced && !self.try_room(piece.len()) {
                    Box::pin(self.await_room(piece.len(), 0)).await?;
                }
                self.publisher.announced = announced.saturating_sub(piece.len());
                self.assemble(number, |it| it.body(piece))
            }
            Payload::Heartbeat => {
                Err(Code::UnexpectedFrame.because("a heartbeat is not on channel 0"))
            }
        };
        match complete? {
            Some(publish) => self.publish(number, publish).await,
            None => Ok(()),
        }
    }

    fn open_channel(&mut self, number: u16) -> Result<()> {
        let (node, channel_max) = (&self.client.node, self.terms.channel_max);
        // RabbitMQ limits how many channels are open, whatever their numbers.
        if self.channels.len() >= channel_max.into() {
            let reason = format!("the negotiated channel_max ({channel_max}) is reached");
            return Err(Code::NotAllowed.because(reason));
        }
        if self.channels.contains_key(&number) {
            return Err(Code::ChannelError.because("second 'channel.open' seen"));
        }
        self.channels.insert(number, Channel { id: node.next_id(), ..Channel::default() });
        node.statistics.channels.up();
        self.output.method(number, &Method::ChannelOpenOk);
        Ok(())
    }

    /// Ends a channel's consumers and requeues its deliveries. Afterwards every node sees what the
    /// channel has published and acknowledged.
    pub(super) async fn close_channel(&mut self, number: u16) {
        let Some(channel) = self.channels.get(&number) else { return };
        channel.stop_deliveries();
        self.take_events();
        self.await_publishes(number).await;
        let Some(mut channel) = self.channels.remove(&number) else { return };
        self.failures
            .retain(|(failed, error, _)| *failed != number || error.code.closes_connection());
        self.client.node.statistics.channels.down();
        self.publisher.buffered -= channel.roll_back() + channel.assembler.buffered();
        // A queue that is deleted with its last consumer must not dead-letter the requeued messages first.
        let first = channel
            .consumers
            .iter()
            .filter(|(_, it)| it.ends_limited_queue(&channel, &self.client.node));
        for id in Vec::from_iter(first.map(|(id, _)| *id)) {
            let Some(subscription) = channel.consumers.remove(&id) else { continue };
            subscription.source.advance();
            subscription.source.flush().await;
            _ = self.end_subscription(id, &subscription).await;
        }
        for (_, held) in channel.unacked.take_all() {
            self.settle(&channel.shared_prefetch, held, Verdict::Requeue);
        }
        channel.consumers.values().for_each(|it| self.touch(&it.source));
        self.advance_touched();
        for (source, _) in std::mem::take(&mut self.unflushed).into_values() {
            source.flush().await;
        }
        for (id, subscription) in channel.consumers {
            // The janitor corrects the consumer count if this fails.
            _ = self.end_subscription(id, &subscription).await;
        }
    }

    /// The methods that come with every message are handled without a future of their own.
    async fn method(&mut self, number: u16, id: MethodId, arguments: Bytes) -> Result<()> {
        let channel = self.channel(number)?;
        channel.assembler.check_idle()?;
        let verdict = |requeue| if requeue { Verdict::Requeue } else { Verdict::Reject };
        match Method::read(id, &arguments)? {
            Method::BasicPublish { immediate: true, .. } => {
                Err(Code::NotImplemented.because("immediate=true"))
            }
            Method::BasicPublish { exchange, routing_key, mandatory, .. } => {
                let name = |text: &str| {
                    Str::from_utf8(arguments.slice_ref(text.as_bytes())).unwrap_or_default()
                };
                let message = Message {
                    exchange: name(exchange),
                    routing_key: arguments.slice_ref(routing_key.0),
                    ..Message::default()
                };
                channel.assembler.begin(Publish { message, mandatory });
                Ok(())
            }
            Method::BasicAck { delivery_tag, multiple } => {
                self.acknowledge(number, delivery_tag, multiple, Verdict::Accept)
            }
            Method::BasicNack { delivery_tag, multiple, requeue } => {
                self.acknowledge(number, delivery_tag, multiple, verdict(requeue))
            }
            Method::BasicReject { delivery_tag, requeue } => {
                self.acknowledge(number, delivery_tag, false, verdict(requeue))
            }
            method => {
                // What came before must not wait for this method's round trips.
                self.advance_touched();
                self.output.flush();
                match id.0 {
                    20 | 30 | 85 | 90 => Box::pin(self.channel_method(number, method)).await,
                    40 | 50 => Box::pin(self.topology_method(id.0, number, method)).await,
                    _ => Box::pin(self.basic_method(number, method)).await,
                }
            }
        }
    }

    async fn channel_method(&mut self, number: u16, method: Method<'_>) -> Result<()> {
        let channel = self.channel(number)?;
        let precondition = |reason| Err(Code::PreconditionFailed.because(reason));
        let (reply, no_wait) = match (method, &channel.mode) {
            (Method::ChannelClose { .. }, _) => {
                // A publish that the brokers refuse must not look as if it had succeeded.
                self.await_publishes(number).await;
                match self.failures.iter().find(|(failed, ..)| *failed == number).cloned() {
                    Some((_, error, _)) if error.code.closes_connection() => return Err(error),
                    Some((_, error, cause)) => self.refuse_channel(number, &error, cause).await,
                    None => self.close_channel(number).await,
                }
                (Method::ChannelCloseOk, false)
            }
            (Method::ChannelFlow { active: true }, _) => {
                (Method::ChannelFlowOk { active: true }, false)
            }
            (Method::ChannelFlow { .. }, _) => {
                return Err(Code::NotImplemented.because("active=false"));
            }
            (Method::AccessRequest { .. }, _) => (Method::AccessRequestOk { ticket: 1 }, false),
            (Method::ConfirmSelect { .. }, Mode::Transaction(_)) => {
                return precondition("cannot switch from tx to confirm mode");
            }
            (Method::ConfirmSelect { no_wait }, mode) => {
                if matches!(mode, Mode::Plain) {
                    channel.mode = Mode::Confirm(Confirms::default());
                }
                (Method::ConfirmSelectOk, no_wait)
            }
            (Method::TxSelect, Mode::Confirm(_)) => {
                return precondition("cannot switch from confirm to tx mode");
            }
            (Method::TxSelect, mode) => {
                if matches!(mode, Mode::Plain) {
                    channel.mode = Mode::Transaction(Transaction::default());
                }
                (Method::TxSelectOk, false)
            }
            (Method::TxCommit, Mode::Transaction(_)) => {
                self.commit(number).await?;
                (Method::TxCommitOk, false)
            }
            (Method::TxRollback, Mode::Transaction(_)) => {
                let bytes = channel.roll_back();
                self.publisher.buffered -= bytes;
                (Method::TxRollbackOk, false)
            }
            (Method::TxCommit | Method::TxRollback, _) => {
                return precondition("channel is not transactional");
            }
            (method, _) => return Err(unexpected(&method)),
        };
        self.reply(number, &reply, no_wait);
        Ok(())
    }

    pub(super) fn reply(&mut self, number: u16, method: &Method<'_>, no_wait: bool) {
        if !no_wait {
            self.output.method(number, method);
        }
    }
}

pub(super) fn unexpected(method: &Method<'_>) -> amqp_core::Exception {
    let (class, number) = method.id();
    Code::CommandInvalid.because(format!("unexpected method {number} of class {class}"))
}
