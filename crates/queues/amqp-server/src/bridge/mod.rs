//! Runs the exchanges that read or write a Kafka topic. Every node has a task for each of them, whose
//! client acts as the exchange's owner.

mod declare;
mod encryption;
mod masks;
mod sink;
mod source;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::Message;
use amqp_core::bridge::Bridge;
use client_core::Header;
use env::Task;
use metrics::table::amqp as table;
use metrics::{Counter, Text};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};
use wire::Uuid;

use crate::node::Node;
use crate::ticket::Ticket;
pub use masks::Registries;
use worker::{Health, Worker};

/// Limits how often a busy topology is searched for bridges.
const RECONCILE_PAUSE: Duration = Duration::from_millis(100);

/// Dropping it ends the task, once that has written its entries.
struct Handle {
    bridge: Arc<Bridge>,
    /// Bounded by its senders, which limit the tickets that they have outstanding.
    entries: mpsc::UnboundedSender<sink::Entry>,
    health: watch::Receiver<Health>,
    task: Task<()>,
}

impl Handle {
    fn start(node: &Arc<Node>, bridge: &Arc<Bridge>) -> Self {
        let (worker, (entries, received)) = (Worker::new(node, bridge), mpsc::unbounded_channel());
        let health = worker.health.subscribe();
        let task = node.env.spawn("amqp bridge", Box::pin(worker.run(received)));
        Self { bridge: Arc::clone(bridge), entries, health, task }
    }
}

#[derive(Default)]
struct State {
    handles: BTreeMap<Uuid, Handle>,
    is_stopped: bool,
}

#[derive(Default)]
pub(crate) struct Bridges {
    /// Lock it before the catalog, never after.
    state: Mutex<State>,
    changed: Notify,
    read: Counter,
    written: Counter,
    skipped: Counter,
    looped: Counter,
}

/// The bridge as the topology has it now, perhaps with another owner.
fn current(node: &Node, bridge: &Bridge) -> Option<Arc<Bridge>> {
    let found = node.catalog.read().exchange(&bridge.vhost, &bridge.exchange)?.bridge.clone();
    found.filter(|it| it.id == bridge.id)
}

pub(crate) async fn run(node: Arc<Node>) {
    loop {
        node.bridges.reconcile(&node);
        node.env.sleep(RECONCILE_PAUSE).await;
        node.bridges.changed.notified().await;
    }
}

impl Bridges {
    /// Tells that the topology has changed.
    pub(crate) fn wake(&self) {
        self.changed.notify_one();
    }

    /// Returns the running bridges, each with the reason if it is blocked.
    pub(crate) fn list(&self) -> Vec<(Arc<Bridge>, Option<String>)> {
        let describe = |handle: &Handle| match &*handle.health.borrow() {
            Health::Blocked(reason) => (Arc::clone(&handle.bridge), Some(reason.clone())),
            Health::Running | Health::Failing(_) => (Arc::clone(&handle.bridge), None),
        };
        self.state.lock().handles.values().map(describe).collect()
    }

    fn reconcile(&self, node: &Arc<Node>) {
        let State { handles, is_stopped: false } = &mut *self.state.lock() else { return };
        handles.retain(|_, it| current(node, &it.bridge).as_ref() == Some(&it.bridge));
        for bridge in node.catalog.read().bridges() {
            handles.entry(bridge.id).or_insert_with(|| Handle::start(node, bridge));
        }
    }

    /// Appends a message to the topic of a sink. Returns false if the sink is blocked.
    pub(crate) fn write(
        &self,
        node: &Arc<Node>,
        bridge: &Arc<Bridge>,
        (message, via): (&Message, Option<Header>),
        ticket: &Ticket,
    ) -> bool {
        if self.state.lock().handles.get(&bridge.id).is_none_or(|it| it.bridge != *bridge) {
            self.reconcile(node);
        }
        let state = self.state.lock();
        match state.handles.get(&bridge.id) {
            Some(handle) if matches!(*handle.health.borrow(), Health::Blocked(_)) => {
                self.skipped.add(1);
                return false;
            }
            Some(handle) => {
                let (message, ticket) = (message.clone(), ticket.clone());
                _ = handle.entries.send(sink::Entry { message, via, ticket });
            }
            // An unfinished ticket counts as failed.
            None if state.is_stopped => drop(ticket.clone()),
            // The exchange has just been deleted.
            None => {}
        }
        true
    }

    /// Why a bridge does not work on this node.
    pub(crate) fn problem(&self, id: Uuid) -> Option<String> {
        self.state.lock().handles.get(&id)?.health.borrow().problem().map(str::to_owned)
    }

    pub(crate) async fn stop(&self) {
        let stopped = State { is_stopped: true, ..State::default() };
        let handles = std::mem::replace(&mut *self.state.lock(), stopped).handles;
        let tasks: Vec<_> = handles.into_values().map(|it| it.task).collect();
        for task in tasks {
            _ = task.await;
        }
    }

    pub(crate) fn write_metrics(&self, text: &mut Text) {
        let has_problem = |it: &&Handle| it.health.borrow().problem().is_some();
        let blocked = self.state.lock().handles.values().filter(has_problem).count();
        text.one(&table::TOPIC_EXCHANGES_BLOCKED, [], blocked as u64);
        let mut family = text.family(&table::TOPIC_MESSAGES);
        for (event, tally) in [
            ("read", &self.read),
            ("written", &self.written),
            ("skipped", &self.skipped),
            ("looped", &self.looped),
        ] {
            family.sample([event], tally.get());
        }
    }
}
