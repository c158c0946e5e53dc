//! Drives a queue in memory: its timer and its dead letters.

use std::sync::Arc;

use amqp_core::queue::{Consumer, ConsumerId, Consumers, Item, MemoryQueue, Refusal, Verdict};
use amqp_core::topology::Queue;
use amqp_core::{Message, Schedule};
use env::Task;
use parking_lot::Mutex;

use super::Roster;
use crate::connection::Outlet;
use crate::dead_letters::DeadLetter;
use crate::node::Node;
use crate::ticket::{Outcome, Ticket};

pub(crate) struct Memory {
    pub(super) id: u64,
    node: Arc<Node>,
    pub(super) queue: Arc<Queue>,
    pub(super) roster: Mutex<Roster>,
    /// `None` once the queue is deleted.
    state: Mutex<Option<State>>,
}

struct State {
    machine: MemoryQueue<Outlet>,
    timer: Option<Timer>,
    has_warned: bool,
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
            queue: Arc::clone(queue),
            roster: Mutex::default(),
            state: Mutex::new(Some(State { machine, timer: None, has_warned: false })),
        })
    }

    fn with<T: Default>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        self.state.lock().as_mut().map(change).unwrap_or_default()
    }

    pub(super) fn with_consumers(&self, change: impl FnOnce(&mut Consumers<Outlet>)) {
        self.with(|state| change(&mut state.machine.consumers));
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
                let label = self.queue.label("queue");
                tracing::warn!("{label} refuses messages: see amqp.temporary.max.bytes");
            }
            refusal
        });
        self.advance();
        if refusal.is_some() { Outcome::Refused } else { Outcome::Stored }
    }

    pub(super) fn settle(&self, consumer: Option<ConsumerId>, item: Item, verdict: Verdict) {
        self.with(|state| state.machine.settle(consumer, item, verdict));
    }

    pub(super) fn ready(self: &Arc<Self>) -> u64 {
        self.advance();
        self.with(|state| state.machine.ready() as u64)
    }

    pub(super) fn get(self: &Arc<Self>) -> Option<Item> {
        let item = self.with(|state| state.machine.get(self.node.now_ms()));
        self.advance();
        item
    }

    pub(super) fn purge(&self) -> u64 {
        self.with(|state| state.machine.purge() as u64)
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
        if self.queue.settings.dead_letter_exchange.is_none() {
            return;
        }
        for (item, reason) in dead {
            let (queue, message) = (Arc::clone(&self.queue), item.message.clone());
            // The message counts against the budget until it has arrived.
            let ticket = Ticket::new(move |_| drop(item));
            _ = self.node.dead_letters.send(DeadLetter { queue, message, reason, ticket });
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
        state.machine.consumers.take_all().iter().for_each(|outlet| outlet.cancel(None));
    }
}
