//! Streaming SQL: beside a broker, or by itself as `ottla ksql-server-start`.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use client_core::ClientConfig;
use config::StaticConfig;
use env::{Env, OsOptions};
use job_status::{Barrier, JobStatus, Viewer, Waiting};
use node::StartError;
use node::http_address::{any_address, resolve_any};
use node::schema_checks::{own_connector, registry_login};
use schema_client::Client;
use service::{
    Access, ClusterInstance, ClusterService, Forwarding, Host, NodeHost, REALM, Running, Service,
    TenantInstances, start_error,
};
use sql_server::{Config, Endpoint, MakeRegistry, Options, Roster, SqlServer};
use web::Handler;
use web::client::Target;

use crate::launch::start::read;
use crate::services::rest_proxy::is_here;
use crate::services::sql_authors::check_owner;
use crate::services::sql_roster;
use crate::services::sql_tenants::{self, SqlTenants, Tenants};
use crate::services::standalone::{ProductArguments, run_alone, take_pool_size, tls_of};

const CLIENT_ID: &str = "ksql";
const BESIDE_BROKER: &str = system_topics::SQL.listeners[0].setting;
const CONNECT: &str = "http://localhost:8083";
/// Defaults inside a node. While the broker sends a query a fetch response of several MiB, the other
/// connections of its thread wait, and so does whoever needs that core.
const SMALL_FETCHES: [(&str, &str); 2] = [
    ("ksql.streams.fetch.max.bytes", "262144"),
    ("ksql.streams.max.partition.fetch.bytes", "131072"),
];

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::SQL,
    needs: &[&system_topics::REGISTRY, &system_topics::CONNECT],
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

/// Runs a ksqlDB-compatible SQL server for any Kafka cluster.
///
/// `ottla start` also serves it, on http://localhost:8088. KSQL_* variables override the file.
///
/// Example: ottla ksql-server-start ksql-server.properties
#[derive(Debug, Default, Args)]
pub struct SqlServerArguments {
    /// What all such programs have.
    #[command(flatten)]
    pub common: ProductArguments,
    /// Headless mode: runs the statements of this file, and serves no API.
    #[arg(long, value_name = "FILE")]
    pub queries_file: Option<String>,
}

/// Runs the server of a container. There a port is nobody's until it is published.
///
/// # Errors
/// Why it did not start.
pub fn run_container() -> Result<(), StartError> {
    serve(&SqlServerArguments::default(), "http://:8088")
}

/// Runs a server by itself; returns when it was asked to stop.
///
/// # Errors
/// Why it did not start.
pub fn run(arguments: &SqlServerArguments) -> Result<(), StartError> {
    serve(arguments, "http://localhost:8088")
}

fn serve(arguments: &SqlServerArguments, listeners: &str) -> Result<(), StartError> {
    let variables = arguments.common.begin()?;
    let set_environment =
        |settings: &mut StaticConfig| service_config::set_sql_environment(settings, variables);
    let mut statics = arguments.common.settings(listeners, "bootstrap.servers", set_environment)?;
    let pool_size = take_pool_size(&mut statics);
    if let Some(file) = &arguments.queries_file {
        statics.set("ksql.queries.file", file, config::Origin::CommandLine);
    }
    // The connection to the brokers is one for all queries, whichever prefix describes it.
    let prefixed = statics
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("ksql.streams.")?, value)));
    let mut brokers = statics.clone();
    prefixed
        .filter(|(name, _)| is_of_connection(name))
        .for_each(|(name, value)| brokers.set(name, value, config::Origin::BuiltIn));
    if statics.get(BESIDE_BROKER).is_some() {
        return Err(start_error(format!("{BESIDE_BROKER} is a node's setting; use listeners")));
    }
    let config = read_config(statics.iter())?;
    let script = config.queries_file().map(|path| read(&path)).transpose()?;
    let script = script.map(|bytes| String::from_utf8(bytes).map_err(start_error)).transpose()?;
    let options = options_alone(config, &statics, &brokers)?;
    let advertised = options.config.advertised_listener().map(str::to_owned);
    run_alone(|_| async move {
        // A panic while a request is served must not end the process.
        let control_threads = env::cores();
        let env = Env::os(&OsOptions { control_threads, ..OsOptions::default() })
            .map_err(StartError::Thread)?;
        service::open_memory_pool(&env, pool_size.as_deref())?;
        let server = SqlServer::new(&env, options).map_err(start_error)?;
        let mut running = Running::with_tls(tls_of(&statics));
        let mut address = None;
        if let Some(script) = script {
            server.run_script(script).await.map_err(start_error)?;
            _ = writeln!(std::io::stdout(), "Running in headless mode");
        } else {
            let (listeners, origins) =
                (list(&statics, "listeners"), list(&statics, "access.control.allow.origin"));
            let host_name = statics.get("host.name");
            let listen = Listen {
                setting: "listeners",
                listeners: &listeners,
                origins: &origins,
                advertised,
                host_name,
            };
            address = listen.start(&env, &server, &mut running).await?;
            if let Some(listener) = server.postgres_listener() {
                listen_postgres(&env, &server, listener, &mut running, None).await?;
            }
        }
        attach(&env, server, address, &mut running);
        Ok(running)
    })
}

