//! The console as a handler of HTTP requests.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client_core::new_user::ClientListener;
use client_core::{ClientConfig, Cluster, Producer, ProducerConfig};
use env::Env;
use health::Observer;
use schema_client::SchemaRegistry;
use web::api::{Found, describe, find};
use web::url::{self, Query};
use web::{Answering, Authorization, Handler, Request, Response, Route};

use crate::alerts::Shared;
use crate::api::{amqp, other};
use crate::call::{Call, Context, JSON};
use crate::chat::{ChatEndpoint, Chats};
use crate::connectors::{Connector, Connectors};
use crate::error::Error;
use crate::node::{Node, NodeApi};
use crate::operations::{BackupLocation, Operations};
use crate::problems::Problems;
use crate::routes::{ROUTES, only_reads, schemas};
use crate::sampler::Keeper;
use crate::survey::{ClusterSnapshot, Survey};
use crate::writers::Writers;
use crate::{mcp, page};

/// What a console shows.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Brokers of the cluster, as host and port.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// See [`ClientConfig::own_broker`].
    pub own_broker: Option<Arc<client_core::OwnBroker>>,
    /// How the console logs in. Whoever uses the page has these permissions.
    pub security: client_core::Security,
    /// Where schemas are.
    pub schema_registry: SchemaRegistry,
    /// Where Kafka Connect is, as host and port.
    pub connect: (String, u16),
    /// Where the SQL server is, as host and port.
    pub sql: (String, u16),
    /// The login that these two want, if they do. Only a server on this machine gets it.
    pub connect_login: Option<Authorization>,
    /// Each of these replaces the address of its service, and gets its login.
    pub own: OwnServices,
    /// The folder for what outlives the process: alerts, and the metrics of the last day.
    pub folder: Option<PathBuf>,
    /// Whether assistants may change what their users may change.
    pub assistants_may_change: bool,
    /// The model of the chat assistant, which is off without one.
    pub chat: Option<ChatEndpoint>,
    /// The broker beside which this console runs. Its alerts are those of all such consoles.
    pub node_id: Option<i32>,
    /// That broker's `audit.log.topic`.
    pub audit_topic: Option<String>,
    /// The cluster's name in the header.
    pub cluster_name: Option<String>,
    /// Whether every change is rejected, whatever the user's permissions.
    pub is_read_only: bool,
    /// Where a new user connects, if a listener with SCRAM is known.
    pub client_listener: Option<ClientListener>,
    /// Has the CAs that such a user trusts, if the node has generated them.
    pub node_keys: Option<config::NodeKeys>,
}

/// The console. It connects to its cluster with the first request.
#[derive(Clone)]
pub struct Console(Arc<Inner>);

struct Inner {
    cluster: Cluster,
    registry: schema_client::Registry,
    survey: Survey,
    problems: Problems,
    writers: Writers,
    connectors: Connectors,
    /// One for all users outside tenants.
    keeper: Arc<Keeper>,
    chats: Arc<Chats>,
    operations: Arc<Operations>,
    settings: Settings,
    is_of_tenant: bool,
    amqp: OnceLock<Option<Arc<dyn Handler>>>,
    node: OnceLock<Node>,
}

/// The services of the console's own node. Only these are known to keep tenants apart.
#[derive(Clone, Debug, Default)]
pub struct OwnServices {
    pub registry: Option<Route>,
    pub connect: Option<Route>,
    pub sql: Option<Route>,
}

const CLIENT_ID: &str = "console";
/// How long one answer of a broker may take, and a call with its retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const CALL_MAX: Duration = Duration::from_secs(15);
/// The largest record that can be sent.
const RECORD_BYTES_MAX: usize = 16 << 20;

