//! The half of a node that every role needs: it takes part in the quorum, follows the cluster's
//! metadata, and knows the way to the active controller. On a controller it can be that itself.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use config::ServerConfig;
use controller::{BrokerWatch, ControllerHandler, Liveness, Metadata, MetadataError};
use env::{Env, Executor, Task};
use log::{LogDir, Writer};
use net::{BoundServer, Server};
use peers::{Peers, QuorumPeers, ToActiveController};
use quorum_node::{QuorumNode, Status};
use requests::ToController;

use crate::active_controller::{ActiveController, keep_registered};
use crate::error::StartError;
use crate::failures::Reporter;
use crate::progress::Progress;
use crate::resources::Resources;
use crate::symptoms::Symptoms;
use crate::{bootstrap, member, preflight, settings};

/// How long a request to the active controller may take with all its tries, as in Apache Kafka.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(60);
/// A leader that stops waits at most this long until another voter knows that it may lead.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);
/// How long it may take to connect to another node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The broker of a copied directory waits this long, so that it does not take the place of an
/// original that still runs: by then that one has displaced its controller.
const DUPLICATE_CHECK: Duration = Duration::from_secs(3);

/// The node's part in the quorum, and what it knows of the cluster.
pub(crate) struct ClusterMetadata {
    pub(crate) quorum: quorum_node::Handle,
    pub(crate) statistics: Arc<quorum_node::Statistics>,
    pub(crate) metadata: Metadata,
    pub(crate) liveness: Liveness,
    pub(crate) controller: Arc<dyn ToController>,
    /// The listeners of controllers.
    pub(crate) server: Option<Arc<Server>>,
    /// The directory of the metadata log.
    dir: LogDir,
    /// True if the directory was copied or restored.
    is_copy: bool,
    /// Ends with the quorum node.
    stopped: Task<Result<(), String>>,
    tasks: Vec<Task<()>>,
}

impl ClusterMetadata {
    /// Takes part in the quorum, on `thread`; other controllers can reach this one from then on.
    /// `failures` gets the error if the metadata cannot be followed, or if the node's identity turns
    /// out to be another's.
    pub(crate) async fn start(
        env: &Env,
        config: &Arc<ArcSwap<ServerConfig>>,
        resources: &mut Resources,
        thread: &Executor,
        failures: Reporter,
    ) -> Result<Self, StartError> {
        let dir = metadata_dir(&config.load(), resources)?;
        let node = start_quorum(env, &config.load(), resources, &dir, thread).await?;
        let (quorum, is_copy) = (node.handle().clone(), node.is_copy());
        let statistics = node.statistics();
        let (metadata, publisher) = controller::follow(env, quorum.subscribe());
        let stopped = env.spawn("quorum end", report_quorum_end(node, failures.clone()));
        // A quorum node that has stopped reports why.
        _ = quorum.set_snapshot_source(Arc::new(metadata.clone())).await;
        let node_id = config.load().node.node_id;
        let security = settings::to_controllers(&config.load())?;
        let peers = Peers::new(env, node_id, security.clone(), None, CONNECT_TIMEOUT);
        let leader = quorum.leader_address();
        let remote = ToActiveController::new(peers.clone(), leader, CONTROLLER_TIMEOUT);
        let status = quorum.status();
        let (liveness, [pinging, checking]) =
            detect_failures(env, &config.load(), &quorum, thread, security);
        let ending = env.spawn("metadata end", report_publisher_end(publisher, failures.clone()));
        let local = if resources.controller_server.is_some() {
            Some(start_controller(env, config, resources, &quorum, &metadata).await?)
        } else {
            None
        };
        let controller = Arc::new(ActiveController {
            local: local.clone(),
            status,
            remote,
            env: env.clone(),
            history: resources.identity.history.clone(),
            reached: metadata.reached(),
        });
        let (server, tasks) = (None, vec![ending, pinging, checking]);
        let mut this = Self {
            quorum,
            statistics,
            metadata,
            liveness,
            controller,
            server,
            dir,
            is_copy,
            stopped,
            tasks,
        };
        this.watch_symptoms(env, &config.load(), resources)?;
        let Some((local, listeners)) = local.zip(resources.controller_server.take()) else {
            return Ok(this);
        };
        let (liveness, active) = (this.liveness.clone(), Arc::clone(&this.controller));
        let handler = ControllerHandler::new(local.clone(), liveness.clone(), &resources.identity);
        let server = listen(env, config, listeners, Arc::new(handler)).await?;
        server.accept();
        this.server = Some(server);
        let watch = BrokerWatch { env: env.clone(), peers, controller: local, active, liveness };
        this.keep(env.spawn("watch health", watch.clone().watch_health()));
        this.keep(env.spawn("watch brokers", watch.run()));
        let identity = this.identity_watch(env, config.load_full(), resources);
        this.keep(env.spawn("identity", async move { failures.report(identity.run().await) }));
        Ok(this)
    }

