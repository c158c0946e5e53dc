//! The broker that all handlers work with.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use config::ServerConfig;
use coordination::Coordinator;
use env::Env;
use metadata::Image;
use metrics::{Level, Tally};
use parking_lot::Mutex;
use peers::Peers;
use replication::Replicas;
use requests::{
    Access, Identity, Logins, NoController, QuotaUse, Quotas, RequestContext, ToController,
};
use tokio::sync::Notify;
use wire::{ErrorCode, Request, Response, Str};

use crate::auto_create::AutoCreation;
use crate::codecs::CodecPool;
use crate::extensions::Holds;
use crate::fetch_session::FetchSessions;
use crate::groups;
use crate::lag::KnownTimes;
use crate::loggers::Loggers;
use crate::other_brokers::RemoteRequests;
use crate::producer_ids::ProducerIds;
use crate::schemas::SchemaChecks;
use crate::share::{self, Shares};
use crate::streams_topics::StreamsTopics;
use crate::telemetry::{Receiver, Telemetry};
use crate::tenants::TenantStorage;
use crate::transactions;
use crate::view::View;
use crate::writers::Writers;

/// The parts that the node makes a broker of.
#[derive(Debug)]
pub struct BrokerParts {
    /// Clock, randomness, tasks.
    pub env: Env,
    /// This node's id.
    pub node_id: i32,
    /// The cluster's id.
    pub cluster_id: Str,
    /// The configuration as it is now.
    pub config: Arc<ArcSwap<ServerConfig>>,
    /// The cluster as clients are shown it.
    pub view: View,
    /// The replicas on this node.
    pub replicas: Arc<Replicas>,
    /// The way to the active controller.
    pub controller: Arc<dyn ToController>,
    /// The connections to other brokers.
    pub peers: Peers,
    /// The loggers of this process.
    pub loggers: Arc<Loggers>,
    /// Who receives the metrics of clients, if anybody does.
    pub telemetry: Option<Receiver>,
    /// LDAP and the audit topic.
    pub identity: Identity,
    /// The finalized level of `kraft.version`.
    pub kraft_version: KRaftVersion,
}

/// Tells the finalized level of `kraft.version`, which only the quorum knows.
pub struct KRaftVersion(pub Box<dyn Fn() -> i16 + Send + Sync>);

impl fmt::Debug for KRaftVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KRaftVersion").field(&(self.0)()).finish()
    }
}

/// A broker.
pub struct Broker {
    pub(crate) env: Env,
    pub(crate) node_id: i32,
    pub(crate) cluster_id: Str,
    config: Arc<ArcSwap<ServerConfig>>,
    pub(crate) published_image: View,
    image: Arc<ArcSwap<Image>>,
    /// The permissions of clients.
    pub(crate) access: Access,
    /// How clients log in.
    pub(crate) logins: Logins,
    /// LDAP and the audit topic.
    pub identity: Identity,
    /// How much clients may take.
    pub(crate) quotas: Quotas,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) controller: Arc<dyn ToController>,
    pub(crate) peers: Peers,
    pub(crate) remote_requests: RemoteRequests,
    pub(crate) loggers: Arc<Loggers>,
    pub(crate) auto_creation: AutoCreation,
    pub(crate) streams_topics: StreamsTopics,
    pub(crate) producer_ids: ProducerIds,
    pub(crate) codecs: CodecPool,
    pub(crate) fetch_sessions: FetchSessions,
    pub(crate) groups: Coordinator<group::Shard>,
    pub(crate) transactions: Coordinator<txn::Shard>,
    pub(crate) share_states: Coordinator<::share::coordinator::Shard>,
    /// Whether coordinators may write to the partitions that this broker leads.
    pub(crate) may_coordinate: AtomicBool,
    pub(crate) shares: Shares,
    pub(crate) telemetry: Telemetry,
    pub(crate) kraft_version: KRaftVersion,
    /// Notified when the controller should get a heartbeat before the next one is due.
    pub(crate) heartbeat_due: Notify,
    pub(crate) known_times: Mutex<KnownTimes>,
    /// Fetches that wait for data.
    pub(crate) waiting_fetches: Level,
    /// Produce requests that wait for replicas or the disk.
    pub(crate) waiting_produces: Level,
    pub(crate) failures: Failures,
    pub(crate) writers: Writers,
    pub(crate) holds: Holds,
    pub(crate) tenant_storage: TenantStorage,
    pub(crate) backups: OnceLock<crate::BackupReport>,
    /// Signals that the metadata has changed, to services beside the broker.
    pub changes: tokio::sync::watch::Sender<()>,
    /// Add the metrics of such services to the node's.
    pub service_metrics: Mutex<Vec<ServiceMetrics>>,
    pub push_report: OnceLock<crate::PushReport>,
    /// The request times of the client listeners, once they exist.
    pub(crate) meter: OnceLock<net::Meter>,
    schema_checks: OnceLock<Arc<dyn SchemaChecks>>,
}

