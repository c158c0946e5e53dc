//! The registry of schemas: beside a broker, or by itself as `ottla registry`.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use client_core::{Cluster, Users};
use config::{ServerConfig, StaticConfig};
use env::Env;
use node::{BrokerView, StartError, settings};
use registry::{ForwardedWrites, Registry, Settings};
use requests::Identity;
use schema_client::Client;
use service::{
    Access, Forwarding, Hold, Host, LoggedIn, REALM, RecoveryHold, Running, Service, start_error,
};
use service_config::RegistryConfig;
use web::header::{HeaderName, HeaderValue};
use web::{Answering, Handler, Method, Request, Response};
use wire::Str;

use crate::services::standalone::{ProductArguments, run_alone, take_pool_size, tls_of};

/// How long a stopping node waits for the registry's writes in flight.
const RESIGN_WAIT_MAX: Duration = Duration::from_millis(500);
const CLIENT_ID: &str = "schema-registry";
/// Where a broker has its registry.
const BESIDE_BROKER: &str = system_topics::REGISTRY.listeners[0].setting;
/// In a request to [`Running::api`], the tenant whose registry is meant.
const TENANT_HEADER: &str = "ottla-tenant";
const NO_REGISTRY: &str = "this broker's Schema Registry has not started, and its log says why; \
                           correct that, or set confluent.schema.registry.url";

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::REGISTRY,
    needs: &[],
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

/// Runs a Confluent-compatible Schema Registry that stores its schemas in any Kafka cluster.
///
/// `ottla start` also serves it, on http://localhost:8081.
///
/// Example: ottla registry --bootstrap-server localhost:9092
#[derive(Debug, Default, Args)]
pub struct RegistryArguments {
    /// What all such programs have.
    #[command(flatten)]
    pub common: ProductArguments,
}

/// Tells whether the environment is that of a container with Confluent's registry.
pub fn is_asked_for() -> bool {
    std::env::var_os("SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS").is_some()
}

/// Runs the registry of a container. There a port is nobody's until it is published.
///
/// # Errors
/// Why it did not start.
pub fn run_container() -> Result<(), StartError> {
    serve(&ProductArguments::default(), "http://:8081")
}

/// Runs a registry by itself; returns when it was asked to stop.
///
/// # Errors
/// Why it did not start.
pub fn run(arguments: &RegistryArguments) -> Result<(), StartError> {
    serve(&arguments.common, "http://localhost:8081")
}

fn serve(arguments: &ProductArguments, listeners: &str) -> Result<(), StartError> {
    let variables = arguments.begin()?;
    let set_environment =
        |settings: &mut StaticConfig| RegistryConfig::set_environment(settings, variables);
    let mut statics =
        arguments.settings(listeners, "kafkastore.bootstrap.servers", set_environment)?;
    let pool_size = take_pool_size(&mut statics);
    let (config, unknown) = RegistryConfig::new(&statics)?;
    for name in unknown {
        tracing::warn!("ignoring unknown Schema Registry setting {name}");
    }
    let mut settings = Settings::new(&config).map_err(StartError::Unsupported)?;
    let tls = tls_of(&statics);
    settings.tls = Some(Arc::new(tls::Connector::new(tls.clone())));
    let brokers = (&*config.bootstrap_servers, CLIENT_ID);
    let access = Access::alone(&statics, "kafkastore.", brokers, &config.authentication_method);
    let access = access.map_err(StartError::Unsupported)?;
    run_alone(|env| async move {
        service::open_memory_pool(&env, pool_size.as_deref())?;
        let (registry, handler) = open(&env, access, settings, &config.authentication_realm, None);
        let named = (std::slice::from_ref(&config.host_name), &*config.allowed_origins);
        let mut running = Running::with_tls(tls);
        let listeners = ("listeners", &*config.listeners);
        running.listen_at(&env, budget::Service::Registry, listeners, named, &handler).await?;
        announce(&registry, &running);
        registry.open().await.map_err(StartError::Unsupported)?;
        Ok(running)
    })
}

