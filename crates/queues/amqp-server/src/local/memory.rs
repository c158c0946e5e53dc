//! Drives a queue in memory: its timer and its dead letters.

use std::collections::BTreeSet;
use std::sync::Arc;

use amqp_core::queue::{Consumer, ConsumerId, Consumers, Item, MemoryQueue, Refusal, Verdict};
use amqp_core::topology::Queue;
use amqp_core::{Message, Schedule};
use env::Task;
use parking_lot::Mutex;

use super::{Current, Roster};
use crate::connection::Outlet;
use crate::dead_letters::DeadLetter;
use crate::node::Node;
use crate::statistics::Loss;
use crate::ticket::{Outcome, Ticket};

pub(crate) struct Memory {
    pub(super) id: u64,
    node: Arc<Node>,
    pub(super) queue: Current,
    pub(super) roster: Mutex<Roster>,
    /// `None` once the queue is deleted.
    state: Mutex<Option<State>>,
}

struct State {
    machine: MemoryQueue<Outlet>,
    timer: Option<Timer>,
    has_warned: bool,
    /// The offsets of the deliveries that wait for an acknowledgement.
    unacked: BTreeSet<i64>,
}

struct Timer {
    due_ms: i64,
    task: Task<()>,
}

impl Drop for Timer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Memory {
    pub(crate) fn new(node: &Arc<Node>, queue: &Arc<Queue>) -> Arc<Self> {
        let machine = MemoryQueue::new(queue.settings.clone(), Arc::clone(&node.budget));
        Arc::new(Self {
            id: node.next_id(),
            node: Arc::clone(node),
            queue: Current::new(queue),
            roster: Mutex::default(),
            state: Mutex::new(Some(State {
                machine,
                timer: None,
                has_warned: false,
                unacked: BTreeSet::new(),
            })),
        })
    }

    fn with<T: Default>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        self.state.lock().as_mut().map(change).unwrap_or_default()
    }

    pub(super) fn with_consumers<T: Default>(
        &self,
        change: impl FnOnce(&mut Consumers<Outlet>) -> T,
    ) -> T {
        self.with(|state| change(&mut state.machine.consumers))
    }

    pub(super) fn reconfigure(self: &Arc<Self>) {
        self.with(|state| state.machine.reconfigure(self.queue.get().settings.clone()));
        self.advance();
    }

    pub(super) fn delivered(&self, item: &Item) {
        self.with(|state| state.unacked.insert(item.position.offset));
    }

    pub(crate) fn unacked(&self) -> u64 {
        self.with(|state| state.unacked.len() as u64)
    }

    pub(super) fn add(&self, consumer: Consumer<Outlet>) {
        match &mut *self.state.lock() {
            Some(state) => state.machine.consumers.add(consumer),
            None => consumer.sink.cancel(None),
        }
    }

    pub(crate) fn publish(self: &Arc<Self>, message: &Message, schedule: Schedule) -> Outcome {
        let refusal = self.with(|state| {
            let refusal = state.machine.publish(message, schedule, self.node.now_ms()).err();
            if refusal == Some(Refusal::OutOfMemory)
                && !std::mem::replace(&mut state.has_warned, true)
            {
                let label = self.queue.get().label("queue");
                tracing::warn!(
                    "{label} refuses messages: see amqp.temporary.max.bytes and {}",
                    budget::SETTING
                );
            }
            refusal
        });
        self.advance();
        if refusal.is_some() { Outcome::Refused } else { Outcome::Stored }
    }

    pub(super) fn settle(&self, consumer: Option<ConsumerId>, item: Item, verdict: Verdict) {
        self.with(|state| {
            state.unacked.remove(&item.position.offset);
            state.machine.settle(consumer, item, verdict);
        });
    }

    pub(crate) fn ready(self: &Arc<Self>) -> u64 {
        self.advance();
        self.with(|state| state.machine.ready() as u64)
    }

    pub(super) fn get(self: &Arc<Self>) -> Option<Item> {
        let item = self.with(|state| state.machine.get(self.node.now_ms()));
        self.advance();
        item
    }

    pub(super) fn purge(&self) -> u64 {
        let count = self.with(|state| state.machine.purge() as u64);
        self.node.statistics.dropped(Loss::Purged, count);
        count
    }

    pub(super) fn advance(self: &Arc<Self>) {
        let now_ms = self.node.now_ms();
        let dead = self.with(|state| {
            let dead = state.machine.advance(now_ms);
            // A timer that comes too early only sets the next one.
            state.timer.take_if(|timer| timer.due_ms <= now_ms);
            if let Some(due_ms) = state.machine.deadline_ms()
                && state.timer.as_ref().is_none_or(|timer| due_ms < timer.due_ms)
            {
                state.timer = Some(self.timer(due_ms));
            }
            dead
        });
        for (item, reason) in dead {
            let message = item.message.clone();
            // The message counts against the budget until it has arrived.
            let ticket = Ticket::new(move |_| drop(item));
            DeadLetter::new(self.queue.get(), message, reason, ticket).send(&self.node);
        }
    }

    fn timer(self: &Arc<Self>, due_ms: i64) -> Timer {
        let (memory, due) = (Arc::clone(self), self.node.instant(due_ms));
        let task = self.node.env.spawn("amqp queue timer", async move {
            memory.node.env.sleep_until(due).await;
            memory.advance();
        });
        Timer { due_ms, task }
    }

    pub(super) fn close(&self) {
        let Some(mut state) = self.state.lock().take() else { return };
        self.node.statistics.dropped(Loss::QueueDeleted, state.machine.ready() as u64);
        state.machine.consumers.take_all().iter().for_each(|outlet| outlet.cancel(None));
    }
}
