//! What a writer knows of its topic.

use config::ServerConfig;
use config::iceberg::TableConfig;
use metadata::{Image, TopicTable};
pub use table_admin::Request;
use wire::{Str, Uuid};

/// A writer is started again when any of this changes.
#[derive(Clone, Debug, PartialEq)]
pub struct TableSettings {
    /// The stored name.
    pub topic: Str,
    pub topic_id: Uuid,
    pub partitions: i32,
    pub tenant: Option<Str>,
    /// The name without a tenant's prefix, which subjects begin with.
    pub local_topic: String,
    pub namespace: String,
    pub name: String,
    pub is_compacted: bool,
    pub delete_retention_ms: i64,
    /// See [`is_unshared`].
    pub(crate) is_unshared: bool,
    pub config: TableConfig,
}

/// Whether the warehouse is in the data directory of one of several brokers.
pub(crate) fn is_unshared(image: &Image, server: &ServerConfig) -> bool {
    let lake = &server.iceberg;
    lake.warehouse_url.is_empty() && lake.catalog_uri.is_empty() && image.cluster.brokers.len() > 1
}

/// Gives the errors table the retention of its topic, unless it has its own or nothing maintains it.
fn follow_topic(config: &mut TableConfig, topic_retention_ms: i64) {
    if config.errors_retention_ms == -2 && config.maintenance_enable {
        config.errors_retention_ms = topic_retention_ms;
    }
}

impl TableSettings {
    pub(crate) fn read(
        table: &TopicTable<'_>,
        image: &Image,
        server: &ServerConfig,
    ) -> Result<Self, String> {
        table.check()?;
        let topic = image.topics.by_name(table.topic).ok_or("the topic does not exist")?;
        let own = || table.settings.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let (log, _) = server.topic_defaults.log_config_of_stored(own());
        let mut config = TableConfig::of(own()).map_err(|error| error.to_string())?;
        let topic_retention_ms = if log.cleanup_policy.delete { log.retention_ms } else { -1 };
        follow_topic(&mut config, topic_retention_ms);
        Ok(Self {
            topic: topic.name.clone(),
            topic_id: topic.id,
            partitions: topic.partition_count() as i32,
            tenant: table.tenant.map(|tenant| tenant.name.clone()),
            local_topic: image.tenants.local_name(table.topic).to_owned(),
            namespace: table.namespace.clone(),
            name: table.name.clone(),
            is_compacted: log.cleanup_policy.compact,
            delete_retention_ms: log.delete_retention_ms,
            is_unshared: is_unshared(image, server),
            config,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_errors_table_has_the_retention_of_its_topic_by_default() {
        for (setting, expected) in [
            (("iceberg.enable", "true"), 7),
            (("iceberg.errors.retention.ms", "-1"), -1),
            (("iceberg.maintenance.enable", "false"), -2),
        ] {
            let mut config = TableConfig::of([setting]).unwrap();
            follow_topic(&mut config, 7);
            assert_eq!(config.errors_retention_ms, expected);
        }
    }
}
