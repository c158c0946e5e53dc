//! The broker state shared by all handlers.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use config::ServerConfig;
use coordination::Coordinator;
use env::Env;
use metadata::{Image, Update};
use metrics::{Counter, Level};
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
use crate::deleted_fetches::DeletedFetches;
use crate::extensions::Holds;
use crate::feed::MetadataFeed;
use crate::fetch_session::FetchSessions;
use crate::groups;
use crate::history::HistoryStore;
use crate::loggers::Loggers;
use crate::other_brokers::RemoteRequests;
use crate::producer_ids::ProducerIds;
use crate::schemas::SchemaChecks;
use crate::service_registry::ServiceRegistry;
use crate::share::{self, Shares};
use crate::streams_topics::StreamsTopics;
use crate::telemetry::{Receiver, Telemetry};
use crate::tenants::TenantStorage;
use crate::transactions::{self, rejections::RejectionLog};
use crate::view::View;
use crate::writers::Writers;

/// The dependencies from which the node builds a broker.
#[derive(Debug)]
pub struct BrokerParts {
    /// Clock, randomness, tasks.
    pub env: Env,
    pub node_id: i32,
    pub cluster_id: Str,
    /// The current configuration.
    pub config: Arc<ArcSwap<ServerConfig>>,
    /// The metadata image published to clients.
    pub view: View,
    /// The replicas on this node.
    pub replicas: Arc<Replicas>,
    /// The client for the active controller.
    pub controller: Arc<dyn ToController>,
    /// The connections to other brokers.
    pub peers: Peers,
    pub loggers: Arc<Loggers>,
    /// The receiver of client metrics, if configured.
    pub telemetry: Option<Receiver>,
    /// LDAP and the audit topic.
    pub identity: Identity,
    /// The finalized level of `kraft.version`.
    pub kraft_version: KRaftVersion,
    pub metadata_log_id: MetadataLogId,
}

/// Returns the ID of the metadata log, if the quorum knows it.
pub struct MetadataLogId(pub Box<dyn Fn() -> Option<u64> + Send + Sync>);

impl fmt::Debug for MetadataLogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MetadataLogId").field(&(self.0)()).finish()
    }
}

/// Returns the finalized level of `kraft.version`, which only the quorum knows.
pub struct KRaftVersion(pub Box<dyn Fn() -> i16 + Send + Sync>);

impl fmt::Debug for KRaftVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KRaftVersion").field(&(self.0)()).finish()
    }
}

pub struct Broker {
    pub(crate) env: Env,
    pub(crate) node_id: i32,
    pub(crate) cluster_id: Str,
    config: Arc<ArcSwap<ServerConfig>>,
    pub(crate) published_image: View,
    image: Arc<ArcSwap<Image>>,
    pub(crate) access: Access,
    /// Client authentication.
    pub(crate) logins: Logins,
    /// LDAP and the audit topic.
    pub identity: Identity,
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
    pub(crate) txn_rejections: Mutex<RejectionLog>,
    pub(crate) share_states: Coordinator<::share::coordinator::Shard>,
    /// Whether coordinators may write to the partitions that this broker leads.
    pub(crate) may_coordinate: AtomicBool,
    pub(crate) shares: Shares,
    pub(crate) telemetry: Telemetry,
    pub(crate) kraft_version: KRaftVersion,
    pub(crate) metadata_log_id: MetadataLogId,
    /// Notified when the controller should get a heartbeat before the next one is due.
    pub(crate) heartbeat_due: Notify,
    /// Fetches that wait for data.
    pub(crate) waiting_fetches: Level,
    /// Produce requests that wait for replicas or the disk.
    pub(crate) waiting_produces: Level,
    pub(crate) failures: Failures,
    pub repartitions: RepartitionCounts,
    pub(crate) writers: Writers,
    pub(crate) running_producers: crate::running_producers::RunningProducers,
    pub(crate) mirror_hosts: crate::feed::MirrorHosts,
    pub(crate) traffic_versions: crate::traffic::Versions,
    pub(crate) holds: Holds,
    pub(crate) metadata_feed: MetadataFeed,
    /// Held while the feed copies all replicas, or all offsets of a shard. Any client can ask for that,
    /// so they take turns, and a commit waits behind at most one of them.
    pub(crate) full_feed_reads: tokio::sync::Mutex<()>,
    pub(crate) history: Arc<HistoryStore>,
    pub(crate) deleted_fetches: DeletedFetches,
    pub(crate) tenant_storage: TenantStorage,
    pub services: ServiceRegistry,
    /// The request times of the client listeners, once they exist.
    pub(crate) meter: OnceLock<net::Meter>,
    schema_checks: OnceLock<Arc<dyn SchemaChecks>>,
}