/// Makes a registry, and what answers for it. That of a node has one more for each tenant.
fn open(
    env: &Env,
    access: Access,
    settings: Settings,
    realm: &str,
    node: Option<&Identity>,
) -> (Registry, Arc<dyn Handler>) {
    let is_in_node = node.is_some();
    match access {
        Access::Open(client) => {
            let registry = Registry::new(&Cluster::new(env, client), settings);
            (registry.clone(), Arc::new(registry))
        }
        Access::Users { own, users, logins } => {
            let own = Cluster::new(env, own);
            let registry = Registry::new(&own, settings);
            let shared = registry.clone();
            let users = Users::new(env, users, logins, move |cluster, _| {
                match cluster.known_tenant().filter(|_| is_in_node) {
                    Some(tenant) => shared.of_tenant(tenant).for_user(cluster),
                    None => shared.for_user(cluster),
                }
            });
            let users = match node.and_then(|node| node.process_login.clone()) {
                Some(login) => users.with_own_login(login, own.config().clone()),
                None => users,
            };
            let users = if is_in_node { users.with_tenants() } else { users.of_same_tenant(&own) };
            (registry, Arc::new(LoggedIn::new(users, realm)))
        }
    }
}

/// Tells a registry by which of its listeners others reach it: the last one.
fn announce(registry: &Registry, running: &Running) {
    if let (Some(address), Some(url)) = (running.addresses.last(), running.urls.last()) {
        let scheme = if url.starts_with("https") { "https" } else { "http" };
        if running.addresses.iter().all(|address| address.ip().is_loopback()) {
            registry.serves_on_loopback(scheme, address.port());
        } else {
            registry.serves_at(scheme, address.port());
        }
    }
}

/// Starts the registry of a node, on a thread of its own. It connects with the first request.
async fn start(host: Host<'_>, started: &mut Running) -> Result<(), StartError> {
    let Host { env, config, listeners, .. } = host;
    let access = Access::beside_broker(host, CLIENT_ID);
    let access = access.await.map_err(start_error)?.evicted_with(config);
    let own = env.separate("schemas").map_err(start_error)?;
    let (defaults, _) = RegistryConfig::new(&StaticConfig::new())?;
    let mut settings = Settings::new(&defaults).map_err(start_error)?;
    // Other nodes forward writes to it, and may not know the machine's own name, such as a pod's.
    let is_everywhere = |url: &String| ["://:", "://0.0.0.0:"].iter().any(|it| url.contains(it));
    let mut advertised = config.listeners.advertised.iter();
    let of_brokers = advertised.find(|it| it.listener == config.listeners.inter_broker);
    if let Some(host) = of_brokers.and_then(|it| it.host.as_deref())
        && !config::endpoint::is_loopback(host)
        && listeners.iter().any(is_everywhere)
    {
        host.clone_into(&mut settings.host_name);
    }
    let tls = settings::ssl_settings(config, "");
    settings.tls = Some(Arc::new(tls::Connector::new(tls)));
    let has_tenants = matches!(access, Access::Users { .. });
    let (registry, handler) = open(&own, access, settings, REALM, Some(host.identity));
    let recovery = RecoveryHold::new(host);
    registry.hold_exporters(recovery.is_set());
    let mut running = Running::in_node(host);
    let listening = running
        .listen_at(
            &own,
            budget::Service::Registry,
            (BESIDE_BROKER, listeners),
            (&[], &[]),
            &handler,
        )
        .await;
    let api: Arc<dyn Handler> = Arc::new(ForServices { registry: registry.clone(), has_tenants });
    let following = follow_topics(host.view.clone(), registry.clone(), recovery);
    let following = own.spawn("schemas", following);
    if let Err(error) = listening {
        // Another node of this host may have the port. This node's readers need the schemas all the same.
        started.api = Some(api);
        started.also(following);
        return Err(error);
    }
    announce(&registry, &running);
    running.api = Some(api);
    let forwarded: Arc<dyn Handler> = Arc::new(ForwardedWrites(registry.clone()));
    // A leader is found by its node's ID, and gets no user's login.
    let forwarding = Forwarding { address: "", paths: &["/"], logins: None };
    if let Some(nodes) = forwarding.start_with(host, &running, &own, &forwarded) {
        registry.forwards_over(nodes);
    }
    let stopping = registry.clone();
    running.on_stop(|| async move {
        _ = tokio::time::timeout(RESIGN_WAIT_MAX, stopping.resign()).await;
        drop(forwarded);
    });
    running.also(following);
    *started = running;
    Ok(())
}

