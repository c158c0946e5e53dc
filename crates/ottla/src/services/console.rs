//! The platform in a browser: beside a broker, or by itself as `ottla console`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use client_core::new_user::ClientListener;
use client_core::{ClientConfig, Cluster, Security, UserLogin, Users};
use config::endpoint::{HostPort, SecurityProtocol, is_loopback};
use config::{Password, ServerConfig, StaticConfig};
use console::{
    BackupLocation, ChatEndpoint, Console, Node, OwnServices, Settings, SignOn, SignOnSettings,
};
use env::Env;
use health::Observer;
use node::StartError;
use node::http_address::address;
use node::schema_checks::{own_credentials, registry_login};
use service::{
    Access, BEARER, Forwarding, Host, LoggedIn, REALM, RecoveryHold, Running, Service, own_client,
    start_error,
};
use service_config::ConsoleConfig;
use web::client::Target;
use web::{Authorization, Handler};

use crate::launch::logging;
use crate::launch::start::{LogFormat, environment, log_format_of, read};
use crate::services::backups;
use crate::services::problems::{SharedObserver, observer_order};
use crate::services::rest_proxy::{registry_at, schemas_here};
use crate::services::standalone::run_alone;

/// Where a broker has its console.
const BESIDE_BROKER: &str = system_topics::CONSOLE.listeners[0].setting;
/// Where it finds Kafka Connect.
const CONNECT: &str = "console.connect.url";
/// Where it finds the SQL server.
const SQL: &str = "console.sql.url";
const CLIENT_ID: &str = "console";
/// The login of a registry of schemas, as Confluent's clients have it.
const REGISTRY_USER: &str = "schema.registry.basic.auth.user.info";

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::CONSOLE,
    needs: &[
        &system_topics::REGISTRY,
        &system_topics::CONNECT,
        &system_topics::SQL,
        &system_topics::AMQP,
        &system_topics::HEALTH,
    ],
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

/// What a program shows that is not beside a broker.
#[derive(Debug, Args)]
pub struct ClusterArguments {
    /// Bootstrap servers of the Kafka cluster, separated by commas.
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:9092")]
    pub bootstrap_server: String,
    /// Client properties, such as `security.protocol`. All users get this client's permissions.
    #[arg(long, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
    /// The Schema Registry URL. Its credentials are `schema.registry.basic.auth.user.info` in FILE.
    #[arg(long, value_name = "URL", default_value = "http://localhost:8081")]
    pub schema_registry: String,
    /// The Kafka Connect URL.
    #[arg(long, value_name = "URL", default_value = "http://localhost:8083")]
    pub connect: String,
    /// The URL of the SQL server.
    #[arg(long, value_name = "URL", default_value = "http://localhost:8088")]
    pub sql: String,
    /// The log filter, such as `debug` or `info,web::access=debug` (or RUST_LOG).
    #[arg(long, value_name = "FILTER")]
    pub log: Option<String>,
    /// The format of log lines (or OTTLA_LOG_FORMAT).
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
}

/// Runs the web console for any Kafka cluster.
///
/// `ottla start` also serves it, on http://localhost:8080.
///
/// Example: ottla console --bootstrap-server localhost:9092
#[derive(Debug, Args)]
pub struct ConsoleArguments {
    #[command(flatten)]
    pub cluster: ClusterArguments,
    /// The URLs to listen on. There is no authentication.
    #[arg(long, value_name = "URL", default_value = "http://localhost:8080")]
    pub listeners: String,
    /// A directory for alerts and the last day's metrics. Without it they are lost on exit.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// The cluster's name in the header. The default is its address.
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Rejects all changes, whatever the client's permissions.
    #[arg(long)]
    pub read_only: bool,
}

/// The host and port of another server.
fn server(setting: &str, url: &str) -> Result<(String, u16), StartError> {
    let HostPort { host, port } = address(url).ok_or_else(|| {
        StartError::Unsupported(format!(
            "{setting}: {url} is not a valid URL; expected http://host:port"
        ))
    })?;
    Ok((host, port))
}

