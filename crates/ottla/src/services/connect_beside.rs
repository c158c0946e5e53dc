//! Kafka Connect beside a broker. Until somebody creates a connector there is no topic, no group and
//! no thread for it: what can be asked before is answered from memory.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client::Cluster;
use config::ServerConfig;
use connect::{Api, Attached, Herder, Mode, Worker, WorkerSettings};
use connector_exec::Programs;
use env::Env;
use node::StartError;
use node::schema_checks::{own_connector, own_credentials};
use schema_client::SchemaRegistry;
use tokio::sync::OnceCell;
use web::{Answering, Handler, Method, Request, Response};
use wire::Str;

use crate::services::connect_loggers::ConnectLoggers;
use crate::services::connect_users::{is_signed, with_login};
use crate::services::connect_worker::catalogue;
use crate::services::embedded::{Host, Service};
use crate::services::http_access::Access;
use crate::services::products::{Running, start_error};

const LISTENERS: &str = "connect.listeners";
const CLIENT_ID: &str = "connect";
/// Settings of the node with this prefix are those of its worker.
const PREFIX: &str = "connect.";
/// How often a node looks whether another one has created the first connector.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// What holds unless a setting of the node says otherwise.
const DEFAULTS: &[(&str, &str)] = &[
    ("group.id", "connect-cluster"),
    ("config.storage.replication.factor", "-1"),
    ("offset.storage.replication.factor", "-1"),
    ("status.storage.replication.factor", "-1"),
    ("offset.flush.interval.ms", "10000"),
];

pub(crate) const SERVICE: Service = Service {
    name: "connect",
    title: "Kafka Connect",
    setting: LISTENERS,
    listeners: |config| &config.products.connect_listeners,
    start: |host, running| Box::pin(start(host, running)),
};

/// The topics in which the node's worker stores its connectors, offsets and statuses.
pub(crate) fn topics(config: &ServerConfig) -> Vec<String> {
    let topic = |(kind, default): (&str, &str)| {
        let name = format!("{PREFIX}{kind}.storage.topic");
        let own = config.static_config().iter().find(|(known, _)| *known == name);
        own.map_or(default, |(_, value)| value.trim()).to_owned()
    };
    let defaults = [
        ("config", "connect-configs"),
        ("offset", "connect-offsets"),
        ("status", "connect-status"),
    ];
    defaults.map(topic).into()
}

/// The worker of a node.
struct Beside {
    env: Env,
    /// How other workers call this one; known once it listens.
    id: OnceLock<String>,
    settings: WorkerSettings,
    loggers: Arc<ConnectLoggers>,
    /// The topic that exists once there has been a connector.
    topic: Str,
    cluster: Cluster,
    programs: Programs,
    /// Answers until there is a connector.
    idle: Api,
    active: OnceCell<Active>,
}

/// A worker with connectors, on a thread of its own.
struct Active {
    env: Env,
    herder: Herder,
    api: Api,
}

/// Serves Kafka Connect's REST API for a node.
async fn start(host: Host<'_>, started: &mut Running) -> Result<(), StartError> {
    let Host { env, config, addresses, loggers, schemas, .. } = host;
    let listeners: &[String] = &config.products.connect_listeners;
    let access = Access::beside_broker(env, config, addresses, CLIENT_ID, listeners);
    let access = access.await.map_err(start_error)?;
    let loggers = ConnectLoggers::new(loggers);
    let mut values: BTreeMap<String, String> =
        DEFAULTS.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let own = config.static_config().iter().filter_map(|(name, value)| {
        let name = name.strip_prefix(PREFIX).filter(|name| *name != "listeners")?;
        Some((name.to_owned(), value.to_owned()))
    });
    values.extend(own);
    let (way, users) = match access {
        Access::Open(client) => (client, None),
        Access::Users { own, users, logins } => (own, Some((users, logins))),
    };
    let settings = |values| {
        let mut read = WorkerSettings::new(values).map_err(start_error)?;
        read.way_to_brokers = Some(way.clone());
        read.schema_registry = schemas_here(config, schemas);
        Ok::<_, StartError>(read)
    };
    let mut alone = values.clone();
    alone.remove("group.id");
    let (alone, settings) = (settings(alone)?, settings(values.clone())?);
    let Mode::Distributed(group) = &settings.mode else {
        return Err(StartError::Unsupported("connect.group.id is empty".to_owned()));
    };
    let topic = Str::copy_from(&group.configs.name);
    let programs = Programs::for_worker(env, &values).await;
    let idle = Worker::new(env, String::new(), alone, catalogue(env, &programs)).await;
    let idle = idle.map_err(start_error)?.with_loggers(loggers.clone());
    let idle = Api::new(&Herder::start(&idle).await.map_err(start_error)?);
    let beside = Arc::new(Beside {
        env: env.clone(),
        id: OnceLock::new(),
        settings,
        loggers,
        topic,
        cluster: Cluster::new(env, way),
        programs,
        idle,
        active: OnceCell::new(),
    });
    let mut running = Running::in_node(host);
    let served: Arc<dyn Handler> = Arc::new(Served(Arc::clone(&beside)));
    let served = Attached::to(env, served, &beside.settings.attached);
    let handler = match users {
        None => served,
        Some((users, logins)) => with_login(env, (users, logins), served),
    };
    running.listen_at(env, (LISTENERS, listeners), (&[], &[]), &handler).await?;
    let port = running.addresses.first().map(SocketAddr::port).unwrap_or_default();
    _ = beside.id.set(advertised(&values, listeners, port));
    running.also(env.spawn("connect", look(Arc::clone(&beside))));
    // Stopping the connectors commits their offsets.
    running.on_stop(|| async move {
        if let Some(active) = beside.active.get() {
            active.herder.shut_down().await;
        }
    });
    *started = running;
    Ok(())
}

