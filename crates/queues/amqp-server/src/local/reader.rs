//! A user's share stream of a queue, which serves all their consumers on this node.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::dead_letter::Reason;
use amqp_core::queue::{
    Acknowledgement, Consumer, ConsumerId, Consumers, Item, Position, Verdict, Window,
};
use amqp_core::{Exception, Message};
use client_core::{
    AcknowledgeType, BoxFuture, ConsumedRecord, ConsumerConfig, RecordId, ShareEvent, ShareHandle,
    ShareStream, Str,
};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::writer::is_set;
use super::{Current, Local, Stored};
use crate::account::Account;
use crate::connection::Outlet;
use crate::dead_letters::{Cause, DeadLetter, park};
use crate::error::{OrException, Result, from_kafka};
use crate::node::Node;
use crate::statistics::Loss;
use crate::ticket::{Outcome, Ticket};

/// Acknowledgements wait this long for others, since each request costs a replicated write.
const LINGER: Duration = Duration::from_millis(20);
/// A reader that nobody uses ends after at most this time.
const IDLE: Duration = Duration::from_secs(10);
const FETCH_RECORDS_MAX: usize = 2_048;
const FETCH_BYTES_MAX: i32 = 1 << 20;

pub(crate) struct Reader {
    pub(super) id: u64,
    node: Arc<Node>,
    pub(super) queue: Current,
    topic: Str,
    handle: ShareHandle,
    state: Mutex<State>,
    /// Tells the task that a requeue has to be waited for, or that the last consumer has left.
    wake: Arc<Notify>,
}

struct State {
    window: Window<Outlet>,
    limit: usize,
    /// Set when the stream has ended: by an error, or because the queue was deleted.
    end: Option<Option<Exception>>,
}

/// The settings of the server's share streams.
pub(crate) fn stream_config(group: &Str) -> ConsumerConfig {
    ConsumerConfig {
        group_id: Some(group.clone()),
        poll_records_max: FETCH_RECORDS_MAX,
        fetch_bytes_max: FETCH_BYTES_MAX,
        fetch_wait_max: Duration::from_secs(5),
        retry_backoff: Duration::from_millis(25),
        // An idle stream refreshes its metadata only once.
        metadata_age_max: Duration::from_secs(20),
        may_create_topics: false,
        ..ConsumerConfig::default()
    }
}

fn position(RecordId { partition, offset, leader_epoch, timestamp }: RecordId) -> Position {
    let level = Reverse(u8::try_from(partition).unwrap_or(u8::MAX));
    Position { level, offset, origin: (leader_epoch, timestamp) }
}

fn record_id(Position { level, offset, origin: (leader_epoch, timestamp) }: Position) -> RecordId {
    RecordId { partition: level.0.into(), offset, leader_epoch, timestamp }
}

impl Reader {
    pub(super) fn open(stored: &Stored, account: &Account) -> Result<Arc<Self>> {
        let topic = account.name(&stored.topic);
        let topics = std::slice::from_ref(&topic);
        let stream = ShareStream::open_multiplexed(&account.cluster, stream_config(&topic), topics);
        let stream = stream.or_exception()?;
        let state =
            State { window: Window::new(&stored.queue.get().settings), limit: 0, end: None };
        let reader = Arc::new(Self {
            id: stored.node.next_id(),
            node: Arc::clone(&stored.node),
            queue: stored.queue.clone(),
            topic,
            handle: stream.handle(),
            state: Mutex::new(state),
            wake: Arc::default(),
        });
        reader.handle.set_linger(LINGER);
        let task = Arc::clone(&reader).run(stream, stored.deleted.subscribe());
        drop(stored.node.env.spawn("amqp reader", Box::pin(task)));
        Ok(reader)
    }

