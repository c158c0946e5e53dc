//! Kafka Connect beside a broker. Until somebody creates a connector there is no topic, no group and
//! no thread for it: what can be asked before is answered from memory.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use client_core::{ClientConfig, Cluster};
use connect::{
    Adoption, Api, ApiError, Attached, Caller, Catalogue, Herder, Mode, Remote, Tenancy,
    TransactionSupport, Worker, WorkerSettings,
};
use connector_exec::Programs;
use env::{Backoff, Env};
use job_status::{JobStatus, Viewer};
use node::StartError;
use node::schema_checks::registry_login;
use schema_client::{LocalRegistry, SchemaRegistry};
use service::{
    Access, ClusterInstance, ClusterService, Forwarding, Host, NodeHost, Running, Service,
    TenantInstances, start_error,
};
use sorting::CollectMap as _;
use tokio::sync::OnceCell;
use web::{Answering, Handler, Method, Nodes, Request, Response};
use wire::Str;

use crate::services::connect_java::NodeJava;
use crate::services::connect_loggers::ConnectLoggers;
use crate::services::connect_tenants::ConnectTenants;
use crate::services::connect_transactions::transaction_support;
use crate::services::connect_users::{Tenants, is_signed, with_login};
use crate::services::connect_worker::catalogue;
use crate::services::rest_proxy::schemas_here;

const LISTENERS: &str = system_topics::CONNECT.listeners[0].setting;
const CLIENT_ID: &str = "connect";
/// A change below these paths needs the worker, and may be forwarded to another node.
const STATEFUL_PATHS: &[&str] = &["/connectors", "/copies"];
/// Settings of the node with this prefix are those of its worker.
const PREFIX: &str = "connect.";
/// How often a node looks whether another one has created the first connector.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// How long a stopping node waits for LeaveGroup. If that is lost, the coordinator evicts the worker.
const LEAVE_WAIT_MAX: Duration = Duration::from_millis(100);

/// What holds unless a setting of the node says otherwise.
const DEFAULTS: &[(&str, &str)] = &[
    ("group.id", "connect-cluster"),
    ("config.storage.replication.factor", "-1"),
    ("offset.storage.replication.factor", "-1"),
    ("offset.storage.segment.bytes", TransactionSupport::OFFSET_SEGMENT_BYTES),
    ("status.storage.replication.factor", "-1"),
    ("offset.flush.interval.ms", "10000"),
    // A heartbeat is how a worker learns that its leader was evicted.
    ("heartbeat.interval.ms", "1000"),
    // The tasks of a failed node move with its partitions.
    ("scheduled.rebalance.max.delay.ms", "0"),
];

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::CONNECT,
    needs: &[&system_topics::REGISTRY],
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

/// What all workers of a node have in common.
#[derive(Clone)]
pub(crate) struct NodeSettings {
    env: Env,
    /// The worker ID, which names the node's host.
    id: String,
    /// Where standalone workers reach those of this node.
    advertised: String,
    nodes: Option<Arc<dyn Nodes>>,
    /// The settings of the node's own worker.
    pub(crate) values: BTreeMap<String, String>,
    client: ClientConfig,
    /// The node's own registry, with the node's login.
    schema_registry: Option<SchemaRegistry>,
    local_registry: Option<LocalRegistry>,
    owner_without_login: Option<security::Owner>,
    view: node::BrokerView,
}

/// Makes the plugins of a worker for the thread that it runs on.
pub(crate) type Plugins = Arc<dyn Fn(&Env) -> Catalogue + Send + Sync>;

/// The worker of a node, or of one of its tenants.
pub(crate) struct Beside {
    env: Env,
    id: String,
    settings: WorkerSettings,
    loggers: Option<Arc<ConnectLoggers>>,
    /// The topic that exists once there has been a connector.
    topic: Str,
    cluster: Cluster,
    /// `None` for a tenant, whose group and topics have reserved names.
    adoption: Option<Adoption>,
    plugins: Plugins,
    /// Answers until there is a connector.
    idle: Herder,
    attached: Vec<Remote>,
    /// `None` if the worker was stopped before it started.
    active: OnceCell<Option<Active>>,
}

/// A worker with connectors, on a thread of its own.
pub(crate) struct Active {
    env: Env,
    herder: Herder,
    api: Api,
}