impl ClusterArguments {
    /// Starts logging, and returns what a console of this cluster shows.
    pub(crate) fn begin(&self) -> Result<Settings, StartError> {
        let format = match self.log_format {
            Some(format) => format,
            None => log_format_of(&environment()?)?,
        };
        logging::start(self.log.as_deref(), format)?;
        let unfit = StartError::Unsupported;
        let client = ClientConfig::new(&self.bootstrap_server, CLIENT_ID);
        let client = client.map_err(|error| unfit(error.to_string()))?;
        let mut properties = StaticConfig::new();
        let mut security = Security::default();
        if let Some(path) = &self.command_config {
            properties.set_file(&path.to_string_lossy(), &read(path)?)?;
            let of_client = Security::of_client(|name| properties.get(name));
            security = of_client.map_err(|error| unfit(format!("{}: {error}", path.display())))?;
        }
        let (url, user) = (&self.schema_registry, properties.get(REGISTRY_USER));
        let schema_registry = registry_at("--schema-registry", url, user, &properties);
        let of_chat =
            |name| properties.get(&format!("console.assistant.{name}")).unwrap_or_default();
        let chat = ChatEndpoint::new(of_chat("url"), of_chat("model"), of_chat("api.key"));
        let has_scram = properties.get("sasl.mechanism") == Some("SCRAM-SHA-512");
        let client_listener = properties.get("security.protocol").filter(|_| has_scram).map(|it| {
            let authority = properties.get("ssl.truststore.certificates");
            ClientListener::new(self.bootstrap_server.clone(), it, authority)
        });
        Ok(Settings {
            bootstrap_servers: client.bootstrap_servers,
            own_broker: None,
            security,
            schema_registry: schema_registry.map_err(unfit)?,
            connect: server("--connect", &self.connect)?,
            sql: server("--sql", &self.sql)?,
            connect_login: None,
            own: OwnServices::default(),
            folder: None,
            assistants_may_change: false,
            audit_topic: None,
            chat: chat.map_err(|error| unfit(error.to_string()))?,
            node_id: None,
            cluster_name: None,
            is_read_only: false,
            client_listener,
            node_keys: None,
        })
    }
}

/// Runs a console by itself; returns when it was asked to stop.
///
/// # Errors
/// Why it did not start.
pub fn run(arguments: &ConsoleArguments) -> Result<(), StartError> {
    let (folder, cluster_name) = (arguments.data.clone(), arguments.name.clone());
    let is_read_only = arguments.read_only;
    let settings = Settings { folder, cluster_name, is_read_only, ..arguments.cluster.begin()? };
    let listeners: Vec<String> = arguments.listeners.split(',').map(str::to_owned).collect();
    run_alone(|env| async move {
        service::open_memory_pool(&env, None)?;
        if let Some(folder) = &settings.folder {
            let made = env.files().create_dir_all(folder);
            made.map_err(|error| {
                StartError::Unsupported(format!("--data {}: {error}", folder.display()))
            })?;
        }
        let console = Console::new(&env, settings);
        let mut running = Running::default();
        let handler: Arc<dyn Handler> = Arc::new(console.clone());
        running
            .listen_at(
                &env,
                budget::Service::Console,
                ("--listeners", &listeners),
                (&[], &[]),
                &handler,
            )
            .await?;
        running.also(env.spawn("console watch", console.keep_watch()));
        Ok(running)
    })
}

/// The node's services that run, except where a setting names another server.
fn own_services(host: Host<'_>) -> OwnServices {
    let is_unset = |setting: &str| host.config.static_config().get(setting).is_none();
    OwnServices {
        registry: host.needed(&system_topics::REGISTRY).route(),
        connect: host.needed(&system_topics::CONNECT).route().filter(|_| is_unset(CONNECT)),
        sql: host.needed(&system_topics::SQL).route().filter(|_| is_unset(SQL)),
    }
}

/// The login of this process is for its own worker only.
fn connect_login(host: Host<'_>) -> Option<Authorization> {
    match own_services(host).connect {
        Some(_) => registry_login(host.config, host.identity),
        None => own_credentials(host.config),
    }
}

