//! Kafka over HTTP: beside a broker, or by itself as `ottla rest`.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use clap::Args;
use client_core::{Cluster, UserLogin, Users};
use config::endpoint::HostPort;
use config::{ServerConfig, StaticConfig};
use env::Env;
use node::StartError;
use node::http_address::any_address;
use node::schema_checks::own_connector;
use rest::{Proxy, Settings};
use schema_client::SchemaRegistry;
use service::{Access, Host, LoggedIn, REALM, Running, Service, start_error};
use service_config::RestConfig;
use web::{Credentials, Handler};

use crate::services::standalone::{ProductArguments, run_alone, take_pool_size, tls_of};

const CLIENT_ID: &str = "rest-proxy";
/// Where a broker has its proxy.
const BESIDE_BROKER: &str = system_topics::REST.listeners[0].setting;
/// Where schemas are if nobody says so.
const SCHEMAS: u16 = 8081;

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::REST,
    needs: &[&system_topics::REGISTRY],
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

/// Runs a Confluent-compatible REST Proxy for any Kafka cluster.
///
/// `ottla start` also serves it, on http://localhost:8082.
///
/// Example: ottla rest --bootstrap-server localhost:9092
#[derive(Debug, Default, Args)]
pub struct RestArguments {
    /// What all such programs have.
    #[command(flatten)]
    pub common: ProductArguments,
    /// The Schema Registry URL: http://HOST:PORT
    #[arg(long, value_name = "URL")]
    pub schema_registry: Option<String>,
}

/// Tells whether the environment is that of a container with Confluent's proxy. One for
/// `confluent-local` also has a node's variables, and gets a node with its built-in proxy.
pub fn is_asked_for() -> bool {
    std::env::var_os("KAFKA_REST_BOOTSTRAP_SERVERS").is_some()
        && std::env::var_os("KAFKA_PROCESS_ROLES").is_none_or(|roles| roles.is_empty())
}

/// Runs the proxy of a container. There a port is nobody's until it is published.
///
/// # Errors
/// Why it did not start.
pub fn run_container() -> Result<(), StartError> {
    serve(&RestArguments::default(), "http://:8082")
}

/// Runs a proxy by itself; returns when it was asked to stop.
///
/// # Errors
/// Why it did not start.
pub fn run(arguments: &RestArguments) -> Result<(), StartError> {
    serve(arguments, "http://localhost:8082")
}

fn serve(arguments: &RestArguments, listeners: &str) -> Result<(), StartError> {
    let variables = arguments.common.begin()?;
    let set_environment =
        |settings: &mut StaticConfig| RestConfig::set_environment(settings, variables);
    let mut statics = arguments.common.settings(listeners, "bootstrap.servers", set_environment)?;
    let pool_size = take_pool_size(&mut statics);
    if let Some(url) = &arguments.schema_registry {
        statics.set("schema.registry.url", url, config::Origin::CommandLine);
    }
    let (config, unknown) = RestConfig::new(&statics)?;
    for name in unknown {
        tracing::warn!("ignoring unknown REST Proxy setting {name}");
    }
    let schemas = schemas_elsewhere(&config, &statics).map_err(StartError::Unsupported)?;
    let brokers = (&*config.bootstrap_servers, CLIENT_ID);
    let access = Access::alone(&statics, "client.", brokers, &config.authentication_method);
    let access = access.map_err(StartError::Unsupported)?;
    run_alone(|env| async move {
        service::open_memory_pool(&env, pool_size.as_deref())?;
        let handler = open(&env, access, schemas, &config.authentication_realm);
        let mut running = Running::with_tls(tls_of(&statics));
        let named = (std::slice::from_ref(&config.host_name), &*config.allowed_origins);
        let listeners = ("listeners", &*config.listeners);
        running.listen_at(&env, budget::Service::Rest, listeners, named, &handler).await?;
        Ok(running)
    })
}

/// The registry that the settings name.
fn schemas_elsewhere(
    config: &RestConfig,
    statics: &StaticConfig,
) -> Result<SchemaRegistry, String> {
    let user = config.schema_registry_user.as_ref().map(|user| user.reveal());
    registry_at("schema.registry.url", &config.schema_registry_url, user, statics)
}

/// The registry at a URL, which `setting` has, with the login `name:password` if there is one.
pub(crate) fn registry_at(
    setting: &str,
    url: &str,
    user: Option<&str>,
    statics: &StaticConfig,
) -> Result<SchemaRegistry, String> {
    let (HostPort { host, port }, is_tls) = any_address(url)
        .ok_or_else(|| format!("{setting}: {url} is not a valid URL; expected http://host:port"))?;
    let get = |name: &str| statics.get(&format!("schema.registry.{name}")).map(str::to_owned);
    let tls = is_tls.then(|| Arc::new(tls::Connector::new(tls::Settings::new(get))));
    let wrong = "schema.registry.basic.auth.user.info must have the form user:password";
    let credentials = user.map(|user| Credentials::parse(user).ok_or(wrong)).transpose()?;
    Ok(SchemaRegistry { host, port, tls, credentials: credentials.map(Into::into) })
}

/// Makes what answers for a proxy, or for one of each user.
fn open(env: &Env, access: Access, schemas: SchemaRegistry, realm: &str) -> Arc<dyn Handler> {
    match access {
        Access::Open(client) => {
            let settings = Settings { schema_registry: schemas };
            Arc::new(Proxy::new(&Cluster::new(env, client), settings))
        }
        Access::Users { users, logins, .. } => {
            let make = move |cluster: &Cluster, login: &UserLogin| {
                let mut schemas = schemas.clone();
                // The proxy's own login would show a tenant the schemas of the cluster.
                if cluster.known_tenant().is_some() {
                    schemas.credentials = None;
                }
                // A password does not leave this machine.
                if schemas.credentials.is_none() && is_here(&schemas.host) {
                    schemas.credentials = Some(login.authorization.clone());
                }
                Proxy::new(cluster, Settings { schema_registry: schemas })
            };
            let users = Users::new(env, users, logins, make).sharing(Proxy::share_consumers);
            Arc::new(LoggedIn::new(users.with_tenants(), realm))
        }
    }
}

pub(crate) fn is_here(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Starts the proxy of a node, on a thread of its own. It connects with the first request.
async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, listeners, .. } = host;
    let schemas = host.needed(&system_topics::REGISTRY);
    let access = Access::beside_broker(host, CLIENT_ID);
    let access = access.await.map_err(start_error)?;
    let own = env.separate("rest").map_err(start_error)?;
    let handler = open(&own, access, schemas_here(config, schemas), REALM);
    running
        .listen_at(&own, budget::Service::Rest, (BESIDE_BROKER, listeners), (&[], &[]), &handler)
        .await
}

/// The registry of this node. The name in its certificate does not matter, since it is on this
/// machine.
pub(crate) fn schemas_here(config: &ServerConfig, schemas: &Running) -> SchemaRegistry {
    let port = schemas.addresses.first().map_or(SCHEMAS, SocketAddr::port);
    let is_tls = schemas.urls.first().is_some_and(|url| url.starts_with("https"));
    let tls = is_tls.then(|| own_connector(config, true));
    let bound = schemas.addresses.first().map(SocketAddr::ip).filter(|ip| !ip.is_unspecified());
    let host = bound.map_or_else(|| "127.0.0.1".to_owned(), |ip| ip.to_string());
    SchemaRegistry { host, port, tls, credentials: None }
}
