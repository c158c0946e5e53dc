//! The AMQP 0-9-1 server beside a broker.

use std::sync::Arc;
use std::time::Duration;

use amqp_server::{Config, Definitions, Management, Registries, Server};
use client_core::{ClientConfig, Cluster};
use config::{Origin, ServerConfig};
use env::{Env, ListenOptions};
use job_status::{JobStatus, Viewer};
use metadata::TenantState;
use node::http_address::resolve_any;
use node::{BrokerView, StartError};
use service::{
    Access, ClusterInstance, ClusterService, Host, Running, Service, own_client, start_error,
};
use service_config::AmqpConfig;

use super::schema_registry::client_for_rules;
use super::{amqp_management, amqp_owners, amqp_passwords, amqp_tls};

const CLIENT_ID: &str = "ottla-amqp";
const LISTENERS: &str = system_topics::AMQP.listeners[0].setting;

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::AMQP,
    needs: &[&system_topics::REGISTRY],
    // Its start decides that.
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

/// Spells a listener as the HTTP listener with the same address and TLS, which is what the code for
/// listeners reads.
fn as_http(listener: &str) -> Result<String, StartError> {
    let http = listener.trim().strip_prefix("amqp").map(|rest| format!("http{rest}"));
    http.filter(|url| node::http_address::any_address(url).is_some()).ok_or_else(|| {
        start_error(format!(
            "{LISTENERS}: {listener} is not a valid listener; expected amqp://host:port or \
             amqps://host:port"
        ))
    })
}

fn server_config(env: &Env, config: &ServerConfig) -> Result<Config, StartError> {
    let (amqp, share) = (AmqpConfig::parse(config.static_config())?, &config.share);
    let path = Some(&amqp.definitions_file).filter(|path| !path.is_empty());
    let definitions = path.map(|path| {
        let bytes = env.files().read(path).map_err(|error| error.to_string());
        let parsed =
            bytes.and_then(|it| Definitions::parse(&it).map_err(|error| error.to_string()));
        parsed.map_err(|error| start_error(format!("amqp.definitions.file: {path}: {error}")))
    });
    let timeout_ms = u64::try_from(amqp.consumer_timeout_ms).ok().filter(|ms| *ms > 0);
    Ok(Config {
        node_id: config.node.node_id,
        virtual_hosts: amqp.virtual_hosts,
        definitions: definitions.transpose()?,
        message_bytes_max: amqp.message_max_bytes.unsigned_abs() as usize,
        consumer_timeout: timeout_ms.map(Duration::from_millis),
        temporary_bytes_max: amqp.temporary_max_bytes.unsigned_abs() as usize,
        connections_max: amqp.max_connections.unsigned_abs(),
        certificate_logins: amqp_tls::has_logins(config),
        // A queue is as available as the state of its share group.
        replication_factor: config
            .given_replicas("share.coordinator.state.topic.replication.factor"),
        min_insync_replicas: config.given_replicas("share.coordinator.state.topic.min.isr"),
        record_locks_max: share.max_partition_max_record_locks,
        owner_check: None,
        password_check: None,
        registries: None,
    })
}

fn registries(host: Host<'_>) -> Registries {
    let config = host.config.clone();
    let own = host.needed(&system_topics::REGISTRY).api.clone();
    Registries::new(move |env, tenant| client_for_rules(env, &config, own.as_ref(), tenant))
}