/// Starts the console of a node, on a thread of its own.
async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, listeners, .. } = host;
    let schemas = host.needed(&system_topics::REGISTRY);
    let access = Access::beside_broker(host, CLIENT_ID).await.map_err(start_error)?;
    let own = env.separate("console").map_err(start_error)?;
    let configured = ConsoleConfig::parse(config.static_config())?;
    let connect = server(CONNECT, &configured.connect_url)?;
    let sql = server(SQL, &configured.sql_url)?;
    let name = &configured.cluster_name;
    let page_servers =
        if let Access::Open(it) = &access { Some(it.bootstrap_servers.clone()) } else { None };
    let key = configured.assistant_api_key.as_ref().map_or("", Password::reveal);
    let chat = ChatEndpoint::new(&configured.assistant_url, &configured.assistant_model, key);
    let chat = chat.map_err(start_error)?;
    let client_listener = Box::pin(Access::client_listener(host)).await;
    let open = |client: ClientConfig, login: Option<Authorization>| {
        let mut schema_registry = schemas_here(config, schemas);
        schema_registry.credentials = registry_login(config, host.identity);
        let settings = Settings {
            bootstrap_servers: client.bootstrap_servers,
            own_broker: client.own_broker,
            security: client.security,
            schema_registry,
            connect,
            sql,
            connect_login: login,
            own: own_services(host),
            // Apache Kafka ignores files there, too.
            folder: config.log_manager.dirs().first().map(PathBuf::from),
            assistants_may_change: false,
            audit_topic: host.identity.audit.topic().map(str::to_owned),
            chat,
            node_id: Some(config.node.node_id),
            cluster_name: (!name.is_empty()).then(|| name.clone()),
            is_read_only: configured.read_only,
            client_listener,
            node_keys: config.static_config().node_keys().cloned(),
        };
        Console::new(&own, settings)
    };
    let (console, handler): (Console, Arc<dyn Handler>) = match access {
        Access::Open(client) => {
            let console = open(client, None);
            let handler: Arc<dyn Handler> = Arc::new(console.clone());
            (console, handler)
        }
        Access::Users { own: client, users, logins } => {
            let console = open(client, connect_login(host));
            console.use_login_listener(users.bootstrap_servers.clone());
            let shared = console.clone();
            let make = move |cluster: &Cluster, login: &UserLogin| {
                shared.of_user(cluster, login.authorization.clone())
            };
            let users = Users::new(&own, users, logins, make).with_tenants();
            (console, Arc::new(LoggedIn::new(users, REALM)))
        }
    };
    console.use_backups(backup_location(&own, config)?);
    let following = follow_backups(own.clone(), host.view.clone(), console.clone());
    running.also(own.spawn("backup location", following));
    host.view.add_metrics(console.assistant_metrics());
    console.use_amqp(host.needed(&system_topics::AMQP).api.clone());
    let (handler, hosts) = with_sign_on(&own, config, handler).map_err(start_error)?;
    let listeners = (BESIDE_BROKER, listeners);
    running.listen_at(&own, budget::Service::Console, listeners, (&hosts, &[]), &handler).await?;
    Box::pin(keep_watch(host, running, &own, console, page_servers)).await;
    Ok(())
}

fn backup_location(env: &Env, config: &ServerConfig) -> Result<Option<BackupLocation>, StartError> {
    let Some(store) = backups::open_store(env, config)? else { return Ok(None) };
    Ok(Some(BackupLocation { store, options: backups::create_options(env, config)? }))
}