    fn identity_watch(
        &self,
        env: &Env,
        config: Arc<ServerConfig>,
        resources: &Resources,
    ) -> IdentityWatch {
        IdentityWatch {
            env: env.clone(),
            config,
            quorum: self.quorum.clone(),
            metadata: self.metadata.clone(),
            controller: Arc::clone(&self.controller),
            endpoints: resources.controllers.clone(),
            is_copy: self.is_copy,
        }
    }

    fn watch_symptoms(
        &mut self,
        env: &Env,
        config: &ServerConfig,
        resources: &Resources,
    ) -> Result<(), StartError> {
        if config.node.process_roles.broker {
            let symptoms = Symptoms {
                node_id: config.node.node_id,
                dirs: Arc::clone(&resources.dirs),
                metadata: self.metadata.clone(),
                liveness: self.liveness.clone(),
                listener: config.listeners.inter_broker.clone(),
                security: settings::to_brokers(config)?,
            };
            self.keep(env.spawn("symptoms", symptoms.watch(env.clone())));
        }
        Ok(())
    }

    /// Waits until the image here has all that was committed when this node first heard from the
    /// quorum's leader. With less, a broker would take the logs of topics for strays. If the metadata
    /// log fails, this does not return, and the failure is reported.
    pub(crate) fn caught_up(
        &self,
        env: &Env,
        progress: &Progress,
    ) -> impl Future<Output = ()> + use<> {
        let (mut status, mut reached) = (self.quorum.status(), self.metadata.reached());
        let (env, progress, is_copy) = (env.clone(), progress.clone(), self.is_copy);
        let full = self.dir.admit_for(Writer::Internal, 0).err();
        let full = full.map(|error| format!("The disk of the metadata log is full: {error}."));
        async move {
            progress.wait_for("a leader of the metadata quorum");
            let has_leader = |status: &Status| {
                progress.explain(full.clone().unwrap_or_else(|| why_no_leader(status)));
                status.leader_high_watermark.is_some()
            };
            let heard = status.wait_for(has_leader).await;
            let Some(committed) = heard.ok().and_then(|status| status.leader_high_watermark) else {
                return std::future::pending().await;
            };
            progress.wait_for("the metadata log to catch up with the quorum's leader");
            let is_reached = |offset: &i64| {
                progress.explain(format!("It is at offset {} of {committed}.", offset + 1));
                offset + 1 >= committed
            };
            if reached.wait_for(is_reached).await.is_err() {
                return std::future::pending().await;
            }
            if is_copy {
                progress
                    .wait_for("the original of this copied directory to show that it still runs");
                env.sleep(DUPLICATE_CHECK).await;
            }
        }
    }

    /// Ends the start of a node without a broker once it has caught up.
    pub(crate) fn catch_up_in_background(&mut self, env: &Env, progress: &Progress) {
        let (caught_up, progress) = (self.caught_up(env, progress), progress.clone());
        self.keep(env.spawn("catch up", async move {
            caught_up.await;
            progress.finish();
        }));
    }

    /// Checks that this release supports the feature levels that the node has caught up with.
    pub(crate) fn check_features(&self) -> Result<(), StartError> {
        let kraft_version = self.quorum.status().borrow().kraft_version;
        let checked = controller::check_features(&self.metadata.image(), kraft_version);
        checked.map_err(|error| StartError::Metadata(Box::new(error)))
    }

    /// Runs a task until the node stops.
    pub(crate) fn keep(&mut self, task: Task<()>) {
        self.tasks.push(task);
    }

    /// Hands the leadership of the quorum over and leaves it; says whether the metadata log has
    /// come to its end.
    pub(crate) async fn stop(&mut self, env: &Env) -> bool {
        self.tasks.iter().for_each(Task::abort);
        let stopping = async {
            self.quorum.shutdown(u64::try_from(HAND_OVER_MAX.as_millis()).unwrap_or(0)).await;
            (&mut self.stopped).await.unwrap_or_else(|error| Err(error.to_string()))
        };
        let has_ended = tokio::select! {
            biased;
            stopped = stopping => match stopped {
                Ok(()) => true,
                Err(error) => {
                    tracing::error!("the metadata log did not close cleanly: {error}");
                    false
                }
            },
            // It waits for room on its disk, say. The next start looks at what it left.
            () = env.sleep(HAND_OVER_MAX * 2) => {
                tracing::error!("the metadata log did not close in time; shutting down without it");
                false
            }
        };
        if let Some(server) = &self.server {
            server.stop_accepting();
            server.close();
        }
        has_ended
    }
}

/// Registers the controller, and watches for signs that the node is not who it thinks it is.
struct IdentityWatch {
    env: Env,
    config: Arc<ServerConfig>,
    quorum: quorum_node::Handle,
    metadata: Metadata,
    controller: Arc<dyn ToController>,
    endpoints: Vec<config::endpoint::Endpoint>,
    is_copy: bool,
}

