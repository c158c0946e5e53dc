//! What tenants use.

use crate::metric::metrics;

metrics! {
    /// Connections of the tenant's users to this broker.
    CONNECTIONS: Gauge "ottla_tenant_connections" in "connections" ["tenant"];
    /// Size of the tenant's replicas on this broker, which `max.storage.bytes` limits.
    STORAGE: Gauge "ottla_tenant_storage_bytes" in "bytes" ["tenant"];
    /// Topics of the tenant in the whole cluster.
    TOPICS: Gauge "ottla_tenant_topics" in "topics" ["tenant"];
    /// Partitions of the tenant in the whole cluster.
    PARTITIONS: Gauge "ottla_tenant_partitions" in "partitions" ["tenant"];
    /// Byte rate limits, and limits on connections, storage, topics and partitions, where set.
    LIMIT: Gauge "ottla_tenant_limit" in "as the setting" ["tenant", "setting"];
}