async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, addresses, view, .. } = host;
    // The server is off by default, so applications depend on it where it is on. But a listener that
    // the cluster has chosen may not work on this host, and only a running node can change it.
    running.is_required = config.static_config().origin(LISTENERS) != Some(&Origin::Cluster);
    let urls = host.listeners.iter().map(|listener| as_http(listener));
    let urls = urls.collect::<Result<Vec<_>, _>>()?;
    let mut server_config = server_config(env, config)?;
    server_config.registries = Some(registries(host));
    let access = amqp_tls::access(host, CLIENT_ID, &urls).await.map_err(start_error)?;
    match access {
        Access::Open(_) => server_config.password_check = Some(amqp_passwords::check(host)),
        Access::Users { .. } => server_config.owner_check = Some(amqp_owners::check(view.clone())),
    }
    let evicted = |client| ClientConfig { node_id: Some(config.node.node_id), ..client };
    let access = match access {
        Access::Open(client) => amqp_server::Access::Open(evicted(client)),
        Access::Users { users, logins, .. } => amqp_server::Access::Users(evicted(users), logins),
    };
    let system = evicted(own_client(env, config, addresses, CLIENT_ID).await.map_err(start_error)?);
    let own = env.separate_equal("amqp").map_err(start_error)?;
    let mut listeners = Vec::new();
    for url in &urls {
        let (address, is_tls) = resolve_any(env, LISTENERS, url).await?;
        let tls = if is_tls { Some(amqp_tls::acceptor(host, running)?) } else { None };
        let failed = |error: &dyn std::error::Error| start_error(format!("{LISTENERS}: {error}"));
        let options = ListenOptions { backlog: 1_024, ..ListenOptions::default() };
        let port = env.network().bind(address, &options).map_err(|error| failed(&error))?;
        let url = format!("{}://{}", if is_tls { "amqps" } else { "amqp" }, port.address());
        // It has to listen on the thread that serves.
        let listening = own.spawn("amqp", async move { port.listen() }).await;
        let listener =
            listening.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
        listeners.push((url, listener, tls));
    }
    let system = Cluster::new(&own, system);
    let standby = Server::standby(&system, access.clone(), server_config.clone());
    let (instance, topic) = (ClusterInstance::default(), system_topics::AMQP_CATALOG.to_owned());
    instance.run(host, (Amqp { system, access, config: server_config }, topic), running).await?;
    let current = move || {
        instance.current().unwrap_or_else(|reason| {
            standby.hold(&reason);
            standby.clone()
        })
    };
    for (url, listener, tls) in listeners {
        running.urls.push(url);
        running.also(own.spawn(
            "amqp",
            Server::serve(own.clone(), listener, tls, running.trail(), current.clone()),
        ));
    }
    running.also(own.spawn("amqp", follow_tenants(view.clone(), current.clone())));
    amqp_management::start(host, &own, running, Arc::new(Management(current.clone()))).await?;
    service::publish_owned(view, running.trail(), amqp_owners::Routes(current.clone()));
    view.add_metrics(move |text| current().write_metrics(text));
    Ok(())
}

/// Removes the exchanges of a deleted tenant before its name is used again.
async fn follow_tenants(view: BrokerView, current: impl Fn() -> Server) {
    let mut before = Vec::new();
    let mut changes = service::tenant_changes(&view);
    // The first look is for the tenants that are deleted already.
    changes.mark_changed();
    while changes.changed().await.is_ok()
        && let Some(image) = view.image()
    {
        let deleted = image.tenants.iter().filter(|it| it.state == TenantState::Deleted);
        let deleted: Vec<_> = deleted.map(|it| it.name.clone()).collect();
        if deleted != before {
            current().sweep();
            before = deleted;
        }
    }
}

struct Amqp {
    system: Cluster,
    access: amqp_server::Access,
    config: Config,
}

impl ClusterService for Amqp {
    type Instance = Server;

    async fn start(&self, running: &mut Running) -> Result<Server, String> {
        let server = Server::start(&self.system, self.access.clone(), self.config.clone());
        let (env, stopped) = (self.system.env().clone(), server.clone());
        running.on_stop(move || async move {
            _ = env.spawn("amqp stop", stopped.stop()).await;
        });
        Ok(server)
    }

    fn jobs(server: &Server, viewer: &dyn Viewer) -> Vec<JobStatus> {
        amqp_owners::jobs(server, viewer)
    }

    async fn hold(&self, server: &Server, reason: &str) {
        server.hold(reason);
    }
}
