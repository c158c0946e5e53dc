//! What all connections of a node share, and the way of a routed message into its queues.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use amqp_core::queue::Budget;
use amqp_core::topology::{Home, Incarnation, Queue, Route};
use amqp_core::{Code, Exception, Message, Schedule, names};
use budget::Service;
use client_core::{Cluster, Str};
use config::tenant::SERVICE_USER;
use env::{Env, Instant};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use wire::Uuid;

use crate::account::Account;
use crate::bridge::Bridges;
use crate::catalog::Catalog;
use crate::certificates::Certificates;
use crate::dead_letters::{DeadLetter, Origins, Parked};
use crate::delayed::{self, Delayed};
use crate::inbox::{self, Inboxes};
use crate::janitor::PendingCleanup;
use crate::local::{Local, Memory, Stored, UNACKED_BYTES_MAX};
use crate::management;
use crate::server::Config;
use crate::statistics::Statistics;
use crate::tenants::Transits;
use crate::ticket::{Outcome, Ticket};

const NAME_LOCKS: usize = 64;
const SERVICE_ACCOUNTS_MAX: usize = 10_000;

pub(crate) struct Node {
    pub(crate) env: Env,
    pub(crate) config: Config,
    pub(crate) incarnation: Incarnation,
    /// The node's own principal.
    pub(crate) system: Arc<Account>,
    pub(crate) catalog: Catalog,
    pub(crate) statistics: Statistics,
    pub(crate) budget: Arc<Budget>,
    pub(crate) unacked_budget: Arc<Budget>,
    pub(crate) bridges: Bridges,
    pub(crate) certificates: Certificates,
    pub(crate) delayed: Delayed,
    pub(crate) management: management::State,
    pub(crate) origins: Origins,
    pub(crate) inboxes: Inboxes,
    pub(crate) cleanup: PendingCleanup,
    pub(crate) transits: Transits,
    /// Bounded by the budget and the record locks, which its messages hold on to.
    pub(crate) dead_letters: mpsc::UnboundedSender<DeadLetter>,
    /// Bounded in the same way.
    pub(crate) parked: mpsc::UnboundedSender<Parked>,
    /// The dead letters that are to wait for the first time. Bounded in the same way.
    pub(crate) waiting: mpsc::UnboundedSender<DeadLetter>,
    /// Why the server is on standby, if it is.
    pub(crate) standby: Mutex<Option<String>>,
    /// Lock it before the catalog, never after.
    locals: Mutex<BTreeMap<Uuid, Local>>,
    /// By tenant.
    service_accounts: Mutex<BTreeMap<Str, Arc<Account>>>,
    name_locks: [tokio::sync::Mutex<()>; NAME_LOCKS],
    last_id: AtomicU64,
    started: Instant,
}

impl Node {
    pub(crate) fn new(
        system: &Cluster,
        config: Config,
        dead_letters: mpsc::UnboundedSender<DeadLetter>,
        parked: mpsc::UnboundedSender<Parked>,
        waiting: mpsc::UnboundedSender<DeadLetter>,
    ) -> Self {
        let env = system.env().clone();
        let account = |name| env.memory_pool().account(Service::Amqp, name);
        Self {
            incarnation: Incarnation { node: config.node_id, run: env.random().u64() as i64 },
            system: Account::new(system),
            catalog: Catalog::new(system, config.owner_check.clone()),
            statistics: Statistics::default(),
            budget: Budget::new(account("exclusive queues"), config.temporary_bytes_max),
            unacked_budget: Budget::new(account("unacknowledged messages"), UNACKED_BYTES_MAX),
            bridges: Bridges::default(),
            certificates: Certificates::default(),
            delayed: Delayed::default(),
            management: management::State::default(),
            origins: Origins::default(),
            inboxes: Inboxes::default(),
            cleanup: PendingCleanup::default(),
            transits: Transits::default(),
            dead_letters,
            parked,
            waiting,
            standby: Mutex::default(),
            locals: Mutex::default(),
            service_accounts: Mutex::default(),
            name_locks: std::array::from_fn(|_| tokio::sync::Mutex::new(())),
            last_id: AtomicU64::new(0),
            started: env.now(),
            config,
            env,
        }
    }

    /// Fails on standby, where the topology belongs to another cluster or to a restore.
    pub(crate) fn check_active(&self) -> Result<(), Exception> {
        self.standby.lock().as_ref().map_or(Ok(()), |it| Err(Code::ConnectionForced.because(it)))
    }

    /// The account for what the server writes by itself. In a tenant, its limits and quotas apply.
    pub(crate) fn service_account(&self, vhost: &str) -> Arc<Account> {
        let Some(tenant) = names::tenant_of(vhost) else { return Arc::clone(&self.system) };
        let mut accounts = self.service_accounts.lock();
        if let Some(account) = accounts.get(tenant) {
            return Arc::clone(account);
        }
        if accounts.len() >= SERVICE_ACCOUNTS_MAX {
            accounts.clear();
        }
        let config =
            self.system.cluster.config().impersonating(&format!("{tenant}/{SERVICE_USER}"));
        let account = Account::acting(&self.env, config, vhost);
        accounts.insert(Str::copy_from(tenant), Arc::clone(&account));
        account
    }

