//! One client connection: a task that takes its frames in order, and what queues send to it.
//!
//! Publishes and acknowledgements never wait for the brokers; their results come back through the
//! mailbox. Other methods are awaited, and hold up the connection meanwhile.

mod audit;
mod channel;
mod consuming;
mod declaring;
mod handshake;
mod inspection;
mod login;
mod mailbox;
mod memory;
mod prefetch;
mod publishing;
mod read_check;
mod socket;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use amqp_codec::{Frame, Malformed, Method, MethodId, Payload, id};
use amqp_core::{Code, Exception};
use budget::{Reservation, Service};
use env::{Instant, SocketReader, SocketWriter};
use wire::Uuid;

pub(crate) use mailbox::Outlet;

use crate::local::Source;
use crate::management::Listing;
use crate::queues::Client;
use crate::server::Frontend;
use channel::Channel;
use handshake::{FRAME_MAX, Handshake, Terms};
use login::Guard;
use mailbox::Mailbox;
use publishing::Publisher;
use socket::{Input, Output};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a closing connection waits for the client's answer, and for its last bytes to leave.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a client has to close its socket after `connection.close-ok`.
const HANG_UP_TIMEOUT: Duration = Duration::from_secs(1);
/// How often timeouts are checked.
const TICK: Duration = Duration::from_secs(1);
/// A client that does not read what it is sent is not read either, beyond this and one message.
const UNSENT_BYTES_MAX: usize = 16 << 20;

/// Why a connection ends.
enum Ending {
    /// The client has sent `connection.close`.
    Asked,
    /// The client is gone.
    Lost,
    Failed(Exception, MethodId),
}

impl From<Exception> for Ending {
    fn from(error: Exception) -> Self {
        Self::Failed(error, (0, 0))
    }
}

impl From<Malformed> for Ending {
    fn from(error: Malformed) -> Self {
        Exception::from(error).into()
    }
}

struct Connection {
    client: Client,
    terms: Terms,
    guard: Guard,
    listing: Listing,
    /// For its buffers, in an account of its own.
    memory: Reservation,
    input: Input,
    output: Output,
    mailbox: Arc<Mailbox>,
    channels: BTreeMap<u16, Channel>,
    /// Channels that the server has closed, until the client confirms it.
    closing: BTreeSet<u16>,
    /// Channels with an error that arose outside of their own frames.
    failures: Vec<(u16, Exception, MethodId)>,
    publisher: Publisher,
    /// Sources with changes that have not taken effect yet.
    touched: BTreeMap<u64, Source>,
    /// Sources whose acknowledgements may still linger, and whether they were touched since the
    /// last tick.
    unflushed: BTreeMap<u64, (Source, bool)>,
    exclusive_queues: BTreeSet<Uuid>,
    /// Decides which consumer is offered shared room first.
    turn: usize,
}

pub(crate) async fn serve(
    frontend: Arc<Frontend>,
    halves: (SocketReader, SocketWriter),
    peer: SocketAddr,
    tls: Option<tls::Peer>,
) {
    let (node, mailbox) = (&frontend.node, Arc::<Mailbox>::default());
    let mut input = Input::new(halves.0, FRAME_MAX);
    let mut output = Output::new(&node.env, halves.1, &mailbox, FRAME_MAX);
    let handshake =
        Handshake { frontend: &frontend, peer, tls, input: &mut input, output: &mut output };
    let opened = tokio::select! {
        biased;
        opened = Box::pin(handshake.run()) => opened,
        () = node.env.sleep(HANDSHAKE_TIMEOUT) => Err(Ending::Lost),
    };
    let ending = match opened {
        Err(ending) => ending,
        Ok((client, terms, login)) => {
            let guard = Guard::start(&frontend, login, None);
            let mut connection = Connection::new(client, (terms, guard), (input, output), mailbox);
            node.statistics.connections.up();
            let account = connection.memory.account().clone();
            let ending = node.env.metered(&account, Box::pin(connection.run())).await;
            connection.listing.end();
            Box::pin(connection.release()).await;
            node.statistics.connections.down();
            Connection { input, output, .. } = connection;
            ending
        }
    };
    let deadline = node.env.now() + CLOSE_TIMEOUT;
    match ending {
        Ending::Asked => {
            output.method(0, &Method::ConnectionCloseOk);
            output.flush();
            // The client closes the socket: amqp091-go reports an error if the server is first.
            tokio::select! {
                biased;
                () = input.discard() => {}
                () = node.env.sleep(HANG_UP_TIMEOUT) => {}
            }
        }
        Ending::Lost => {}
        Ending::Failed(error, (class, method)) => {
            tracing::info!("closing the AMQP connection of {peer}: {error}");
            node.statistics.error(error.code);
            let (code, text) = (error.code as u16, &error.to_string());
            output.method(0, &Method::ConnectionClose { code, text, class, method });
            output.flush();
            tokio::select! {
                biased;
                () = close_ok(&mut input) => {}
                () = node.env.sleep_until(deadline) => {}
            }
        }
    }
    output.close(&node.env, deadline).await;
}

