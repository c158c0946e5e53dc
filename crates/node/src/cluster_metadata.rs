//! The half of a node that every role needs: it takes part in the quorum, follows the cluster's
//! metadata, and knows the way to the active controller. On a controller it can be that itself.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use config::ServerConfig;
use controller::{BrokerWatch, ControllerHandler, Metadata, PublisherError};
use env::{Env, Executor, Task, watch};
use metadata::controller::Bootstrap;
use net::{BoundServer, Server};
use peers::{Peers, QuorumPeers, ToActiveController};
use quorum_node::{QuorumNode, Status};
use requests::ToController;
use tokio::sync::oneshot;
use wire::stored::metadata::MetadataRecord;

use crate::active_controller::{ActiveController, keep_registered};
use crate::error::StartError;
use crate::resources::Resources;
use crate::{bootstrap, member, settings};

/// How long a request to the active controller may take with all its tries, as in Apache Kafka.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(60);
/// A leader that stops waits at most this long until another voter knows that it may lead.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);
/// So often a node says that it still waits for the cluster's metadata.
const REMINDER: Duration = Duration::from_secs(10);

/// The broker of a copied directory waits this long, so that it does not take the place of an
/// original that still runs: by then that one has displaced its controller.
const DUPLICATE_CHECK: Duration = Duration::from_secs(3);

/// The node's part in the quorum, and what it knows of the cluster.
pub(crate) struct ClusterMetadata {
    pub(crate) quorum: QuorumNode,
    pub(crate) metadata: Metadata,
    pub(crate) publisher: Task<PublisherError>,
    pub(crate) controller: Arc<dyn ToController>,
    /// The listeners of controllers.
    pub(crate) server: Option<Arc<Server>>,
    tasks: Vec<Task<()>>,
}

impl ClusterMetadata {
    /// Takes part in the quorum, on `thread`; other controllers can reach this one from then on.
    /// `conflict` gets the error if the node's identity turns out to be another's.
    pub(crate) async fn start(
        env: &Env,
        config: &Arc<ArcSwap<ServerConfig>>,
        resources: &mut Resources,
        thread: &Executor,
        conflict: oneshot::Sender<StartError>,
    ) -> Result<Self, StartError> {
        let mut quorum = start_quorum(env, &config.load(), resources, thread).await?;
        let handle = quorum.handle().clone();
        let (metadata, publisher) = controller::follow(env, handle.subscribe());
        if let Err(error) = handle.set_snapshot_source(Arc::new(metadata.clone())).await {
            // Its task knows why it has stopped.
            quorum.stopped().await?;
            return Err(error.into());
        }
        let node_id = config.load().node.node_id;
        let security = settings::to_controllers(&config.load())?;
        let peers = Peers::new(env, node_id, security, None, CONTROLLER_TIMEOUT / 6);
        let leader = handle.leader_address();
        let remote = ToActiveController::new(peers.clone(), leader, CONTROLLER_TIMEOUT);
        let status = handle.status();
        let mut tasks = vec![env.spawn("quorum reminder", remind(env.clone(), handle.status()))];
        let Some(listeners) = resources.controller_server.take() else {
            let controller = Arc::new(ActiveController { local: None, status, remote });
            return Ok(Self { quorum, metadata, publisher, controller, server: None, tasks });
        };
        let local = start_controller(env, config, resources, &quorum, &metadata).await?;
        let door = Arc::new(ControllerHandler::new(local.clone(), &resources.identity));
        let server = listen(env, config, listeners, door).await?;
        server.accept();
        let controller: Arc<dyn ToController> =
            Arc::new(ActiveController { local: Some(local.clone()), status, remote });
        let active = Arc::clone(&controller);
        let watch = BrokerWatch { env: env.clone(), peers, controller: local, active };
        tasks.push(env.spawn("watch brokers", watch.run()));
        let identity = IdentityWatch {
            env: env.clone(),
            config: config.load_full(),
            quorum: handle,
            metadata: metadata.clone(),
            controller: Arc::clone(&controller),
            endpoints: resources.controllers.clone(),
            is_copy: quorum.is_copy(),
        };
        tasks.push(env.spawn("identity", async move { _ = conflict.send(identity.run().await) }));
        Ok(Self { quorum, metadata, publisher, controller, server: Some(server), tasks })
    }