/// Opens the registry of the broker's settings, or else the node's own, which always has a tenant's
/// schemas. `None` means that the node has none.
///
/// # Errors
/// The settings are invalid, or the node's registry has failed to start.
pub(crate) fn client_for_services(
    env: &Env,
    config: &ServerConfig,
    own: Option<&Arc<dyn Handler>>,
    tenant: Option<&str>,
) -> Result<Option<Client>, StartError> {
    let url = &config.products.schema_registry_url;
    if !url.is_empty() && tenant.is_none() {
        let ssl = |name: &str| config.static_config().get(name.strip_prefix("schema.registry.")?);
        return Client::from_settings(env, url, ssl).map(Some).map_err(start_error);
    }
    let Some(own) = own else {
        let is_disabled = config.products.registry_listeners.is_empty();
        return if is_disabled { Ok(None) } else { Err(start_error(NO_REGISTRY)) };
    };
    let client = Client::in_process(env, Arc::clone(own));
    let Some(tenant) = tenant else { return Ok(Some(client)) };
    let tenant = HeaderValue::from_str(tenant).map_err(start_error)?;
    Ok(Some(client.with_header(HeaderName::from_static(TENANT_HEADER), tenant)))
}

/// For a service that needs the registry only for its rules for readers. If the settings of that are
/// invalid, the records that name a schema wait as in an outage, and the others pass.
pub(crate) fn client_for_rules(
    env: &Env,
    config: &ServerConfig,
    own: Option<&Arc<dyn Handler>>,
    tenant: Option<&str>,
) -> Option<Client> {
    // With client certificates as the only login, for example, no node has a registry.
    if own.is_none() && (tenant.is_some() || config.products.schema_registry_url.is_empty()) {
        return None;
    }
    client_for_services(env, config, own, tenant).unwrap_or_else(|error| {
        Some(Client::in_process(env, Arc::new(Unavailable(error.to_string()))))
    })
}

/// Responds to every request with the reason.
struct Unavailable(String);

impl Handler for Unavailable {
    fn answer(&self, _: Request) -> Answering {
        Box::pin(ready(Response::error(503, &self.0)))
    }
}

/// The registry with the node's own permissions. No listener serves it. It only reads, since a registry
/// whose port is taken has no part in the election of the one that writes.
struct ForServices {
    registry: Registry,
    /// Without logins, the clients of tenants use the cluster's registry too.
    has_tenants: bool,
}

impl Handler for ForServices {
    fn answer(&self, request: Request) -> Answering {
        if request.method != Method::GET {
            return Box::pin(ready(Response::error(405, "a node's services only read schemas")));
        }
        match request.header(TENANT_HEADER).filter(|_| self.has_tenants).map(Str::copy_from) {
            Some(tenant) => self.registry.of_tenant(&tenant).answer(request),
            None => self.registry.answer(request),
        }
    }
}

/// Reloads a tenant's registry when a hold on its topic begins or ends. During a hold, a new leader
/// epoch may stand for a truncation. Also tells the registries which of their topics are deleted.
async fn follow_topics(view: BrokerView, registry: Registry, recovery: RecoveryHold) {
    let (mut known, mut ids) = (BTreeMap::new(), BTreeSet::new());
    let mut changes = service::tenant_changes(&view);
    while let Some(image) = view.image() {
        registry.hold_exporters(recovery.is_set());
        let before = std::mem::take(&mut ids);
        ids.extend(image.topics.id(system_topics::SCHEMAS));
        for tenant in image.tenants.iter() {
            let name = system_topics::for_tenant(system_topics::SCHEMAS, &tenant.name);
            ids.extend(image.topics.id(&name));
            let held =
                Hold::of(&image, &name).zip(image.topics.by_name(&name)).map(|(hold, topic)| {
                    (hold, topic.id, topic.partition(0).map(|it| it.leader_epoch))
                });
            if known.insert(name, held.clone()).flatten() != held {
                registry.reload_tenant(&tenant.name);
            }
        }
        before.difference(&ids).for_each(|id| registry.forget_topic(*id));
        drop(image);
        if changes.changed().await.is_err() {
            return;
        }
    }
}
