//! Drives the failure detector: pings the voters, and responds to the pings of other nodes.
//!
//! A ping is a tagged field of ApiVersions on a controller listener, which Apache Kafka ignores.
//! Pings are sent from a thread that does nothing else, so that neither clients nor a slow disk
//! make a node look silent.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use config::ServerConfig;
use env::{Backoff, Env, watch};
use parking_lot::{Mutex, MutexGuard};
use peers::{Address, Connection, Peers};
use quorum_node::failure_detector::{FailureDetector, PING_INTERVAL, Ping, Suspect};
use requests::{Operation, RequestContext, Resource};
use security::ProcessKey;
use tokio::sync::Notify;
use wire::extension::Extension;
use wire::extensions::Health;
use wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use wire::{Request, Response, Str, TaggedFields, Uuid};

use crate::abort_on_drop::AbortOnDrop;
use crate::active::Stopwatch;
use crate::health::HealthReports;

const INTERVAL: Duration = Duration::from_millis(PING_INTERVAL);
/// The first version of ApiVersions with tagged fields.
const VERSION: i16 = 3;
/// The connection is dropped if a ping gets no response for this long.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a ping that the voter has ignored.
const IGNORED_PAUSE: Duration = Duration::from_secs(5);
/// The reconnect backoff, doubling up to [`BACKOFF_MAX`].
const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// This node's part in failure detection. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Liveness(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    env: Env,
    node_id: i32,
    incarnation: Uuid,
    key: Arc<ProcessKey>,
    stopwatch: Stopwatch,
    detector: Mutex<FailureDetector>,
    health: HealthReports,
    check_now: Notify,
    /// The result of the last check.
    suspects: watch::Sender<Vec<Suspect>>,
}

/// Why a connection carries no more pings.
enum PingEnd {
    /// The SASL session is about to expire.
    Expiring,
    Failed,
    /// The voter is Apache Kafka or an older Ottla, or does not authorize this node.
    Ignored,
}

/// The failure timeout for a node whose pings are on time: 1.2 s by default, and proportionally
/// longer if the broker session timeout or the quorum fetch timeout is raised.
fn timeout_ms(config: &ServerConfig) -> u64 {
    let ms = |value: i32| u64::try_from(value).unwrap_or(0);
    let of_session = ms(config.node.broker_session_timeout_ms) * 2 / 15;
    let of_quorum = ms(config.quorum.fetch_timeout_ms) * 3 / 5;
    of_session.max(of_quorum).max(4 * PING_INTERVAL)
}

impl Liveness {
    pub fn new(env: &Env, config: &ServerConfig) -> Self {
        let node_id = config.node.node_id;
        let key = Arc::new(ProcessKey::new(env.random().uuid()));
        Self(Arc::new(Shared {
            env: env.clone(),
            node_id,
            incarnation: Uuid(key.id()),
            key,
            stopwatch: Stopwatch::new(env.now()),
            detector: Mutex::new(FailureDetector::new(node_id, timeout_ms(config))),
            health: HealthReports::new(env.clock().clone(), node_id),
            check_now: Notify::new(),
            suspects: watch::Sender::new(Vec::new()),
        }))
    }

    /// The ID of this process, with which its broker must register.
    pub fn incarnation(&self) -> Uuid {
        self.0.incarnation
    }

    /// The key that the incarnation ID is a hash of.
    pub fn key(&self) -> &Arc<ProcessKey> {
        &self.0.key
    }

    pub fn health(&self) -> &HealthReports {
        &self.0.health
    }

    pub fn suspects(&self) -> watch::Receiver<Vec<Suspect>> {
        self.0.suspects.subscribe()
    }

    /// Returns each watched node with the longest recent gap between two of its pings.
    pub fn longest_gaps(&self) -> Vec<(i32, Duration)> {
        self.detector().longest_gaps().map(|(id, ms)| (id, Duration::from_millis(ms))).collect()
    }

    /// Checks for silent nodes until the quorum stops, and reports them to it. This must run on the
    /// thread of the controller listeners.
    pub async fn check(self, quorum: quorum_node::Handle) {
        let Shared { env, stopwatch, check_now, .. } = &*self.0;
        let mut voters = quorum.voters();
        loop {
            let ids = voters.borrow_and_update().ids().collect();
            let (suspects, next) = {
                let mut detector = self.detector();
                detector.set_voters(ids);
                (detector.check(stopwatch.at(env.now())), detector.next_check())
            };
            suspects.iter().for_each(|suspect| quorum.report_silent(suspect.node));
            self.publish(suspects);
            tokio::select! {
                biased;
                changed = voters.changed() => if changed.is_err() { return },
                () = check_now.notified() => {}
                () = env.sleep_until(stopwatch.instant(next.unwrap_or(0))), if next.is_some() => {}
            }
        }
    }

    fn publish(&self, suspects: Vec<Suspect>) {
        let is_new = |suspect: &&Suspect| {
            self.0.suspects.borrow().iter().all(|old| old.incarnation != suspect.incarnation)
        };
        for Suspect { node, silent_ms, .. } in suspects.iter().filter(is_new) {
            tracing::info!("no ping from node {node} for {silent_ms} ms");
        }
        self.0.suspects.send_if_modified(|published| {
            let is_changed = *published != suspects;
            *published = suspects;
            is_changed
        });
    }

