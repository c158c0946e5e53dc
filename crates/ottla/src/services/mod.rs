//! The products that run beside a node or alone: Schema Registry, REST Proxy, console, Connect, SQL.

pub(crate) mod amqp;
pub(crate) mod backups;
pub(crate) mod connect_beside;
pub mod connect_internal_topics;
pub(crate) mod connect_loggers;
pub(crate) mod connect_tenants;
pub(crate) mod connect_users;
pub mod connect_worker;
pub mod console;
pub(crate) mod embedded;
mod eviction;
pub(crate) mod hosted;
pub(crate) mod http_access;
pub(crate) mod http_audit;
pub(crate) mod http_users;
pub mod mcp;
pub mod mirror_maker;
pub(crate) mod mirrors;
pub(crate) mod products;
pub(crate) mod push;
pub mod rest_proxy;
pub mod schema_registry;
pub mod sql;
pub(crate) mod sql_authors;
pub(crate) mod sql_tenants;
pub(crate) mod tenant_instances;
