//! Connects each product to a node, or runs it alone. The products' own crates do not depend on the
//! broker, so that they also serve other Kafka clusters.

pub(crate) mod amqp;
pub(crate) mod backups;
pub(crate) mod connect_beside;
pub mod connect_internal_topics;
pub(crate) mod connect_loggers;
pub(crate) mod connect_tenants;
pub(crate) mod connect_users;
pub mod connect_worker;
pub mod console;
mod eviction;
pub mod mcp;
pub mod mirror_maker;
pub(crate) mod mirrors;
pub(crate) mod push;
pub mod rest_proxy;
pub mod schema_registry;
pub mod sql;
pub(crate) mod sql_authors;
pub(crate) mod sql_tenants;
mod standalone;
#[cfg(test)]
mod tests;

use service::Service;

/// The services of a broker. The start line has their URLs in this order.
pub(crate) const SERVICES: &[Service] = &[
    schema_registry::SERVICE,
    rest_proxy::SERVICE,
    console::SERVICE,
    connect_beside::SERVICE,
    sql::SERVICE,
    amqp::SERVICE,
    eviction::SERVICE,
    push::SERVICE,
    mirrors::SERVICE,
    backups::SERVICE,
];