/// Keeps the console's backups at the location that the cluster settings name.
async fn follow_backups(env: Env, view: node::BrokerView, console: Console) {
    let mut changes = view.changes_where(|update| update.changes.cluster_settings);
    while let Some(config) = view.config() {
        // The schedule logs why a location cannot be opened.
        console.use_backups(backup_location(&env, &config).ok().flatten());
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Starts the charts' samples and the alerts. `page_servers` are those that pages read without a
/// login; `None` if users log in, where `console` has the node's own client.
async fn keep_watch(
    host: Host<'_>,
    running: &mut Running,
    env: &Env,
    console: Console,
    page_servers: Option<Vec<(String, u16)>>,
) {
    let Host { config, addresses, .. } = host;
    let api = console.node_api();
    let forwarding = Forwarding { address: "", paths: Node::PATHS, logins: None };
    // A node that cannot be a client of the others samples for itself.
    if let Ok(client) = own_client(env, config, addresses, CLIENT_ID).await
        && let Some(others) = forwarding.start_with(host, running, env, &api)
    {
        let id = config.node.node_id;
        let protocol = config.listeners.protocol(&config.listeners.inter_broker);
        let is_same_client = page_servers.is_none_or(|servers| {
            servers == client.bootstrap_servers && protocol == Some(SecurityProtocol::Plaintext)
        });
        let observer = if is_same_client {
            Arc::clone(console.observer())
        } else {
            Arc::new(Observer::new(&Cluster::new(env, client), Some(id)))
        };
        let shared = host.needed(&system_topics::HEALTH).shared.as_deref();
        if let Some(shared) = shared.and_then(|it| it.downcast_ref::<SharedObserver>()) {
            _ = shared.set(Arc::clone(&observer));
        }
        let view = host.view.clone();
        let brokers =
            Box::new(move || view.image().map(|it| observer_order(&it)).unwrap_or_default());
        let view = host.view.clone();
        let listener = running.urls.first().cloned().unwrap_or_default();
        let console_url = Box::new(move || own_url(&*view.image()?, id, &listener));
        console.use_node(Node { id, brokers, others, observer, console_url });
    }
    let hold = RecoveryHold::new(host);
    running.also(env.spawn("console watch", async move {
        let _served = api;
        let alerting = async { hold.clone().run(&|| console.keep_alerting()).await };
        let announcing =
            async { hold.clone().run_while_replaced(&|| console.announce_replacement()).await };
        tokio::join!(console.keep_measuring(), alerting, announcing);
    }));
}

/// The URL of the console's first listener. If that listens on all addresses, it has the host under
/// which the broker is registered.
fn own_url(image: &metadata::Image, id: i32, url: &str) -> Option<String> {
    let Target { host, port, is_tls, .. } = Target::parse(url)?;
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    if !address.is_ok_and(|it| it.is_unspecified()) {
        return Some(url.to_owned());
    }
    let mut hosts = image.cluster.broker(id)?.endpoints.iter().map(|it| it.host.as_str());
    let host = hosts.find(|host| !is_loopback(host))?;
    let scheme = if is_tls { "https" } else { "http" };
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    Some(format!("{scheme}://{host}:{port}"))
}

/// Adds single sign-on if it is configured. Also returns the host name that browsers then use.
fn with_sign_on(
    env: &Env,
    config: &ServerConfig,
    console: Arc<dyn Handler>,
) -> Result<(Arc<dyn Handler>, Vec<String>), String> {
    let text = |name| config.text_of(name).to_owned();
    let settings = SignOnSettings {
        issuer: text("console.oidc.issuer"),
        client_id: text("console.oidc.client.id"),
        client_secret: text("console.oidc.client.secret"),
        redirect_url: text("console.oidc.redirect.url"),
        scope: text("console.oidc.scope"),
        parameters: text("console.oidc.authorization.parameters"),
        session_max: Duration::from_millis(config.number_of("console.oidc.session.max.ms")),
        tls: tls::Settings::new(|name| match name {
            "ssl.truststore.location" => Some(text("console.oidc.ssl.truststore.location")),
            "ssl.truststore.password" => Some(text("console.oidc.ssl.truststore.password")),
            _ => None,
        }),
    };
    if settings.issuer.is_empty() && settings.client_id.is_empty() {
        return Ok((console, Vec::new()));
    }
    if config.products.authentication_method != BEARER {
        return Err(format!("console.oidc.* needs authentication.method={BEARER}"));
    }
    let hosts = Target::parse(&settings.redirect_url).map(|url| url.host).into_iter().collect();
    Ok((Arc::new(SignOn::new(env, settings, console)?), hosts))
}
