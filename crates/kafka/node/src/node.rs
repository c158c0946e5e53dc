//! A node, put together from its roles.
//!
//! It runs whole on any [`Env`], the machine's own or a simulated one.

use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use broker::{Broker, BrokerHandler, Loggers};
use client_core::BoxFuture;
use config::ServerConfig;
use env::{Env, Executor, Task};
use ldap::LdapClient;
use net::Server;
use object_storage::Store;
use replication::Cleaner;
use requests::Identity;

use crate::audit_topic::AuditTopic;
use crate::cluster_metadata::ClusterMetadata;
use crate::cluster_settings::Inheritance;
use crate::data_dirs::DataDirs;
use crate::declared::{self, Declared};
use crate::error::StartError;
use crate::failures::Failures;
use crate::monitoring::{Life, Monitoring, State};
use crate::progress::Progress;
use crate::resources::Resources;
use crate::running_broker::{Given, RunningBroker};
use crate::tiered::RemoteStorage;
use crate::{growth, preflight};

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

/// Makes the request handler of a broker's listeners.
pub type HandlerFactory = Box<dyn FnOnce(Arc<Broker>) -> Arc<dyn net::Handler> + Send>;

/// A node that runs.
pub struct Node {
    env: Env,
    node_id: i32,
    cluster_id: String,
    cluster: ClusterMetadata,
    /// None on a node that is only a controller.
    broker: Option<RunningBroker>,
    watch: Monitoring,
    /// Acts when the cluster gets further nodes.
    growth: Option<Task<()>>,
    failures: Failures,
    audit_topic: Option<AuditTopic>,
    /// LDAP and the audit log, for services in the same process.
    pub identity: Identity,
    /// The data threads and that of the quorum.
    pub threads: Vec<Executor>,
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
        Self::start_with_progress(env, options, store, ldap, Progress::new(env)).await
    }

    /// Like [`Node::start_with`], for a program that [holds](Progress::hold) the start.
    pub async fn start_with_progress(
        env: &Env,
        options: NodeOptions,
        store: Option<Store>,
        ldap: Option<Arc<dyn LdapClient>>,
        progress: Progress,
    ) -> Result<Self, StartError> {
        let handler: HandlerFactory = Box::new(|broker| Arc::new(BrokerHandler::new(broker)));
        Self::start_boxed(env, options, store, ldap, progress, handler, None).await
    }

    /// Like [`Node::start_with_progress`], for a broker that inherits the cluster settings. Its services
    /// need [`Node::static_config`] instead of the configuration in `options`.
    pub async fn start_inheriting(
        env: &Env,
        options: NodeOptions,
        progress: Progress,
        inheritance: Inheritance,
    ) -> Result<Self, StartError> {
        let handler: HandlerFactory = Box::new(|broker| Arc::new(BrokerHandler::new(broker)));
        Self::start_boxed(env, options, None, None, progress, handler, Some(inheritance)).await
    }

    /// Like [`Node::start`], with another handler than [`BrokerHandler`], for fault injection.
    pub async fn start_with_handler(
        env: &Env,
        options: NodeOptions,
        handler: HandlerFactory,
    ) -> Result<Self, StartError> {
        Self::start_boxed(env, options, None, None, Progress::new(env), handler, None).await
    }

    /// Not `async`, or each crate that starts a node would compile all of its tasks again.
    fn start_boxed(
        env: &Env,
        options: NodeOptions,
        store: Option<Store>,
        ldap: Option<Arc<dyn LdapClient>>,
        progress: Progress,
        handler: HandlerFactory,
        inheritance: Option<Inheritance>,
    ) -> BoxFuture<'_, Result<Self, StartError>> {
        Box::pin(Self::assemble(env, options, store, ldap, progress, handler, inheritance))
    }

    async fn assemble(
        env: &Env,
        options: NodeOptions,
        store: Option<Store>,
        ldap: Option<Arc<dyn LdapClient>>,
        progress: Progress,
        handler: HandlerFactory,
        inheritance: Option<Inheritance>,
    ) -> Result<Self, StartError> {
        let NodeOptions { config, cluster_id, data_threads, loggers } = options;
        let remote = RemoteStorage::open(env, &config, store)?;
        let mut watch = Monitoring::open(env, &config, progress).await?;
        let progress = watch.progress();
        progress.wait_for("the check of the stored metadata");
        preflight::check(env, &config).await?;
        let data_threads = env.data_threads(data_threads).map_err(StartError::Thread)?;
        // The quorum has a thread of its own: no client can cost an election.
        let quorum_thread = env.data_threads(1).map_err(StartError::Thread)?.swap_remove(0);
        let threads = data_threads.iter().chain([&quorum_thread]).cloned().collect();
        progress.wait_for("the groups of the LDAP directory");
        let (identity, audit_queue) = Box::pin(crate::identity::start(env, &config, ldap)).await?;
        let (data, quorum) = (&data_threads, &quorum_thread);
        let mut resources =
            Resources::acquire(env, &config, cluster_id, data, quorum, identity, progress).await?;
        let cluster_id = resources.dirs.cluster_id().to_owned();
        let failures = Failures::new(env, DataDirs::new(env, &config, &resources.dirs));
        let is_broker = config.node.process_roles.broker;
        let config = Arc::new(ArcSwap::from_pointee(config));
        progress.wait_for("the metadata log to load");
        let mut cluster =
            ClusterMetadata::start(env, &config, &mut resources, quorum, failures.reporter())
                .await?;
        let broker = if is_broker {
            let given = Given { data_threads, loggers, remote, handler, inheritance };
            let starting =
                RunningBroker::start(env, &config, &mut resources, &cluster, &watch, given);
            tokio::select! {
                biased;
                error = failures.first() => return Err(error),
                broker = Box::pin(starting) => Some(broker?),
            }
        } else {
            watch.enter(State::Running);
            cluster.catch_up_in_background(env, progress);
            None
        };
        watch.show_control(env, &cluster);
        Box::pin(watch.inherit(env, &config.load_full())).await;
        let failure = Arc::clone(&watch.port.growth_failure);
        let growth = broker
            .as_ref()
            .and_then(|_| growth::start(env, &config, &resources, &cluster, failure));
        let write = |queue| AuditTopic::start(env, &config.load(), cluster.metadata.cell(), queue);
        Ok(Self {
            audit_topic: audit_queue.map(write).transpose()?,
            identity: resources.identity,
            env: env.clone(),
            node_id: config.load().node.node_id,
            cluster_id,
            cluster,
            broker,
            watch,
            growth,
            failures,
            threads,
        })
    }

    /// Creates the topics and users that do not exist. Failures are logged, and temporary ones are
    /// retried in the background.
    pub fn create(&mut self, all: Vec<Declared>) -> BoxFuture<'_, ()> {
        let broker = self.broker.as_ref().map(|running| running.broker.clone());
        let (env, progress) = (self.env.clone(), self.progress().clone());
        Box::pin(async move {
            match broker {
                _ if all.is_empty() => {}
                None => tracing::warn!("ignoring declared topics and users: this is not a broker"),
                Some(broker) => {
                    let creating = declared::create(env, broker, all);
                    let retries = progress.during("the declared topics and users", creating).await;
                    self.cluster.keep(retries);
                }
            }
        })
    }

    /// Waits until the node cannot continue, and says why.
    pub async fn failed(&self) -> String {
        let superseded = async {
            match &self.broker {
                Some(broker) => broker.superseded(&self.cluster.metadata, self.node_id).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            error = self.failures.first() => match error {
                StartError::Failed(reason) => reason,
                StartError::Quorum(error) => format!("the metadata log has failed: {error}"),
                error => error.to_string(),
            },
            reason = superseded => reason,
        }
    }

    /// Lets the program name what it waits for while it starts services beside the node.
    pub fn progress(&self) -> &Progress {
        self.watch.progress()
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

    /// `None` on a node that is only a controller.
    pub fn broker_view(&self) -> Option<crate::BrokerView> {
        Some(crate::BrokerView::of(
            &self.broker.as_ref()?.broker.upgrade()?,
            self.watch.port.clone(),
        ))
    }

    /// The broker's own settings and those that it has inherited, without the dynamic ones. `None` on a
    /// node that is only a controller.
    pub fn static_config(&self) -> Option<ServerConfig> {
        let config = self.broker.as_ref()?.broker.upgrade()?.config();
        let none = config::DynamicSettings::new;
        config.with_dynamic(none(), none()).ok().map(|(config, _)| config)
    }

    /// For a test server that triggers what otherwise waits for a timer. Services use
    /// [`broker_view`](Self::broker_view).
    pub fn broker_and_cleaner(&self) -> Option<(Arc<Broker>, Arc<Cleaner>)> {
        let running = self.broker.as_ref()?;
        Some((running.broker.upgrade()?, Arc::clone(&running.care.cleaner)))
    }

    /// The key with which the node's services vouch for the addresses of their clients.
    pub fn key(&self) -> &std::sync::Arc<security::ProcessKey> {
        self.cluster.liveness.key()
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
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(self.stop_in_order())
    }

    async fn stop_in_order(mut self) {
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
