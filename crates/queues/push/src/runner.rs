//! Runs one subscription: takes records from its share group, sends them, and acknowledges them.
//!
//! **Invariant:** a record is accepted only after the target has responded to it with 2xx.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use budget::Reservation;
use client_core::{
    AcknowledgeType, BoxFuture, Cluster, ConsumedRecord, ConsumerConfig, RecordId, ShareEvent,
    ShareHandle, ShareStream,
};
use env::{Env, Instant};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use schema_client::{ReadError, ReadRules};
use tls::Connector;
use tokio::sync::oneshot;
use web::client::Client;

use crate::message::Message;
use crate::outcome::Outcome;
use crate::status::SharedStatus;
use crate::subscription::Subscription;
use crate::window::Window;

/// No more records are fetched while the held ones are larger than this.
const HELD_BYTES_MAX: usize = 16 << 20;
/// The held records are reserved in the memory pool in steps of this size. Less needs no reservation.
const RESERVATION_STEP: usize = 64 << 10;
/// How many further records are tried on an unavailable target, in case the first ones are the cause.
const PROBES_MAX: usize = 32;
const BLAMED_MAX: usize = 100_000;
const UNANSWERED_MAX: usize = 100_000;
const FETCH_BYTES_MAX: i32 = 4 << 20;
/// How long open requests may take when the subscription stops, unless it moves to another broker.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// Unused connections are closed after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_secs(2);

pub(crate) struct Runner {
    pub(crate) cluster: Cluster,
    pub(crate) subscription: Subscription,
    pub(crate) tls: Connector,
    pub(crate) registry: Option<Arc<schema_client::Client>>,
    pub(crate) status: SharedStatus,
}

/// Why a member leaves the group, and joins again.
enum Interruption {
    Consumer(client_core::Error),
    Rules(ReadError),
}

struct Sent {
    message: Message,
    client: Client,
    outcome: Outcome,
    began: Instant,
}

/// The records that one member of the group holds.
struct Session<'a> {
    runner: &'a Runner,
    handle: ShareHandle,
    rules: ReadRules,
    window: Window,
    waiting: VecDeque<Message>,
    /// The target was unavailable for these. They stay locked, so an outage uses up no attempts.
    deferred: VecDeque<Message>,
    accepted: u64,
    /// The records for which alone the target has been unavailable.
    blamed: BTreeSet<RecordId>,
    /// The records for which a request got no response. The cause may be another record, which made
    /// the target hang or crash. So their last attempt is sent alone.
    unanswered: BTreeSet<RecordId>,
    /// The open request is such a last attempt.
    is_alone: bool,
    requests: FuturesUnordered<BoxFuture<'a, Sent>>,
    /// Of `waiting`, `deferred` and `requests`.
    held_bytes: usize,
    memory: Reservation,
    idle: Vec<Client>,
}

impl Runner {
    /// Runs until the sender of `stop` is dropped.
    pub(crate) async fn run(self, mut stop: oneshot::Receiver<()>) {
        // The previous task has ended, but may have crashed with open requests.
        self.status.lock().in_flight = 0;
        while let Err(error) = self.consume(&mut stop).await {
            let error = match error {
                Interruption::Consumer(error) => format!("cannot consume: {error}"),
                Interruption::Rules(error) => format!("topic {}: {error}", self.subscription.topic),
            };
            let now_ms = self.env().clock().wall_ms();
            self.status.lock().fail(&self.subscription.group, error, now_ms);
            tokio::select! {
                biased;
                _ = &mut stop => return,
                () = self.env().sleep(RETRY_DELAY) => {}
            }
        }
    }

    fn env(&self) -> &Env {
        self.cluster.env()
    }

