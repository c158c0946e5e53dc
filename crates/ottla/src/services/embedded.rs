//! The services that run inside a broker's process: one list, reported and stopped in its order.

use std::net::SocketAddr;
use std::sync::Arc;

use broker::Loggers;
use client_core::BoxFuture;
use config::ServerConfig;
use env::Env;
use node::{BrokerView, Node, StartError};
use requests::Identity;

use crate::services::eviction::Eviction;
use crate::services::products::{Running, log_start_failure};
use crate::services::{amqp, connect_beside, console, rest_proxy, schema_registry, sql};

/// Schema Registry is first, because the others are given its address.
const SERVICES: [Service; 6] = [
    schema_registry::SERVICE,
    rest_proxy::SERVICE,
    console::SERVICE,
    connect_beside::SERVICE,
    sql::SERVICE,
    amqp::SERVICE,
];

/// A service that a broker can host.
#[derive(Clone, Copy)]
pub(crate) struct Service {
    /// Its name in the start line, which programs parse.
    pub(crate) name: &'static str,
    /// Its name in messages.
    pub(crate) title: &'static str,
    /// The setting with its listeners.
    pub(crate) setting: &'static str,
    /// The value of that setting. Without listeners the service is disabled.
    pub(crate) listeners: fn(&ServerConfig) -> &[String],
    pub(crate) start: Start,
}

/// Starts a service. What it has put into the [`Running`] keeps running even if it fails.
type Start = for<'a> fn(Host<'a>, &'a mut Running) -> BoxFuture<'a, Result<(), StartError>>;

/// The node that hosts a service.
#[derive(Clone, Copy)]
pub(crate) struct Host<'a> {
    /// The name of the service that is being started.
    pub(crate) service: &'static str,
    pub(crate) env: &'a Env,
    pub(crate) config: &'a ServerConfig,
    /// The node's Kafka listeners, by name.
    pub(crate) addresses: &'a [(String, SocketAddr)],
    pub(crate) loggers: &'a Arc<Loggers>,
    pub(crate) view: Option<&'a BrokerView>,
    pub(crate) identity: &'a Identity,
    /// The node's Schema Registry. It has no addresses if it does not run.
    pub(crate) schemas: &'a Running,
    /// The same for the node's Kafka Connect.
    pub(crate) connect: &'a Running,
    /// The same for the node's SQL server.
    pub(crate) sql: &'a Running,
}

/// The services of a node. Dropping this closes their listeners.
pub(crate) struct Services {
    started: Vec<(Service, Running)>,
    _eviction: Option<Eviction>,
}

impl Services {
    /// Starts every enabled service. An HTTP service that fails is logged, and the node keeps
    /// running: those are on by default. The AMQP server is not, and applications depend on it.
    pub(crate) async fn start(
        env: &Env,
        config: &ServerConfig,
        node: &Node,
        loggers: &Arc<Loggers>,
    ) -> Result<Self, StartError> {
        let (addresses, view) = (&node.addresses(), node.broker_view());
        let (view, identity) = (view.as_ref(), &node.identity);
        let mut started: Vec<(Service, Running)> = Vec::new();
        let none = Running::default();
        let mut order = SERVICES;
        // The console is given the addresses of Kafka Connect and the SQL server.
        order.sort_by_key(|service| service.name == console::SERVICE.name);
        for service in order {
            let mut running = Running::default();
            if config.node.process_roles.broker && !(service.listeners)(config).is_empty() {
                let find = |wanted: Service| {
                    let found = started.iter().find(|(known, _)| known.name == wanted.name);
                    found.map_or(&none, |(_, running)| running)
                };
                let (schemas, connect) =
                    (find(schema_registry::SERVICE), find(connect_beside::SERVICE));
                let sql = find(sql::SERVICE);
                let host = Host {
                    service: service.name,
                    env,
                    config,
                    addresses,
                    loggers,
                    view,
                    identity,
                    schemas,
                    connect,
                    sql,
                };
                let (what, starting) =
                    (format!("{} to start", service.title), (service.start)(host, &mut running));
                if let Err(error) = node.progress().during(&what, starting).await {
                    if service.name == amqp::SERVICE.name {
                        return Err(error);
                    }
                    log_start_failure(config, &service, &error);
                }
            }
            started.push((service, running));
        }
        started.sort_by_key(|(service, _)| SERVICES.iter().position(|it| it.name == service.name));
        Ok(Self { started, _eviction: Eviction::start(env, config, node) })
    }

    /// Returns each URL that is served, with its service.
    pub(crate) fn urls(&self) -> impl Iterator<Item = (&Service, &str)> {
        self.started.iter().flat_map(|(service, running)| {
            running.urls.iter().map(move |url| (service, url.as_str()))
        })
    }

    /// Stops the services one after the other.
    pub(crate) async fn stop(self) {
        let mut services = self.started;
        // Queries commit their work while Schema Registry still answers.
        services.sort_by_key(|(service, _)| service.name != sql::SERVICE.name);
        for (_, running) in services {
            running.stop().await;
        }
    }
}
