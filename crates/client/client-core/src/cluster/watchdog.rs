//! Ends the wait for a broker that the cluster has replaced.
//!
//! A host can hang with its sockets open, so silence proves nothing: the broker may only be slow.
//! While a response is overdue, the watchdog checks with other brokers whether that one is still in
//! the cluster, and still the leader or coordinator that the request is for. A request is abandoned
//! only if they confirm the failover. The watchdog has no task and sends nothing while responses
//! come in time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Instant};
use parking_lot::{Mutex, MutexGuard};
use sorting::{CollectMap as _, SharedSort as _};
use tokio::sync::{Notify, oneshot};
use wire::Str;
use wire::messages::MetadataResponse;

use super::lookups::{self, CoordinatorKey};
use super::servers::{Address, Servers, Via};
use crate::connection::{Connection, within};
use crate::consumer::TopicPartition;
use crate::error::{Error, Failover};
use crate::retry_log::RetryLog;

/// A response is overdue this long after the time for which the broker may hold the request.
const GRACE: Duration = Duration::from_millis(500);
/// The time between two checks while a response is overdue.
const OVERDUE_INTERVAL: Duration = Duration::from_millis(250);
/// The time between two checks during a long poll that lasts longer than this. Also the time between
/// two checks of roles, which cost the brokers more than the list of brokers.
const INTERVAL: Duration = Duration::from_secs(1);
/// After this time a check starts again, with all servers.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// If no second broker responds within this time, the first broker's view is used.
const SECOND_OPINION_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of topics and coordinators in one check.
const TOPICS_MAX: usize = 256;
const COORDINATORS_MAX: usize = 16;

/// Why a request goes to a certain broker.
#[derive(Debug, Clone)]
pub(crate) enum Role {
    /// The request is for this specific broker.
    Broker,
    /// The broker leads these partitions. The request is of use while it leads one of them.
    Leader(Vec<TopicPartition>),
    Coordinator(CoordinatorKey),
}

#[derive(Debug)]
struct Target {
    broker: i32,
    address: Address,
    role: Role,
}

/// Watches the broker of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Watch {
    watchdog: Arc<Watchdog>,
    target: Arc<Target>,
}

impl Watch {
    pub(crate) fn broker(&self) -> i32 {
        self.target.broker
    }

    pub(crate) fn with_role(&self, role: Role) -> Self {
        self.watchdog.watch(self.target.broker, self.target.address.clone(), role)
    }

    /// Sends the next lookups to other brokers.
    pub(crate) fn avoid(&self) {
        self.watchdog.servers.avoid(&self.target.address);
    }

    /// Returns how long after a request the first check is due, if the broker may hold it for `hold`.
    pub(crate) fn first_check(hold: Duration) -> Duration {
        if hold <= INTERVAL { hold + GRACE } else { INTERVAL }
    }

    /// Waits until the cluster has replaced the broker, if ever. The response is expected at
    /// `expected`.
    pub(crate) async fn failover(&self, expected: Instant) -> Failover {
        let (sender, failover) = oneshot::channel();
        let target = Arc::clone(&self.target);
        self.watchdog.add(Wait { target, overdue: expected + GRACE, failover: sender });
        let Ok(failover) = failover.await else { return std::future::pending().await };
        self.avoid();
        failover
    }

    /// Opens a connection to the broker, unless the cluster replaces it first.
    pub(super) async fn connect(
        self,
        opening: impl Future<Output = Result<Connection, Error>>,
    ) -> Result<Connection, Error> {
        let (env, broker) = (self.watchdog.env(), self.broker());
        let began = env.now();
        let failover = async {
            env.sleep_until(began + GRACE).await;
            self.failover(began).await
        };
        let opened = tokio::select! {
            biased;
            opened = opening => opened,
            failover = failover => {
                let (host, port) = &self.target.address;
                let address = format!("{host}:{port}");
                return Err(Error::Abandoned { address, broker, failover, is_in_doubt: false });
            }
        };
        let opened =
            opened.map_err(|source| Error::Advertised { broker, source: Box::new(source) });
        Ok(opened?.watched(self))
    }
}

/// A request without a response.
#[derive(Debug)]
struct Wait {
    target: Arc<Target>,
    overdue: Instant,
    /// Closed once the request has ended.
    failover: oneshot::Sender<Failover>,
}