/// Discards frames until the client agrees to close. Closing a socket with unread input would reset
/// it, and the client might never see the reason.
async fn close_ok(input: &mut Input) {
    loop {
        match input.next().await {
            Ok(
                None
                | Some(Frame {
                    payload: Payload::Method(id::CONNECTION_CLOSE_OK | id::CONNECTION_CLOSE, _),
                    ..
                }),
            ) => return,
            Ok(Some(_)) => {}
            Err(_) => input.buffer.clear(),
        }
    }
}

impl Connection {
    fn new(
        client: Client,
        (terms, guard): (Terms, Guard),
        (input, output): (Input, Output),
        mailbox: Arc<Mailbox>,
    ) -> Self {
        let name = format!("connection {}", terms.peer);
        Self {
            listing: Self::list(&client, &terms, output.frame_max),
            memory: client.node.env.memory_pool().account(Service::Amqp, &name).reservation(),
            client,
            terms,
            guard,
            input,
            output,
            mailbox,
            channels: BTreeMap::new(),
            closing: BTreeSet::new(),
            failures: Vec::new(),
            publisher: Publisher::default(),
            touched: BTreeMap::new(),
            unflushed: BTreeMap::new(),
            exclusive_queues: BTreeSet::new(),
            turn: 0,
        }
    }

    async fn run(&mut self) -> Ending {
        let env = self.client.node.env.clone();
        let (mut tick, mut heard) = (Box::pin(env.sleep(TICK)), env.now());
        loop {
            if let Err(ending) = self.work().await {
                break ending;
            }
            let may_read = self.may_read();
            tokio::select! {
                biased;
                reason = &mut self.guard.task => break reason.map_or(Ending::Lost, Ending::from),
                inquiry = self.listing.next() => if let Err(error) = self.answer(inquiry) {
                    break error.into();
                },
                () = &mut tick => {
                    tick.set(env.sleep(TICK));
                    // Silence means nothing while the server itself holds the client back.
                    heard = if self.publisher.is_saturated() { env.now() } else { heard };
                    if self.is_dead(heard, may_read).await {
                        break Ending::Lost;
                    }
                    self.publisher.announced = 0;
                    self.check_consumer_timeouts();
                    self.apply_due_prefetches();
                    self.unflushed.retain(|_, (_, is_recent)| std::mem::take(is_recent));
                }
                () = self.mailbox.wake.notified() => {}
                is_open = self.input.fill(), if may_read => {
                    if !is_open {
                        break Ending::Lost;
                    }
                    heard = env.now();
                    self.publisher.begin_batch(heard);
                    if self.input.is_busy() {
                        tokio::task::yield_now().await;
                    }
                }
            }
        }
    }

    /// Whether the socket has failed, or two heartbeats are missing and nothing waits to be read.
    async fn is_dead(&mut self, heard: Instant, may_read: bool) -> bool {
        let silence = self.client.node.env.now().duration_since(heard);
        let is_silent = self.terms.heartbeat.is_some_and(|timeout| silence > 2 * timeout);
        self.output.is_broken() || (is_silent && !(may_read && self.input.is_readable().await))
    }