/// Serves Kafka Connect's REST API for a node.
async fn start(host: Host<'_>, started: &mut Running) -> Result<(), StartError> {
    let Host { env, config, listeners, loggers, .. } = host;
    let schemas = host.needed(&system_topics::REGISTRY);
    let access = Access::beside_broker(host, CLIENT_ID);
    let access = access.await.map_err(start_error)?.evicted_with(config);
    let mut values: BTreeMap<String, String> = DEFAULTS
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect_map();
    let own = config.static_config().iter().filter_map(|(name, value)| {
        let name = name.strip_prefix(PREFIX).filter(|name| *name != "listeners")?;
        Some((name.to_owned(), value.to_owned()))
    });
    values.extend(own);
    // The node's registry knows the node's own user.
    let schema_registry = (!schemas.addresses.is_empty()).then(|| SchemaRegistry {
        credentials: registry_login(config, host.identity),
        ..schemas_here(config, schemas)
    });
    let local_registry = local_registry(host, schemas);
    let java = NodeJava::new(host, values.clone(), &access)?;
    let java = Arc::new(java.with_registry(schema_registry.clone(), local_registry.clone()));
    let (client, users) = match access {
        Access::Open(client) => (client, None),
        Access::Users { own, users, logins } => (own, Some((users, logins))),
    };
    let programs = Programs::for_worker(env, &values).await;
    let plugins: Plugins = Arc::new(move |env| catalogue(env, &programs));
    let settings = WorkerSettings::new(values.clone()).map_err(start_error)?;
    let topic = config_topic(&settings).map_err(start_error)?.to_owned();
    let (mut running, worker) = (Running::in_node(host), ClusterInstance::default());
    let served = Served { worker: worker.clone(), java: Arc::clone(&java), caller: None };
    let routed = Tenants::default();
    let handler = match users.clone() {
        None => served.for_caller(None),
        Some(users) => {
            let of_process = host.identity.process_login.clone().map(|it| (it, client.clone()));
            with_login(env, users, of_process, served, &routed)
        }
    };
    let configured = (LISTENERS, listeners);
    running.listen_at(env, budget::Service::Connect, configured, (&[], &[]), &handler).await?;
    let port = running.addresses.first().map(SocketAddr::port).unwrap_or_default();
    let advertised = advertised(&values, listeners, port);
    let id = worker_id(host, &advertised);
    let logins = users.as_ref().map(|it| &it.1);
    let nodes = Forwarding { address: &id, paths: STATEFUL_PATHS, logins }.start(host, &running);
    let node = NodeSettings {
        env: env.clone(),
        id,
        advertised,
        nodes,
        values,
        client,
        schema_registry,
        local_registry,
        owner_without_login: service::owner_without_login(config),
        view: host.view.clone(),
    };
    let own = OwnWorker { node: node.clone(), plugins, loggers: ConnectLoggers::new(loggers) };
    worker.run(host, (own, topic), &mut running).await?;
    serve_deleted_connectors(host, worker);
    java.run(host, &mut running).await?;
    if users.is_some() {
        let service = (ConnectTenants(node.clone()), node.client);
        _ = routed.set(TenantInstances::start(env, host, service, &mut running));
    }
    *started = running;
    Ok(())
}

/// Names the deleted connectors with offsets, for the list of problems.
fn serve_deleted_connectors(host: Host<'_>, worker: ClusterInstance<Arc<Beside>>) {
    host.view.add_command::<super::commands::ListDeletedConnectors>(Box::new(move |_, ()| {
        let mut names = Vec::new();
        if let Ok(beside) = worker.current()
            && let Some(herder) = beside.herder()
        {
            names = herder.deleted_with_offsets();
            names.truncate(super::condition::LEFTOVERS_MAX);
        }
        Box::pin(std::future::ready(names))
    }));
}

/// Lists only hosts at which the registry listens: at others, the port may be another registry's.
fn local_registry(host: Host<'_>, schemas: &Running) -> Option<LocalRegistry> {
    let mut addresses = Vec::new();
    for bound in &schemas.addresses {
        let mut names = vec![bound.ip().to_string()];
        if bound.ip().is_unspecified() {
            names.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
            names.extend(NodeHost::of(host).map(|own| own.name));
        } else if matches!(names[0].as_str(), "127.0.0.1" | "::1") {
            names.push("localhost".to_owned());
        }
        addresses.extend(names.into_iter().map(|name| (name, bound.port())));
    }
    Some(LocalRegistry { addresses, route: schemas.route()? })
}

