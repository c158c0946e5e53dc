//! A node, put together from its roles.
//!
//! It runs whole on any [`Env`], the machine's own or a simulated one.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use arc_swap::ArcSwap;
use broker::Loggers;
use config::ServerConfig;
use env::{Env, Executor, Task};
use ldap::LdapClient;
use net::Server;
use object_storage::Store;
use requests::Identity;
use tokio::sync::oneshot;

use crate::audit_topic::AuditTopic;
use crate::auto_join::Newcomer;
use crate::cluster_metadata::ClusterMetadata;
use crate::data_dirs::DataDirs;
use crate::error::StartError;
use crate::monitoring::{Life, Monitoring, State};
use crate::resources::Resources;
use crate::running_broker::{Given, RunningBroker};
use crate::settings;
use crate::tiered::RemoteStorage;

/// How a node is started.
#[derive(Debug, Clone)]
pub struct NodeOptions {
    /// The configuration.
    pub config: ServerConfig,
    /// The cluster the node is to belong to, where that is told from outside.
    pub cluster_id: Option<String>,
    /// Data threads; connections are spread over them.
    pub data_threads: usize,
    /// The loggers of this process.
    pub loggers: Arc<Loggers>,
}

/// A node that runs.
pub struct Node {
    env: Env,
    node_id: i32,
    cluster_id: String,
    cluster: ClusterMetadata,
    /// None on a node that is only a controller.
    broker: Option<RunningBroker>,
    dirs: DataDirs,
    watch: Monitoring,
    /// Makes a node that has joined a voter.
    growth: Option<Task<()>>,
    /// Gets an error if the node's identity turns out to be another's.
    conflict: Conflict,
    audit_topic: Option<AuditTopic>,
    /// LDAP and the audit log, for services in the same process.
    pub identity: Identity,
    /// The data threads and that of the quorum.
    pub threads: Vec<Executor>,
}

struct Conflict(Option<oneshot::Receiver<StartError>>);

impl Conflict {
    async fn found(&mut self) -> StartError {
        if let Some(receiver) = &mut self.0 {
            let received = receiver.await;
            self.0 = None;
            if let Ok(error) = received {
                return error;
            }
        }
        std::future::pending().await
    }
}

impl Node {
    /// Starts a node. Returns when a broker serves clients; a node that is only a controller can
    /// be reached by then, but others may be needed for a quorum.
    ///
    /// # Errors
    /// What is in the way, with what to do about it.
    pub async fn start(env: &Env, options: NodeOptions) -> Result<Self, StartError> {
        Self::start_with_store(env, options, None).await
    }

    /// Like [`Node::start`]; `store` takes the place of the configured object store, in simulations.
    pub async fn start_with_store(
        env: &Env,
        options: NodeOptions,
        store: Option<Store>,
    ) -> Result<Self, StartError> {
        Self::start_with(env, options, store, None).await
    }

    /// Like [`Node::start_with_store`]; `ldap` takes the place of the configured LDAP servers.
    pub async fn start_with(
        env: &Env,
        options: NodeOptions,
        store: Option<Store>,
        ldap: Option<Arc<dyn LdapClient>>,
    ) -> Result<Self, StartError> {
        let NodeOptions { config, cluster_id, data_threads, loggers } = options;
        let remote = RemoteStorage::open(env, &config, store)?;
        let watch = Monitoring::open(env, &config).await?;
        let data_threads = env.data_threads(data_threads).map_err(StartError::Thread)?;
        // The quorum has a thread of its own: no client can cost an election.
        let quorum_thread = env.data_threads(1).map_err(StartError::Thread)?.swap_remove(0);
        let threads = data_threads.iter().chain([&quorum_thread]).cloned().collect();
        let (identity, audit_queue) = Box::pin(crate::identity::start(env, &config, ldap)).await?;
        let mut resources =
            Resources::acquire(env, &config, cluster_id, &data_threads, &quorum_thread, identity)
                .await?;
        let cluster_id = resources.dirs.cluster_id().to_owned();
        let dirs = DataDirs::new(env, &config, &resources.dirs);
        let is_broker = config.node.process_roles.broker;
        let config = Arc::new(ArcSwap::from_pointee(config));
        let (report, conflict) = oneshot::channel();
        let mut conflict = Conflict(Some(conflict));
        let mut cluster =
            ClusterMetadata::start(env, &config, &mut resources, &quorum_thread, report).await?;
        let broker = if is_broker {
            let (ground, cluster) = (&mut resources, &mut cluster);
            let given = Given { data_threads, loggers, remote };
            let starting = RunningBroker::start(env, &config, ground, cluster, &watch, given);
            tokio::select! {
                biased;
                error = conflict.found() => return Err(error),
                broker = Box::pin(starting) => Some(broker?),
            }
        } else {
            watch.enter(State::Running);
            None
        };
        let newcomer = broker.as_ref().and_then(|broker| {
            newcomer(env, &config.load(), &resources, &cluster, broker.server.addresses())
        });
        let growth = newcomer.map(|newcomer| env.spawn("become a voter", newcomer.become_voter()));
        let write = |queue| AuditTopic::start(env, &config.load(), cluster.metadata.cell(), queue);
        Ok(Self {
            audit_topic: audit_queue.map(write).transpose()?,
            identity: resources.identity,
            env: env.clone(),
            node_id: config.load().node.node_id,
            cluster_id,
            cluster,
            broker,
            dirs,
            watch,
            growth,
            conflict,
            threads,
        })
    }