    /// Monotonic time for the state machines.
    pub(crate) fn now_ms(&self) -> i64 {
        self.env.now().duration_since(self.started).as_millis() as i64
    }

    pub(crate) fn instant(&self, ms: i64) -> Instant {
        self.started + std::time::Duration::from_millis(ms.unsigned_abs())
    }

    /// Returns a number for a connection, a channel or a consumer.
    pub(crate) fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Orders this node's operations on one queue or exchange. Hold one at a time.
    pub(crate) async fn lock_name(&self, name: &str) -> tokio::sync::MutexGuard<'_, ()> {
        let mut hasher = DefaultHasher::new();
        name.hash(&mut hasher);
        self.name_locks[hasher.finish() as usize % NAME_LOCKS].lock().await
    }

    /// Returns this node's part of a queue. `None` if the queue is deleted, or in another node's
    /// memory.
    pub(crate) fn local(self: &Arc<Self>, queue: &Arc<Queue>) -> Option<Local> {
        let mut locals = self.locals.lock();
        if let Some(local) = locals.get(&queue.id) {
            return Some(local.clone());
        }
        let queue = &Arc::clone(self.catalog.read().queue_by_id(queue.id)?);
        let local = Local::Stored(Stored::new(self, queue, queue.topic()?));
        locals.insert(queue.id, local.clone());
        Some(local)
    }

    pub(crate) fn existing_local(&self, id: Uuid) -> Option<Local> {
        self.locals.lock().get(&id).cloned()
    }

    pub(crate) fn all_locals(&self) -> Vec<Local> {
        self.locals.lock().values().cloned().collect()
    }

    /// Creates a queue in memory. It must exist before other nodes learn of it.
    pub(crate) fn add_memory(self: &Arc<Self>, queue: &Arc<Queue>) -> Arc<Memory> {
        let memory = Memory::new(self, queue);
        self.locals.lock().insert(queue.id, Local::Memory(Arc::clone(&memory)));
        memory
    }

    /// Drops this node's part of a queue, and cancels its consumers.
    pub(crate) fn close_local(&self, id: Uuid) {
        let local = self.locals.lock().remove(&id);
        local.into_iter().for_each(|local| local.close());
    }

    /// Acts on a replayed record about a queue or its consumers.
    pub(crate) fn queue_changed(self: &Arc<Self>, id: Uuid) {
        let queue = self.catalog.read().queue_by_id(id).cloned();
        match queue {
            None => self.close_local(id),
            Some(queue) => {
                self.cleanup.used(self, &queue);
                self.origins.remember(&queue);
                self.transits.serve(self, &queue);
                self.existing_local(id).into_iter().for_each(|local| local.follow(self, &queue));
            }
        }
    }

    /// Gives a copy of a message to each destination of its route.
    pub(crate) fn send(
        self: &Arc<Self>,
        account: &Arc<Account>,
        route: &Route,
        message: (&Message, Schedule),
        ticket: Ticket,
    ) {
        self.send_as(|_| Arc::clone(account), route, message, ticket);
    }

    /// The same with an account for each queue.
    pub(crate) fn send_as(
        self: &Arc<Self>,
        account: impl Fn(&Queue) -> Arc<Account>,
        route: &Route,
        (message, schedule): (&Message, Schedule),
        ticket: Ticket,
    ) {
        delayed::hold(self, &route.delayed, message, &ticket);
        crate::held::hold(self, &route.held, message, &ticket);
        for queue in &route.queues {
            match (&queue.home, self.local(queue)) {
                (_, Some(Local::Stored(stored))) => {
                    stored.publish(&account(queue), message.clone(), schedule, ticket.clone());
                }
                (Home::Memory { owner, .. }, _) => {
                    if owner.node != self.incarnation.node && queue.settings.rejects_when_full() {
                        let address = (owner.node, queue.id);
                        inbox::send_with_receipt(self, address, message, schedule, ticket.clone());
                        continue;
                    }
                    self.send_to_memory((owner.node, queue.id), message, schedule, ticket.clone());
                }
                (Home::Topic(_), _) => {}
            }
        }
        for address in &route.replies {
            self.send_to_memory(*address, message, schedule, ticket.clone());
        }
        // A blocked topic rejects the message, like a full queue.
        let mut is_taken = true;
        for sink in &route.topics {
            is_taken &= self.bridges.write(self, sink, (message, None), &ticket);
        }
        ticket.finish(if is_taken { Outcome::Stored } else { Outcome::Refused });
    }

    pub(crate) fn send_to_memory(
        self: &Arc<Self>,
        (node, id): (i32, Uuid),
        message: &Message,
        schedule: Schedule,
        ticket: Ticket,
    ) {
        if node != self.incarnation.node {
            return self.inboxes.write(self, node, inbox::entry(id, message, schedule, ticket));
        }
        ticket.finish(match self.existing_local(id) {
            Some(Local::Memory(memory)) => memory.publish(message, schedule),
            // The queue has just been deleted, and its messages with it.
            _ => Outcome::Stored,
        });
    }
}
