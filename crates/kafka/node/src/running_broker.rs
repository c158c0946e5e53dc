//! The broker of a node: loads its logs, joins the cluster, serves clients, and leaves in order.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use broker::{
    Broker, BrokerParts, Introduction, KRaftVersion, Lifecycle, Loggers, MetadataLogId,
    ShutdownOrder, TelemetryReceiver, View,
};
use client_core::Security;
use config::ServerConfig;
use config::endpoint::Endpoint;
use controller::Metadata;
use env::{Env, Executor, Task, watch};
use log::LogDirs;
use net::Server;
use peers::Peers;
use quorum_node::Status;
use replication::{
    DirectoryAssignment, FetcherThread, Fetchers, LeaderChange, Proposed, Replicas, ReplicasOptions,
};
use requests::{Identity, ToController};
use tokio::sync::{Notify, mpsc};
use wire::messages::broker_registration_request::Listener;
use wire::{Str, Uuid};

use crate::backlog::Backlog;
use crate::cluster_metadata::{ClusterMetadata, listen};
use crate::cluster_settings::{ClusterSettings, Inheritance, Publisher};
use crate::error::StartError;
use crate::leader_connections::{connections, fetcher_threads};
use crate::log_tasks::LogTasks;
use crate::metadata_listener::{MetadataListener, keep_limits, reconfigure};
use crate::monitoring::{Monitoring, Parts, State};
use crate::node::HandlerFactory;
use crate::progress::Progress;
use crate::resources::Resources;
use crate::tiered::{self, RemoteStorage};
use crate::{schema_checks, settings};

/// Leaderships are given away before a stop for at most this long, and a millisecond per replica.
const CONTROLLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// It may take so long to connect to another broker.
const CONNECT_MAX: Duration = Duration::from_secs(10);

/// A broker that serves.
pub(crate) struct RunningBroker {
    pub(crate) server: Arc<Server>,
    pub(crate) broker: std::sync::Weak<Broker>,
    replicas: Arc<Replicas>,
    pub(crate) care: LogTasks,
    shutdown: ShutdownOrder,
    broker_epoch: i64,
    tasks: Vec<Task<()>>,
}

/// What a node has prepared for its broker.
pub(crate) struct Given {
    pub(crate) data_threads: Vec<Executor>,
    pub(crate) loggers: Arc<Loggers>,
    pub(crate) remote: Option<RemoteStorage>,
    pub(crate) handler: HandlerFactory,
    pub(crate) inheritance: Option<Inheritance>,
}

impl RunningBroker {
    /// Starts the broker; returns when it serves clients.
    pub(crate) async fn start(
        env: &Env,
        config: &Arc<ArcSwap<ServerConfig>>,
        resources: &mut Resources,
        cluster: &ClusterMetadata,
        watch: &Monitoring,
        Given { data_threads: executors, loggers, mut remote, handler, inheritance }: Given,
    ) -> Result<Self, StartError> {
        let metadata = cluster.metadata.clone();
        let (backlog, collecting) = Backlog::collect(env, metadata.subscribe().await);
        let progress = watch.progress();
        cluster.caught_up(env, progress).await;
        cluster.check_features()?;
        let inheriting = inherit(env, config, cluster, inheritance, &mut remote, progress);
        let (cluster_settings, publisher) = Box::pin(inheriting).await?.unzip();
        progress.wait_for("the logs of the partitions to load");
        let telemetry = open_telemetry_receiver(env, &config.load()).await?;
        let security = settings::to_brokers(&config.load())?;
        let image = metadata.cell();
        let fetching = fetcher_threads(env, &config.load(), &image, &security, &executors);
        let others = connections(env, &config.load(), &image, &security, None);
        let remote = tiered::connect(remote, &config.load(), &image, &security)?;
        let outside = Outside::new(cluster, resources, loggers, telemetry, security);
        watch.enter(State::Recovery);
        let Assembled { broker, assignments, in_sync, loaded } =
            put_broker_together(env, config, &resources.dirs, &metadata, outside).await;
        let replicas = Arc::clone(broker.replicas());
        let tiering = remote.map(|remote| remote.enable(config, &broker));
        broker.hold_unread_records();
        let care = LogTasks::start(env, &replicas, others, &cluster.liveness, &config.load());
        let reconfigured = Arc::new(Notify::new());
        let follower = MetadataListener {
            env: env.clone(),
            config: Arc::clone(config),
            replicas: Arc::clone(&replicas),
            care: care.clone(),
            broker: Arc::clone(&broker),
            reconfigured: Arc::clone(&reconfigured),
            cluster_settings,
        };
        let mut tasks = vec![collecting, env.spawn("follow metadata", follower.run(backlog))];
        tasks.extend(keep_replicas_up(env, &replicas, &config.load()));
        tasks.extend(keep_broker_up(env, &broker, publisher));

        let (mut lifecycle, shutdown) = register(&broker, resources, cluster, progress).await?;
        let broker_epoch = lifecycle.broker_epoch();
        // Others send clients here as soon as the broker is unfenced; before, it can create no topic.
        let no_listener = || StartError::Unsupported("a broker needs a listener".to_owned());
        let listeners = resources.client_server.take().ok_or_else(no_listener)?;
        let server = listen(env, config, listeners, handler(Arc::clone(&broker))).await?;
        broker.report_times_of(server.meter());
        tasks.extend(replicate(env, config, &broker, broker_epoch, in_sync, fetching));
        progress.wait_for("the active controller to unfence this broker");
        lifecycle.until_unfenced(|reason| progress.explain(reason)).await?;
        broker.start_coordinators();
        server.accept();
        server.accept_in_process();
        tasks.extend(look_after_directories(env, &broker, assignments));
        tasks.extend(tiering.map(|running| env.spawn("tiered storage", running)));
        tasks.push(env.spawn("heartbeats", lifecycle.run()));
        let servers: Vec<_> = [&server].into_iter().chain(&cluster.server).cloned().collect();
        let meters = servers.iter().map(|server| server.meter()).collect();
        tasks.push(keep_limits(env, config, &broker, servers, reconfigured));
        let weak = Arc::downgrade(&broker);
        let parts = Parts { broker, meters, executors, care: care.clone(), loaded };
        watch.port.watch_certificates_of(&server);
        watch.show(env, parts);
        Ok(Self { server, broker: weak, replicas, care, shutdown, broker_epoch, tasks })
    }