    /// Waits until the node cannot go on, and says why: without its metadata, or without any log
    /// directory, it can do nothing, and where one of its parts has panicked nobody knows what the
    /// others still count on.
    pub async fn failed(&mut self) -> String {
        let superseded = async {
            match &self.broker {
                Some(broker) => broker.superseded(&self.cluster.metadata, self.node_id).await,
                None => std::future::pending().await,
            }
        };
        let ended = tokio::select! {
            biased;
            task = self.env.task_panicked() => {
                return format!("task \"{task}\" panicked; please report this bug in Ottla");
            }
            reason = self.dirs.all_failed() => return reason,
            error = self.conflict.found() => return error.to_string(),
            reason = superseded => return reason,
            ended = &mut self.cluster.publisher => ended,
        };
        match (self.cluster.quorum.stopped().await, ended) {
            (Err(error), _) => format!("the metadata log has failed: {error}"),
            (Ok(()), Ok(error)) => format!("cannot apply the cluster metadata: {error}"),
            (Ok(()), Err(error)) => error.to_string(),
        }
    }

    /// The id of its cluster.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The listeners and where they listen.
    pub fn addresses(&self) -> Vec<(String, SocketAddr)> {
        let clients = self.broker.iter().map(|broker| &broker.server);
        let servers = clients.chain(&self.cluster.server);
        servers.flat_map(|server: &Arc<Server>| server.addresses().to_vec()).collect()
    }

    /// Shows scheduled backups in the metrics and to consoles from now on.
    pub fn report_backups(&self, report: broker::BackupReport) {
        if let Some(broker) = self.broker.as_ref().and_then(|running| running.broker.upgrade()) {
            broker.report_backups(report);
        }
    }

    /// `None` on a node that is only a controller.
    pub fn broker_view(&self) -> Option<crate::BrokerView> {
        Some(crate::BrokerView::of(&self.broker.as_ref()?.broker.upgrade()?))
    }

    /// Tells whether it lives.
    pub fn life(&self) -> Life {
        self.watch.life(&self.env)
    }

    /// Where it can be watched.
    pub fn watched_at(&self) -> &[SocketAddr] {
        self.watch.addresses()
    }

    /// Leaves the memory of the replicas to the system, for a process that ends with this node:
    /// freeing a hundred thousand logs one by one takes seconds.
    pub fn keep_replicas_in_memory(&self) {
        if let Some(broker) = &self.broker {
            broker.keep_replicas_in_memory();
        }
    }

    /// Stops in order: gives leaderships away, closes connections, hands the quorum over, brings
    /// all logs onto the disk.
    pub async fn stop(mut self) {
        if let Some(growth) = &self.growth {
            growth.abort();
        }
        if let Some(audit_topic) = self.audit_topic.take() {
            audit_topic.stop().await;
        }
        if let Some(broker) = &self.broker {
            broker.leave(&self.env, &self.watch).await;
        }
        self.watch.enter(State::ShuttingDown);
        let is_clean = self.cluster.stop(&self.env).await;
        if let Some(broker) = self.broker {
            broker.close_logs(is_clean).await;
        }
    }
}

/// Returns what a node needs that may become a voter by itself: it was started without a list of
/// voters, in a cluster that grows.
fn newcomer(
    env: &Env,
    config: &ServerConfig,
    resources: &Resources,
    cluster: &ClusterMetadata,
    addresses: &[(String, SocketAddr)],
) -> Option<Newcomer> {
    let grows = config.node.auto_replication_factor_enable && config.quorum.voters.is_empty();
    if !grows || !config.node.process_roles.controller {
        return None;
    }
    let (_, address) = addresses.first()?;
    let host = match address.ip() {
        ip if ip.is_unspecified() => IpAddr::from(Ipv4Addr::LOCALHOST),
        ip => ip,
    };
    Some(Newcomer {
        env: env.clone(),
        metadata: cluster.metadata.clone(),
        quorum: cluster.quorum.handle().status(),
        node_id: config.node.node_id,
        directory_id: resources.directory_id,
        controllers: resources.controllers.iter().map(settings::quorum_endpoint).collect(),
        broker: SocketAddr::new(host, address.port()).to_string(),
        // The node has not started with settings that cannot be used.
        security: settings::to_brokers(config).ok()?,
    })
}
