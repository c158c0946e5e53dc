//! Starts and stops the server, and accepts connections.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::bridge::Bridge;
use amqp_core::definitions::Definitions;
use amqp_core::topology::{OwnedRoute, Topology};
use amqp_core::{Code, Exception};
use authentication::Ownership;
use client_core::{ClientConfig, Cluster, UserLogins, Users};
use env::{Backoff, Env, Listener, Task};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, watch};
use web::Credentials;

use crate::account::Account;
use crate::dead_letters::DeadLetter;
use crate::error::{OrException, Result};
use crate::janitor::Janitor;
use crate::local::Local;
use crate::node::Node;
use crate::owners::{self, OwnerCheck};
use crate::{
    bridge, catalog, connection, dead_letters, import, inbox, policies, statistics, topics,
};

/// How long nothing is accepted after the system refused a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long a client waits for a starting server. It is less than the handshake may take.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a stopping server waits for its connections to clean up.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a call to the brokers is retried. It covers a failover.
const API_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug)]
pub struct Config {
    pub node_id: i32,
    /// Those that exist without being imported.
    pub virtual_hosts: Vec<String>,
    /// Declared at the start.
    pub definitions: Option<Definitions>,
    /// The largest body.
    pub message_bytes_max: usize,
    /// How long a delivery may stay unacknowledged.
    pub consumer_timeout: Option<Duration>,
    pub temporary_bytes_max: usize,
    pub connections_max: u32,
    /// Whether clients can log in with their TLS certificates.
    pub certificate_logins: bool,
    /// For all topics that the server creates. With `None`, the controller chooses.
    pub replication_factor: Option<i16>,
    /// With `None`, the cluster's default applies.
    pub min_insync_replicas: Option<i16>,
    /// The most unacknowledged messages of a queue.
    pub record_locks_max: i32,
    /// Without it, routes have no owners and are never suspended.
    pub owner_check: Option<OwnerCheck>,
    /// Rejects logins with [`Access::Open`].
    pub password_check: Option<PasswordCheck>,
    /// Without them, exchanges publish the records of a topic as they are stored.
    pub registries: Option<bridge::Registries>,
}

impl Config {
    /// Whether a server with [`Access::Open`] accepts a name and a password.
    pub(crate) fn accepts(&self, given: &Credentials) -> bool {
        self.password_check.as_ref().is_none_or(|PasswordCheck(accepts)| accepts(given))
    }
}

/// Returns false for a wrong password of a user that exists.
#[derive(Clone)]
pub struct PasswordCheck(Arc<dyn Fn(&Credentials) -> bool + Send + Sync>);

impl PasswordCheck {
    pub fn new(accepts: impl Fn(&Credentials) -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(accepts))
    }
}

impl fmt::Debug for PasswordCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PasswordCheck").finish_non_exhaustive()
    }
}

/// How clients' operations reach the brokers.
#[derive(Clone)]
pub enum Access {
    /// Clients need no user, and all have the permissions of this Kafka client.
    Open(ClientConfig),
    /// Each client logs in to the brokers.
    Users(ClientConfig, UserLogins),
}

#[derive(Clone, Copy, Debug)]
pub enum RouteSelection {
    All,
    Suspended,
    Ownerless,
}

pub(crate) enum Accounts {
    Open(Arc<Account>),
    Users(Box<Users<Arc<Account>>>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Starting,
    Serving,
    Stopping,
}

/// What connections need of the server.
pub(crate) struct Frontend {
    pub(crate) node: Arc<Node>,
    pub(crate) accounts: Accounts,
    pub(crate) phase: watch::Sender<Phase>,
    /// Why it is still starting.
    pub(crate) start_error: Mutex<Option<String>>,
    /// A permit for each connection.
    room: Arc<Semaphore>,
    tasks: Mutex<Vec<Task<()>>>,
}

impl Frontend {
    pub(crate) async fn await_start(&self) -> Result<()> {
        let mut phase = self.phase.subscribe();
        tokio::select! {
            biased;
            _ = phase.wait_for(|phase| *phase != Phase::Starting) => return Ok(()),
            () = self.node.env.sleep(START_TIMEOUT) => {}
        }
        let reason = self.start_error.lock().clone();
        let reason = reason.as_deref().unwrap_or("it is waiting for the brokers");
        Err(Code::InternalError.because(format!("the server is not ready: {reason}")))
    }
}

/// Its tasks run in the environment of its cluster client, which should have one thread.
#[derive(Clone)]
pub struct Server(pub(crate) Arc<Frontend>);

impl Server {
    /// Starts in the background; connections wait until the topology is loaded. `system` has the
    /// node's own principal.
    pub fn start(system: &Cluster, access: Access, config: Config) -> Self {
        let (sender, letters) = mpsc::unbounded_channel();
        let (parked, to_park) = mpsc::unbounded_channel();
        let (waiting, to_admit) = mpsc::unbounded_channel();
        let server = Self::new(system, (access, config), sender, parked, waiting, Phase::Starting);
        server.spawn("amqp waiting", dead_letters::admit_all(Arc::clone(&server.0.node), to_admit));
        server.spawn("amqp parking", dead_letters::store_all(Arc::clone(&server.0.node), to_park));
        server.spawn(
            "amqp dead letters",
            dead_letters::route_all(Arc::clone(&server.0.node), letters),
        );
        server.spawn("amqp start", server.clone().run());
        server
    }