    /// Gives leaderships away and lets go of clients.
    pub(crate) async fn leave(&self, env: &Env, watch: &Monitoring) {
        watch.enter(State::PendingControlledShutdown);
        if let Some(broker) = self.broker.upgrade() {
            broker.drain_share_consumers().await;
        }
        let leaving = self.shutdown.give_away_leaderships();
        let for_replicas = Duration::from_millis(self.replicas.online().len() as u64);
        tokio::select! {
            biased;
            () = leaving => {
                if let Some(broker) = self.broker.upgrade() {
                    broker.hand_over_share_locks().await;
                }
            }
            () = env.sleep(CONTROLLED_SHUTDOWN_TIMEOUT + for_replicas) => {
                tracing::warn!("controlled shutdown timed out; stopping anyway");
            }
        }
        watch.enter(State::ShuttingDown);
        self.server.stop_accepting();
        self.server.close();
        self.tasks.iter().for_each(Task::abort);
        self.care.stop();
    }

    /// Returns when another process has registered with this broker's id. Both would lead the
    /// same partitions from then on.
    pub(crate) async fn superseded(&self, metadata: &Metadata, node_id: i32) -> String {
        let is_superseded = |_: &i64| {
            metadata.load().cluster.broker(node_id).is_some_and(|it| it.epoch > self.broker_epoch)
        };
        if metadata.reached().wait_for(is_superseded).await.is_err() {
            std::future::pending::<()>().await;
        }
        format!("another process has registered as broker {node_id}; is a log directory a copy?")
    }

    pub(crate) fn keep_replicas_in_memory(&self) {
        std::mem::forget(Arc::clone(&self.replicas));
    }

    /// Brings all logs onto the disk. With a metadata log that has come to its end, the stop is
    /// noted as a clean one.
    pub(crate) async fn close_logs(self, is_clean: bool) {
        self.replicas.close(is_clean.then_some(self.broker_epoch)).await;
    }
}

/// Adds the cluster settings to `config`, and opens the tiered store if they name it.
async fn inherit(
    env: &Env,
    config: &Arc<ArcSwap<ServerConfig>>,
    cluster: &ClusterMetadata,
    inheritance: Option<Inheritance>,
    remote: &mut Option<RemoteStorage>,
    progress: &Progress,
) -> Result<Option<(Arc<ClusterSettings>, Publisher)>, StartError> {
    let Some(inheritance) = inheritance else { return Ok(None) };
    let started = ClusterSettings::start(env, config, cluster, inheritance, progress).await;
    if remote.is_none() {
        *remote = RemoteStorage::open(env, &config.load(), None)?;
    }
    Ok(Some(started))
}

/// Starts the broker's own tasks that need no registration.
fn keep_broker_up(env: &Env, broker: &Arc<Broker>, publisher: Option<Publisher>) -> Vec<Task<()>> {
    let mut tasks = vec![
        env.spawn("trash", Arc::clone(broker).note_retention_changes()),
        env.spawn("client metrics", Arc::clone(broker).keep_client_metrics()),
    ];
    tasks.extend(publisher.map(|publisher| publisher.attach(broker)));
    tasks
}