pub type ServiceMetrics = Box<dyn Fn(&mut metrics::Text) + Send + Sync>;

/// Numbers of requested partitions that this broker does not have.
#[derive(Debug, Default)]
pub(crate) struct Failures {
    pub(crate) produce: Tally,
    pub(crate) fetch: Tally,
}

impl Broker {
    /// Makes a broker. It serves the connections that a [`BrokerHandler`](crate::BrokerHandler)
    /// gives it.
    pub fn new(parts: BrokerParts) -> Arc<Self> {
        let telemetry_max_bytes = parts.config.load().node.telemetry_max_bytes;
        let slots = parts.config.load().fetch.max_incremental_fetch_session_cache_slots;
        let slots = usize::try_from(slots).unwrap_or(0);
        Arc::new_cyclic(|me| Self {
            fetch_sessions: FetchSessions::new(slots, parts.env.random().fork()),
            groups: groups::coordinator(&parts.env, &parts.config.load(), me.clone()),
            transactions: transactions::coordinator(&parts.env, &parts.config.load(), me.clone()),
            shares: Shares::new(&parts.env, &parts.config.load()),
            share_states: share::coordinator(&parts.env, &parts.config.load(), me.clone()),
            may_coordinate: AtomicBool::new(false),
            telemetry: Telemetry::new(&parts.env, telemetry_max_bytes, parts.telemetry),
            access: Access::new(&parts.config.load(), parts.view.cell(), &parts.identity.audit),
            logins: Logins::new(
                &parts.env,
                &parts.config.load(),
                &parts.view.cell(),
                &parts.identity,
            ),
            identity: parts.identity,
            kraft_version: parts.kraft_version,
            quotas: quotas(&parts.env, &parts.config.load()),
            env: parts.env,
            node_id: parts.node_id,
            cluster_id: parts.cluster_id,
            config: parts.config,
            image: parts.view.cell(),
            published_image: parts.view,
            replicas: parts.replicas,
            controller: parts.controller,
            peers: parts.peers,
            remote_requests: RemoteRequests::default(),
            loggers: parts.loggers,
            auto_creation: AutoCreation::default(),
            streams_topics: StreamsTopics::default(),
            producer_ids: ProducerIds::default(),
            heartbeat_due: Notify::new(),
            codecs: CodecPool::default(),
            known_times: Mutex::default(),
            waiting_fetches: Level::default(),
            waiting_produces: Level::default(),
            failures: Failures::default(),
            writers: Writers::default(),
            holds: Holds::default(),
            tenant_storage: TenantStorage::default(),
            backups: OnceLock::new(),
            changes: tokio::sync::watch::Sender::new(()),
            service_metrics: Mutex::default(),
            push_report: OnceLock::new(),
            meter: OnceLock::new(),
            schema_checks: OnceLock::new(),
        })
    }

