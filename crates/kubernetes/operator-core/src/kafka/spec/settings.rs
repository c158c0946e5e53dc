//! Reads `spec.kafka.config`, and derives the replication factors that it leaves open.

use std::collections::BTreeMap;

use config::{Effect, Mode, Origin, ServerConfig, StaticConfig, table};
use serde::{Deserialize, Serialize};

use super::{hosted, oauth};
use crate::Field;

/// The beginnings of the settings that follow from other fields.
const RESERVED: &[&str] = &[
    "advertised.",
    "authorizer.",
    "broker.id",
    "broker.rack",
    "cluster.bootstrap.",
    "connect.listeners",
    "controller.listener.names",
    "controller.quorum.auto.join.enable",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "cordoned.log.dirs",
    "inter.broker.listener.name",
    "listener.",
    "listeners",
    "log.dir",
    "metadata.log.dir",
    "metrics.listeners",
    "node.id",
    "process.roles",
    "sasl.",
    "security.",
    "ssl.",
    "super.users",
];

/// Settings with one of those beginnings that are free.
const FREE: &[&str] = &[
    // Nodes of 0.3.0 need it until they are upgraded, and so does the upgrade.
    system_topics::PROTECT_SECRETS,
    "log.dir.failure.timeout.ms",
    "log.dirs.min.free.bytes",
    "sasl.server.max.receive.size",
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.protocol",
];

pub(super) fn read(config: &Field<'_>) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    service_config::join();
    for (name, field) in config.entries() {
        let is_reserved = RESERVED.iter().any(|prefix| name.starts_with(prefix))
            || hosted::reserved().any(|setting| setting == name);
        if is_reserved && !FREE.contains(&name) {
            field.ignore("the operator sets it");
            continue;
        }
        let Some(value) = value(&field) else { continue };
        // It names principals as the broker does.
        if name == "principal.builder.class" && value == oauth::PRINCIPAL_BUILDER {
            continue;
        }
        let row = table::find(table::broker(), name);
        if let Some(Err(error)) = row.map(|row| row.parse(&value)) {
            field.error(format!("is invalid: {error}"));
        }
        // A policy or a principal builder that is skipped would let through what it should stop.
        let is_class = name.ends_with(".class") || name.ends_with(".class.name");
        if is_class && row.is_some_and(|row| row.effect != Effect::Works) {
            field.reject("Ottla cannot load Java classes");
        } else if row.is_some_and(|row| row.effect == Effect::Never) {
            field.ignore("it has no effect in Ottla");
            continue;
        } else if row.is_none() && !FREE.contains(&name) && report_unknown(&field, name, &value) {
            // Left out, so that a typing error restarts nothing.
            continue;
        }
        settings.insert(name.to_owned(), value);
    }
    settings
}

/// Reports a name that is neither a broker's own nor a plugin's, and returns whether it is one.
fn report_unknown(field: &Field<'_>, name: &str, value: &str) -> bool {
    let mut statics = StaticConfig::without_file("data");
    statics.set(name, value, Origin::CommandLine);
    let Ok(config) = ServerConfig::new(statics) else { return false };
    if let Some(misspelling) = config.misspellings().pop() {
        field.error(format!("is not a setting; did you mean {}?", misspelling.meant));
        return true;
    }
    let Some(warning) = config.warnings().pop() else { return false };
    field.ignore(warning.replace("ignoring unknown settings:", "there is no setting"));
    true
}

/// Reads the value of a setting.
pub(super) fn value(field: &Field<'_>) -> Option<String> {
    let value = field.scalar()?;
    let reference = value.split_once("${").and_then(|(_, rest)| rest.split_once('}'));
    if reference.is_some_and(|(inside, _)| inside.contains(':')) {
        field.reject("config providers are not resolved in broker settings");
    }
    Some(value)
}

/// Tells whether a setting can change for all brokers while they run.
pub(crate) fn is_dynamic(name: &str) -> bool {
    table::find(table::broker(), name)
        .is_some_and(|row| row.mode == Mode::ClusterWide && row.effect == Effect::Works)
}

/// The replication factors and minimum ISRs, by the name of their setting.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Factors(BTreeMap<String, usize>);

const DEFAULT: &str = "default.replication.factor";

/// A topic, the setting of its replication factor, and that of its minimum ISR.
const TOPICS: &[(Option<&str>, &str, Option<&str>)] = &[
    (None, DEFAULT, Some("min.insync.replicas")),
    (Some(system_topics::CONSUMER_OFFSETS), "offsets.topic.replication.factor", None),
    (
        Some(system_topics::TRANSACTION_STATE),
        "transaction.state.log.replication.factor",
        Some("transaction.state.log.min.isr"),
    ),
    (
        Some(system_topics::SHARE_GROUP_STATE),
        "share.coordinator.state.topic.replication.factor",
        Some("share.coordinator.state.topic.min.isr"),
    ),
    (
        Some(system_topics::REMOTE_LOG_METADATA),
        "remote.log.metadata.topic.replication.factor",
        Some("remote.log.metadata.topic.min.isr"),
    ),
];

impl Factors {
    /// What the settings leave open follows the number of brokers: up to three replicas, of which
    /// one may be missing.
    pub(crate) fn of(config: &BTreeMap<String, String>, brokers: usize) -> Result<Self, String> {
        let given = |name: &str| {
            let value = config.get(&format!("rlmm.config.{name}")).or_else(|| config.get(name));
            value.and_then(|value| value.trim().parse().ok())
        };
        let mut factors = BTreeMap::new();
        for (_, factor_name, min_name) in TOPICS {
            let factor = given(factor_name).unwrap_or_else(|| brokers.min(3));
            if factor > brokers {
                return Err(format!(
                    "spec.kafka.config.{factor_name} is {factor}, but the number of brokers is \
                     {brokers}"
                ));
            }
            factors.insert((*factor_name).to_owned(), factor);
            if let Some(name) = min_name {
                let min = given(name).unwrap_or(if factor < 3 { 1 } else { 2 });
                factors.insert((*name).to_owned(), min);
            }
        }
        Ok(Self(factors))
    }

    pub(crate) fn settings(&self) -> impl Iterator<Item = (String, String)> {
        self.0.iter().map(|(name, value)| (name.clone(), value.to_string()))
    }

    /// The replication factor of new topics.
    pub(crate) fn of_new_topics(&self) -> usize {
        self.0.get(DEFAULT).copied().unwrap_or(1)
    }

    /// Returns the internal topics with their replication factor and minimum ISR.
    pub(crate) fn internal(&self) -> BTreeMap<String, (usize, Option<usize>)> {
        let get = |name: &str| self.0.get(name).copied();
        let topics = TOPICS.iter().filter_map(|(topic, factor, min)| {
            Some(((*topic)?.to_owned(), (get(factor)?, min.and_then(get))))
        });
        topics.collect()
    }
}

#[cfg(test)]
mod tests {
    use system_topics::PROTECT_SECRETS;

    #[test]
    fn a_resource_can_protect_secret_topics() {
        let given = serde_json::json!({PROTECT_SECRETS: "true"});
        let reader = crate::spec::Reader::new(&given);
        assert_eq!(super::read(&reader.root())[PROTECT_SECRETS], "true");
    }
}