/// One watchdog serves a client and its [separate](super::Cluster::separate) clients, so that all
/// their requests share each check.
#[derive(Debug)]
pub(super) struct Watchdog {
    servers: Arc<Servers>,
    /// The waits that the task has not seen yet; `None` while there is no task.
    added: Mutex<Option<Vec<Wait>>>,
    has_overdue: Notify,
}

impl Watchdog {
    pub(super) fn new(servers: Arc<Servers>) -> Self {
        Self { servers, added: Mutex::default(), has_overdue: Notify::new() }
    }

    pub(super) fn watch(self: &Arc<Self>, broker: i32, address: Address, role: Role) -> Watch {
        Watch { watchdog: Arc::clone(self), target: Arc::new(Target { broker, address, role }) }
    }

    fn env(&self) -> &Env {
        &self.servers.dialing.env
    }

    fn added(&self) -> MutexGuard<'_, Option<Vec<Wait>>> {
        self.added.lock()
    }

    fn add(self: &Arc<Self>, wait: Wait) {
        let is_overdue = wait.overdue <= self.env().now();
        // A single broker cannot fail over, so its long polls are not checked.
        if !is_overdue && self.servers.broker_count().is_none_or(|count| count <= 1) {
            return;
        }
        let mut added = self.added();
        if let Some(waits) = &mut *added {
            waits.push(wait);
            if is_overdue {
                self.has_overdue.notify_one();
            }
        } else {
            *added = Some(vec![wait]);
            drop(added);
            drop(self.env().spawn("client watchdog", Box::pin(Arc::clone(self).run())));
        }
    }

    /// Runs until no request waits.
    async fn run(self: Arc<Self>) {
        let (env, mut waits) = (self.env(), Vec::new());
        let (mut roles_due, mut logs) = (env.now(), BTreeMap::new());
        loop {
            {
                let mut added = self.added();
                waits.extend(added.iter_mut().flat_map(std::mem::take));
                waits.retain(|wait| !wait.failover.is_closed());
                if waits.is_empty() {
                    *added = None;
                    return;
                }
            }
            let began = env.now();
            let with_roles = began >= roles_due;
            if with_roles {
                roles_due = began + INTERVAL;
            }
            let has_opinion = self.check(&mut waits, with_roles).await;
            log_overdue(&mut logs, &waits, env.now(), has_opinion);
            env.sleep_until(began + OVERDUE_INTERVAL).await;
            let open = waits.iter().filter(|wait| !wait.failover.is_closed());
            let next = open.map(|wait| wait.overdue).fold(began + INTERVAL, Instant::min);
            tokio::select! {
                biased;
                () = self.has_overdue.notified() => {}
                () = env.sleep_until(next) => {}
            }
        }
    }

    /// Ends the waits for brokers that were replaced. Returns whether any broker has responded.
    async fn check(&self, waits: &mut Vec<Wait>, with_roles: bool) -> bool {
        let now = self.env().now();
        let overdue = waits.iter().filter(|wait| wait.overdue <= now).map(|wait| &*wait.target);
        let question = Question::about(overdue.clone().filter(|_| with_roles));
        let suspects: BTreeSet<&Address> = overdue.map(|target| &target.address).collect();
        let mut servers = self.servers.in_order(&self.servers.lookups);
        servers.shared_sort_by_key(|server| suspects.contains(server));
        let Some((source, first)) = self.ask(servers.clone(), &question, CHECK_TIMEOUT).await
        else {
            return false;
        };
        self.servers.lookups.prefer(&source);
        let replaced = waits.iter().filter(|wait| first.failover(&wait.target).is_some());
        let replaced: BTreeSet<&Address> = replaced.map(|wait| &wait.target.address).collect();
        if replaced.is_empty() {
            return true;
        }
        // A broker that lags behind does not know yet of a new leader, or of a broker's return.
        servers.retain(|server| *server != source && !replaced.contains(server));
        let second = self.ask(servers, &question, SECOND_OPINION_TIMEOUT).await;
        let last = second.as_ref().map_or(&first, |(_, second)| second);
        self.servers.set_brokers(&last.metadata);
        let mut logged = BTreeSet::new();
        for wait in std::mem::take(waits) {
            let Target { broker, address: (host, port), .. } = &*wait.target;
            let Some(failover) =
                first.failover(&wait.target).and_then(|_| last.failover(&wait.target))
            else {
                waits.push(wait);
                continue;
            };
            if wait.failover.send(failover).is_ok() && logged.insert(*broker) {
                tracing::warn!(
                    "abandoning requests to broker {broker} at {host}:{port}: it does not respond, \
                     and {failover}"
                );
            }
        }
        true
    }

    async fn ask(
        &self,
        servers: Vec<Address>,
        question: &Question,
        timeout: Duration,
    ) -> Option<(Address, Opinion)> {
        let servers = (servers, Via::Pool(&self.servers.lookups));
        let ask = |connection| -> crate::CallFuture<'_, _> { Box::pin(question.ask(connection)) };
        within(self.env(), timeout, self.servers.ask(servers, &ask)).await?.ok()
    }
}

