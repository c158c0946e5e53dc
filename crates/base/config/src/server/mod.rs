//! The settings of a server, typed, as one immutable snapshot.
//!
//! A server is started from its static configuration ([`StaticConfig`]: a file, overrides, the
//! environment); while it runs, dynamic settings of the cluster and of this broker lie over it.
//! Each change makes a new [`ServerConfig`]; whoever holds one sees the same values throughout.

mod areas;
mod balancer;
mod checks;
mod listeners;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use areas::{
    ConnectionOverrides, FetchConfig, FlushBeforeAck, GroupCoordinatorConfig, LogManagerConfig,
    MetadataLogConfig, MetricsConfig, MigrationPolicy, NetworkConfig, NodeConfig, ProductsConfig,
    QuorumConfig, QuotaConfig, RemoteLogConfig, ReplicationConfig, Roles, ShareConfig,
    ThrottleConfig, TransactionConfig,
};
pub use listeners::{ListenerLimits, Listeners, parse_protocol_map};

use crate::cluster::{self, OwnValue};
use crate::encryption::EncryptionConfig;
use crate::error::Error;
use crate::fields::Values;
use crate::iceberg::IcebergConfig;
use crate::log_config::TopicDefaults;
use crate::names;
use crate::setting::DefaultValue;
use crate::static_config::{Origin, StaticConfig};
use crate::table;
use crate::value::Value;

/// Dynamic settings by name, as the metadata log holds them.
pub type DynamicSettings = BTreeMap<String, String>;

/// The configuration for all parts of a server.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// Identity and general behaviour of the node.
    pub node: NodeConfig,
    /// Listeners and advertised addresses.
    pub listeners: Listeners,
    /// Metrics and where they are served.
    pub metrics: MetricsConfig,
    /// What it serves besides Kafka's protocol.
    pub products: ProductsConfig,
    /// Sockets, connections, what may be in flight.
    pub network: NetworkConfig,
    /// The controller quorum.
    pub quorum: QuorumConfig,
    /// The metadata log.
    pub metadata_log: MetadataLogConfig,
    /// Log directories and their upkeep.
    pub log_manager: LogManagerConfig,
    /// The defaults of topics.
    pub topic_defaults: TopicDefaults,
    /// Replicas and leadership.
    pub replication: ReplicationConfig,
    pub encryption: EncryptionConfig,
    /// The catalog and the warehouse of Iceberg tables.
    pub iceberg: IcebergConfig,
    /// Tiered storage.
    pub remote_log: RemoteLogConfig,
    /// Limits for the bandwidth of replication.
    pub throttle: ThrottleConfig,
    pub quota: QuotaConfig,
    /// Limits of fetches.
    pub fetch: FetchConfig,
    /// Groups and committed offsets.
    pub group_coordinator: GroupCoordinatorConfig,
    /// Transactions and idempotent producers.
    pub transaction: TransactionConfig,
    /// Share groups and their coordinator.
    pub share: ShareConfig,
    /// The node's own settings, without those that it inherits or that follow from `services.*`.
    given: Arc<StaticConfig>,
    statics: StaticConfig,
    cluster: DynamicSettings,
    broker: DynamicSettings,
    values: Values,
}

impl ServerConfig {
    /// The configuration a server starts with.
    ///
    /// # Errors
    /// For a value of the wrong type or out of bounds, a required setting that is missing, or
    /// settings that contradict each other (kafka-configs §1 item 10).
    pub fn new(mut statics: StaticConfig) -> Result<ServerConfig, Error> {
        let given = Arc::new(statics.clone());
        crate::services::apply(&mut statics);
        let none = DynamicSettings::new;
        Self::build(given, statics.clone(), none(), none()).map_err(|error| statics.conceal(error))
    }

    /// This configuration with these [cluster settings](crate::cluster) in place of those that it has
    /// inherited so far. The node's own values win over them.
    ///
    /// # Errors
    /// As [`ServerConfig::new`].
    pub fn inheriting(&self, values: &BTreeMap<String, String>) -> Result<ServerConfig, Error> {
        let mut statics = StaticConfig::clone(&self.given);
        cluster::inherit(&mut statics, values);
        crate::services::apply(&mut statics);
        let given = Arc::clone(&self.given);
        let config = Self::build(given, statics.clone(), self.cluster.clone(), self.broker.clone());
        config.map_err(|error| statics.conceal(error))
    }