fn is_of_connection(name: &str) -> bool {
    ["bootstrap.", "security.", "sasl.", "ssl."].iter().any(|it| name.starts_with(it))
}

fn list(statics: &StaticConfig, name: &str) -> Vec<String> {
    let items = statics.get(name).unwrap_or_default().split(',').map(str::trim);
    items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

fn read_config<'a>(
    properties: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<Config, StartError> {
    let cores = env::cores().to_string();
    let mut all: Vec<(&str, &str)> = properties.collect();
    all.insert(0, ("ksql.query.threads", cores.as_str()));
    let (config, unknown) = Config::new(all).map_err(start_error)?;
    for name in unknown {
        tracing::warn!("ignoring {name}, which is not a setting of the SQL server");
    }
    Ok(config)
}

fn options_alone(
    config: Config,
    statics: &StaticConfig,
    brokers: &StaticConfig,
) -> Result<Options, StartError> {
    let servers = [brokers.get("bootstrap.servers").unwrap_or("localhost:9092").to_owned()];
    let method = statics.get("authentication.method").unwrap_or("NONE").trim();
    if !["NONE", "BASIC", "BEARER"].contains(&method) {
        return Err(start_error(format!(
            "authentication.method={method}: expected NONE, BASIC or BEARER"
        )));
    }
    let access = Access::alone(brokers, "", (&servers, CLIENT_ID), method).map_err(start_error)?;
    let is_tls = list(statics, "listeners").first().is_some_and(|url| url.starts_with("https"));
    let connector = || Arc::new(tls::Connector::new(tls_of(statics)));
    let (client, logins) = clients(access);
    Ok(Options {
        client,
        logins,
        check_owner: None,
        owner_without_login: None,
        realm: statics.get("authentication.realm").unwrap_or(REALM).to_owned(),
        registry: registry_at(&config, statics).unwrap_or_else(|| Arc::new(|_, _| Ok(None))),
        connect: Some(endpoint(config.connect_url().unwrap_or(CONNECT), connector)?),
        peer_tls: is_tls.then(connector),
        nodes: None,
        roster: None,
        are_nodes_upgraded: None,
        state_dirs: vec![config.state_dir().unwrap_or_else(temporary_dir)],
        config,
    })
}

fn temporary_dir() -> PathBuf {
    std::env::temp_dir().join("kafka-streams")
}

fn clients(access: Access) -> (ClientConfig, Option<(ClientConfig, client_core::UserLogins)>) {
    match access {
        Access::Open(client) => (client, None),
        Access::Users { own, users, logins } => (own, Some((users, logins))),
    }
}

fn endpoint(
    url: &str,
    connector: impl FnOnce() -> Arc<tls::Connector>,
) -> Result<Endpoint, StartError> {
    let invalid = || start_error("ksql.connect.url is not a valid URL; expected http://host:port");
    let target = Target::parse(url).ok_or_else(invalid)?;
    let tls = target.is_tls.then(connector);
    Ok(Endpoint::Url(target, tls))
}

/// The registry of `ksql.schema.registry.url`. A user's password goes to it only on this machine.
fn registry_at(config: &Config, statics: &StaticConfig) -> Option<MakeRegistry> {
    let (urls, statics) = (config.registry_url()?.to_owned(), statics.clone());
    let is_local =
        urls.split(',').all(|url| Target::parse(url).is_some_and(|it| is_here(&it.host)));
    Some(Arc::new(move |env, user| {
        let setting = |name: &str| statics.get(&format!("ksql.{name}"));
        let client = Client::from_settings(env, &urls, setting)?;
        Ok(Some(client.with_default_credentials(user.filter(|_| is_local))))
    }))
}

/// The registry of this node, if it runs.
fn registry_here(host: Host<'_>) -> MakeRegistry {
    let registry = host.needed(&system_topics::REGISTRY).route();
    let own = registry_login(host.config, host.identity);
    Arc::new(move |env, user| {
        let login = user.or(own.as_ref()).cloned();
        Ok(registry.as_ref().map(|it| Client::in_process(env, Arc::new(it.with_login(login)))))
    })
}

/// Where a server listens, and what other servers call it.
struct Listen<'a> {
    setting: &'a str,
    listeners: &'a [String],
    origins: &'a [String],
    /// `ksql.advertised.listener`.
    advertised: Option<String>,
    /// Stands for a listener's host if that is all interfaces.
    host_name: Option<&'a str>,
}

