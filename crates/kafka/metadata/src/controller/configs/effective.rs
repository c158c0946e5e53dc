//! Finds the configuration in effect for a topic, and its source.

use std::collections::BTreeMap;

use config::table::{self, TOPIC};
use config::{Setting, Value};
use sorting::SharedSort as _;
use wire::Str;

use super::{MIN_INSYNC_REPLICAS, UNCLEAN_LEADER_ELECTION_ENABLE};
use crate::controller::Controller;
use crate::image::{ConfigMap, Partition, ResourceType};

/// The source of a value. The codes are those of `DescribeConfigs` (kafka-configs 1.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    Topic,
    /// Set for one broker while it runs.
    DynamicBroker,
    /// Set for all brokers while they run.
    DynamicDefaultBroker,
    /// Set in the configuration file.
    StaticBroker,
    /// Not set anywhere.
    Default,
}

impl ConfigSource {
    /// Returns the code in the protocol.
    pub fn code(self) -> i8 {
        match self {
            Self::Topic => 1,
            Self::DynamicBroker => 2,
            Self::DynamicDefaultBroker => 3,
            Self::StaticBroker => 4,
            Self::Default => 5,
        }
    }
}

/// A configuration in effect for a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct EffectiveConfig {
    pub name: &'static str,
    pub value: Option<Str>,
    pub source: ConfigSource,
    /// True if the value is secret and must not be shown.
    pub is_sensitive: bool,
}

impl Controller {
    /// Returns all configurations in effect for a topic, sorted by name. `of_topic` are the ones
    /// set for the topic itself.
    pub(in crate::controller) fn effective_topic_configs(
        &self,
        of_topic: &BTreeMap<Str, Str>,
    ) -> Vec<EffectiveConfig> {
        let mut all: Vec<_> = table::rows(TOPIC)
            .filter(|row| row.is_listed() || of_topic.contains_key(row.name))
            .map(|row| self.effective_topic_config(row, Some(of_topic)))
            .collect();
        all.shared_sort_by_key(|it| it.name);
        all
    }

    /// The same for a topic that is being created with this first partition.
    pub(in crate::controller) fn configs_of_new_topic(
        &self,
        topic: &str,
        of_topic: &BTreeMap<Str, Str>,
        first: Option<&Partition>,
    ) -> Vec<EffectiveConfig> {
        let mut all = self.effective_topic_configs(of_topic);
        if let Some(partition) = first
            && let Some(entry) = all.iter_mut().find(|it| it.name == MIN_INSYNC_REPLICAS)
            && entry.source != ConfigSource::Topic
            && entry.value.as_deref() == Some("1")
        {
            entry.value = Some(Str::from(self.image.min_isr(topic, partition, 1).to_string()));
        }
        all
    }

    fn effective_topic_config(
        &self,
        row: &'static Setting,
        of_topic: Option<&ConfigMap>,
    ) -> EffectiveConfig {
        let (value, source) = self.topic_config_value(row, of_topic);
        EffectiveConfig { name: row.name, value, source, is_sensitive: row.secret() }
    }

    /// Looks for a value in this order: the topic, this node, all nodes, the configuration file,
    /// the default.
    pub(super) fn topic_config_value(
        &self,
        row: &'static Setting,
        of_topic: Option<&ConfigMap>,
    ) -> (Option<Str>, ConfigSource) {
        if let Some(value) = of_topic.and_then(|configs| configs.get(row.name)) {
            if system_topics::settings::is_inherited(value) {
                return (Some(Str::copy_from(value.trim())), ConfigSource::DynamicDefaultBroker);
            }
            return (Some(value.clone()), ConfigSource::Topic);
        }
        let configs = &self.image.configs;
        let node_id = self.settings.node_id().to_string();
        let of_node = configs.of(ResourceType::Broker, &node_id);
        let of_cluster = configs.of(ResourceType::Broker, "");
        let dynamic = [
            (of_node, ConfigSource::DynamicBroker),
            (of_cluster, ConfigSource::DynamicDefaultBroker),
        ];
        for (configs, source) in dynamic {
            let found = row
                .synonyms
                .iter()
                .find_map(|synonym| Some(scaled(configs?.get(synonym.name)?, synonym.scale)));
            if found.is_some() {
                return (found, source);
            }
        }
        let of_file = self.settings.server.static_config();
        let found = row
            .synonyms
            .iter()
            .find_map(|synonym| Some(scaled(of_file.get(synonym.name)?, synonym.scale)));
        if found.is_some() {
            return (found, ConfigSource::StaticBroker);
        }
        let default = Value::default_of(row).map(|value| Str::from(value.to_string()));
        (default, ConfigSource::Default)
    }

    /// Returns a topic's value, parsed.
    pub(in crate::controller) fn topic_config(
        &self,
        topic: &str,
        key: &'static str,
    ) -> Option<Value> {
        let row = table::find(TOPIC, key)?;
        let of_topic = self.image.configs.of(ResourceType::Topic, topic);
        let (value, _) = self.topic_config_value(row, of_topic.map(|configs| &**configs));
        // A value stored by another release may be invalid here: then the default applies.
        row.parse(&value?).ok().or_else(|| Value::default_of(row))
    }

    /// Returns the number of in-sync replicas below which a partition's ISR is too small. It is never
    /// above the replication factor (kafka-semantics 38).
    pub(in crate::controller) fn effective_min_isr(
        &self,
        topic: &str,
        partition: &Partition,
    ) -> usize {
        let configured = self.image.min_isr(topic, partition, self.configured_min_isr(topic));
        match self.image.topics.partition(topic, 0) {
            Some(first) => configured.min(first.replicas.len()),
            None => configured,
        }
    }

    /// Returns a topic's `min.insync.replicas`, whatever its replication factor.
    pub(in crate::controller) fn configured_min_isr(&self, topic: &str) -> usize {
        match self.topic_config(topic, MIN_INSYNC_REPLICAS) {
            Some(Value::Int(value)) => usize::try_from(value).unwrap_or(1),
            _ => 1,
        }
    }

    /// Tells whether an unclean leader may be elected for a topic that has no other
    /// (kafka-semantics 58).
    pub(in crate::controller) fn is_unclean_election_enabled(&self, topic: &str) -> bool {
        let value = self.topic_config(topic, UNCLEAN_LEADER_ELECTION_ENABLE);
        matches!(value, Some(Value::Boolean(true)))
    }
}

/// Converts a broker's value to the unit of the topic's setting. As in Kafka, a value that is not a
/// number counts as 0.
pub(super) fn scaled(value: &str, scale: i64) -> Str {
    if scale == 1 {
        return Str::copy_from(value);
    }
    let units: i32 = value.trim().parse().unwrap_or(0);
    Str::from((i64::from(units) * scale).to_string())
}
