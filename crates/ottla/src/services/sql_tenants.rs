//! The SQL servers of a node's tenants.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};

use client_core::impersonating;
use env::{Env, Task};
use job_status::{Barrier, JobStatus, Viewer, Waiting};
use metadata::Image;
use node::BrokerView;
use security::Owner;
use service::{ClusterInstance, TenantInstances, TenantService};
use sql_server::{Config, MakeRegistry, Options, Router, SqlServer, TenantNames};
use web::Authorization;

use crate::services::sql_authors::check_owner;

/// The beginnings of the node's settings that the servers of tenants have too: limits and tuning.
/// Others name the node's files and servers.
const INHERITED: &[&str] = &[
    "ksql.internal.topic.",
    "ksql.max.push.queries",
    "ksql.properties.overrides.denylist",
    "ksql.query.encrypted.state.",
    "ksql.query.persistent.active.limit",
    "ksql.query.pull.",
    "ksql.query.push.",
    "ksql.query.retry.",
    "ksql.query.transient.state.",
    "ksql.server.command.",
    "ksql.streams.cache.max.bytes.buffering",
    "ksql.streams.commit.interval.ms",
    "ksql.streams.fetch.max.bytes",
    "ksql.streams.max.partition.fetch.bytes",
    "ksql.streams.num.standby.replicas",
    "ksql.streams.processing.guarantee",
    "ksql.streams.replication.factor",
    "ksql.streams.state.memory.",
    "sql.table.",
];

/// The settings of a tenant's server, given those of the node. Its queries share one thread.
pub(crate) fn config<'a>(
    of_node: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<Config, sql_server::StartError> {
    let inherited = of_node.filter(|(name, _)| INHERITED.iter().any(|it| name.starts_with(it)));
    Config::new(inherited).map(|(config, _)| config)
}

pub(crate) struct SqlTenants {
    pub(crate) env: Env,
    pub(crate) view: BrokerView,
    pub(crate) of_node: SqlServer,
    /// What the servers of all tenants have in common.
    pub(crate) options: Options,
    /// The node's own login for its registry.
    pub(crate) credentials: Option<Authorization>,
    /// Where other servers reach this node's.
    pub(crate) address: Option<(String, u16)>,
}

/// The servers of tenants. They are there once the node listens.
pub(crate) type Tenants = Arc<OnceLock<Weak<TenantInstances<SqlTenants>>>>;

/// Hands each user to the server of its tenant, or to the cluster's own.
pub(crate) fn router(own: ClusterInstance<SqlServer>, tenants: Tenants) -> Router {
    Arc::new(move |tenant| {
        let (own, tenants) = (own.clone(), tenants.get().map(Weak::upgrade));
        Box::pin(async move {
            let Some(tenant) = tenant else { return own.get().await };
            let tenants = tenants.ok_or("The server is starting")?;
            let tenants = tenants.ok_or("The server is shutting down")?;
            Ok(tenants.get(&tenant).await?.0.clone())
        })
    })
}

impl SqlTenants {
    fn state_dirs(&self, tenant: &str) -> Vec<PathBuf> {
        self.options.state_dirs.iter().map(|dir| dir.join(format!("tenant-{tenant}"))).collect()
    }
}

impl TenantService for SqlTenants {
    type Instance = Arc<(SqlServer, Task<()>)>;
    type Settings = ();
    const TITLE: &'static str = "the SQL server";
    const TOPIC: &'static str = system_topics::TENANT_SQL_COMMANDS;

    fn settings(_: &Image, _: &str) {}

    async fn create(&self, tenant: &str, (): &()) -> Result<Self::Instance, String> {
        let names = TenantNames {
            tenant: tenant.to_owned(),
            command_topic: system_topics::for_tenant(Self::TOPIC, tenant),
            service_user: format!("{tenant}/{}", config::tenant::SERVICE_USER),
        };
        let own = self
            .credentials
            .as_ref()
            .and_then(|own| impersonating(own, &Owner::new(&names.service_user, "")));
        let of_node = Arc::clone(&self.options.registry);
        // Without a login it would use the node's.
        let registry: MakeRegistry = Arc::new(move |env, user| {
            user.or(own.as_ref()).map_or(Ok(None), |login| of_node(env, Some(login)))
        });
        let options = Options {
            registry,
            check_owner: Some(check_owner(&self.view, Some(tenant))),
            owner_without_login: None,
            state_dirs: self.state_dirs(tenant),
            ..self.options.clone()
        };
        let server = self.of_node.for_tenant(names, options).map_err(|it| it.to_string())?;
        let running = self.env.spawn("sql", server.run(self.address.clone()));
        Ok(Arc::new((server, running)))
    }

    async fn metrics(instance: &Self::Instance) -> Vec<u8> {
        instance.0.metrics()
    }

    fn set_barrier(instance: &Self::Instance, barrier: Barrier) -> Vec<Waiting> {
        instance.0.set_barrier(barrier)
    }

    fn jobs(instance: &Self::Instance, viewer: &dyn Viewer) -> Vec<JobStatus> {
        instance.0.jobs(viewer)
    }

    async fn stop(&self, instance: Self::Instance) {
        instance.1.abort();
        instance.0.stop().await;
    }

    async fn erase(&self, tenant: &str) {
        let (files, dirs) = (self.env.files().clone(), self.state_dirs(tenant));
        let erase = move || {
            for dir in dirs.iter().filter(|dir| files.exists(dir).unwrap_or(false)) {
                if let Err(error) = files.remove_dir_all(dir) {
                    tracing::warn!("cannot remove {}: {error}", dir.display());
                }
            }
        };
        self.env.blocking(erase).await;
    }
}
