//! The messages that this node has acquired from a queue's share group.
//!
//! The group owns the queue. This only decides how many records to hold, who gets them, and how
//! each is acknowledged.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{ConsumerId, Consumers, Item, Position, Sink, Verdict};
use crate::arguments::Settings;

/// A message that no consumer takes goes back to the group after this time.
const READY_MS_MAX: i64 = 100;
/// Consumers that settle at least [`READ_AHEAD_MIN`] messages in this time get as many fetched
/// ahead. Slower ones get only their prefetch, so that other nodes' consumers are not starved.
const RATE_PERIOD_MS: i64 = 20;
const READ_AHEAD_MIN: usize = 16;
const READ_AHEAD_MAX: usize = 512;
/// The most records that the consumers' credit asks for at a time.
const DEMAND_MAX: usize = 2_048;
/// The most acknowledgements that are remembered for records whose lock was lost.
const LATE_MAX: usize = 1 << 20;

/// What the share group is told about a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledgement {
    Accept,
    Release,
    Reject,
    /// No consumer has seen it, so the delivery does not count.
    PutBack,
}

/// After each change, the driver calls [`advance`](Self::advance) and applies [`limit`](Self::limit).
#[derive(Debug)]
pub struct Window<S> {
    pub consumers: Consumers<S>,
    /// Reading ahead would let low priorities overtake, and hide messages from a length limit.
    may_read_ahead: bool,
    /// See [`Settings::alone_from`]. The messages behind such a one wait until a consumer is free.
    alone_from: u32,
    /// By urgency first.
    ready: BTreeMap<(Reverse<u8>, Position), Item>,
    ready_since_ms: i64,
    /// The delivered messages that the node still has the lock of.
    locked: BTreeSet<Position>,
    /// Those whose lock was lost, as in a failover. If the group delivers one here again, it stays
    /// with its consumer.
    unlocked: BTreeSet<Position>,
    /// Those that were accepted or rejected without a lock. That is repeated when they return.
    late: BTreeMap<Position, Acknowledgement>,
    /// While a requeue is being stored nothing is delivered, so that no later message overtakes.
    requeues: Requeues,
    rate: Rate,
    acknowledgements: Vec<(Position, Acknowledgement)>,
}

#[derive(Debug, Default)]
struct Requeues {
    begun: u64,
    stored: u64,
}

#[derive(Debug, Default)]
struct Rate {
    period: i64,
    current: usize,
    previous: usize,
}

impl Rate {
    fn advance(&mut self, now_ms: i64) {
        let period = now_ms / RATE_PERIOD_MS;
        if period != self.period {
            let previous = if period == self.period + 1 { self.current } else { 0 };
            *self = Self { period, current: 0, previous };
        }
    }
}

fn may_read_ahead(settings: &Settings) -> bool {
    settings.max_priority == 0 && !settings.has_length_limit()
}

impl<S: Sink> Window<S> {
    pub fn new(settings: &Settings) -> Self {
        Self {
            consumers: Consumers::new(settings.single_active_consumer),
            may_read_ahead: may_read_ahead(settings),
            alone_from: settings.alone_from(),
            ready: BTreeMap::new(),
            ready_since_ms: 0,
            locked: BTreeSet::new(),
            unlocked: BTreeSet::new(),
            late: BTreeMap::new(),
            requeues: Requeues::default(),
            rate: Rate::default(),
            acknowledgements: Vec::new(),
        }
    }

    /// Applies a changed policy.
    pub fn reconfigure(&mut self, settings: &Settings) {
        self.may_read_ahead = may_read_ahead(settings);
        self.alone_from = settings.alone_from();
    }

    /// Whether it has neither consumers nor messages.
    pub fn is_idle(&self) -> bool {
        let has_messages = self.ready.len() + self.locked.len() + self.unlocked.len() > 0;
        self.consumers.is_empty() && !has_messages
    }

    /// The number of acquired messages that no consumer has yet.
    pub fn ready(&self) -> usize {
        self.ready.len()
    }

    /// Takes an acquired record for the consumers.
    pub fn arrived(&mut self, item: Item, now_ms: i64) {
        if self.is_new(item.position) {
            if self.ready.is_empty() {
                self.ready_since_ms = now_ms;
            }
            self.ready.insert((Reverse(item.urgency), item.position), item);
        }
    }

    /// Takes an acquired record that the driver hands out itself, and will [`settle`](Self::settle).
    /// Returns false if the record was handed out before.
    pub fn hold(&mut self, position: Position) -> bool {
        self.is_new(position) && self.locked.insert(position)
    }

