//! The Kafka Connect workers of a node's tenants.

use std::sync::Arc;

use config::tenant::{CONNECTOR_HOSTS, CONNECTOR_TASKS, setting_name};
use connect::{Catalogue, SafeSettings, Tenancy};
use env::{AllowedHosts, Env};
use job_status::{JobStatus, Viewer};
use metadata::{Image, ResourceType};
use service::TenantService;
use system_topics::for_tenant;

use crate::services::connect_beside::{Beside, NodeSettings};

/// The settings of the node's worker that those of tenants have too. Others may name secrets.
const INHERITED: &[&str] = &[
    "config.storage.replication.factor",
    "heartbeat.interval.ms",
    "offset.flush.interval.ms",
    "offset.flush.timeout.ms",
    "offset.storage.replication.factor",
    "offset.storage.segment.bytes",
    "rebalance.timeout.ms",
    "scheduled.rebalance.max.delay.ms",
    "session.timeout.ms",
    "status.storage.replication.factor",
    "task.shutdown.graceful.timeout.ms",
];

pub(crate) const SAFE: SafeSettings = SafeSettings {
    is_open: connectors::is_open_to_tenants,
    check_setting: connectors::check_tenant_setting,
};

pub(crate) struct ConnectTenants(pub(crate) NodeSettings);

/// What the operator allows a tenant's connectors.
#[derive(PartialEq)]
pub(crate) struct Limits {
    hosts: String,
    tasks_max: u64,
}

impl TenantService for ConnectTenants {
    type Instance = Arc<Beside>;
    type Settings = Limits;
    const TITLE: &'static str = "Kafka Connect";
    const TOPIC: &'static str = system_topics::TENANT_CONNECT_CONFIGS;

    fn settings(image: &Image, tenant: &str) -> Limits {
        let settings = image.configs.of(ResourceType::Broker, "");
        let text = |key| {
            let name = setting_name(tenant, key);
            let given =
                settings.and_then(|all| all.get(name.as_str())).map(|it| it.trim().to_owned());
            given
                .or_else(|| {
                    Some(config::Value::default_of(config::tenant::row(&name)?)?.to_string())
                })
                .unwrap_or_default()
        };
        Limits {
            hosts: text(CONNECTOR_HOSTS),
            tasks_max: text(CONNECTOR_TASKS).parse().unwrap_or(0),
        }
    }

    async fn create(&self, tenant: &str, limits: &Limits) -> Result<Arc<Beside>, String> {
        let hosts = limits.hosts.parse().unwrap_or_else(|error| {
            tracing::error!("{} allows no host: {error}", setting_name(tenant, CONNECTOR_HOSTS));
            AllowedHosts::default()
        });
        let mut values = self.0.values.clone();
        // `enabled` asks for Apache Kafka's transactional IDs, which a tenant's owners cannot use.
        values.retain(|name, value| {
            INHERITED.contains(&name.as_str())
                || (name == "exactly.once.source.support" && !value.eq_ignore_ascii_case("enabled"))
        });
        let own = [
            ("group.id", for_tenant("_connect", tenant)),
            ("config.storage.topic", for_tenant(Self::TOPIC, tenant)),
            ("offset.storage.topic", for_tenant(system_topics::TENANT_CONNECT_OFFSETS, tenant)),
            ("status.storage.topic", for_tenant(system_topics::TENANT_CONNECT_STATUS, tenant)),
            ("offset.storage.partitions", "1".to_owned()),
            ("status.storage.partitions", "1".to_owned()),
        ];
        values.extend(own.map(|(name, value)| (name.to_owned(), value)));
        let tenancy = Tenancy { name: tenant.to_owned(), tasks_max: limits.tasks_max, safe: SAFE };
        let plugins = Arc::new(move |env: &Env| catalogue(env, &hosts));
        Beside::new(&self.0, values, Some(tenancy), plugins, None).await
    }

    async fn resume(&self, worker: &Arc<Beside>) -> Result<(), String> {
        worker.active().await.map(drop)
    }

    async fn metrics(worker: &Arc<Beside>) -> Vec<u8> {
        worker.metrics().await
    }

    fn jobs(worker: &Arc<Beside>, viewer: &dyn Viewer) -> Vec<JobStatus> {
        worker.jobs(viewer)
    }

    async fn stop(&self, worker: Arc<Beside>) {
        worker.leave().await;
    }
}

fn catalogue(env: &Env, hosts: &AllowedHosts) -> Catalogue {
    let mut plugins = connectors::plugins(&env.restricted(hosts.clone(), "tenant.connector.hosts"));
    plugins.retain(|it| connectors::is_open_to_tenants(it.connector().description().class));
    Catalogue::with_predicates(plugins, connectors::TRANSFORMS, connectors::PREDICATES)
}