impl Listen<'_> {
    /// Returns the server's address for other servers.
    async fn start(
        self,
        env: &Env,
        server: &SqlServer,
        running: &mut Running,
    ) -> Result<Option<(String, u16)>, StartError> {
        let invalid = || {
            start_error("ksql.advertised.listener is not a valid URL; expected http://host:port")
        };
        let advertised =
            self.advertised.map(|url| Target::parse(&url).ok_or_else(invalid)).transpose()?;
        let advertised = advertised.map(|target| (target.host, target.port));
        let named = self.listeners.first().and_then(|url| any_address(url)).map(|(at, _)| at.host);
        let hosts: Vec<String> =
            advertised.iter().map(|(host, _)| host.clone()).chain(named.clone()).collect();
        let handler: Arc<dyn Handler> = Arc::new(server.clone());
        running.streaming = true;
        running
            .listen_at(
                env,
                budget::Service::Sql,
                (self.setting, self.listeners),
                (&hosts, self.origins),
                &handler,
            )
            .await?;
        let Some(bound) = running.addresses.first().filter(|_| advertised.is_none()) else {
            return Ok(advertised);
        };
        let host = match (named.filter(|_| !bound.ip().is_unspecified()), self.host_name) {
            (Some(host), _) => host,
            (None, Some(host)) => host.to_owned(),
            (None, None) => env.network().own_name().await,
        };
        Ok(Some((host, bound.port())))
    }
}

/// Serves PostgreSQL's protocol on `host:port`.
async fn listen_postgres(
    env: &Env,
    server: &SqlServer,
    address: &str,
    running: &mut Running,
    monitoring: Option<&node::MetricsPort>,
) -> Result<(), StartError> {
    let setting = system_topics::POSTGRES.setting;
    let url = format!("http://{address}");
    if address.contains('/') || any_address(&url).is_none() {
        return Err(start_error(format!("{setting}={address}: expected host:port")));
    }
    let (address, _) = resolve_any(env, setting, &url).await?;
    let (tls, requires_tls) = running.negotiated_tls(env, setting);
    // Required TLS is that of the service's other listeners, which is watched already.
    if let Some((monitoring, tls)) = monitoring.zip(tls.as_ref()).filter(|_| !requires_tls) {
        monitoring.watch_certificates(setting, tls);
    }
    let serving = server.serve_postgres(address, tls, requires_tls, running.trail());
    let (task, bound) = serving.await.map_err(start_error)?;
    running.also(task);
    running.urls.push(format!("postgresql://{bound}/ottla"));
    Ok(())
}

/// Lets the server follow its command topic, and close its queries at the end.
fn attach(env: &Env, server: SqlServer, address: Option<(String, u16)>, running: &mut Running) {
    running.also(env.spawn("sql", server.run(address)));
    running.on_stop(move || server.stop());
}

