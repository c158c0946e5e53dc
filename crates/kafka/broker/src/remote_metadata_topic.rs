//! The settings with which `__remote_log_metadata` is created.

use std::str::FromStr;

use config::ServerConfig;

/// The topic settings that keep every record, whatever the broker's defaults are.
pub(crate) const FIXED_SETTINGS: [(&str, &str); 5] = [
    ("cleanup.policy", "delete"),
    ("remote.storage.enable", "false"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
    ("unclean.leader.election.enable", "false"),
];

/// `remote.log.metadata.topic.*`, which are settings of Kafka's metadata manager plugin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemoteMetadataTopic {
    pub(crate) partitions: i32,
    /// `None` follows the number of brokers.
    pub replication_factor: Option<i16>,
    /// `None` follows the replication factor.
    pub min_isr: Option<i16>,
}

impl Default for RemoteMetadataTopic {
    fn default() -> Self {
        Self { partitions: 50, replication_factor: None, min_isr: None }
    }
}

impl RemoteMetadataTopic {
    /// # Errors
    /// A message that names the invalid setting.
    pub fn of(config: &ServerConfig) -> Result<Self, String> {
        let default = Self::default();
        // Whoever has lowered the offsets topic's factor wants no more replicas here.
        let of_groups =
            config.given_replicas("offsets.topic.replication.factor").map(|it| it.min(3));
        Ok(Self {
            partitions: setting(config, "num.partitions", 1)?.unwrap_or(default.partitions),
            replication_factor: setting(config, "replication.factor", 1)?.or(of_groups),
            min_isr: setting(config, "min.isr", 1)?,
        })
    }

    /// Whether `remote.log.metadata.topic.retention.ms` sets a limit, which has no effect.
    ///
    /// # Errors
    /// A message that names the invalid setting.
    pub fn has_retention(config: &ServerConfig) -> Result<bool, String> {
        Ok(setting(config, "retention.ms", -1_i64)?.is_some_and(|ms| ms >= 0))
    }
}

/// As in Kafka, the setting is accepted with or without the plugin's prefix.
fn setting<T>(config: &ServerConfig, name: &str, least: T) -> Result<Option<T>, String>
where
    T: FromStr + PartialOrd + std::fmt::Display,
{
    let name = format!("remote.log.metadata.topic.{name}");
    let prefixed = format!("{}{name}", config.remote_log.metadata_manager_impl_prefix);
    let statics = config.static_config();
    let Some(text) = statics.get(&prefixed).or_else(|| statics.get(&name)) else { return Ok(None) };
    match text.trim().parse() {
        Ok(value) if value >= least => Ok(Some(value)),
        _ => Err(format!("{prefixed} must be a number of at least {least}, not {text}")),
    }
}