    /// The cluster settings for which this node has a value of its own.
    pub fn own_cluster_settings(&self) -> BTreeMap<String, OwnValue> {
        cluster::own_values(&self.given)
    }

    /// The replication factor or minimum ISR that this node's static configuration has under a name.
    /// `None` leaves it to the cluster, which follows the number of its brokers.
    pub fn given_replicas(&self, name: &str) -> Option<i16> {
        let count: i64 = self.statics.get(name)?.trim().parse().ok()?;
        (count != -1).then(|| i16::try_from(count).unwrap_or(i16::MAX))
    }

    /// Whether a listener for `localhost` also listens on `::1`. A node that the user has described
    /// binds what Kafka would, and ACLs that name the host `127.0.0.1` must keep matching.
    pub fn uses_both_loopbacks(&self) -> bool {
        self.statics.origin("process.roles") == Some(&Origin::BuiltIn)
            && self.statics.get("authorizer.class.name").is_none()
    }

    /// This configuration with other dynamic settings: those of the whole cluster, and those of
    /// this broker, which win over them. Single settings that cannot be had, such as those another
    /// release stored, are left out and returned.
    ///
    /// # Errors
    /// When the settings contradict each other; the caller keeps its old configuration then.
    pub fn with_dynamic(
        &self,
        mut cluster: DynamicSettings,
        mut broker: DynamicSettings,
    ) -> Result<(ServerConfig, Vec<Error>), Error> {
        let mut left_out = Vec::new();
        retain_valid(&mut cluster, true, &mut left_out);
        retain_valid(&mut broker, false, &mut left_out);
        Ok((self.with_dynamic_strictly(cluster, broker)?, left_out))
    }

    pub(crate) fn with_dynamic_strictly(
        &self,
        cluster: DynamicSettings,
        broker: DynamicSettings,
    ) -> Result<ServerConfig, Error> {
        let given = Arc::clone(&self.given);
        Self::build(given, self.statics.clone(), cluster, broker)
            .map_err(|it| self.statics.conceal(it))
    }

    fn build(
        given: Arc<StaticConfig>,
        statics: StaticConfig,
        cluster: DynamicSettings,
        broker: DynamicSettings,
    ) -> Result<ServerConfig, Error> {
        let values = effective(&statics, &cluster, &broker)?;
        checks::check_connection_overrides(&values)?;
        let config = ServerConfig {
            node: NodeConfig::read(&values)?,
            listeners: Listeners::read(&values, &statics, &cluster, &broker)?,
            metrics: MetricsConfig::read(&values)?,
            products: ProductsConfig::read(&values)?,
            network: NetworkConfig::read(&values)?,
            quorum: QuorumConfig::read(&values)?,
            metadata_log: MetadataLogConfig::read(&values)?,
            log_manager: LogManagerConfig::read(&values)?,
            topic_defaults: TopicDefaults::of_broker(&values, &statics),
            replication: ReplicationConfig::read(&values)?,
            encryption: EncryptionConfig::read(&values)?,
            iceberg: IcebergConfig::read(&values)?,
            remote_log: RemoteLogConfig::read(&values)?,
            throttle: ThrottleConfig::read(&values)?,
            quota: QuotaConfig::read(&values)?,
            fetch: FetchConfig::read(&values)?,
            group_coordinator: GroupCoordinatorConfig::read(&values)?,
            transaction: TransactionConfig::read(&values)?,
            share: ShareConfig::read(&values)?,
            given,
            statics,
            cluster,
            broker,
            values,
        };
        checks::check(&config)?;
        Ok(config)
    }

    /// The configuration at the start.
    pub fn static_config(&self) -> &StaticConfig {
        &self.statics
    }

    /// The dynamic settings of the whole cluster.
    pub fn cluster_settings(&self) -> &DynamicSettings {
        &self.cluster
    }