    fn may_read(&self) -> bool {
        let unsent_max = UNSENT_BYTES_MAX + self.client.node.config.message_bytes_max;
        !self.publisher.is_saturated() && self.output.unsent() < unsent_max
    }

    /// Handles all that has arrived from the client and in the mailbox.
    async fn work(&mut self) -> Result<(), Ending> {
        self.memory.account().check().map_err(memory::out_of_memory)?;
        self.take_outcomes();
        while self.may_read()
            && let Some(Frame { channel, payload }) = self.input.take()?
        {
            let cause = match payload {
                Payload::Method(id, _) => id,
                _ => id::BASIC_PUBLISH,
            };
            if channel == 0 {
                Box::pin(self.connection_frame(&payload)).await?;
            } else if let Err(error) = self.channel_frame(channel, payload).await {
                Box::pin(self.fail(channel, error, cause)).await?;
            }
        }
        self.advance_touched();
        if !self.output.has_backlog() {
            self.take_events();
        }
        self.take_outcomes();
        while let Some((channel, error, cause)) = self.failures.pop() {
            Box::pin(self.fail(channel, error, cause)).await?;
        }
        self.output.flush();
        self.settle_memory();
        Ok(())
    }

    /// Closes a channel with an error, or returns the error if it closes the connection.
    async fn fail(&mut self, number: u16, error: Exception, cause: MethodId) -> Result<(), Ending> {
        if error.code.closes_connection() {
            return Err(Ending::Failed(error, cause));
        }
        self.refuse_channel(number, &error, cause).await;
        Ok(())
    }

    async fn refuse_channel(&mut self, number: u16, error: &Exception, cause: MethodId) {
        if self.channels.contains_key(&number) {
            tracing::debug!("closing an AMQP channel: {error}");
            self.client.node.statistics.error(error.code);
            self.close_channel(number).await;
            self.closing.insert(number);
            let ((class, method), code, text) = (cause, error.code as u16, &error.to_string());
            self.output.method(number, &Method::ChannelClose { code, text, class, method });
        }
    }

    fn touch(&mut self, source: &Source) {
        self.touched.entry(source.id()).or_insert_with(|| source.clone());
    }

    fn advance_touched(&mut self) {
        while let Some((id, source)) = self.touched.pop_first() {
            source.advance();
            self.unflushed.insert(id, (source, true));
        }
    }

    /// Requeues what is unacknowledged, and deletes the exclusive queues.
    async fn release(&mut self) {
        // Otherwise one channel would get the messages that another requeues.
        self.channels.values().for_each(Channel::stop_deliveries);
        while let Some(number) = self.channels.keys().next().copied() {
            self.close_channel(number).await;
        }
        let node = &self.client.node;
        for id in std::mem::take(&mut self.exclusive_queues) {
            let Some(local) = node.existing_local(id) else { continue };
            // The janitor repeats what fails here.
            _ = node.remove_queue(&node.system, &local.queue()).await;
        }
    }

    async fn connection_frame(&mut self, payload: &Payload) -> Result<(), Ending> {
        let (code, reason, cause) = match *payload {
            Payload::Heartbeat => return Ok(()),
            Payload::Method(id::CONNECTION_CLOSE, _) => return Err(Ending::Asked),
            Payload::Method(cause @ id::CONNECTION_UPDATE_SECRET, ref arguments) => {
                let Method::ConnectionUpdateSecret { secret, .. } = Method::read(cause, arguments)?
                else {
                    return Ok(());
                };
                return self
                    .update_secret(secret)
                    .await
                    .map_err(|error| Ending::Failed(error, cause));
            }
            Payload::Method(cause, _) if cause.0 == id::CONNECTION_CLOSE.0 => {
                (Code::CommandInvalid, "unexpected method on channel 0", cause)
            }
            Payload::Method(cause, _) => {
                (Code::ChannelError, "a channel's method on channel 0", cause)
            }
            _ => (Code::UnexpectedFrame, "content on channel 0", (0, 0)),
        };
        Err(Ending::Failed(code.because(reason), cause))
    }
}