impl IdentityWatch {
    async fn run(self) -> StartError {
        let Self { env, config, quorum, metadata, controller, endpoints, is_copy } = &self;
        let remembering = async {
            // The voters move into the log when the second node joins.
            let mut status = quorum.status();
            if member::has_no_file(config)
                && status.wait_for(|status| status.kraft_version > 0).await.is_ok()
                && let Err(error) = member::remember(env, config).await
            {
                tracing::warn!("the next start needs the same flags: {error}");
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            error = bootstrap::dispute::watch(env, config, quorum) => error,
            error = keep_registered(env, config, endpoints, metadata, &**controller, *is_copy) => error,
            never = remembering => never,
        }
    }
}

/// Starts to ping the voters, and to look for silent nodes on the quorum's `thread`.
fn detect_failures(
    env: &Env,
    config: &ServerConfig,
    quorum: &quorum_node::Handle,
    thread: &Executor,
    security: client_core::Security,
) -> (Liveness, [Task<()>; 2]) {
    let (liveness, node_id) = (Liveness::new(env, config), config.node.node_id);
    let listener = config.listeners.controller_names.first().cloned().unwrap_or_default();
    let connect = move |env: &Env| Peers::new(env, node_id, security, None, CONNECT_TIMEOUT);
    let pinging = liveness.clone().ping_voters(quorum.clone(), listener, connect);
    let checking = liveness.clone().check(quorum.clone());
    (liveness, [env.spawn("ping voters", pinging), thread.spawn("failure detector", checking)])
}

async fn report_quorum_end(mut node: QuorumNode, failures: Reporter) -> Result<(), String> {
    node.stopped().await.map_err(|error| {
        let text = error.to_string();
        failures.report(error.into());
        text
    })
}

async fn report_publisher_end(publisher: Task<MetadataError>, failures: Reporter) {
    match publisher.await {
        // The quorum node knows why it has stopped, and a panic is reported anyway.
        Ok(MetadataError::Quorum(quorum_node::Error::Stopped)) | Err(_) => {}
        Ok(error) => failures.report(StartError::Metadata(Box::new(error))),
    }
}

/// Returns why the node may not have found a leader since its start.
fn why_no_leader(status: &Status) -> String {
    let reason = match (status.voter_status.is_unverified, status.log_end_offset) {
        (true, 0) => {
            "This node started with an empty directory, so it cannot vote, except with all other \
             voters for a new cluster. If the cluster exists, is the disk mounted?"
        }
        (true, _) => {
            "This node's directory may be out of date, so it cannot vote, unless all voters were \
             restored from copies and are running."
        }
        (false, _) => {
            "An election needs a majority of the voters, running and reachable. A directory that \
             was replaced and then put back has no vote until it has caught up."
        }
    };
    format!(
        "{reason} If a majority of the voters' disks is lost for good, see `ottla recover-quorum \
         --help`"
    )
}

/// Lets clients connect, within the bounds that are configured now. They get no answer before
/// [`Server::accept`].
pub(crate) async fn listen(
    env: &Env,
    config: &ArcSwap<ServerConfig>,
    server: BoundServer,
    handler: Arc<dyn net::Handler>,
) -> Result<Arc<Server>, StartError> {
    let limits = settings::limits(env, &config.load()).await;
    Ok(Arc::new(server.listen(limits, handler).await?))
}

fn metadata_dir(config: &ServerConfig, resources: &Resources) -> Result<LogDir, StartError> {
    let (dirs, path) = (resources.dirs.dirs(), settings::metadata_dir(config));
    let dir = dirs.iter().find(|dir| dir.path() == path).or_else(|| dirs.first());
    dir.cloned().ok_or_else(|| StartError::Unsupported("log.dirs is empty".to_owned()))
}

async fn start_quorum(
    env: &Env,
    config: &ServerConfig,
    resources: &Resources,
    dir: &LogDir,
    thread: &Executor,
) -> Result<QuorumNode, StartError> {
    let dirs = &resources.dirs;
    let (cluster_id, directory_id) = (dirs.cluster_id(), resources.directory_id);
    let settings = settings::quorum(config, cluster_id, directory_id, &resources.controllers);
    let timeout = Duration::from_millis(settings.timeouts.request);
    let security = settings::to_controllers(config)?;
    let peers = Peers::new(env, config.node.node_id, security, Some(thread.clone()), timeout);
    let sender = Arc::new(QuorumPeers::new(peers, timeout));
    let thread = Some(thread.clone());
    Ok(QuorumNode::start_on(env, thread, Arc::clone(dirs), dir, settings, sender).await?)
}

async fn start_controller(
    env: &Env,
    config: &ArcSwap<ServerConfig>,
    resources: &Resources,
    quorum: &quorum_node::Handle,
    metadata: &Metadata,
) -> Result<controller::Handle, StartError> {
    let settings = metadata::controller::Settings {
        cluster_id: resources.dirs.cluster_id().to_owned(),
        server: config.load_full(),
        has_case_insensitive_dir: resources.dirs.is_any_case_insensitive(),
    };
    let dir = settings::metadata_dir(&settings.server);
    let files = env.files().clone();
    let bootstrap = env.blocking(move || preflight::read_bootstrap(&files, &dir)).await?;
    let (handle, task) =
        controller::start(env, settings, bootstrap, quorum.clone(), metadata.clone()).await;
    drop(task);
    let handle = handle.with_node_users(resources.identity.node_users.clone());
    Ok(handle.with_history(resources.identity.history.clone()))
}