    /// Pings all other voters on their `listener`, until the quorum stops. `connect` makes the pool
    /// for the thread of the pings, which a node without other voters does not start.
    pub async fn ping_voters(
        self,
        quorum: quorum_node::Handle,
        listener: String,
        connect: impl FnOnce(&Env) -> Peers,
    ) {
        let (node_id, mut voters) = (self.0.node_id, quorum.voters());
        if voters.wait_for(|voters| voters.others(node_id).next().is_some()).await.is_err() {
            return;
        }
        let peers = match self.0.env.separate_equal("ping") {
            Ok(thread) => connect(&thread),
            Err(error) => return tracing::warn!("cannot start the thread for pings: {error}"),
        };
        let mut pings: BTreeMap<Address, AbortOnDrop> = BTreeMap::new();
        loop {
            let current = voters.borrow_and_update().clone();
            let endpoints = current.others(node_id).filter_map(|voter| voter.endpoint(&listener));
            let addresses: Vec<Address> =
                endpoints.map(|it| Address { host: it.host.clone(), port: it.port }).collect();
            pings.retain(|address, _| addresses.contains(address));
            for address in addresses {
                pings.entry(address).or_insert_with_key(|address| {
                    let pinging = self.clone().ping_voter(peers.clone(), address.clone());
                    AbortOnDrop(peers.env().spawn("ping", pinging))
                });
            }
            if voters.changed().await.is_err() {
                return;
            }
        }
    }

    async fn ping_voter(self, peers: Peers, address: Address) {
        let env = peers.env();
        let mut connection = dial(&peers, &address).await;
        loop {
            match self.ping_while(env, &connection, Connection::is_open).await {
                // Keep pinging until the new connection is ready: authentication can be slow.
                PingEnd::Expiring => {
                    let next = tokio::select! {
                        biased;
                        next = dial(&peers, &address) => Some(next),
                        _ = self.ping_while(env, &connection, |_| true) => None,
                    };
                    if let Some(next) = next {
                        connection = next;
                        continue;
                    }
                }
                PingEnd::Failed => {}
                // A voter that has just started does not know its ACLs yet.
                PingEnd::Ignored => tokio::select! {
                    biased;
                    () = connection.closed() => {}
                    () = env.sleep(IGNORED_PAUSE) => continue,
                },
            }
            drop(connection);
            env.sleep(BACKOFF).await;
            connection = dial(&peers, &address).await;
        }
    }

    /// Pings at every interval, and at once when the suspects change.
    async fn ping_while(
        &self,
        env: &Env,
        connection: &Connection,
        is_usable: impl Fn(&Connection) -> bool,
    ) -> PingEnd {
        let mut suspects = self.suspects();
        while is_usable(connection) {
            let next = env.now() + INTERVAL;
            suspects.borrow_and_update();
            let request = ApiVersionsRequest {
                client_software_name: Str::from_static("ottla"),
                client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
                unknown_tagged_fields: self.own_ping(),
                ..ApiVersionsRequest::default()
            };
            match connection.call_version(&request, VERSION, RESPONSE_TIMEOUT).await {
                Ok(response) => match ping_in(&response.unknown_tagged_fields) {
                    Some(ping) => self.heard(ping, &response.unknown_tagged_fields),
                    None => return PingEnd::Ignored,
                },
                Err(_) => return PingEnd::Failed,
            }
            tokio::select! {
                biased;
                () = env.sleep_until(next) => {}
                _ = suspects.changed() => {}
            }
        }
        PingEnd::Expiring
    }

    /// Responds to a request if it is a ping from an authorized node.
    pub(crate) fn answer(&self, context: &RequestContext, request: &Request) -> Option<Response> {
        let Request::ApiVersions(request) = request else { return None };
        let ping = ping_in(&request.unknown_tagged_fields)?;
        if !context.may_unlogged(Operation::ClusterAction, Resource::Cluster) {
            return None;
        }
        self.heard(ping, &request.unknown_tagged_fields);
        let unknown_tagged_fields = self.own_ping();
        Some(ApiVersionsResponse { unknown_tagged_fields, ..Default::default() }.into())
    }

    fn heard(&self, ping: Ping, tags: &TaggedFields) {
        if let Some(Ok(health)) = Health::from_tags(tags) {
            self.0.health.heard(ping.node, health);
        }
        let mut detector = self.detector();
        // Read the clock under the lock, so that the detector sees monotonic times.
        if detector.heard(ping, self.0.stopwatch.at(self.0.env.now())) {
            self.0.check_now.notify_one();
        }
    }

    fn own_ping(&self) -> TaggedFields {
        let ping = wire::extensions::Ping {
            node_id: self.0.node_id,
            incarnation_id: self.0.incarnation,
            suspects: self.0.suspects.borrow().iter().map(|it| it.incarnation).collect(),
            ..wire::extensions::Ping::default()
        };
        // Numbers and UUIDs can always be encoded.
        let mut tags = ping.to_tags().unwrap_or_default();
        for (tag, bytes) in self.0.health.own().to_tags().unwrap_or_default().as_slice() {
            tags.push(*tag, bytes.clone());
        }
        tags
    }

    fn detector(&self) -> MutexGuard<'_, FailureDetector> {
        self.0.detector.lock()
    }
}

fn ping_in(tags: &TaggedFields) -> Option<Ping> {
    let ping = wire::extensions::Ping::from_tags(tags)?.ok()?;
    Some(Ping { node: ping.node_id, incarnation: ping.incarnation_id, suspects: ping.suspects })
}

async fn dial(peers: &Peers, address: &Address) -> Connection {
    let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
    loop {
        if let Ok(connection) = peers.dial(address).await {
            return connection;
        }
        peers.env().sleep(backoff.next(peers.env().random())).await;
    }
}
