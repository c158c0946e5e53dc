//! Connects each product to a node, or runs it alone. The products' own crates do not depend on the
//! broker, so that they also serve other Kafka clusters.

pub(crate) mod amqp;
mod amqp_management;
mod amqp_owners;
mod amqp_passwords;
mod amqp_tls;
pub(crate) mod backups;
mod balancer;
mod commands;
mod condition;
#[cfg(feature = "connect")]
pub(crate) mod connect_beside;
#[cfg(feature = "connect")]
pub mod connect_internal_topics;
#[cfg(feature = "connect")]
mod connect_java;
#[cfg(feature = "connect")]
pub(crate) mod connect_loggers;
#[cfg(feature = "connect")]
pub(crate) mod connect_tenants;
mod connect_transactions;
#[cfg(feature = "connect")]
pub(crate) mod connect_users;
#[cfg(feature = "connect")]
pub mod connect_worker;
pub mod console;
mod diagnostics;
mod eviction;
mod fence;
mod iceberg;
mod iceberg_catalog;
pub mod mcp;
mod metrics;
#[cfg(feature = "connect")]
pub mod mirror_maker;
pub(crate) mod mirrors;
mod problems;
pub(crate) mod push;
pub mod rest_proxy;
pub mod schema_registry;
#[cfg(feature = "sql")]
pub mod sql;
#[cfg(feature = "sql")]
pub(crate) mod sql_authors;
#[cfg(feature = "sql")]
pub(crate) mod sql_roster;
#[cfg(feature = "sql")]
mod sql_tenants;
mod standalone;
#[cfg(test)]
#[cfg(all(feature = "connect", feature = "sql"))]
mod tests;

use service::Service;

/// Stands in for a service that this build lacks. Its start fails, and names the feature.
#[cfg(not(all(feature = "connect", feature = "sql")))]
macro_rules! left_out {
    ($service:ident, $feature:ident) => {
        Service {
            declaration: &system_topics::$service,
            needs: &[],
            is_required: false,
            start: |_, _| {
                let setting = system_topics::$service.listeners[0].setting;
                Box::pin(async move { crate::features::$feature.require(setting) })
            },
        }
    };
}

/// Whether the services can serve TLS.
pub(crate) fn has_certificate(settings: &config::StaticConfig) -> bool {
    let is_set = |name| settings.get(name).is_some_and(|it| !it.trim().is_empty());
    is_set("ssl.keystore.location") || is_set("ssl.keystore.key")
}

/// Rejects listeners that no service could open.
pub(crate) fn check_listeners(config: &config::ServerConfig) -> Result<(), node::StartError> {
    const SETTING: &str = system_topics::POSTGRES.setting;
    let is_empty = |name| config.static_config().get(name).map(|it| it.trim().is_empty());
    let are_exposed = config::services::are_exposed(config.static_config());
    if are_exposed && !has_certificate(config.static_config()) {
        return Err(service::start_error(
            "services.expose needs a certificate: start with --secure, or set ssl.keystore.location",
        ));
    }
    match (is_empty(SETTING), is_empty("ksql.listeners")) {
        (Some(false), Some(true)) => Err(service::start_error(format!(
            "{SETTING} needs the SQL server, which ksql.listeners or services.enabled turns off"
        ))),
        (Some(false), _) if !are_exposed => crate::features::SQL.require(SETTING),
        _ => Ok(()),
    }
}

/// The services of a broker. The start line has their URLs in this order.
pub const SERVICES: &[Service] = &[
    // No service with outside effects may start before this one.
    fence::SERVICE,
    eviction::SERVICE,
    metrics::SERVICE,
    schema_registry::SERVICE,
    rest_proxy::SERVICE,
    console::SERVICE,
    #[cfg(feature = "connect")]
    connect_beside::SERVICE,
    #[cfg(not(feature = "connect"))]
    left_out!(CONNECT, CONNECTORS),
    #[cfg(feature = "sql")]
    sql::SERVICE,
    #[cfg(not(feature = "sql"))]
    left_out!(SQL, SQL),
    amqp::SERVICE,
    iceberg_catalog::SERVICE,
    backups::SERVICE,
    push::SERVICE,
    iceberg::SERVICE,
    mirrors::SERVICE,
    balancer::SERVICE,
    problems::SERVICE,
];