    async fn consume(&self, stop: &mut oneshot::Receiver<()>) -> Result<(), Interruption> {
        let Subscription { group, topic, .. } = &self.subscription;
        let config = ConsumerConfig {
            group_id: Some(group.clone()),
            fetch_bytes_max: FETCH_BYTES_MAX,
            fetch_wait_max: Duration::from_secs(5),
            may_create_topics: false,
            ..ConsumerConfig::default()
        };
        let mut stream = ShareStream::open(&self.cluster, config, std::slice::from_ref(topic))
            .map_err(Interruption::Consumer)?;
        let mut session = Session::new(self, stream.handle());
        let mut drain_timeout = DRAIN_TIMEOUT;
        let result = loop {
            let now = self.env().now();
            let resume_at = session.window.paused_until(now);
            if resume_at.is_none() {
                session.send();
            }
            let limit = session.limit();
            session.handle.set_limit(limit);
            let idle_at = (!session.idle.is_empty()).then(|| now + IDLE_TIMEOUT);
            let wake_at = resume_at.or(idle_at);
            tokio::select! {
                biased;
                moved = &mut *stop => {
                    if moved.is_ok() {
                        drain_timeout += self.subscription.timeout;
                    }
                    break Ok(());
                }
                Some(sent) = session.requests.next() => session.finish(sent),
                event = stream.next() => match event {
                    Ok(ShareEvent::Records(records)) => {
                        if let Err(error) = Box::pin(session.take(records)).await {
                            break Err(Interruption::Rules(error));
                        }
                    }
                    Ok(ShareEvent::Lost { records, .. }) => session.lose(|id| records.contains(id)),
                    Err(error) => break Err(Interruption::Consumer(error)),
                },
                () = self.env().sleep_until(wake_at.unwrap_or(now)), if wake_at.is_some() => {
                    session.idle.clear();
                }
            }
        };
        session.drain(drain_timeout).await;
        stream.close().await;
        result
    }

    /// Gives a record the key and the value that its schemas allow readers to see.
    async fn apply_rules(
        &self,
        rules: &ReadRules,
        record: &mut ConsumedRecord,
    ) -> Result<(), ReadError> {
        let Some(registry) = &self.registry else { return Ok(()) };
        let ConsumedRecord { topic, key, value, headers, .. } = record;
        rules.apply_to_record(registry, topic, key, value, headers).await
    }

    fn client(&self) -> Client {
        let Subscription { url, timeout, .. } = &self.subscription;
        let tls = url.is_tls.then(|| self.tls.clone());
        Client::new(self.env().clone(), &url.host, url.port, tls, *timeout)
    }

    async fn post(&self, mut client: Client, message: Message) -> Sent {
        let began = self.env().now();
        let outcome = match client.connect().await {
            Ok(()) => {
                let request = message.request(&self.subscription, self.env().clock().wall_ms());
                let head = client.send_for_head(&request).await;
                head.map_or_else(Outcome::NoResponse, |(status, headers)| {
                    Outcome::of_response(status, &headers, self.env().clock().wall_ms())
                })
            }
            Err(error) => Outcome::NoConnection(error),
        };
        Sent { message, client, outcome, began }
    }
}

impl<'a> Session<'a> {
    fn new(runner: &'a Runner, handle: ShareHandle) -> Self {
        Session {
            runner,
            handle,
            rules: ReadRules::new(runner.env()),
            window: Window::new(runner.subscription.in_flight_max),
            waiting: VecDeque::new(),
            deferred: VecDeque::new(),
            accepted: 0,
            blamed: BTreeSet::new(),
            unanswered: BTreeSet::new(),
            is_alone: false,
            requests: FuturesUnordered::new(),
            held_bytes: 0,
            memory: env::current_account().reservation(),
            idle: Vec::new(),
        }
    }

    /// The number of records to hold: twice the window, so that the next ones are at hand. It is one
    /// while the memory pool has no room for those that are held.
    fn limit(&mut self) -> usize {
        let steps = self.held_bytes / RESERVATION_STEP;
        let has_room = self.memory.try_resize(steps * RESERVATION_STEP).is_ok();
        let probes = self.deferred.len().min(PROBES_MAX);
        if has_room && self.held_bytes < HELD_BYTES_MAX {
            2 * self.window.size() + probes
        } else {
            1
        }
    }

    /// Fails if no record can be sent. That uses up no delivery attempt.
    async fn take(&mut self, records: Vec<ConsumedRecord>) -> Result<(), ReadError> {
        let runner = self.runner;
        let mut records = records.into_iter();
        while let Some(mut record) = records.next() {
            let message = match runner.apply_rules(&self.rules, &mut record).await {
                Ok(()) => Message::new(&runner.subscription, &record),
                Err(ReadError::Record(reason)) => {
                    self.reject(&record, &reason);
                    continue;
                }
                Err(error) => {
                    for record in std::iter::once(record).chain(records) {
                        self.acknowledge(record.id(), AcknowledgeType::PutBack);
                    }
                    return Err(error);
                }
            };
            let Some(message) = message else {
                self.reject(&record, "its headers do not fit into an HTTP request");
                continue;
            };
            self.held_bytes += message.bytes();
            self.waiting.push_back(message);
        }
        Ok(())
    }

