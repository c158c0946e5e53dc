//! Routes published messages, and confirms them when all their copies are stored.

use std::sync::Arc;

use amqp_codec::{Method, Properties, id};
use amqp_core::channel::{Assembler, Publish};
use amqp_core::topology::Route;
use amqp_core::{Code, Message, Schedule, names};
use env::Instant;

use super::Connection;
use super::channel::{Mode, find};
use super::mailbox::Token;
use super::memory::copied_bytes;
use crate::error::Result;
use crate::grants::Grants;
use crate::ticket::{Outcome, Ticket};

/// A connection is not read while this much of what it has published is not stored yet.
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;
/// What a message costs beside its parts, and each further copy of it.
const MESSAGE_OVERHEAD: usize = 256;
/// The memory for a connection's incomplete messages and open transactions, beside one message.
const BUFFERED_BYTES_MAX: usize = 64 << 20;
const NO_ROUTE: u16 = 312;

#[derive(Default)]
pub(super) struct Publisher {
    in_flight_bytes: usize,
    /// The further copies of the messages in flight.
    copied_bytes: usize,
    /// It waits for room in the memory pool.
    pub(super) is_blocked: bool,
    pub(super) buffered: usize,
    /// The rest of the last content header's body. It is forgotten at each tick, so a client that stalls
    /// keeps no memory for what it has not sent.
    pub(super) announced: usize,
    pub(super) grants: Grants,
    /// When the frames that are being handled were read.
    read_at: Option<Instant>,
    /// The topology has caught up since then.
    is_synced: bool,
}

impl Publisher {
    pub(super) fn is_saturated(&self) -> bool {
        self.in_flight_bytes >= IN_FLIGHT_BYTES_MAX
    }

    pub(super) fn has_in_flight(&self) -> bool {
        self.in_flight_bytes > 0
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.in_flight_bytes + self.copied_bytes + self.buffered + self.announced
    }

    pub(super) fn begin_batch(&mut self, now: Instant) {
        (self.read_at, self.is_synced) = (Some(now), false);
    }
}

/// A message that has passed the checks, with its queues.
struct Routed {
    message: Message,
    schedule: Schedule,
    route: Route,
}

impl Connection {
    /// Gives a content frame to a channel's assembler, within the connection's memory.
    pub(super) fn assemble(
        &mut self,
        number: u16,
        add: impl FnOnce(&mut Assembler) -> Result<Option<Publish>>,
    ) -> Result<Option<Publish>> {
        let assembler = &mut find(&mut self.channels, number)?.assembler;
        self.publisher.buffered -= assembler.buffered();
        let complete = add(assembler);
        self.publisher.buffered += assembler.buffered();
        if self.publisher.buffered > BUFFERED_BYTES_MAX + self.client.node.config.message_bytes_max
        {
            let reason = "incomplete messages and open transactions exceed the limit of 64 MiB";
            return Err(Code::ResourceError.because(reason));
        }
        complete
    }

    pub(super) async fn publish(&mut self, number: u16, mut publish: Publish) -> Result<()> {
        let routed = self.route(number, publish.message.clone()).await?;
        if !matches!(self.channel(number)?.mode, Mode::Transaction(_)) {
            self.make_room(std::slice::from_ref(&routed)).await?;
        }
        let channel = find(&mut self.channels, number)?;
        let sequence = match &mut channel.mode {
            Mode::Plain => 0,
            Mode::Confirm(confirms) => confirms.begin(),
            // It is routed again when the transaction is committed.
            Mode::Transaction(transaction) => {
                publish.message = publish.message.detach();
                let bytes = publish.message.size() + MESSAGE_OVERHEAD;
                transaction.publishes.push(publish);
                transaction.bytes += bytes;
                self.publisher.buffered += bytes;
                return Ok(());
            }
        };
        let bytes = routed.message.size() + MESSAGE_OVERHEAD * routed.route.queues.len().max(1);
        let copied_bytes = copied_bytes(&routed.message, &routed.route);
        let token =
            Token { channel: number, channel_id: channel.id, sequence, bytes, copied_bytes };
        self.publisher.copied_bytes += copied_bytes;
        channel.in_flight += 1;
        self.publisher.in_flight_bytes += bytes;
        let mailbox = Arc::clone(&self.mailbox);
        let ticket = Ticket::new(move |outcome| mailbox.report(token, outcome));
        self.send(number, &routed, publish.mandatory, ticket);
        Ok(())
    }

    /// Waits until the memory pool has room for the copies of these messages.
    async fn make_room(&mut self, all: &[Routed]) -> Result<()> {
        let allocated = all.iter().map(|routed| routed.message.size()).sum();
        let has_temporary = |Routed { route, .. }: &Routed| {
            !route.replies.is_empty() || route.queues.iter().any(|queue| queue.topic().is_none())
        };
        if all.iter().any(has_temporary) && self.client.node.budget.is_overdrawn() {
            Box::pin(self.await_temporary_room(allocated)).await?;
        }
        let copied: usize = all.iter().map(|it| copied_bytes(&it.message, &it.route)).sum();
        if copied > 0 && !self.try_room(allocated + copied) {
            Box::pin(self.await_room(allocated + copied, allocated)).await?;
        }
        Ok(())
    }