async fn register(
    broker: &Arc<Broker>,
    resources: &Resources,
    cluster: &ClusterMetadata,
    progress: &Progress,
) -> Result<(Lifecycle, ShutdownOrder), StartError> {
    progress.wait_for("the active controller to register this broker");
    let (incarnation, dirs) = (cluster.liveness.incarnation(), Arc::clone(&resources.dirs));
    let introduction = introduce(incarnation, &broker.config(), &resources.advertised);
    let explain = |reason: &str| progress.explain(reason);
    Ok(Lifecycle::register(Arc::clone(broker), dirs, introduction, explain).await?)
}

/// What is done for the replicas from time to time.
fn keep_replicas_up(env: &Env, replicas: &Arc<Replicas>, config: &ServerConfig) -> [Task<()>; 6] {
    let replicas = || Arc::clone(replicas);
    [
        env.spawn("keys", replicas().keep_keys(settings::ms(config.encryption.check_interval_ms))),
        env.spawn("retention", replicas().expire(settings::expiry(config))),
        env.spawn("upkeep", replicas().upkeep(settings::upkeep(config))),
        env.spawn("trash", replicas().run_trash_jobs()),
        env.spawn("index repair", replicas().mend_indexes()),
        env.spawn(
            "producer expiry",
            replicas().expire_producers(settings::producer_expiry(config)),
        ),
    ]
}

/// What of a broker is made elsewhere.
struct Outside {
    identity: Identity,
    controller: Arc<dyn ToController>,
    loggers: Arc<Loggers>,
    telemetry: Option<TelemetryReceiver>,
    security: Security,
    status: watch::Receiver<Status>,
}

impl Outside {
    fn new(
        cluster: &ClusterMetadata,
        resources: &Resources,
        loggers: Arc<Loggers>,
        telemetry: Option<TelemetryReceiver>,
        security: Security,
    ) -> Self {
        Self {
            identity: resources.identity.clone(),
            controller: Arc::clone(&cluster.controller),
            loggers,
            telemetry,
            security,
            status: cluster.quorum.status(),
        }
    }
}

/// Opens where the metrics of clients go, if the configuration says so.
async fn open_telemetry_receiver(
    env: &Env,
    config: &ServerConfig,
) -> Result<Option<TelemetryReceiver>, StartError> {
    let Some(dir) = config.node.telemetry_receiver_dir.clone().filter(|dir| !dir.is_empty()) else {
        return Ok(None);
    };
    let (opening, node_id) = (env.clone(), config.node.node_id);
    let opened = env.blocking(move || {
        let opened = TelemetryReceiver::open(&opening, Path::new(&dir), node_id);
        opened.map_err(|source| StartError::TelemetryReceiver { dir, source })
    });
    opened.await.map(Some)
}

/// What replicas on several brokers need of each other.
struct InSync {
    /// Changes of ISRs that leaders here propose.
    proposals: mpsc::UnboundedReceiver<Proposed>,
    /// From whom replicas here are fetched.
    leader_changes: mpsc::UnboundedReceiver<LeaderChange>,
}

/// Starts what fetches replicas from leaders on other brokers, and what keeps the ISRs of partitions
/// led here.
fn replicate(
    env: &Env,
    config: &Arc<ArcSwap<ServerConfig>>,
    broker: &Arc<Broker>,
    broker_epoch: i64,
    in_sync: InSync,
    threads: Vec<FetcherThread>,
) -> [Task<()>; 3] {
    let InSync { proposals, leader_changes } = in_sync;
    let of_fetchers = Arc::clone(config);
    let fetchers = Fetchers {
        env: env.clone(),
        node_id: broker.node_id(),
        broker_epoch,
        threads,
        settings: Arc::new(move || settings::fetchers(&of_fetchers.load())),
        losses: Arc::clone(broker.replicas().leader_losses()),
    };
    let (replicas, altering) = (Arc::clone(broker.replicas()), Arc::clone(broker));
    [
        env.spawn("replica fetchers", fetchers.run(leader_changes)),
        env.spawn("follower lag", replicas.watch_followers()),
        env.spawn("alter ISRs", broker::keep_isrs_altered(altering, proposals)),
    ]
}

/// A broker with its replicas.
struct Assembled {
    broker: Arc<Broker>,
    in_sync: InSync,
    /// What the controller is to know.
    assignments: mpsc::UnboundedReceiver<DirectoryAssignment>,
    /// How many logs were loaded, and how long it took.
    loaded: (usize, Duration),
}