    /// Undoes [`hold`](Self::hold) for a record that no consumer has seen.
    pub fn give_back(&mut self, position: Position) {
        self.unlocked.remove(&position);
        if self.locked.remove(&position) {
            self.acknowledgements.push((position, Acknowledgement::PutBack));
        }
    }

    fn is_new(&mut self, position: Position) -> bool {
        if let Some(acknowledgement) = self.late.remove(&position) {
            self.acknowledgements.push((position, acknowledgement));
            return false;
        }
        if self.unlocked.remove(&position) {
            self.locked.insert(position);
        }
        !self.locked.contains(&position)
    }

    /// The group has taken a record back.
    pub fn lost(&mut self, position: Position) {
        if self.locked.remove(&position) {
            self.unlocked.insert(position);
        } else if self.ready.remove(&(Reverse(0), position)).is_none() {
            self.ready.retain(|(_, at), _| *at != position);
        }
    }

    /// The group has taken all records back.
    pub fn lost_all(&mut self) {
        self.ready.clear();
        self.acknowledgements.clear();
        self.unlocked.append(&mut self.locked);
    }

    /// Returns a consumer's credit, while the record stays locked until it is settled.
    pub fn credit(&mut self, consumer: Option<ConsumerId>) {
        self.consumers.settled(consumer);
    }

    pub fn settle(&mut self, position: Position, verdict: Verdict) {
        self.rate.current += 1;
        let acknowledgement = match verdict {
            Verdict::Accept => Acknowledgement::Accept,
            Verdict::Reject => Acknowledgement::Reject,
            Verdict::Requeue => Acknowledgement::Release,
        };
        if self.locked.remove(&position) {
            self.requeues.begun += u64::from(verdict == Verdict::Requeue);
            self.acknowledgements.push((position, acknowledgement));
        } else if self.unlocked.remove(&position) && verdict != Verdict::Requeue {
            if self.late.len() >= LATE_MAX {
                self.late.pop_first();
            }
            self.late.insert(position, acknowledgement);
        }
    }

    /// If requeues are being stored, returns the token for [`requeues_stored`](Self::requeues_stored).
    pub fn pending_requeues(&self) -> Option<u64> {
        (self.requeues.begun > self.requeues.stored).then_some(self.requeues.begun)
    }

    pub fn requeues_stored(&mut self, token: u64) {
        self.requeues.stored = token;
    }

    /// Gives the messages that no consumer has back to the group.
    pub fn put_back(&mut self) {
        let positions = std::mem::take(&mut self.ready).into_keys();
        self.acknowledgements.extend(positions.map(|(_, it)| (it, Acknowledgement::PutBack)));
        self.rate = Rate::default();
    }

    /// Delivers what the consumers can take. Returns the acknowledgements to send.
    pub fn advance(&mut self, now_ms: i64) -> std::vec::Drain<'_, (Position, Acknowledgement)> {
        self.rate.advance(now_ms);
        let is_paused = self.pending_requeues().is_some();
        while !is_paused
            && let Some(head) = self.ready.first_entry()
            && let Some(consumer) = self.consumers.choose(head.get().deliveries >= self.alone_from)
        {
            let ((_, position), item) = head.remove_entry();
            if consumer.no_ack {
                self.rate.current += 1;
                self.acknowledgements.push((position, Acknowledgement::Accept));
            } else {
                self.locked.insert(position);
            }
            self.ready_since_ms = now_ms;
            consumer.sink.deliver(item);
        }
        let is_stale = self.deadline_ms().is_some_and(|deadline_ms| deadline_ms <= now_ms);
        if is_stale || (!self.ready.is_empty() && (is_paused || !self.consumers.has_active())) {
            self.put_back();
        }
        self.acknowledgements.drain(..)
    }

    /// The number of records that the node should hold, with those that consumers have.
    pub fn limit(&self) -> usize {
        if self.pending_requeues().is_some() || !self.consumers.has_active() {
            return self.locked.len();
        }
        let rate = self.rate.current.max(self.rate.previous);
        let is_fast = self.may_read_ahead && rate >= READ_AHEAD_MIN;
        let ahead = if is_fast { rate.min(READ_AHEAD_MAX) } else { 0 };
        self.locked.len() + self.ready.len().max(self.consumers.demand().min(DEMAND_MAX) + ahead)
    }

    /// When [`advance`](Self::advance) must be called even if nothing happens.
    pub fn deadline_ms(&self) -> Option<i64> {
        (!self.ready.is_empty()).then_some(self.ready_since_ms + READY_MS_MAX)
    }
}