fn config_topic(settings: &WorkerSettings) -> Result<&str, &'static str> {
    match &settings.mode {
        Mode::Distributed(group) => Ok(&group.configs.name),
        Mode::Standalone { .. } => Err("connect.group.id is empty"),
    }
}

/// Starts the node's own worker.
struct OwnWorker {
    node: NodeSettings,
    plugins: Plugins,
    loggers: Arc<ConnectLoggers>,
}

impl ClusterService for OwnWorker {
    type Instance = Arc<Beside>;

    async fn start(&self, running: &mut Running) -> Result<Arc<Beside>, String> {
        let (plugins, loggers) = (Arc::clone(&self.plugins), Some(Arc::clone(&self.loggers)));
        let beside =
            Beside::new(&self.node, self.node.values.clone(), None, plugins, loggers).await?;
        running.also(self.node.env.spawn("connect", look(Arc::clone(&beside))));
        for remote in &beside.attached {
            running.until_stop(&self.node.env, "attached Connect", |stop| remote.clone().run(stop));
        }
        let stopped = Arc::clone(&beside);
        // Stopping the connectors commits their offsets.
        running.on_stop(|| async move {
            if let Some(Some(active)) = stopped.active.get() {
                active.herder.shut_down().await;
                _ = tokio::time::timeout(LEAVE_WAIT_MAX, Box::pin(active.herder.leave())).await;
            }
        });
        Ok(beside)
    }

    async fn metrics(worker: &Arc<Beside>) -> Vec<u8> {
        worker.metrics().await
    }

    fn jobs(worker: &Arc<Beside>, viewer: &dyn Viewer) -> Vec<JobStatus> {
        worker.jobs(viewer)
    }

    async fn hold(&self, worker: &Arc<Beside>, _: &str) {
        worker.leave().await;
    }
}

/// Replaces a host that is the same on every machine with the node's.
fn worker_id(host: Host<'_>, advertised: &str) -> String {
    let is_ambiguous =
        |name: &str| config::endpoint::is_loopback(name) || ["0.0.0.0", "::"].contains(&name);
    match advertised.rsplit_once(':').zip(NodeHost::of(host)) {
        Some(((name, port), own)) if is_ambiguous(name) => format!("{}:{port}", own.name),
        _ => advertised.to_owned(),
    }
}

/// The `host:port` of the REST API in the group's protocol.
fn advertised(settings: &BTreeMap<String, String>, listeners: &[String], port: u16) -> String {
    let first = listeners.first().and_then(|listener| node::http_address::any_address(listener));
    let host = first.map(|(at, _)| at.host).unwrap_or_default();
    let host = settings.get("rest.advertised.host.name").cloned().unwrap_or(host);
    let port = settings.get("rest.advertised.port").cloned().unwrap_or_else(|| port.to_string());
    if host.is_empty() { format!("localhost:{port}") } else { format!("{host}:{port}") }
}

/// Starts the worker once there are connectors: those of before, or another node's.
async fn look(beside: Arc<Beside>) {
    let mut backoff = Backoff::new(Duration::from_millis(500), POLL_INTERVAL);
    while beside.active.get().is_none() {
        let mut pause = POLL_INTERVAL;
        let started = match beside.has_connectors().await {
            Ok(true) => beside.active().await.map(drop),
            Ok(false) => Ok(()),
            Err(error) => Err(error.message),
        };
        if let Err(error) = started {
            tracing::error!("Kafka Connect failed to start: {error}");
            pause = backoff.next(beside.env.random());
        }
        beside.env.sleep(pause).await;
    }
}