/// Starts the cluster's own server behind the node's listeners.
struct OwnServer {
    env: Env,
    of_node: SqlServer,
    options: Options,
    address: Option<(String, u16)>,
}

impl ClusterService for OwnServer {
    type Instance = SqlServer;
    const WATCHES_TOPIC: bool = true;

    async fn start(&self, running: &mut Running) -> Result<SqlServer, String> {
        let server = self.of_node.for_cluster(self.options.clone()).map_err(|it| it.to_string())?;
        attach(&self.env, server.clone(), self.address.clone(), running);
        Ok(server)
    }

    async fn metrics(server: &SqlServer) -> Vec<u8> {
        server.metrics()
    }

    fn set_barrier(server: &SqlServer, barrier: Barrier) -> Vec<Waiting> {
        server.set_barrier(barrier)
    }

    fn jobs(server: &SqlServer, viewer: &dyn Viewer) -> Vec<JobStatus> {
        server.jobs(viewer)
    }

    async fn hold(&self, server: &SqlServer, reason: &str) {
        server.close_sessions(reason);
    }
}

/// Starts the server of a node, on a thread of its own.
async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config: node, listeners, .. } = host;
    let statics = node.static_config();
    let given =
        statics.iter().filter(|(name, _)| name.starts_with("ksql.") || name.starts_with("sql."));
    let config = read_config(SMALL_FETCHES.into_iter().chain(given))?;
    if config.queries_file().is_some() {
        return Err(start_error(
            "ksql.queries.file needs a server of its own: ottla ksql-server-start",
        ));
    }
    let mut names = statics.iter().filter_map(|(name, _)| name.strip_prefix("ksql.streams."));
    if let Some(name) = names.find(|name| is_of_connection(name)) {
        return Err(start_error(format!(
            "ksql.streams.{name} needs a server of its own, since a node's uses the node's cluster: \
             ottla ksql-server-start"
        )));
    }
    let access = Access::beside_broker(host, CLIENT_ID).await;
    let (client, logins) = clients(access.map_err(start_error)?.evicted_with(node));
    let own = env.separate_equal("sql").map_err(start_error)?;
    let connect = match config.connect_url() {
        Some(url) => Some(endpoint(url, || own_connector(node, false))?),
        None => connect_here(host),
    };
    // Apache Kafka does not start on a log directory with a foreign folder in it.
    let beside_logs =
        node.log_manager.dirs().first().map(|dir| format!("{}-sql", dir.trim_end_matches('/')));
    let defaults = || beside_logs.map(PathBuf::from).into_iter().chain([temporary_dir()]).collect();
    let options = Options {
        check_owner: logins.is_some().then(|| check_owner(host.view, None)),
        owner_without_login: service::owner_without_login(node),
        client,
        logins,
        realm: REALM.to_owned(),
        registry: registry_at(&config, statics).unwrap_or_else(|| registry_here(host)),
        connect,
        peer_tls: listeners
            .first()
            .filter(|url| url.starts_with("https"))
            .map(|_| own_connector(node, false)),
        nodes: None,
        roster: None,
        are_nodes_upgraded: Some(sql_roster::upgrade_check(host.view)),
        state_dirs: config.state_dir().map_or_else(defaults, |dir| vec![dir]),
        config,
    };
    serve_in_node(host, &own, options, running).await
}

