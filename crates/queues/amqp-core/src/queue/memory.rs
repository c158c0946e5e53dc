//! A queue whose messages are in memory.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Budget, ConsumerId, Consumers, Item, Position, Sink, Verdict};
use crate::arguments::{Overflow, Settings};
use crate::dead_letter::Reason;
use crate::{Message, Schedule};

/// What a message costs beside its parts.
const ITEM_OVERHEAD: usize = 256;

/// Why a queue does not take a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    LengthLimit,
    OutOfMemory,
}

/// After each change, the driver calls [`advance`](Self::advance).
#[derive(Debug)]
pub struct MemoryQueue<S> {
    pub consumers: Consumers<S>,
    settings: Settings,
    budget: Arc<Budget>,
    ready: BTreeMap<Position, Item>,
    /// The size of the bodies in `ready`.
    body_bytes: usize,
    /// By due time and order of arrival.
    delayed: BTreeMap<(i64, i64), Item>,
    next_offset: i64,
    /// A message was requeued since the last [`advance`](Self::advance).
    has_requeued: bool,
    dead: Vec<(Item, Reason)>,
}

impl<S: Sink> MemoryQueue<S> {
    pub fn new(settings: Settings, budget: Arc<Budget>) -> Self {
        Self {
            consumers: Consumers::new(settings.single_active_consumer),
            settings,
            budget,
            ready: BTreeMap::new(),
            body_bytes: 0,
            delayed: BTreeMap::new(),
            next_offset: 0,
            has_requeued: false,
            dead: Vec::new(),
        }
    }

    /// Applies a changed policy. As in RabbitMQ, waiting messages keep their expiry.
    pub fn reconfigure(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// The number of messages that wait for a consumer.
    pub fn ready(&self) -> usize {
        self.ready.len()
    }

    /// # Errors
    /// The queue is full and rejects publishes, or the node's memory for queues is used up.
    pub fn publish(
        &mut self,
        message: &Message,
        schedule: Schedule,
        now_ms: i64,
    ) -> Result<(), Refusal> {
        let held = self.body_bytes + self.ready.len() * ITEM_OVERHEAD;
        let charge = self.budget.charge(message.size() + ITEM_OVERHEAD, held);
        let charge = Some(charge.ok_or(Refusal::OutOfMemory)?);
        let due_ms = now_ms + schedule.delay_ms;
        let ttl_ms = schedule.ttl_ms.into_iter().chain(self.settings.message_ttl_ms).min();
        let level = Reverse(schedule.priority.min(self.settings.max_priority));
        let item = Item {
            position: Position { level, offset: self.take_offset(), origin: (0, 0) },
            message: message.detach(),
            deliveries: 0,
            redelivered: false,
            expires_ms: ttl_ms.map_or(i64::MAX, |ttl_ms| due_ms + ttl_ms),
            urgency: 0,
            charge,
        };
        if schedule.delay_ms > 0 {
            self.delayed.insert((due_ms, item.position.offset), item);
            return Ok(());
        }
        self.admit(item)
    }

    fn take_offset(&mut self) -> i64 {
        self.next_offset += 1;
        self.next_offset
    }

    fn admit(&mut self, item: Item) -> Result<(), Refusal> {
        let overflow = self.settings.overflow;
        if overflow == Overflow::DropHead || !self.exceeds(1, item.message.body.len()) {
            self.insert(item);
            return Ok(());
        }
        if overflow == Overflow::RejectPublishDlx {
            self.dead.push((item, Reason::MaxLength));
        }
        Err(Refusal::LengthLimit)
    }

    fn exceeds(&self, more: usize, more_bytes: usize) -> bool {
        let is_over = |limit: Option<i64>, count: usize| limit.is_some_and(|it| count as i64 > it);
        is_over(self.settings.max_length, self.ready.len() + more)
            || is_over(self.settings.max_length_bytes, self.body_bytes + more_bytes)
    }

    fn insert(&mut self, item: Item) {
        self.body_bytes += item.message.body.len();
        self.ready.insert(item.position, item);
    }

    fn pop(&mut self) -> Option<Item> {
        let (_, item) = self.ready.pop_first()?;
        self.body_bytes -= item.message.body.len();
        Some(item)
    }

    /// As in RabbitMQ, only the head expires.
    fn expire(&mut self, before_ms: i64) {
        while self.head_expiry_ms().is_some_and(|ms| ms < before_ms) {
            let item = self.pop();
            self.dead.extend(item.map(|item| (item, Reason::Expired)));
        }
    }

    fn head_expiry_ms(&self) -> Option<i64> {
        self.ready.values().next().map(|item| item.expires_ms).filter(|ms| *ms < i64::MAX)
    }

    /// Removes the next message, for `basic.get`.
    pub fn get(&mut self, now_ms: i64) -> Option<Item> {
        self.expire(now_ms);
        self.pop()
    }

    pub fn settle(&mut self, consumer: Option<ConsumerId>, mut item: Item, verdict: Verdict) {
        self.consumers.settled(consumer);
        match verdict {
            Verdict::Accept => {}
            Verdict::Reject => self.dead.push((item, Reason::Rejected)),
            Verdict::Requeue => {
                item.deliveries = item.deliveries.saturating_add(1);
                item.redelivered = true;
                self.has_requeued = true;
                self.insert(item);
            }
        }
    }

    /// Removes the messages that wait for a consumer, and returns their number.
    pub fn purge(&mut self) -> usize {
        self.body_bytes = 0;
        std::mem::take(&mut self.ready).len()
    }

    /// Delivers what the consumers can take, and enforces TTL and length limits. Returns the
    /// messages for the dead-letter exchange.
    pub fn advance(&mut self, now_ms: i64) -> Vec<(Item, Reason)> {
        while let Some(due) = self.delayed.first_entry().filter(|it| it.key().0 <= now_ms) {
            let mut item = due.remove();
            item.position.offset = self.take_offset();
            _ = self.admit(item);
        }
        // As in RabbitMQ, a full queue drops a requeued message although a consumer is waiting.
        if std::mem::take(&mut self.has_requeued) {
            self.drop_excess();
        }
        // A message with a TTL of 0 is still delivered if a consumer is waiting.
        self.expire(now_ms);
        while let Some(head) = self.ready.first_entry()
            && let Some(consumer) = self.consumers.choose(false)
        {
            let item = head.remove();
            self.body_bytes -= item.message.body.len();
            consumer.sink.deliver(item);
            self.expire(now_ms);
        }
        self.expire(now_ms + 1);
        self.drop_excess();
        std::mem::take(&mut self.dead)
    }

    fn drop_excess(&mut self) {
        while self.settings.overflow == Overflow::DropHead
            && self.exceeds(0, 0)
            && let Some(item) = self.pop()
        {
            self.dead.push((item, Reason::MaxLength));
        }
    }

    /// When [`advance`](Self::advance) must be called even if nothing happens.
    pub fn deadline_ms(&self) -> Option<i64> {
        let due_ms = self.delayed.keys().next().map(|(due_ms, _)| *due_ms);
        due_ms.into_iter().chain(self.head_expiry_ms()).min()
    }
}