    async fn run(mut self: Arc<Self>, mut stream: ShareStream, deleted: watch::Receiver<bool>) {
        let (env, wake) = (self.node.env.clone(), Arc::clone(&self.wake));
        let (mut deleted, mut idle) = (Box::pin(is_set(Some(deleted))), Box::pin(env.sleep(IDLE)));
        let mut storing: Option<(u64, BoxFuture<'static, ()>)> = None;
        loop {
            let (requeues, deadline_ms, is_consumed) = {
                let window = &self.state.lock().window;
                (window.pending_requeues(), window.deadline_ms(), !window.consumers.is_empty())
            };
            if storing.is_none() {
                storing = requeues.map(|token| (token, self.store_requeues()));
            }
            let deadline = deadline_ms.map(|ms| self.node.instant(ms));
            let stored = async {
                let (token, flushed) = storing.as_mut()?;
                flushed.await;
                Some(*token)
            };
            let stale = async {
                env.sleep_until(deadline?).await;
                Some(())
            };
            tokio::select! {
                biased;
                () = &mut deleted => return self.end(None),
                event = stream.next() => match event {
                    Ok(event) => self.take_event(event),
                    Err(error) => {
                        tracing::warn!("cannot consume from topic {}: {error}", self.topic);
                        return self.end(Some(from_kafka(&error)));
                    }
                },
                Some(token) = stored => {
                    self.state.lock().window.requeues_stored(token);
                    storing = None;
                }
                () = wake.notified() => {}
                Some(()) = stale => {}
                () = &mut idle, if !is_consumed => {
                    // Consumers and unacknowledged deliveries each hold a reference.
                    let Err(used) = Arc::try_unwrap(self) else { return };
                    self = used;
                    idle.set(env.sleep(IDLE));
                }
            }
            self.advance();
        }
    }

    /// Deliveries pause until this ends, so a full queue drops a requeued message before a consumer
    /// gets it, as in RabbitMQ.
    fn store_requeues(&self) -> BoxFuture<'static, ()> {
        let flushed = self.handle.flush();
        let queue = self.queue.get();
        match self.node.existing_local(queue.id) {
            Some(Local::Stored(stored)) if queue.settings.drops_head() => {
                let trimmed = stored.trim();
                Box::pin(async move { _ = tokio::join!(flushed, trimmed) })
            }
            _ => flushed,
        }
    }

    /// Returns the messages to deliver, and parks those that have had all their attempts.
    fn items(self: &Arc<Self>, records: Vec<ConsumedRecord>) -> Vec<Item> {
        let is_redelivered = self.handle.redelivery_test();
        let items = records.into_iter().map(|record| self.item(is_redelivered(&record), record));
        let mut items: Vec<Item> = items.collect();
        let queue = self.queue.get();
        for item in items.extract_if(.., |it| queue.settings.parks_after(it.deliveries)) {
            let is_new = self.state.lock().window.hold(item.position);
            if is_new {
                let cause = Cause::DeliveryLimit { deliveries: item.deliveries };
                park(
                    &self.node,
                    Arc::clone(&queue),
                    item.message,
                    cause,
                    self.leaving(item.position),
                );
            }
        }
        items
    }

    fn item(&self, redelivered: bool, record: ConsumedRecord) -> Item {
        let position = position(record.id());
        let ConsumedRecord { delivery_count, key, value, headers, .. } = record;
        let queue = self.queue.get();
        let message = Message::from_record(&queue.name, key, value, &headers);
        let earlier = u32::try_from(delivery_count.unwrap_or(1) - 1).unwrap_or(0);
        let mut item = Item::acquired(position, message, earlier);
        item.redelivered = redelivered;
        if headers.iter().any(|it| it.key == wire::queue::header::PRIORITY) {
            item.urgency = queue.settings.urgency(item.message.properties().priority.unwrap_or(0));
        }
        item
    }