    fn reject(&self, record: &ConsumedRecord, reason: &str) {
        let ConsumedRecord { partition, offset, .. } = record;
        let error = format!("offset {offset} of partition {partition} was rejected: {reason}");
        self.runner.status.lock().reject(error, self.runner.env().clock().wall_ms());
        self.acknowledge(record.id(), AcknowledgeType::Reject);
    }

    fn lose(&mut self, is_lost: impl Fn(&RecordId) -> bool) {
        for held in [&mut self.waiting, &mut self.deferred] {
            held.retain(|message| {
                let is_lost = is_lost(&message.record);
                self.held_bytes -= if is_lost { message.bytes() } else { 0 };
                !is_lost
            });
        }
    }

    /// A failing target gets a record that it has not seen, which shows whether it fails for all.
    fn next(&mut self) -> Option<Message> {
        let deferred = self.window.is_healthy().then(|| self.deferred.pop_front()).flatten();
        deferred.or_else(|| self.waiting.pop_front()).or_else(|| self.deferred.pop_front())
    }

    fn send(&mut self) {
        while self.requests.len() < self.window.size()
            && !self.is_alone
            && let Some(message) = self.next()
        {
            let goes_alone = message.is_last_attempt && self.unanswered.contains(&message.record);
            if goes_alone && !self.requests.is_empty() {
                return self.waiting.push_front(message);
            }
            self.is_alone = goes_alone;
            let client = self.idle.pop().unwrap_or_else(|| self.runner.client());
            self.requests.push(Box::pin(self.runner.post(client, message)));
            self.runner.status.lock().in_flight += 1;
        }
    }

    /// The record is the cause if the target has accepted others between two of its failures. That is
    /// remembered for its later attempts, which would otherwise look like an outage.
    fn blames(&mut self, message: &mut Message) -> bool {
        if message.deferred_at.replace(self.accepted).is_some_and(|at| at < self.accepted) {
            if self.blamed.len() >= BLAMED_MAX {
                self.blamed.clear();
            }
            self.blamed.insert(message.record);
            self.window.restore();
        }
        self.blamed.contains(&message.record)
    }

    fn finish(&mut self, Sent { mut message, client, mut outcome, began }: Sent) {
        let (env, group) = (self.runner.env(), &self.runner.subscription.group);
        if let Outcome::Unavailable { status, .. } = outcome
            && !outcome.is_throttling()
            && self.blames(&mut message)
        {
            outcome = Outcome::Rejected(status);
        }
        self.window.observe(&outcome, message.is_retry, env.now(), env.random());
        {
            let mut status = self.runner.status.lock();
            status.in_flight -= 1;
            let result = (&outcome, self.window.is_healthy());
            status.count(group, result, env.now() - began, env.clock().wall_ms());
        }
        self.is_alone = false;
        self.note_response(&message, &outcome);
        let kind = match outcome {
            Outcome::NoConnection(_) => return self.waiting.push_front(message),
            Outcome::Unavailable { .. } => {
                self.idle.push(client);
                return self.deferred.push_back(message);
            }
            Outcome::Accepted => {
                self.accepted += 1;
                AcknowledgeType::Accept
            }
            Outcome::Rejected(_) | Outcome::NoResponse(_) => AcknowledgeType::Release,
        };
        self.idle.push(client);
        self.held_bytes -= message.bytes();
        self.acknowledge(message.record, kind);
    }

    fn note_response(&mut self, message: &Message, outcome: &Outcome) {
        match outcome {
            Outcome::NoResponse(_) if !message.is_last_attempt => {
                if self.unanswered.len() >= UNANSWERED_MAX {
                    self.unanswered.clear();
                }
                self.unanswered.insert(message.record);
            }
            Outcome::NoConnection(_) | Outcome::Unavailable { .. } => {}
            Outcome::Rejected(_) if !message.is_last_attempt => {}
            _ => _ = self.unanswered.remove(&message.record),
        }
    }

    fn acknowledge(&self, id: RecordId, kind: AcknowledgeType) {
        self.handle.acknowledge(&self.runner.subscription.topic, id, kind);
    }

    /// Waits for the open requests, so that a restart sends no record twice.
    async fn drain(mut self, timeout: Duration) {
        self.handle.set_limit(0);
        let deadline = self.runner.env().now() + timeout;
        loop {
            while let Some(message) = self.next() {
                self.acknowledge(message.record, AcknowledgeType::PutBack);
            }
            if self.requests.is_empty() {
                break;
            }
            tokio::select! {
                biased;
                Some(sent) = self.requests.next() => self.finish(sent),
                () = self.runner.env().sleep_until(deadline) => break,
            }
        }
        self.runner.status.lock().in_flight -= self.requests.len();
    }
}