impl Beside {
    /// Starts no thread and sends no request.
    pub(crate) async fn new(
        node: &NodeSettings,
        values: BTreeMap<String, String>,
        tenancy: Option<Tenancy>,
        plugins: Plugins,
        loggers: Option<Arc<ConnectLoggers>>,
    ) -> Result<Arc<Self>, String> {
        let NodeSettings { env, id, client, schema_registry, .. } = node;
        let settings = |values| {
            let mut read = WorkerSettings::new(values).map_err(|error| error.to_string())?;
            read.way_to_brokers = Some(client.clone());
            read.schema_registry.clone_from(schema_registry);
            read.local_registry.clone_from(&node.local_registry);
            read.recovered_ms = node.view.image().and_then(|image| {
                image.configs.of_cluster(system_topics::settings::RECOVERY_ACTIVATED)?.parse().ok()
            });
            read.reinstated = node.view.image().and_then(|image| {
                let fence = image.configs.of_cluster(system_topics::settings::RECOVERY_FENCE);
                backup::FenceState::parse(fence).reinstated
            });
            read.is_in_node = true;
            read.transaction_support = Some(transaction_support(&node.view));
            read.nodes.clone_from(&node.nodes);
            read.advertised = Some(node.advertised.clone());
            read.tenancy.clone_from(&tenancy);
            read.owner_without_login.clone_from(&node.owner_without_login);
            Ok::<_, String>(read)
        };
        let mut alone = values.clone();
        alone.remove("group.id");
        let (alone, settings) = (settings(alone)?, settings(values)?);
        let topic = Str::copy_from(config_topic(&settings)?);
        let idle = start_herder(env, (String::new(), alone), &plugins, loggers.clone()).await;
        let idle = idle.map_err(|error| error.message)?;
        let adoption = tenancy.is_none().then(|| Adoption::new(&idle, &settings));
        let adoption = adoption.transpose().map_err(|error| error.message)?;
        Ok(Arc::new(Beside {
            env: env.clone(),
            id: id.clone(),
            attached: settings.attached.iter().map(|it| Remote::attached(env, it)).collect(),
            settings,
            loggers,
            topic,
            cluster: Cluster::new(env, client.clone()),
            adoption,
            plugins,
            idle,
            active: OnceCell::new(),
        }))
    }

    fn herder(&self) -> Option<&Herder> {
        Some(&self.active.get()?.as_ref()?.herder)
    }

    pub(crate) fn jobs(&self, viewer: &dyn Viewer) -> Vec<JobStatus> {
        let mut jobs = self.herder().map(|it| it.jobs(viewer)).unwrap_or_default();
        jobs.extend(self.attached.iter().flat_map(|it| it.jobs(self.herder(), viewer)));
        jobs
    }

    pub(crate) async fn metrics(&self) -> Vec<u8> {
        let page = match self.herder() {
            Some(herder) => herder.metrics().await,
            None => Vec::new(),
        };
        Remote::add_metrics(&self.attached, self.herder(), page)
    }

    /// The connectors of another Kafka Connect cluster do not count.
    async fn has_connectors(&self) -> Result<bool, ApiError> {
        let found = self.cluster.metadata(Some(std::slice::from_ref(&self.topic))).await;
        let exists = found.is_ok_and(|found| found.topics.iter().any(|it| it.error_code == 0));
        match &self.adoption {
            Some(adoption) if exists => Box::pin(adoption.is_of_nodes()).await,
            _ => Ok(exists),
        }
    }

    pub(crate) async fn active(self: &Arc<Self>) -> Result<&Active, String> {
        if !self.active.initialized() {
            // In a task, since a cancelled request would leave a worker that nothing can stop.
            let started = self.env.spawn("connect", Arc::clone(self).activate()).await;
            started.map_err(|error| error.to_string())??;
        }
        self.active
            .get()
            .and_then(Option::as_ref)
            .ok_or_else(|| "the worker has stopped".to_owned())
    }

    async fn activate(self: Arc<Self>) -> Result<(), String> {
        let start = async || {
            if let Some(adoption) = &self.adoption {
                Box::pin(adoption.check()).await.map_err(|error| error.message)?;
            }
            let env = self.env.separate("connect").map_err(|error| error.to_string())?;
            let settings = (self.id.clone(), self.settings.clone());
            let (own, plugins, loggers) =
                (env.clone(), Arc::clone(&self.plugins), self.loggers.clone());
            // It is built on its own thread, whose timers and sockets it uses.
            let started = async move { start_herder(&own, settings, &plugins, loggers).await };
            let herder = env.spawn("connect", started).await.map_err(|error| error.to_string())?;
            let herder = herder.map_err(|error| error.message)?;
            let api = Api::new(&herder);
            Ok::<_, String>(Some(Active { env, herder, api }))
        };
        self.active.get_or_try_init(start).await.map(drop)
    }