/// The registry of this node, which knows the node's own user.
fn schemas_here(config: &ServerConfig, schemas: &Running) -> Option<SchemaRegistry> {
    let (address, url) = schemas.addresses.first().zip(schemas.urls.first())?;
    Some(SchemaRegistry {
        host: "127.0.0.1".to_owned(),
        port: address.port(),
        tls: url.starts_with("https").then(|| own_connector(config, true)),
        credentials: own_credentials(config),
    })
}

/// The address at which other workers and people know this one.
fn advertised(settings: &BTreeMap<String, String>, listeners: &[String], port: u16) -> String {
    let first = listeners.first().and_then(|listener| node::http_address::any_address(listener));
    let host = first.map(|(at, _)| at.host).unwrap_or_default();
    let host = settings.get("rest.advertised.host.name").cloned().unwrap_or(host);
    let port = settings.get("rest.advertised.port").cloned().unwrap_or_else(|| port.to_string());
    if host.is_empty() { format!("localhost:{port}") } else { format!("{host}:{port}") }
}

/// Starts the worker once there are connectors: those of before, or another node's.
async fn look(beside: Arc<Beside>) {
    while beside.active.get().is_none() {
        if beside.has_connectors().await
            && let Err(error) = beside.active().await
        {
            tracing::error!("Kafka Connect failed to start: {error}");
        }
        beside.env.sleep(POLL_INTERVAL).await;
    }
}

impl Beside {
    async fn has_connectors(&self) -> bool {
        let found = self.cluster.metadata(Some(std::slice::from_ref(&self.topic))).await;
        found.is_ok_and(|found| found.topics.iter().any(|topic| topic.error_code == 0))
    }

    async fn active(&self) -> Result<&Active, String> {
        self.active
            .get_or_try_init(|| async {
                let env = self.env.separate("connect").map_err(|error| error.to_string())?;
                let (settings, loggers) = (self.settings.clone(), Arc::clone(&self.loggers));
                let (own, id) = (env.clone(), self.id.get().cloned().unwrap_or_default());
                let programs = self.programs.clone();
                // It is built on its own thread, whose timers and sockets it uses.
                let started = env.spawn("connect", async move {
                    let worker =
                        Worker::new(&own, id, settings, catalogue(&own, &programs)).await?;
                    Herder::start(&worker.with_loggers(loggers)).await
                });
                let herder = started.await.map_err(|error| error.to_string())?;
                let herder = herder.map_err(|error| error.to_string())?;
                let api = Api::new(&herder);
                Ok(Active { env, herder, api })
            })
            .await
    }
}

/// Answers requests: those that need no connector at once, all others on the worker's thread.
struct Served(Arc<Beside>);

impl Handler for Served {
    fn answer(&self, request: Request) -> Answering {
        let beside = Arc::clone(&self.0);
        Box::pin(async move {
            let reads = request.method == Method::GET || request.method == Method::HEAD;
            // A request that only a worker can sign starts nothing: it may come from anybody.
            let may_be_idle = reads || is_signed(&request.method, &request.path);
            if beside.active.get().is_none() && may_be_idle && !beside.has_connectors().await {
                return beside.idle.answer(request).await;
            }
            let is_change = request.path.starts_with("/connectors");
            if beside.active.get().is_none() && !reads && !is_change {
                return beside.aside(request).await;
            }
            match beside.active().await {
                Ok(active) => {
                    let api = active.api.clone();
                    let answered = active.env.spawn("connect request", api.answer(request));
                    answered.await.unwrap_or_else(|error| Response::error(500, &error.to_string()))
                }
                Err(error) => {
                    Response::error(500, &format!("Kafka Connect failed to start: {error}"))
                }
            }
        })
    }
}

impl Beside {
    /// Validates or tests before there is a connector, on a thread that ends with the answer:
    /// connectors may take their time.
    async fn aside(&self, request: Request) -> Response {
        let env = match self.env.separate("connect test") {
            Ok(env) => env,
            Err(error) => return Response::error(500, &error.to_string()),
        };
        let answered = env.spawn("connect request", self.idle.answer(request)).await;
        answered.unwrap_or_else(|error| Response::error(500, &error.to_string()))
    }
}