    /// Checks the records of topics with schemas from now on. Without this they are refused.
    pub fn check_schemas_with(&self, checks: Arc<dyn SchemaChecks>) {
        // The first one stays.
        let _ = self.schema_checks.set(checks);
    }

    /// Reports the request times of this server to consoles from now on.
    pub fn report_times_of(&self, meter: net::Meter) {
        // The first one stays.
        let _ = self.meter.set(meter);
    }

    pub(crate) fn schema_checks(&self) -> Option<&dyn SchemaChecks> {
        self.schema_checks.get().map(|checks| &**checks)
    }

    /// The configuration as it is now.
    pub fn config(&self) -> Arc<ServerConfig> {
        self.config.load_full()
    }

    /// The way to the active controller.
    pub fn controller(&self) -> &dyn ToController {
        &*self.controller
    }

    /// Sends a heartbeat at once, since what it says has changed (cordoned log directories).
    pub fn tell_controller(&self) {
        self.heartbeat_due.notify_one();
    }

    /// Returns an id that no producer has had.
    pub(crate) async fn next_producer_id(&self) -> Result<i64, ErrorCode> {
        let image = self.image();
        let epoch = image.cluster.broker(self.node_id).map_or(-1, |broker| broker.epoch);
        self.producer_ids.next(&*self.controller, self.node_id, epoch).await
    }

    /// The numbers of fetches that wait for data, and of Produce requests that wait for replicas or
    /// the disk.
    pub fn waiting(&self) -> (u64, u64) {
        (self.waiting_fetches.get(), self.waiting_produces.get())
    }

    /// The numbers of partitions in Fetch and in Produce requests that this broker does not have.
    pub fn failures(&self) -> (u64, u64) {
        (self.failures.fetch.get(), self.failures.produce.get())
    }

    /// What clients with quotas take at present; at most `max` groups of them.
    pub fn quota_uses(&self, max: usize) -> Vec<QuotaUse> {
        self.quotas.usages(max)
    }

    /// The group coordinator.
    pub fn groups(&self) -> &Coordinator<group::Shard> {
        &self.groups
    }

    /// This node's id.
    pub fn node_id(&self) -> i32 {
        self.node_id
    }

    /// The replicas on this node.
    pub fn replicas(&self) -> &Arc<Replicas> {
        &self.replicas
    }

    /// The cluster as clients are shown it.
    pub fn image(&self) -> Arc<Image> {
        self.image.load_full()
    }

    /// Starts the coordinators. The image has to show that the controller knows of this start: in
    /// earlier ones the broker may still lead partitions whose last records it has lost, and what a
    /// coordinator writes there would take their place.
    pub fn start_coordinators(self: &Arc<Self>) {
        self.start_queues();
        self.may_coordinate.store(true, Ordering::Release);
        loop {
            let image = self.image();
            self.place_coordinators(&image);
            // Whoever follows the metadata may have been faster.
            if Arc::ptr_eq(&image, &self.image()) {
                return;
            }
        }
    }

    /// Starts coordinators for the partitions of their topics that this broker leads in an image,
    /// and stops all others. The replicas have to exist before.
    pub fn place_coordinators(&self, image: &Image) {
        self.place_groups(image);
        self.place_transactions(image);
        self.place_shards(&self.share_states, image);
    }

    /// Shows clients an image whose replicas are in place.
    pub fn show(&self, image: Arc<Image>) {
        self.published_image.show(image);
    }

    /// Has the active controller carry out a request; returns once this broker shows the changes
    /// that were made.
    pub(crate) async fn ask_controller(
        &self,
        request: Request,
        context: RequestContext,
    ) -> Result<Response, NoController> {
        let answer = self.controller.send(request, context).await?;
        self.published_image.catch_up(&self.env).await;
        Ok(answer)
    }
}

fn quotas(env: &Env, config: &ServerConfig) -> Quotas {
    let quota = &config.quota;
    Quotas::new(env.clock(), quota.quota_window_num, quota.quota_window_size_seconds)
}

impl fmt::Debug for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Broker").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}