    fn send(&mut self, number: u16, routed: &Routed, mandatory: bool, ticket: Ticket) {
        let Routed { message, schedule, route } = routed;
        if mandatory && route.is_empty() {
            let (exchange, routing_key) = (&*message.exchange, message.key());
            let method =
                Method::BasicReturn { code: NO_ROUTE, text: "NO_ROUTE", exchange, routing_key };
            self.output.content(number, &method, message);
        }
        self.publisher.grants.send(&self.client, route, (message, *schedule), ticket);
    }

    async fn route(&mut self, number: u16, mut message: Message) -> Result<Routed> {
        let now = self.publisher.read_at.unwrap_or_else(|| self.client.node.env.now());
        if !message.exchange.is_empty() {
            self.publisher.grants.check_exchange(&self.client, &message.exchange, now).await?;
        }
        let bytes = message.properties.clone();
        let properties = Properties::read(&bytes)?;
        let mut route = self.client.find_route(&message, &properties);
        if !self.publisher.is_synced && route.as_ref().map_or(true, Route::is_empty) {
            Box::pin(self.catch_up()).await?;
            route = self.client.find_route(&message, &properties);
        }
        let (route, schedule) = (route?, Schedule::of(&properties)?);
        self.check_user_id(&properties)?;
        self.publisher.grants.check_route(&self.client, &message, &route, now).await?;
        if properties.reply_to == Some(names::REPLY_TO.as_bytes()) {
            let address = self.reply_address(number)?;
            let reply_to = Some(address.as_bytes());
            message.properties = Properties { reply_to, ..properties }.to_bytes().into();
        }
        if properties.header("BCC").is_some() {
            message.hide_blind_keys();
        }
        Ok(Routed { message, schedule, route })
    }

    /// Without this, a confirmed message could be dropped for want of a binding that exists.
    async fn catch_up(&mut self) -> Result<()> {
        self.publisher.is_synced = true;
        self.client.node.catalog.sync().await
    }

    fn check_user_id(&self, properties: &Properties<'_>) -> Result<()> {
        match properties.user_id.filter(|claimed| *claimed != self.terms.user.as_bytes()) {
            None => Ok(()),
            Some(claimed) => Err(Code::PreconditionFailed.because(format!(
                "user_id property set to '{}' but authenticated user was '{}'",
                String::from_utf8_lossy(claimed),
                self.terms.user
            ))),
        }
    }

    /// Sends the confirms that are due. A failure that no confirm can report closes the channel.
    pub(super) fn take_outcomes(&mut self) {
        let mut outcomes = self.mailbox.take_outcomes().into_iter().peekable();
        while let Some((token, outcome)) = outcomes.next() {
            self.publisher.in_flight_bytes -= token.bytes;
            self.publisher.copied_bytes -= token.copied_bytes;
            if outcome != Outcome::Stored {
                self.client.node.statistics.refused.add(1);
            }
            let channel =
                self.channels.get_mut(&token.channel).filter(|it| it.id == token.channel_id);
            let Some(channel) = channel else { continue };
            channel.in_flight -= 1;
            if let Outcome::Failed(error) = &outcome
                && (token.sequence == 0 || !error.code.closes_connection())
            {
                self.failures.push((token.channel, error.clone(), id::BASIC_PUBLISH));
            }
            let Mode::Confirm(confirms) = &mut channel.mode else { continue };
            confirms.finish(token.sequence, outcome == Outcome::Stored);
            if outcomes.peek().is_none_or(|(next, _)| next.channel_id != token.channel_id) {
                while let Some(confirm) = confirms.take() {
                    self.output.method(token.channel, &confirm);
                }
            }
        }
    }

    /// Waits for the outcomes of all that a channel has published. Writers time out, so this ends.
    pub(super) async fn await_publishes(&mut self, number: u16) {
        self.take_outcomes();
        while self.channels.get(&number).is_some_and(|channel| channel.in_flight > 0) {
            self.mailbox.wake.notified().await;
            self.take_outcomes();
        }
        // A wake-up may have been meant for deliveries.
        self.mailbox.wake.notify_one();
    }

    /// Publishes first and settles afterwards, so a failure in between repeats work but loses none.
    pub(super) async fn commit(&mut self, number: u16) -> Result<()> {
        let Mode::Transaction(transaction) = &mut self.channel(number)?.mode else { return Ok(()) };
        let (publishes, bytes) =
            (std::mem::take(&mut transaction.publishes), std::mem::take(&mut transaction.bytes));
        self.publisher.buffered -= bytes;
        let mut all = Vec::with_capacity(publishes.len());
        for publish in &publishes {
            all.push(self.route(number, publish.message.clone()).await?);
        }
        self.make_room(&all).await?;
        let (ticket, outcome) = Ticket::awaited();
        for (routed, publish) in all.iter().zip(&publishes) {
            self.send(number, routed, publish.mandatory, ticket.clone());
        }
        ticket.finish(Outcome::Stored);
        match outcome.await {
            Outcome::Stored => {}
            Outcome::Refused => {
                return Err(Code::PreconditionFailed.because("partial tx completion"));
            }
            Outcome::Failed(error) => return Err(error),
        }
        let channel = self.channel(number)?;
        let prefetch = Arc::clone(&channel.shared_prefetch);
        let Mode::Transaction(transaction) = &mut channel.mode else { return Ok(()) };
        for (_, held, verdict) in std::mem::take(&mut transaction.settlements) {
            self.settle(&prefetch, held, verdict);
        }
        self.offer_shared_room(number);
        Ok(())
    }
}