    /// Stops the worker for good, while the node goes on.
    pub(crate) async fn leave(&self) {
        if let Some(active) = self.active.get_or_init(async || None).await {
            active.herder.leave().await;
        }
    }

    /// Answers requests: those that need no connector at once, all others on the worker's thread.
    pub(crate) async fn answer(
        self: &Arc<Self>,
        request: Request,
        caller: Option<Caller>,
    ) -> Response {
        let reads = request.method == Method::GET || request.method == Method::HEAD;
        // A request that only a worker can sign starts nothing: it may come from anybody.
        let may_be_idle = reads || is_signed(&request.method, &request.path);
        if self.active.get().is_none() && may_be_idle {
            match self.has_connectors().await {
                Ok(true) => {}
                Ok(false) => return Api::new(&self.idle).for_caller(caller).answer(request).await,
                Err(error) => return failed_to_start(&error.message),
            }
        }
        let is_change = STATEFUL_PATHS.iter().any(|it| request.path.starts_with(*it));
        if self.active.get().is_none() && !reads && !is_change {
            return self.aside(Api::new(&self.idle).for_caller(caller).answer(request)).await;
        }
        match self.active().await {
            Ok(active) => {
                let answering = active.api.for_caller(caller).answer(request);
                let answered =
                    active.env.spawn("connect request", web::audit::inherit(answering)).await;
                answered.unwrap_or_else(|error| Response::error(500, &error.to_string()))
            }
            Err(error) => failed_to_start(&error),
        }
    }

    /// Validates or tests before there is a connector, on a thread that ends with the answer:
    /// connectors may take their time.
    async fn aside(&self, answering: Answering) -> Response {
        let env = match self.env.separate("connect test") {
            Ok(env) => env,
            Err(error) => return Response::error(500, &error.to_string()),
        };
        let answered = env.spawn("connect request", web::audit::inherit(answering)).await;
        answered.unwrap_or_else(|error| Response::error(500, &error.to_string()))
    }
}

fn failed_to_start(error: &str) -> Response {
    Response::error(500, &format!("Kafka Connect failed to start: {error}"))
}

async fn start_herder(
    env: &Env,
    (id, settings): (String, WorkerSettings),
    plugins: &Plugins,
    loggers: Option<Arc<ConnectLoggers>>,
) -> Result<Herder, ApiError> {
    let mut worker = Worker::new(env, id, settings, plugins(env)).await?;
    if let Some(loggers) = loggers {
        worker = worker.with_loggers(loggers);
    }
    Herder::start(&worker).await
}

/// The node's own worker, with its Java worker and the attached clusters.
#[derive(Clone)]
pub(crate) struct Served {
    worker: ClusterInstance<Arc<Beside>>,
    java: Arc<NodeJava>,
    caller: Option<Caller>,
}

impl Served {
    pub(crate) fn for_caller(&self, caller: Option<Caller>) -> Arc<dyn Handler> {
        Arc::new(Self { caller, ..self.clone() })
    }
}

impl Handler for Served {
    fn answer(&self, request: Request) -> Answering {
        let Self { worker, java, caller } = self.clone();
        Box::pin(async move {
            let worker = match worker.get().await {
                Ok(worker) => worker,
                Err(reason) => return Response::error(503, &reason),
            };
            let own = Arc::new(Native { worker: Arc::clone(&worker), caller: caller.clone() });
            // Such a request has no login, and must not get that of another cluster.
            if is_signed(&request.method, &request.path) {
                return own.answer(request).await;
            }
            let mut remotes = Vec::from_iter(java.remote().await);
            remotes.extend_from_slice(&worker.attached);
            let herder = worker.herder().unwrap_or(&worker.idle).clone();
            let lookup = Arc::new(Native { worker, caller: None });
            Attached { herder, own, lookup, remotes, caller }.answer(request).await
        })
    }
}

/// The API of the built-in connectors alone.
struct Native {
    worker: Arc<Beside>,
    caller: Option<Caller>,
}

impl Handler for Native {
    fn answer(&self, request: Request) -> Answering {
        let (worker, caller) = (Arc::clone(&self.worker), self.caller.clone());
        Box::pin(async move { worker.answer(request, caller).await })
    }
}
