//! How queues, writers and the server reach a connection's task.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use amqp_core::Exception;
use amqp_core::queue::{ConsumerId, Item, Sink};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::ticket::Outcome;

/// Queues stop delivering to a connection that has this much to send.
const DELIVERIES_MAX: usize = 2_048;
const DELIVERY_BYTES_MAX: usize = 2 << 20;

pub(super) enum Event {
    Delivery(Item),
    /// The queue is gone, or cannot be read for this reason.
    Cancelled(Option<Exception>),
}

/// Identifies a published message.
#[derive(Clone, Copy)]
pub(super) struct Token {
    pub(super) channel: u16,
    /// Tells the channel from earlier ones with its number.
    pub(super) channel_id: u64,
    /// 0 without confirms.
    pub(super) sequence: u64,
    pub(super) bytes: usize,
    /// The memory of its further copies.
    pub(super) copied_bytes: usize,
}

#[derive(Default)]
pub(super) struct Mailbox {
    events: Mutex<Vec<(u16, ConsumerId, Event)>>,
    /// The deliveries among the events, and their size.
    deliveries: AtomicUsize,
    delivery_bytes: AtomicUsize,
    outcomes: Mutex<Vec<(Token, Outcome)>>,
    pub(super) wake: Notify,
}

impl Mailbox {
    fn post(&self, channel: u16, consumer: ConsumerId, event: Event) {
        let mut events = self.events.lock();
        events.push((channel, consumer, event));
        if events.len() == 1 {
            self.wake.notify_one();
        }
    }

    fn room(&self) -> usize {
        match self.delivery_bytes.load(Relaxed) {
            ..DELIVERY_BYTES_MAX => DELIVERIES_MAX.saturating_sub(self.deliveries.load(Relaxed)),
            _ => 0,
        }
    }

    pub(super) fn delivery_bytes(&self) -> usize {
        self.delivery_bytes.load(Relaxed)
    }

    /// Also returns whether the events may have held queues back.
    pub(super) fn take_events(&self) -> (Vec<(u16, ConsumerId, Event)>, bool) {
        let mut events = self.events.lock();
        let was_filling = self.room() < DELIVERIES_MAX / 2;
        self.deliveries.store(0, Relaxed);
        self.delivery_bytes.store(0, Relaxed);
        (std::mem::take(&mut events), was_filling)
    }

    pub(super) fn report(&self, token: Token, outcome: Outcome) {
        let mut outcomes = self.outcomes.lock();
        outcomes.push((token, outcome));
        if outcomes.len() == 1 {
            self.wake.notify_one();
        }
    }

    pub(super) fn take_outcomes(&self) -> Vec<(Token, Outcome)> {
        std::mem::take(&mut self.outcomes.lock())
    }
}

/// The prefetch limit that all consumers of a channel share (`basic.qos` with `global`).
#[derive(Default)]
pub(super) struct SharedPrefetch {
    /// 0 is no limit.
    pub(super) limit: AtomicUsize,
    pub(super) unacked: AtomicUsize,
}

/// A consumer's end of its connection's mailbox.
pub(crate) struct Outlet {
    pub(super) mailbox: Arc<Mailbox>,
    pub(super) channel: u16,
    pub(super) consumer: ConsumerId,
    pub(super) prefetch: Arc<SharedPrefetch>,
    /// Its deliveries do not count towards the limit. As in RabbitMQ, a full channel still stops them.
    pub(super) no_ack: bool,
}

impl Outlet {
    pub(crate) fn cancel(&self, error: Option<Exception>) {
        self.mailbox.post(self.channel, self.consumer, Event::Cancelled(error));
    }
}

impl Sink for Outlet {
    fn room(&self) -> usize {
        let room = self.mailbox.room();
        match self.prefetch.limit.load(Relaxed) {
            0 => room,
            limit => room.min(limit.saturating_sub(self.prefetch.unacked.load(Relaxed))),
        }
    }

    fn deliver(&self, item: Item) {
        if !self.no_ack {
            self.prefetch.unacked.fetch_add(1, Relaxed);
        }
        self.mailbox.deliveries.fetch_add(1, Relaxed);
        self.mailbox.delivery_bytes.fetch_add(item.message.size(), Relaxed);
        self.mailbox.post(self.channel, self.consumer, Event::Delivery(item));
    }
}