/// Loads the logs where the image places them, and makes the broker that serves them.
async fn put_broker_together(
    env: &Env,
    config: &Arc<ArcSwap<ServerConfig>>,
    dirs: &Arc<LogDirs>,
    metadata: &Metadata,
    outside: Outside,
) -> Assembled {
    let view = View::new(metadata.cell());
    reconfigure(config, &view.cell().load());
    let (to_propose, proposals) = mpsc::unbounded_channel();
    let (to_follow, leader_changes) = mpsc::unbounded_channel();
    let (to_assign, assignments) = mpsc::unbounded_channel();
    let (of_directories, of_throttles) = (Arc::clone(config), Arc::clone(config));
    let settings_of = settings::topic_settings(Arc::clone(config));
    let began = env.now();
    let node_id = config.load().node.node_id;
    let logs = load_logs(env, node_id, dirs, &settings_of, view.cell().load_full()).await;
    let loaded = (logs.logs.len(), env.now().saturating_duration_since(began));
    let options = ReplicasOptions {
        node_id,
        dirs: Arc::clone(dirs),
        image: view.cell(),
        settings_of,
        replica_lag_time_max_ms: config.load().replication.replica_lag_time_max_ms,
        follower_silence_max_ms: config.load().node.broker_session_timeout_ms.into(),
        proposals: to_propose,
        leader_changes: to_follow,
        assignments: to_assign,
        throttle_settings: Arc::new(move || settings::throttles(&of_throttles.load())),
        directory_settings: Arc::new(move || settings::directories(&of_directories.load())),
    };
    let opening = env.clone();
    let replicas = env.blocking(move || Replicas::new(&opening, options, logs)).await;
    let broker = Broker::new(BrokerParts {
        env: env.clone(),
        node_id,
        cluster_id: Str::copy_from(dirs.cluster_id()),
        config: Arc::clone(config),
        view,
        replicas: Arc::new(replicas),
        controller: outside.controller,
        peers: Peers::new(env, node_id, outside.security, None, CONNECT_MAX),
        loggers: outside.loggers,
        telemetry: outside.telemetry,
        identity: outside.identity.clone(),
        metadata_log_id: {
            let status = outside.status.clone();
            MetadataLogId(Box::new(move || status.borrow().log_id))
        },
        kraft_version: KRaftVersion(Box::new(move || outside.status.borrow().kraft_version)),
    });
    match schema_checks::checks(env, &config.load(), &outside.identity) {
        Ok(checks) => checks.into_iter().for_each(|checks| broker.check_schemas_with(checks)),
        Err(error) => tracing::error!(
            "schema validation is unavailable, so records that require it will be rejected: \
             {error}"
        ),
    }
    broker.subscribe_client_metrics(&broker.image());
    Assembled { broker, assignments, in_sync: InSync { proposals, leader_changes }, loaded }
}

/// Starts what tells the controller where replicas are, and what moves them.
fn look_after_directories(
    env: &Env,
    broker: &Arc<Broker>,
    assignments: mpsc::UnboundedReceiver<DirectoryAssignment>,
) -> Vec<Task<()>> {
    let replicas = broker.replicas();
    let telling = broker::keep_directories_assigned(Arc::clone(broker), assignments);
    let mut tasks = vec![env.spawn("assign directories", telling)];
    for _ in 0..settings::moves_max(&broker.config(), replicas.dirs().dirs().len()) {
        let moves = Arc::clone(replicas).carry_out_moves();
        tasks.push(env.spawn("move replicas", moves));
    }
    tasks
}

async fn load_logs(
    env: &Env,
    node_id: i32,
    dirs: &Arc<LogDirs>,
    settings_of: &Arc<replication::TopicSettingsOf>,
    image: Arc<metadata::Image>,
) -> log::Loaded {
    if image.trash.entries().next().is_some() || !image.marks.changed_topics.is_empty() {
        let (dirs, image) = (Arc::clone(dirs), Arc::clone(&image));
        env.blocking(move || Replicas::trash_before_load(&dirs, &image, node_id)).await;
    }
    let settings_of = Arc::clone(settings_of);
    let topics = image.topics.clone();
    let loading = dirs.load_replicas(
        Arc::new(move |name| Arc::clone(&settings_of(&image, &name.topic).log)),
        Arc::new(move |name| {
            topics.partition(&name.topic, name.partition).is_some_and(|it| it.replicas.len() > 1)
        }),
    );
    loading.await
}

fn introduce(incarnation_id: Uuid, config: &ServerConfig, advertised: &[Endpoint]) -> Introduction {
    let listeners = advertised.iter().map(|endpoint| Listener {
        name: Str::copy_from(&endpoint.listener),
        host: Str::copy_from(endpoint.host.as_deref().unwrap_or_default()),
        port: endpoint.port,
        security_protocol: endpoint.protocol.code(),
        ..Listener::default()
    });
    Introduction {
        incarnation_id,
        listeners: listeners.collect(),
        rack: config.node.broker_rack.as_deref().map(Str::copy_from),
        heartbeat_interval: settings::ms(config.node.broker_heartbeat_interval_ms),
    }
}