    /// A server that loads and runs nothing. It closes each connection after the login, with the
    /// reason of [`hold`](Self::hold).
    pub fn standby(system: &Cluster, access: Access, config: Config) -> Self {
        let letters = mpsc::unbounded_channel().0;
        let parked = mpsc::unbounded_channel().0;
        let waiting = mpsc::unbounded_channel().0;
        Self::new(system, (access, config), letters, parked, waiting, Phase::Stopping)
    }

    /// Lists bindings, and the ways to alternate and dead-letter exchanges, with their owners.
    pub fn routes(&self, selection: RouteSelection) -> Vec<OwnedRoute> {
        let node = &self.0.node;
        // A review of a half-loaded topology would replace the one before the first message.
        if *self.0.phase.borrow() != Phase::Serving || node.config.owner_check.is_none() {
            return Vec::new();
        }
        let list = match selection {
            RouteSelection::All => Topology::owned_routes,
            RouteSelection::Suspended => Topology::suspended_routes,
            RouteSelection::Ownerless => Topology::ownerless_routes,
        };
        list(&node.catalog.reviewed())
    }

    /// The exchanges that read or write a topic, each with the reason if it is blocked.
    pub fn topic_exchanges(&self) -> Vec<(Arc<Bridge>, Option<String>)> {
        self.0.node.bridges.list()
    }

    /// Gives the selected routes to `owner`. Returns a sentence for each failure.
    pub async fn adopt(
        self,
        is_selected: impl Fn(&OwnedRoute) -> bool + Send + Sync + 'static,
        owner: Ownership,
    ) -> Vec<String> {
        let node = Arc::clone(&self.0.node);
        let adopting = async move { owners::adopt(&node, &is_selected, &owner).await };
        match self.0.node.env.spawn("amqp adoption", Box::pin(adopting)).await {
            Ok(Ok(failures)) => failures,
            Ok(Err(error)) => vec![format!("cannot adopt AMQP routes: {}", error.reason)],
            Err(error) => vec![format!("cannot adopt AMQP routes: {error}")],
        }
    }

    /// Accepts no more connections and deletes no more queues. Clients get this reason.
    pub fn hold(&self, reason: &str) {
        *self.0.node.standby.lock() = Some(reason.to_owned());
    }

    fn new(
        system: &Cluster,
        (access, config): (Access, Config),
        sender: mpsc::UnboundedSender<DeadLetter>,
        parked: mpsc::UnboundedSender<dead_letters::Parked>,
        waiting: mpsc::UnboundedSender<DeadLetter>,
        phase: Phase,
    ) -> Self {
        let env = system.env();
        let bounded = |config: ClientConfig| ClientConfig { api_timeout: API_TIMEOUT, ..config };
        let accounts = match access {
            Access::Open(client) => {
                Accounts::Open(Account::new(&Cluster::new(env, bounded(client))))
            }
            Access::Users(client, logins) => {
                let users = Users::new(env, bounded(client), logins, |it, _| Account::new(it));
                Accounts::Users(Box::new(users.with_tenants()))
            }
        };
        let room = Arc::new(Semaphore::new(config.connections_max as usize));
        let system = Cluster::new(env, bounded(system.config().clone()));
        let node = Arc::new(Node::new(&system, config, sender, parked, waiting));
        let phase = watch::Sender::new(phase);
        let (start_error, tasks) = Default::default();
        Self(Arc::new(Frontend { node, accounts, phase, start_error, room, tasks }))
    }

    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.0.tasks.lock().push(self.0.node.env.spawn(name, Box::pin(task)));
    }