    /// Waits until the image here has all that was committed when this node first heard from the
    /// quorum's leader. With less, a broker would take the logs of topics for strangers.
    ///
    /// # Errors
    /// The metadata log fails before.
    pub(crate) async fn caught_up(&mut self, env: &Env) -> Result<(), StartError> {
        let mut status = self.quorum.handle().status();
        let mut reached = self.metadata.reached();
        let is_copy = self.quorum.is_copy();
        let caught_up = async {
            let heard = status.wait_for(|status| status.leader_high_watermark.is_some()).await;
            let committed = heard.ok()?.leader_high_watermark?;
            reached.wait_for(|reached| *reached + 1 >= committed).await.ok()?;
            if is_copy {
                env.sleep(DUPLICATE_CHECK).await;
            }
            Some(())
        };
        if caught_up.await.is_some() {
            return Ok(());
        }
        self.quorum.stopped().await?;
        Err(StartError::Failed("cannot replay the metadata log".to_owned()))
    }

    /// Hands the leadership of the quorum over and leaves it; says whether the metadata log has
    /// come to its end.
    pub(crate) async fn stop(&mut self, env: &Env) -> bool {
        self.tasks.iter().for_each(Task::abort);
        let handle = self.quorum.handle().clone();
        let stopping = async {
            handle.shutdown(u64::try_from(HAND_OVER_MAX.as_millis()).unwrap_or(0)).await;
            self.quorum.stopped().await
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
        let node_id = config.node.node_id;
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
            error = keep_registered(env, node_id, endpoints, metadata, &**controller, *is_copy) => error,
            never = remembering => never,
        }
    }
}

/// Says from time to time why the node has not found a leader since its start.
async fn remind(env: Env, status: watch::Receiver<Status>) {
    loop {
        env.sleep(REMINDER).await;
        let status = *status.borrow();
        let reason = match (status.voter_status.is_unverified, status.log_end_offset) {
            _ if status.leader_high_watermark.is_some() => return,
            (true, 0) => {
                "This node started with an empty directory, so it cannot vote, except with all \
                 other voters for a new cluster. If the cluster exists, is the disk mounted?"
            }
            (true, _) => {
                "This node's directory may be out of date, so it cannot vote, unless all voters \
                 were restored from copies and are running."
            }
            (false, _) => {
                "An election needs a majority of the voters, running and reachable. A directory \
                 that was replaced and then put back has no vote until it has caught up."
            }
        };
        tracing::warn!(
            "still waiting for a leader of the metadata quorum. {reason} If a majority of the \
             voters' disks is lost for good, see `ottla recover-quorum --help`"
        );
    }
}

/// Lets clients connect, within the bounds that are configured now. They get no answer before
/// [`Server::accept`].
pub(crate) async fn listen(
    env: &Env,
    config: &ArcSwap<ServerConfig>,
    server: BoundServer,
    door: Arc<dyn net::Handler>,
) -> Result<Arc<Server>, StartError> {
    let limits = settings::limits(env, &config.load()).await;
    Ok(Arc::new(server.listen(limits, door).await?))
}

async fn start_quorum(
    env: &Env,
    config: &ServerConfig,
    resources: &Resources,
    thread: &Executor,
) -> Result<QuorumNode, StartError> {
    let dirs = &resources.dirs;
    let (cluster_id, directory_id) = (dirs.cluster_id(), resources.directory_id);
    let settings = settings::quorum(config, cluster_id, directory_id, &resources.controllers);
    let metadata_dir = settings::metadata_dir(config);
    let dir = dirs.dirs().iter().find(|dir| dir.path() == metadata_dir);
    let Some(dir) = dir.or_else(|| dirs.dirs().first()) else {
        return Err(StartError::Unsupported("log.dirs is empty".to_owned()));
    };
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
    quorum: &QuorumNode,
    metadata: &Metadata,
) -> Result<controller::Handle, StartError> {
    let settings = metadata::controller::Settings {
        cluster_id: resources.dirs.cluster_id().to_owned(),
        server: config.load_full(),
    };
    let dir = settings::metadata_dir(&settings.server);
    let files = env.files().clone();
    let records = env.blocking(move || quorum_node::bootstrap::read(&files, &dir)).await?;
    let bootstrap = match records {
        Some(records) => bootstrap_of(records)?,
        None => Bootstrap::latest(),
    };
    let quorum = quorum.handle().clone();
    let (handle, task) =
        controller::start(env, settings, bootstrap, quorum, metadata.clone()).await;
    drop(task);
    Ok(handle)
}

/// The records a new cluster starts from, as the directory was formatted with.
fn bootstrap_of(records: Vec<bytes::Bytes>) -> Result<Bootstrap, StartError> {
    let corrupt = |reason: String| {
        StartError::Unsupported(format!("bootstrap.checkpoint is not valid: {reason}"))
    };
    let decoded = records
        .into_iter()
        .map(MetadataRecord::decode)
        .map(|decoded| decoded.map(|(record, _)| record))
        .collect::<Result<Vec<_>, _>>();
    let decoded = decoded.map_err(|error| corrupt(error.to_string()))?;
    Bootstrap::from_records(decoded).map_err(|error| corrupt(error.to_string()))
}
