//! Appends messages to one topic in order, and finishes their tickets when they are replicated.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::arguments::Settings;
use amqp_core::topology::Queue;
use amqp_core::{Exception, Message, Schedule};
use client_core::{
    BoxFuture, Cluster, Delivered, Delivery, Error, Header, Producer, ProducerConfig,
    ProducerRecord, Str,
};
use tokio::sync::{mpsc, watch};
use wire::queue::header;

use super::limits::Limits;
use crate::error::from_kafka;
use crate::node::Node;
use crate::statistics::Loss;
use crate::ticket::{Outcome, Ticket};
use crate::topics::TTL_MS_MIN;

/// A consumer that acquires one record reads its whole batch, so batches stay small.
const BATCH_BYTES: usize = 64 << 10;
/// The most entries that are taken from the channel at a time.
const ENTRIES_MAX: usize = 1_024;
/// A message that is not replicated within this time fails.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// An unused writer ends after one to two times this.
const IDLE: Duration = Duration::from_secs(60);

pub(crate) struct Entry {
    /// `None` for an entry whose ticket only tells that the earlier ones are finished.
    pub(crate) message: Option<Message>,
    pub(crate) partition: i32,
    /// Beside the message's own.
    pub(crate) headers: Vec<Header>,
    pub(crate) ticket: Ticket,
}

impl Entry {
    pub(crate) fn for_queue(
        queue: &Queue,
        message: Message,
        schedule: Schedule,
        ticket: Ticket,
    ) -> Self {
        let Schedule { priority, ttl_ms, .. } = schedule;
        // As in RabbitMQ, a message keeps the TTL that the policy had when it arrived.
        let of_policy = queue.policy.get("x-message-ttl").and(queue.settings.message_ttl_ms);
        let ttl_ms = ttl_ms.into_iter().chain(of_policy).min();
        let ttl = ttl_ms.map(|ms| Self::header(header::TTL_MS, ms.max(TTL_MS_MIN)));
        let urgency = queue.settings.urgency(priority);
        let urgency = (urgency > 0).then(|| Self::header(header::PRIORITY, urgency));
        let partition = queue.settings.level(priority).into();
        let headers = ttl.into_iter().chain(urgency).collect();
        Self { message: Some(message), partition, headers, ticket }
    }

    pub(super) fn barrier(ticket: Ticket) -> Self {
        Self { message: None, partition: 0, headers: Vec::new(), ticket }
    }

    pub(crate) fn header(name: &'static str, value: impl ToString) -> Header {
        Header { key: name.into(), value: Some(value.to_string().into()) }
    }

    /// Whether the leader may dead-letter or drop the message, without asking this node.
    fn may_be_given_up(&self, queue: &Settings) -> bool {
        self.message.is_some()
            && (queue.message_ttl_ms.is_some()
                || queue.delivery_limit.is_some()
                || self.headers.iter().any(|it| it.key == header::TTL_MS))
    }
}

/// The channel is bounded by its senders, which limit the tickets that they have outstanding.
pub(crate) struct Writer(mpsc::UnboundedSender<Entry>, env::Task<()>);

impl Writer {
    /// When `deleted` turns true, the remaining messages count as stored and deleted.
    pub(super) fn start(
        node: &Node,
        cluster: &Cluster,
        topic: Str,
        limits: Option<Limits>,
        deleted: Option<watch::Receiver<bool>>,
    ) -> Self {
        let bytes_max = node.config.record_bytes_max();
        let config = ProducerConfig {
            batch_size: BATCH_BYTES,
            linger: Duration::ZERO,
            buffer_memory: 2 * bytes_max.max(16 << 20),
            request_size_max: bytes_max,
            delivery_timeout: DELIVERY_TIMEOUT,
            retry_backoff: Duration::from_millis(25),
            may_create_topics: false,
            ..ProducerConfig::default()
        };
        let (sender, entries) = mpsc::unbounded_channel();
        let mut task = WriterTask {
            producer: Producer::new(cluster, config),
            env: node.env.clone(),
            topic,
            limits,
            entries,
            taken: VecDeque::new(),
            sending: None,
            oldest: None,
            sent: VecDeque::new(),
            last_failure: None,
        };
        let task = node.env.spawn(
            "amqp writer",
            Box::pin(async move {
                tokio::select! {
                    biased;
                    () = is_set(deleted) => task.discard(),
                    () = task.run() => {}
                }
            }),
        );
        Self(sender, task)
    }