    fn take_event(self: &Arc<Self>, event: ShareEvent) {
        match event {
            ShareEvent::Records(records) => {
                let items = self.items(records);
                let now_ms = self.node.now_ms();
                let window = &mut self.state.lock().window;
                items.into_iter().for_each(|item| window.arrived(item, now_ms));
            }
            ShareEvent::Lost { records, .. } => {
                let window = &mut self.state.lock().window;
                records.into_iter().for_each(|id| window.lost(position(id)));
            }
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.state.lock().end.is_none()
    }

    /// Cancels the consumers. With an error, their channels are closed.
    pub(super) fn end(&self, error: Option<Exception>) {
        let mut state = self.state.lock();
        state.window.lost_all();
        state.window.consumers.take_all().iter().for_each(|outlet| outlet.cancel(error.clone()));
        state.end.get_or_insert(error);
        self.wake.notify_one();
    }

    pub(super) fn with_consumers<T>(&self, change: impl FnOnce(&mut Consumers<Outlet>) -> T) -> T {
        let consumers = &mut self.state.lock().window.consumers;
        let result = change(consumers);
        if consumers.is_empty() {
            self.wake.notify_one();
        }
        result
    }

    pub(super) fn reconfigure(&self) {
        self.state.lock().window.reconfigure(&self.queue.get().settings);
    }

    pub(super) fn delivered(&self, item: &mut Item) {
        let has_exchange = self.queue.get().settings.dead_letter_exchange.is_some();
        item.keep_within(has_exchange.then_some(&self.node.unacked_budget));
    }

    /// Undoes [`take`](Self::take).
    pub(super) fn give_back(&self, item: &Item) {
        self.state.lock().window.give_back(item.position);
    }

    pub(super) fn add(&self, consumer: Consumer<Outlet>) {
        let state = &mut *self.state.lock();
        match &state.end {
            None => state.window.consumers.add(consumer),
            Some(error) => consumer.sink.cancel(error.clone()),
        }
    }

    /// Acquires up to `count` messages that the caller must settle, without waiting for new ones.
    pub(super) async fn take(self: &Arc<Self>, count: usize) -> Result<Vec<Item>> {
        loop {
            let records = self.handle.fetch_once(count.min(FETCH_RECORDS_MAX)).await;
            if records.is_empty() {
                // If the stream has failed, this lets the task see why.
                tokio::task::yield_now().await;
                return self.state.lock().end.clone().flatten().map_or(Ok(Vec::new()), Err);
            }
            let mut items = self.items(records);
            items.retain(|item| self.state.lock().window.hold(item.position));
            self.advance();
            if !items.is_empty() {
                return Ok(items);
            }
        }
    }

    pub(super) fn settle(
        self: &Arc<Self>,
        consumer: Option<ConsumerId>,
        item: Item,
        verdict: Verdict,
    ) {
        let queue = self.queue.get();
        self.state.lock().window.credit(consumer);
        if verdict == Verdict::Reject && item.is_kept() {
            self.dead_letter(item, Reason::Rejected);
        } else {
            if verdict == Verdict::Reject && queue.settings.dead_letter_exchange.is_none() {
                self.node.statistics.dropped(Loss::Died(Reason::Rejected), 1);
            }
            self.state.lock().window.settle(item.position, verdict);
        }
        // A consumer with a higher priority may be waiting for this delivery to be settled.
        if queue.settings.single_active_consumer
            && let Some(local) = self.node.existing_local(queue.id)
        {
            let is_vacant = local.roster().active.is_none();
            if is_vacant {
                local.elect(&self.node);
            }
        }
    }

    /// The ticket of a record's copy. The record is accepted once that is stored, and otherwise
    /// delivered again.
    fn leaving(self: &Arc<Self>, position: Position) -> Ticket {
        let reader = Arc::clone(self);
        Ticket::new(move |outcome| {
            let has_failed = matches!(outcome, Outcome::Failed(_));
            let verdict = if has_failed { Verdict::Requeue } else { Verdict::Accept };
            reader.state.lock().window.settle(position, verdict);
            reader.advance();
        })
    }

    pub(super) fn dead_letter(self: &Arc<Self>, item: Item, reason: Reason) {
        let ticket = self.leaving(item.position);
        DeadLetter::new(self.queue.get(), item.message, reason, ticket).send(&self.node);
    }

    pub(super) fn put_back(&self) {
        self.state.lock().window.put_back();
        self.advance();
    }

    pub(super) fn advance(&self) {
        let state = &mut *self.state.lock();
        for (position, kind) in state.window.advance(self.node.now_ms()) {
            let kind = match kind {
                Acknowledgement::Accept => AcknowledgeType::Accept,
                Acknowledgement::Release => {
                    self.wake.notify_one();
                    AcknowledgeType::Release
                }
                Acknowledgement::Reject => AcknowledgeType::Reject,
                Acknowledgement::PutBack => AcknowledgeType::PutBack,
            };
            self.handle.acknowledge(&self.topic, record_id(position), kind);
        }
        let limit = state.window.limit();
        if std::mem::replace(&mut state.limit, limit) != limit {
            self.handle.set_limit(limit);
        }
    }

    pub(super) fn flush(&self) -> BoxFuture<'static, ()> {
        self.handle.flush()
    }
}