/// What a broker has seen of repartitions.
#[derive(Debug, Default)]
pub struct RepartitionCounts {
    pub copied_bytes: Counter,
    /// Those with a key in the wrong partition.
    pub rejected_batches: Counter,
    /// Those that the replaced topic had already.
    pub duplicate_batches: Counter,
}

/// Numbers of requested partitions that this broker does not have.
#[derive(Debug, Default)]
pub(crate) struct Failures {
    pub(crate) produce: Counter,
    pub(crate) fetch: Counter,
}

impl Broker {
    /// Creates a broker, to be served through a [`BrokerHandler`](crate::BrokerHandler).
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
            metadata_log_id: parts.metadata_log_id,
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
            txn_rejections: Mutex::default(),
            waiting_fetches: Level::default(),
            waiting_produces: Level::default(),
            failures: Failures::default(),
            repartitions: RepartitionCounts::default(),
            writers: Writers::default(),
            running_producers: Default::default(),
            mirror_hosts: crate::feed::MirrorHosts::default(),
            traffic_versions: crate::traffic::Versions::default(),
            holds: Holds::default(),
            metadata_feed: MetadataFeed::default(),
            full_feed_reads: tokio::sync::Mutex::default(),
            history: Arc::default(),
            deleted_fetches: DeletedFetches::default(),
            tenant_storage: TenantStorage::default(),
            services: ServiceRegistry::default(),
            meter: OnceLock::new(),
            schema_checks: OnceLock::new(),
        })
        .keep_history()
    }

    /// Installs the schema validator. Without one, writes to validated topics are rejected.
    pub fn check_schemas_with(&self, checks: Arc<dyn SchemaChecks>) {
        // Only the first call takes effect.
        let _ = self.schema_checks.set(checks);
    }

    /// Reports the request times of this server to consoles from now on.
    pub fn report_times_of(&self, meter: net::Meter) {
        // Only the first call takes effect.
        let _ = self.meter.set(meter);
    }

    /// The installed schema validator.
    pub fn schema_checks(&self) -> Option<&dyn SchemaChecks> {
        self.schema_checks.get().map(|checks| &**checks)
    }

    pub fn config(&self) -> Arc<ServerConfig> {
        self.config.load_full()
    }

    pub fn controller(&self) -> &dyn ToController {
        &*self.controller
    }

    /// Triggers an immediate heartbeat, because its content (cordoned log directories) has changed.
    pub fn tell_controller(&self) {
        self.heartbeat_due.notify_one();
    }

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

    /// The current quota usage of at most `max` client groups.
    pub fn quota_uses(&self, max: usize) -> Vec<QuotaUse> {
        self.quotas.usages(max)
    }

    pub fn groups(&self) -> &Coordinator<group::Shard> {
        &self.groups
    }

    pub fn node_id(&self) -> i32 {
        self.node_id
    }

    /// The replicas on this node.
    pub fn replicas(&self) -> &Arc<Replicas> {
        &self.replicas
    }

    /// The metadata image published to clients.
    pub fn image(&self) -> Arc<Image> {
        self.image.load_full()
    }

    /// Starts the coordinators. The image must already reflect this incarnation's registration: in
    /// older images the broker may still lead partitions whose last records it has lost, and a
    /// coordinator's writes would replace those records.
    pub fn start_coordinators(self: &Arc<Self>) {
        self.start_queues();
        self.may_coordinate.store(true, Ordering::Release);
        loop {
            let image = self.image();
            self.place_coordinators(&image);
            // Repeat if a newer image was published concurrently.
            if Arc::ptr_eq(&image, &self.image()) {
                return;
            }
        }
    }

    /// Starts the shards that this broker leads, and stops the rest. The replicas must exist first.
    pub fn place_coordinators(&self, image: &Image) {
        self.place_groups(image);
        self.place_transactions(image);
        self.place_shards(&self.share_states, image);
    }

    /// Publishes an update to clients, once the replicas have applied it.
    pub fn show(&self, update: &Update) {
        let tenants = Arc::clone(&self.image.load().tenants);
        self.published_image.show(Arc::clone(&update.after));
        self.metadata_feed.note(update);
        self.erase_history(&tenants);
    }

    /// Sends a request to the active controller, then waits for the published image to catch up.
    pub async fn ask_controller(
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