/// Listens, and runs the servers of the cluster and of its tenants on `env`.
async fn serve_in_node(
    host: Host<'_>,
    env: &Env,
    mut options: Options,
    running: &mut Running,
) -> Result<(), StartError> {
    let Host { config: node, listeners, .. } = host;
    let (instance, tenants) = (ClusterInstance::default(), Tenants::default());
    let router = sql_tenants::router(instance.clone(), Arc::clone(&tenants));
    let registry = registry_here(host);
    let server = SqlServer::routing(env, options.clone(), registry, router).map_err(start_error)?;
    let advertised = options.config.advertised_listener().map(str::to_owned);
    let of_brokers =
        node.listeners.advertised.iter().find(|it| it.listener == node.listeners.inter_broker);
    let host_name = of_brokers.and_then(|it| it.host.as_deref()).filter(|host| !host.is_empty());
    let listen = Listen { setting: BESIDE_BROKER, listeners, origins: &[], advertised, host_name };
    let mut listening = Running::in_node(host);
    // A port that the cluster has chosen may be taken on this host, which must not keep the node down.
    let origin = host.config.static_config().origin(system_topics::POSTGRES.setting);
    listening.is_required =
        origin != Some(&config::Origin::Cluster) && server.postgres_listener().is_some();
    running.is_required = listening.is_required;
    let mut address = listen.start(env, &server, &mut listening).await?;
    *running = listening;
    if let Some(address) = &mut address {
        join_nodes(host, address, &mut options, running);
    }
    let of_tenants = options.logins.is_some().then(|| options_of_tenants(host, &options));
    let topic = options.config.command_topic();
    let own =
        OwnServer { env: env.clone(), of_node: server.clone(), options, address: address.clone() };
    instance.run(host, (own, topic), running).await?;
    if let Some(options) = of_tenants.transpose()? {
        let of_node = server.clone();
        let credentials = registry_login(node, host.identity);
        let client = options.client.clone();
        let service = SqlTenants {
            env: env.clone(),
            view: host.view.clone(),
            of_node,
            options,
            credentials,
            address,
        };
        _ = tenants.set(Arc::downgrade(&TenantInstances::start(
            env,
            host,
            (service, client),
            running,
        )));
    }
    if let Some(listener) = server.postgres_listener() {
        listen_postgres(env, &server, listener, running, Some(&host.view.metrics)).await?;
    }
    listen_automatically(env, &server, node.static_config(), running, &host.view.metrics).await;
    Ok(())
}

/// Serves standard SQL on a node without a configuration. A PostgreSQL server may have the port.
async fn listen_automatically(
    env: &Env,
    server: &SqlServer,
    settings: &StaticConfig,
    running: &mut Running,
    monitoring: &node::MetricsPort,
) {
    let port =
        config::services::automatic_port(settings, &system_topics::SQL, &system_topics::POSTGRES);
    let Some(port) = port else { return };
    let listener = format!("127.0.0.1:{port}");
    if let Err(error) = listen_postgres(env, server, &listener, running, Some(monitoring)).await {
        tracing::warn!("standard SQL is not served on port {port}: {error}");
    }
}

/// The Kafka Connect of this node, if it runs.
fn connect_here(host: Host<'_>) -> Option<Endpoint> {
    host.needed(&system_topics::CONNECT).route().map(Endpoint::Local)
}

/// Connects the server with those of the other nodes, and makes its address unique among them.
///
/// A loopback address stays while all brokers share a host, where standalone servers reach it. A
/// node that joins from another host sees those brokers, and so uses its own host's name.
fn join_nodes(
    host: Host<'_>,
    address: &mut (String, u16),
    options: &mut Options,
    running: &mut Running,
) {
    let (name, port) = address;
    if is_here(name)
        && let Some(own) = NodeHost::of(host).filter(|it| !it.has_all_brokers)
    {
        *name = own.name;
    }
    let address =
        if name.contains(':') { format!("[{name}]:{port}") } else { format!("{name}:{port}") };
    let logins = options.logins.as_ref().map(|it| &it.1);
    let forwarding = Forwarding { address: &address, paths: &["/internal/"], logins };
    let Some(nodes) = forwarding.start_listed(host, running) else { return };
    let env = host.env;
    let own_id = host.config.node.node_id;
    let roster = Roster::new(own_id);
    options.nodes = Some(Arc::new(nodes.clone()));
    options.roster = Some(roster.clone());
    let following = sql_roster::follow(env.clone(), host.view.clone(), nodes, roster, own_id);
    running.also(env.spawn("sql roster", following));
}

/// Tenants get the node's own Schema Registry and Kafka Connect: no others keep them apart.
fn options_of_tenants(host: Host<'_>, of_node: &Options) -> Result<Options, StartError> {
    let given = SMALL_FETCHES.into_iter().chain(host.config.static_config().iter());
    Ok(Options {
        config: sql_tenants::config(given).map_err(start_error)?,
        logins: None,
        check_owner: None,
        owner_without_login: None,
        registry: registry_here(host),
        connect: connect_here(host),
        ..of_node.clone()
    })
}