    /// The dynamic settings of this broker.
    pub fn broker_settings(&self) -> &DynamicSettings {
        &self.broker
    }

    /// Returns all static and dynamic values as they were written.
    pub(crate) fn originals(&self) -> BTreeMap<&str, &str> {
        let hidden = hidden_names(&self.cluster, &self.broker);
        let fixed = self.statics.iter().filter(|(name, _)| !hidden.contains(name));
        let dynamic = self.cluster.iter().chain(&self.broker);
        fixed.chain(dynamic.map(|(name, value)| (name.as_str(), value.as_str()))).collect()
    }

    /// The effective value of a setting in the table; none if it has no value.
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.values.get(name)
    }

    /// The effective value of a string or password; empty if it has none.
    pub fn text_of(&self, name: &str) -> &str {
        match self.value(name) {
            Some(Value::String(text)) => text,
            Some(Value::Password(password)) => password.reveal(),
            _ => "",
        }
    }

    /// The effective value of an int or long; 0 if it has none or is negative.
    pub fn number_of(&self, name: &str) -> u64 {
        match self.value(name) {
            Some(Value::Int(value)) => u64::try_from(*value).unwrap_or(0),
            Some(Value::Long(value)) => u64::try_from(*value).unwrap_or(0),
            _ => 0,
        }
    }
}

/// Drops settings that cannot be dynamic, and adds the reason to `left_out`.
fn retain_valid(settings: &mut DynamicSettings, of_cluster: bool, left_out: &mut Vec<Error>) {
    // 0.3.0 stored one of these in every new cluster. It is no setting to list or to copy.
    settings.retain(|name, _| !crate::warnings::ALWAYS_ON.contains(&name.as_str()));
    settings.retain(|name, text| {
        let why = if names::is_read_only(name) {
            "it cannot be updated dynamically"
        } else if names::is_only_of_listeners(name) {
            "it can only be updated per listener, with the listener prefix"
        } else if of_cluster && names::is_per_broker(name) {
            "it can only be updated per broker"
        } else {
            let error = names::check_dynamic(name, text).err();
            left_out.extend(error.clone());
            return error.is_none();
        };
        left_out.push(Error::rejected(format!("ignoring dynamic setting {name}: {why}")));
        false
    });
}

/// The value of every setting in the table: dynamic for this broker, dynamic for the cluster,
/// static, default; the first that is there (kafka-configs §1 item 1).
fn effective(
    statics: &StaticConfig,
    cluster: &DynamicSettings,
    broker: &DynamicSettings,
) -> Result<Values, Error> {
    let hidden = hidden_names(cluster, broker);
    let mut values = Values::new();
    for row in table::rows(table::broker()) {
        let dynamic = broker.get(row.name).or_else(|| cluster.get(row.name)).map(String::as_str);
        let is_hidden = hidden.contains(&row.name);
        let is_used = |text: &&str| !is_hidden && !table::balancer::is_ignored(row.name, text);
        let fixed = || statics.value_or_synonym(row.name).filter(is_used);
        let value = match dynamic.or_else(fixed) {
            Some(text) => Some(row.parse(text)?),
            None => Value::default_of(row),
        };
        if value.is_none() {
            if matches!(row.default, DefaultValue::Required) {
                return Err(Error::Missing { name: row.name.to_owned() });
            }
            row.valid.check(row.name, None)?;
        }
        values.extend(value.map(|value| (row.name, value)));
    }
    for row in table::rows(table::BROKER_DYNAMIC_ONLY) {
        let dynamic = broker.get(row.name).or_else(|| cluster.get(row.name));
        let value = match dynamic {
            Some(text) => Some(row.parse(text)?),
            None => Value::default_of(row),
        };
        values.extend(value.map(|value| (row.name, value)));
    }
    Ok(values)
}

/// Static settings that a dynamic one of the same meaning hides.
fn hidden_names(cluster: &DynamicSettings, broker: &DynamicSettings) -> Vec<&'static str> {
    let dynamic = cluster.keys().chain(broker.keys());
    dynamic.flat_map(|name| names::hides(name)).copied().collect()
}