/// Logs why requests still wait. `logs` has the brokers with an overdue response.
fn log_overdue(
    logs: &mut BTreeMap<i32, RetryLog>,
    waits: &[Wait],
    now: Instant,
    has_opinion: bool,
) {
    let overdue = waits.iter().filter(|wait| wait.overdue <= now && !wait.failover.is_closed());
    let overdue: BTreeMap<i32, &Address> =
        overdue.map(|wait| (wait.target.broker, &wait.target.address)).collect_map();
    logs.retain(|broker, _| overdue.contains_key(broker));
    let why =
        if has_opinion { "the cluster has not replaced it" } else { "no other broker responds" };
    for (broker, (host, port)) in overdue {
        let log = logs.entry(broker).or_default();
        log.failed(now, format_args!("broker {broker} at {host}:{port} is slow or silent; {why}"));
    }
}

/// The roles that a check is about, beside the list of brokers.
#[derive(Default)]
struct Question {
    topics: Vec<Str>,
    coordinators: BTreeSet<CoordinatorKey>,
}

/// The view of one broker.
struct Opinion {
    metadata: MetadataResponse,
    leaders: BTreeMap<TopicPartition, i32>,
    coordinators: BTreeMap<CoordinatorKey, i32>,
}

impl Question {
    fn about<'a>(targets: impl Iterator<Item = &'a Target>) -> Self {
        let (mut topics, mut coordinators) = (BTreeSet::new(), BTreeSet::new());
        for target in targets {
            match &target.role {
                Role::Leader(partitions) => topics.extend(partitions.iter().map(|at| &at.0)),
                Role::Coordinator(key) if coordinators.len() < COORDINATORS_MAX => {
                    coordinators.insert(key.clone());
                }
                Role::Coordinator(_) | Role::Broker => {}
            }
        }
        Self { topics: topics.into_iter().take(TOPICS_MAX).cloned().collect(), coordinators }
    }

    async fn ask(&self, connection: Connection) -> Result<Opinion, Error> {
        // Without topic creation, the response lists no fenced broker.
        let mut metadata = lookups::metadata(&connection, Some(&self.topics), false).await?;
        let mut leaders = BTreeMap::new();
        for topic in std::mem::take(&mut metadata.topics) {
            let name = topic.name.unwrap_or_default();
            let led = topic.partitions.iter().filter(|partition| partition.leader_id >= 0);
            leaders.extend(led.map(|it| ((name.clone(), it.partition_index), it.leader_id)));
        }
        let mut coordinators = BTreeMap::new();
        for key in &self.coordinators {
            if let Ok((broker, _)) = lookups::coordinator(&connection, key).await? {
                coordinators.insert(key.clone(), broker);
            }
        }
        Ok(Opinion { metadata, leaders, coordinators })
    }
}

impl Opinion {
    fn failover(&self, target: &Target) -> Option<Failover> {
        let brokers = &self.metadata.brokers;
        // A broker that has just started may list none.
        if !brokers.is_empty() && brokers.iter().all(|it| it.node_id != target.broker) {
            return Some(Failover::Fenced);
        }
        let is_other = |successor: Option<&i32>| successor.is_some_and(|id| *id != target.broker);
        match &target.role {
            Role::Broker => None,
            Role::Leader(partitions) => {
                let have_moved = partitions.iter().all(|at| is_other(self.leaders.get(at)));
                (have_moved && !partitions.is_empty()).then_some(Failover::NewLeader)
            }
            Role::Coordinator(key) => {
                is_other(self.coordinators.get(key)).then_some(Failover::NewCoordinator)
            }
        }
    }
}