/// Whether a server is on this machine, which users' passwords do not leave.
pub(crate) fn is_here(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// A client of the cluster that a console shows.
fn cluster(env: &Env, settings: &Settings) -> Cluster {
    let config = ClientConfig {
        bootstrap_servers: settings.bootstrap_servers.clone(),
        client_id: CLIENT_ID.to_owned(),
        request_timeout: REQUEST_TIMEOUT,
        api_timeout: CALL_MAX,
        rack: client_core::Str::new(),
        controllers: false,
        own_broker: settings.own_broker.clone(),
        node_id: None,
        security: settings.security.clone(),
    };
    Cluster::new(env, config)
}

fn registry(env: &Env, settings: &Settings) -> schema_client::Registry {
    match other::Server::Registry.route(settings) {
        Some(route) => schema_client::Client::in_process(env, Arc::new(route)).into(),
        None => schema_client::Registry::new(env, settings.schema_registry.clone()),
    }
}

impl Console {
    pub fn new(env: &Env, settings: Settings) -> Self {
        let cluster = cluster(env, &settings);
        let shared = settings.node_id.map(|id| Shared::new(id, &cluster));
        let keeper = Arc::new(Keeper::new(env, settings.folder.clone(), shared));
        let operations = Arc::new(Operations::new(&cluster));
        Self::with_keeper(cluster, settings, keeper, (Arc::default(), operations), false)
    }

    /// The console as another user sees it, who logs in to brokers like `cluster` does. The same
    /// login is for the registry of schemas and Kafka Connect, if these are on this machine.
    #[must_use]
    pub fn of_user(&self, cluster: &Cluster, login: Authorization) -> Self {
        let mut settings = self.0.settings.clone();
        let known = cluster.config();
        settings.bootstrap_servers.clone_from(&known.bootstrap_servers);
        settings.own_broker.clone_from(&known.own_broker);
        settings.security = known.security.clone();
        if settings.own.registry.is_some() || is_here(&settings.schema_registry.host) {
            settings.schema_registry.credentials = Some(login.clone());
        }
        settings.connect_login = Some(login);
        let own = self::cluster(cluster.env(), &settings);
        let console = match cluster.known_tenant() {
            Some(tenant) => Self::of_tenant(own, settings, tenant),
            None => {
                let (keeper, chats) = (Arc::clone(&self.0.keeper), Arc::clone(&self.0.chats));
                let operations = Arc::clone(&self.0.operations);
                Self::with_keeper(own, settings, keeper, (chats, operations), false)
            }
        };
        console.use_amqp(self.amqp());
        console
    }

    /// A console that shares nothing with others, and uses neither the node's files nor its chat
    /// model.
    fn of_tenant(cluster: Cluster, settings: Settings, tenant: &str) -> Self {
        let cluster_name = Some(tenant.to_owned());
        let settings = Settings { folder: None, chat: None, cluster_name, ..settings };
        let keeper = Arc::new(Keeper::new(cluster.env(), None, None));
        let operations = Arc::new(Operations::new(&cluster));
        Self::with_keeper(cluster, settings, keeper, (Arc::default(), operations), true)
    }

    /// Lets administrators back up to this location and restore from it, in place of the last one.
    pub fn use_backups(&self, location: Option<BackupLocation>) {
        *self.0.operations.location.lock() = location;
    }

    /// Names the listener at which users log in, which a reversed mirror link reads from. Only the
    /// first call has an effect.
    pub fn use_login_listener(&self, servers: Vec<(String, u16)>) {
        _ = self.0.operations.login_listener.set(servers);
    }

    /// Shows what the management API of the node's AMQP server has. Only the first call has an effect.
    pub fn use_amqp(&self, api: Option<Arc<dyn Handler>>) {
        _ = self.0.amqp.set(api);
    }

    /// Lets one node sample the cluster for all. Only the first call has an effect.
    pub fn use_node(&self, node: Node) {
        _ = self.0.node.set(node);
    }

    pub(crate) fn node(&self) -> Option<&Node> {
        self.0.node.get()
    }

    /// What the consoles of other nodes ask this one. It checks no permissions.
    pub fn node_api(&self) -> Arc<dyn Handler> {
        Arc::new(NodeApi(self.clone()))
    }

    /// The copy of the cluster that its pages show.
    pub fn observer(&self) -> &Arc<Observer> {
        self.0.survey.observer()
    }

    pub(crate) fn amqp(&self) -> Option<Arc<dyn Handler>> {
        self.0.amqp.get()?.clone()
    }

    /// Whether this console's user may use Kafka Connect.
    pub(crate) fn reaches_connect(&self) -> bool {
        !self.0.is_of_tenant || self.0.settings.own.connect.is_some()
    }

    pub(crate) fn is_of_tenant(&self) -> bool {
        self.0.is_of_tenant
    }

    /// Looks after the cluster while nobody else does: for the metrics of the last day, and for
    /// alerts. It never ends.
    pub async fn keep_watch(self) {
        tokio::join!(self.keep_measuring(), self.keep_alerting());
    }

    /// The part of [`keep_watch`](Self::keep_watch) without outside effects.
    pub fn keep_measuring(&self) -> client_core::BoxFuture<'_, ()> {
        Box::pin(self.0.keeper.run(self))
    }

    pub fn keep_alerting(&self) -> client_core::BoxFuture<'_, ()> {
        Box::pin(crate::alerts::watch(self))
    }

    /// In place of [`keep_alerting`](Self::keep_alerting), for a cluster that another one has replaced.
    pub fn announce_replacement(&self) -> client_core::BoxFuture<'_, ()> {
        Box::pin(crate::alerts::announce_replacement(self))
    }

    fn with_keeper(
        cluster: Cluster,
        settings: Settings,
        keeper: Arc<Keeper>,
        (chats, operations): (Arc<Chats>, Arc<Operations>),
        is_of_tenant: bool,
    ) -> Self {
        let observer = Arc::new(Observer::new(&cluster.separate(), settings.node_id));
        Self(Arc::new(Inner {
            registry: registry(cluster.env(), &settings),
            survey: Survey::new(&cluster, observer),
            problems: Problems::default(),
            writers: Writers::default(),
            connectors: Connectors::default(),
            keeper,
            chats,
            operations,
            cluster,
            settings,
            is_of_tenant,
            amqp: OnceLock::new(),
            node: OnceLock::new(),
        }))
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.0.cluster
    }

    /// A producer for one request. One that stayed connected would stop a repartition, and keep the old
    /// number of partitions after it.
    pub(crate) fn producer(&self) -> Producer {
        let producing = ProducerConfig {
            linger: Duration::ZERO,
            block_max: REQUEST_TIMEOUT,
            delivery_timeout: CALL_MAX,
            request_size_max: RECORD_BYTES_MAX,
            ..ProducerConfig::default()
        };
        Producer::new(&self.0.cluster.separate(), producing)
    }

    pub(crate) fn registry(&self) -> &schema_client::Registry {
        &self.0.registry
    }

    pub(crate) fn survey(&self) -> &Survey {
        &self.0.survey
    }

    pub(crate) fn problems(&self) -> client_core::BoxFuture<'_, Arc<health::ProblemList>> {
        Box::pin(self.0.problems.list(self))
    }

    /// Makes the next list show a change that this user has just made.
    pub(crate) async fn forget_problems(&self) {
        self.0.problems.forget().await;
    }

    pub(crate) fn writers(&self) -> &Writers {
        &self.0.writers
    }

    /// All connectors; `None` if Kafka Connect does not respond.
    pub(crate) async fn connectors(&self) -> Option<Arc<[Connector]>> {
        if !self.reaches_connect() {
            return None;
        }
        self.0.connectors.latest(self).await
    }

    /// Whether the cluster has workers of Kafka Connect, or has had connectors.
    pub(crate) async fn uses_connect(&self, snapshot: &ClusterSnapshot) -> bool {
        let has_workers = snapshot.groups.iter().flatten().any(|group| group.protocol == "connect");
        has_workers || self.0.connectors.were_seen().await
    }

    /// The connectors for a background sample. Kafka Connect is polled only if it seems to be in use.
    pub(crate) async fn connectors_in_use(&self, snapshot: &ClusterSnapshot) -> Arc<[Connector]> {
        if self.uses_connect(snapshot).await {
            return self.connectors().await.unwrap_or_default();
        }
        Arc::default()
    }

    pub(crate) fn keeper(&self) -> &Arc<Keeper> {
        &self.0.keeper
    }

    pub(crate) fn operations(&self) -> &Operations {
        &self.0.operations
    }

    pub(crate) fn chats(&self) -> &Chats {
        &self.0.chats
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    async fn serve(self, request: Request) -> Result<Response, Error> {
        let cannot_decode = || Error::bad_request("the URL is not valid UTF-8");
        let path = url::segments(&request.path).ok_or_else(cannot_decode)?;
        if path == ["mcp"] {
            return Ok(mcp::over_http(&self, request).await);
        }
        if path == ["metrics"] && request.method == web::Method::GET {
            return Ok(self.chats().usage.page());
        }
        if path.first().is_none_or(|first| first != "api") {
            return page::file(&path, &request);
        }
        if path == ["api", "openapi.json"] {
            let text = describe("Ottla Console", JSON, &ROUTES, schemas());
            return Ok(Response::new(200, JSON, text));
        }
        if self.settings().is_read_only && !only_reads(request.method.as_str(), &path) {
            return Err(Error::read_only());
        }
        // The APIs of other servers have paths of any length.
        if let Some(server) = path.get(1).and_then(|name| other::Server::named(name)) {
            return other::pass_on(&self, server, &path, request).await;
        }
        if let [_, server, rest @ ..] = &*path
            && server == "amqp"
        {
            return amqp::pass_on(&self, rest, request).await;
        }
        let query = Query::read(&request.query).ok_or_else(cannot_decode)?;
        match find(&ROUTES, &request.method, &path) {
            Found::Route(route, arguments) => {
                let (action, context) = (route.action, Context { console: self });
                action(Call { context, arguments, query, body: request.body }).await
            }
            Found::OtherMethods(others) => Err(Error::new(
                405,
                format!("method not allowed; this path supports {}", others.join(", ")),
            )),
            Found::Nothing => Err(Error::not_found("no such API path")),
        }
    }
}

impl Handler for Console {
    fn answer(&self, request: Request) -> Answering {
        let console = self.clone();
        Box::pin(async move {
            let answered = console.serve(request).await;
            let mut response = answered
                .unwrap_or_else(|error| Response::error(u32::from(error.status), &error.message));
            page::protect(&mut response);
            response
        })
    }
}