    async fn run(self) {
        let node = &self.0.node;
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        let mut janitor = Janitor::new(node);
        let inbox = loop {
            match Box::pin(self.load(&mut janitor)).await {
                Ok(inbox) => break inbox,
                Err(Exception { reason, .. }) => {
                    if self.0.start_error.lock().replace(reason.clone()).as_ref() != Some(&reason) {
                        tracing::warn!("the AMQP server is not ready yet: {reason}");
                    }
                }
            }
            node.env.sleep(backoff.next(node.env.random())).await;
        };
        self.spawn("amqp delayed", crate::delayed::run(Arc::clone(node)));
        self.spawn("amqp bridges", bridge::run(Arc::clone(node)));
        self.spawn("amqp policies", policies::follow(Arc::clone(node)));
        self.spawn("amqp inbox", inbox::run(Arc::clone(node), inbox));
        self.spawn(
            "amqp transit",
            dead_letters::read_transit(Arc::clone(node), dead_letters::TOPIC),
        );
        self.0.phase.send_modify(|phase| {
            if *phase == Phase::Starting {
                *phase = Phase::Serving;
            }
        });
        janitor.run().await;
    }

    async fn load(&self, janitor: &mut Janitor) -> Result<client_core::Replay> {
        let node = &self.0.node;
        let compacted = [("cleanup.policy", "compact"), ("segment.bytes", "33554432")];
        let topic = node.config.topic(&catalog::TOPIC, &compacted);
        topics::ensure(&node.system.admin, topic, 1).await.or_exception()?;
        let weak = Arc::downgrade(node);
        node.catalog.follow(move |records| {
            if let Some(node) = weak.upgrade() {
                node.catalog.apply(records).into_iter().for_each(|id| node.queue_changed(id));
                node.bridges.wake();
            }
        });
        dead_letters::open(node, &dead_letters::TOPIC).await.or_exception()?;
        node.catalog.sync().await?;
        janitor.remove_dead_nodes().await?;
        if let Some(definitions) = &node.config.definitions {
            import::import_file(node, definitions).await?;
        }
        inbox::open(node).await
    }

    /// Accepts connections until the future is dropped, each for the server that `current` returns.
    /// With `tls`, they must use TLS.
    pub async fn serve(
        env: Env,
        listener: Listener,
        tls: Option<Arc<tls::Acceptor>>,
        trail: web::audit::Trail,
        current: impl Fn() -> Self,
    ) {
        loop {
            let Ok((socket, peer)) = listener.accept().await else {
                env.sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let Self(frontend) = current();
            let Ok(permit) = Arc::clone(&frontend.room).try_acquire_owned() else {
                tracing::warn!("closing the AMQP connection of {peer}: see amqp.max.connections");
                continue;
            };
            let halves = match &tls {
                Some(tls) => {
                    tls.accept(socket).map(|(reader, writer, peer)| ((reader, writer), Some(peer)))
                }
                None => Ok((socket.split(), None)),
            };
            let Ok((halves, certificate)) = halves else { continue };
            let serving = trail
                .scope(peer.ip(), Box::pin(connection::serve(frontend, halves, peer, certificate)));
            drop(env.spawn("amqp connection", async move {
                serving.await;
                drop(permit);
            }));
        }
    }

    /// Closes the connections with `CONNECTION_FORCED`, and ends the server's tasks.
    pub async fn stop(self) {
        let Frontend { node, phase, room, tasks, .. } = &*self.0;
        phase.send_replace(Phase::Stopping);
        let finished = async {
            node.bridges.stop().await;
            _ = room.acquire_many(node.config.connections_max).await;
            for local in node.all_locals() {
                if let Local::Stored(stored) = local {
                    stored.flush().await;
                }
            }
        };
        tokio::select! {
            biased;
            () = finished => {}
            () = node.env.sleep(STOP_TIMEOUT) => {}
        }
        tasks.lock().drain(..).for_each(|task| task.abort());
        node.transits.stop();
        node.all_locals().iter().for_each(|local| node.close_local(local.queue().id));
    }

    /// Removes what deleted topics and tenants have left now, instead of within seconds.
    pub fn sweep(&self) {
        self.0.node.cleanup.sweep.notify_one();
    }

    pub fn write_metrics(&self, text: &mut metrics::Text) {
        statistics::write(&self.0.node, text);
        self.0.node.bridges.write_metrics(text);
    }
}