    /// Starts a writer for a topic that is not a queue's.
    pub(crate) fn plain(node: &Node, topic: Str) -> Self {
        Self::start(node, &node.system.cluster, topic, None, None)
    }

    /// Whether it has ended for lack of use, so that another must be started.
    pub(crate) fn has_ended(&self) -> bool {
        self.0.is_closed()
    }

    /// Fails the messages that are not stored yet.
    pub(crate) fn abort(self) {
        self.1.abort();
    }

    pub(crate) fn send(&self, entry: Entry) {
        // If it has ended, the dropped ticket reports the failure.
        _ = self.0.send(entry);
    }
}

pub(super) async fn is_set(flag: Option<watch::Receiver<bool>>) {
    match flag {
        Some(mut flag) => _ = flag.wait_for(|is_set| *is_set).await,
        None => std::future::pending().await,
    }
}

type Settled = Result<Delivered, Arc<Error>>;

/// Every ticket is in one of its fields at each `await`, so that `discard` finds them all.
struct WriterTask {
    env: env::Env,
    producer: Producer,
    topic: Str,
    limits: Option<Limits>,
    entries: mpsc::UnboundedReceiver<Entry>,
    taken: VecDeque<Entry>,
    sending: Option<Ticket>,
    oldest: Option<(BoxFuture<'static, Settled>, Ticket)>,
    sent: VecDeque<(Option<Delivery>, Ticket)>,
    /// It is logged once, however many messages it fails.
    last_failure: Option<Exception>,
}

impl WriterTask {
    async fn run(&mut self) {
        let (mut received, mut is_used) = (Vec::new(), false);
        let mut idle = Box::pin(self.env.sleep(IDLE));
        loop {
            let oldest = async {
                match &mut self.oldest {
                    Some((settled, _)) => settled.await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                result = oldest => self.finish_oldest(result),
                count = self.entries.recv_many(&mut received, ENTRIES_MAX) => {
                    if count == 0 {
                        return self.finish_all().await;
                    }
                    is_used = true;
                    self.taken.extend(received.drain(..));
                    self.send_taken().await;
                }
                () = &mut idle => {
                    if !std::mem::take(&mut is_used) && self.oldest.is_none() {
                        self.entries.close();
                    }
                    idle.set(self.env.sleep(IDLE));
                }
            }
        }
    }

    async fn send_taken(&mut self) {
        let Some(limits) = &mut self.limits else { return self.send(self.taken.len()).await };
        let queue = limits.stored.queue.get();
        let may_be_given_up = self.taken.iter().any(|it| it.may_be_given_up(&queue.settings));
        if may_be_given_up && let Err(error) = limits.stored.await_dead_letter_topic().await {
            self.taken.drain(..).for_each(|it| it.ticket.finish(Outcome::Failed(error.clone())));
        } else if limits.apply() {
            Box::pin(self.send_limited()).await;
        } else {
            self.send(self.taken.len()).await;
        }
    }

    /// Gives the producer the first `count` entries.
    async fn send(&mut self, count: usize) {
        for _ in 0..count {
            let Some(Entry { message, partition, headers: own, ticket }) = self.taken.pop_front()
            else {
                break;
            };
            let Some(message) = message else {
                self.sent.push_back((None, ticket));
                continue;
            };
            let (key, value, mut headers) = message.into_record();
            headers.extend(own);
            let (topic, partition, key, value) =
                (self.topic.clone(), Some(partition), Some(key), Some(value));
            let record = ProducerRecord { topic, partition, timestamp: None, key, value, headers };
            self.sending = Some(ticket);
            let result = self.producer.send(record).await;
            let Some(ticket) = self.sending.take() else { continue };
            match result {
                Ok(delivery) => self.sent.push_back((Some(delivery), ticket)),
                Err(error) => {
                    // Each of the others would wait just as long for the same error.
                    let failed = self.failure(&error);
                    let is_general = !matches!(error, Error::RecordTooLarge { .. });
                    let others = self.taken.drain(..if is_general { self.taken.len() } else { 0 });

                    others
                        .map(|it| it.ticket)
                        .chain([ticket])
                        .for_each(|it| it.finish(failed.clone()));
                }
            }
        }
        self.finish_known();
    }

    /// Sends all entries within the queue's length limits, which needs the earlier ones stored.
    async fn send_limited(&mut self) {
        while !self.taken.is_empty() {
            // An entry without a message must also wait for the trimming after the earlier ones.
            let messages = self.taken.iter().take_while(|it| it.message.is_some()).count();
            let Some(limits) = self.limits.as_mut().filter(|_| messages > 0) else {
                if let Some(limits) = &mut self.limits {
                    limits.trim_if_asked().await;
                }
                self.send(1).await;
                continue;
            };
            let admitted = limits.admit(&mut self.taken, messages).await;
            self.send(admitted).await;
            self.finish_all().await;
            if let Some(limits) = &mut self.limits {
                limits.trim().await;
            }
        }
    }

    fn outcome(&mut self, result: Settled) -> Outcome {
        result.map_or_else(|error| self.failure(&error), |_| Outcome::Stored)
    }

    fn failure(&mut self, error: &Error) -> Outcome {
        let failure = from_kafka(error);
        if self.last_failure.replace(failure.clone()).as_ref() != Some(&failure) {
            tracing::warn!("cannot store AMQP messages in topic {}: {error}", self.topic);
        }
        Outcome::Failed(failure)
    }

    fn finish_oldest(&mut self, result: Settled) {
        if let Some((_, ticket)) = self.oldest.take() {
            ticket.finish(self.outcome(result));
        }
        self.finish_known();
    }

    /// Finishes the tickets whose result is known, up to the first that has to be waited for.
    fn finish_known(&mut self) {
        while self.oldest.is_none()
            && let Some((delivery, ticket)) = self.sent.pop_front()
        {
            match delivery.map(|delivery| delivery.outcome().ok_or(delivery)) {
                None => ticket.finish(Outcome::Stored),
                Some(Ok(result)) => ticket.finish(self.outcome(result)),
                Some(Err(delivery)) => self.oldest = Some((Box::pin(delivery.settled()), ticket)),
            }
        }
    }

    async fn finish_all(&mut self) {
        while let Some((settled, _)) = &mut self.oldest {
            let result = settled.await;
            self.finish_oldest(result);
        }
    }

    fn discard(&mut self) {
        self.entries.close();
        self.taken.extend(std::iter::from_fn(|| self.entries.try_recv().ok()));
        let messages = usize::from(self.oldest.is_some())
            + self.sent.iter().filter(|it| it.0.is_some()).count()
            + usize::from(self.sending.is_some())
            + self.taken.iter().filter(|it| it.message.is_some()).count();
        if let Some(limits) = self.limits.as_ref().filter(|_| messages > 0) {
            limits.stored.node.statistics.dropped(Loss::QueueDeleted, messages as u64);
        }
        let tickets = (self.oldest.take().map(|(_, ticket)| ticket).into_iter())
            .chain(self.sent.drain(..).map(|(_, ticket)| ticket))
            .chain(self.sending.take())
            .chain(self.taken.drain(..).map(|entry| entry.ticket));
        tickets.for_each(|ticket| ticket.finish(Outcome::Stored));
    }
}
