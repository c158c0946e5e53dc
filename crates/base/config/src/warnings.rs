//! Warnings about settings that were accepted.

use crate::server::ServerConfig;
use crate::setting::Effect;
use crate::static_config::Origin;
use crate::table;
use crate::typos::with_meant;

/// Settings of older releases that do nothing in Apache Kafka 4.3 (kafka-configs §1 item 13).
const REMOVED: &[&str] = &[
    "inter.broker.protocol.version",
    "log.message.format.version",
    "log.message.timestamp.difference.max.ms",
    "log.message.downconversion.enable",
    "broker.id.generation.enable",
    "reserved.broker.max.id",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "group.coordinator.new.enable",
    "group.share.enable",
    "offsets.commit.required.acks",
    "delegation.token.master.key",
    "eligible.leader.replicas.enable",
    "auto.include.jmx.reporter",
    "leader.imbalance.per.broker.percentage",
];

/// Settings of Ottla 0.3.0 that turned on a protection.
pub(crate) const ALWAYS_ON: &[&str] = &[
    system_topics::PROTECT_SECRETS,
    "auto.replication.factor.enable",
    "principal.super.users.local",
    "sasl.scram.revoke.on.password.change",
];

/// Prefixes of the settings of plugins, providers and listeners.
const OPEN_ENDED: &[&str] = &[
    "connect.",
    "ksql.",
    "listener.name.",
    "config.providers.",
    "rlmm.config.",
    "rsm.config.",
    "remote.log.metadata.",
    "sql.",
];

/// Settings of the authorizer, which the table does not hold either.
pub(crate) const AUTHORIZER: &[&str] = &["super.users", "allow.everyone.if.no.acl.found"];

impl ServerConfig {
    /// Returns warnings about static settings without the expected effect, and about combinations
    /// that can cause problems.
    pub fn warnings(&self) -> Vec<String> {
        let statics = self.static_config();
        let is_own = |name: &&str| statics.origin(name) != Some(&Origin::BuiltIn);
        let names: Vec<&str> = statics.iter().map(|(name, _)| name).filter(is_own).collect();
        let mut warnings = Vec::new();
        for (surprise, text) in SURPRISES {
            let surprising = names.iter().filter(|name| surprise_of(name) == Some(*surprise));
            let surprising: Vec<&str> = surprising.copied().collect();
            if !surprising.is_empty() {
                let shown = surprising.into_iter().map(|name| match surprise {
                    Surprise::Unknown => with_meant(name),
                    _ => name.to_owned(),
                });
                warnings.push(format!("{text}: {}", shown.collect::<Vec<_>>().join(", ")));
            }
        }
        let invalid = statics.iter().filter(|(name, text)| table::balancer::is_ignored(name, text));
        warnings.extend(invalid.map(|(name, _)| format!("ignoring the invalid value of {name}")));
        warnings.extend(self.unwise());
        warnings
    }

    /// Returns the static settings that Apache Kafka does not know either, with what was probably
    /// meant.
    pub fn unknown_settings(&self) -> Vec<String> {
        let statics = self.static_config();
        let is_listed =
            |name: &&str| statics.origin(name) != Some(&Origin::BuiltIn) && is_unknown(name);
        statics.iter().map(|(name, _)| name).filter(is_listed).map(with_meant).collect()
    }

    fn unwise(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let (heartbeat, session) =
            (self.node.broker_heartbeat_interval_ms, self.node.broker_session_timeout_ms);
        if heartbeat > session / 2 {
            warnings.push(format!(
                "broker.heartbeat.interval.ms ({heartbeat} ms) must be less than or equal to half \
                 of the broker.session.timeout.ms ({session} ms), or a broker loses its session \
                 when one heartbeat is late"
            ));
        }
        if !self.node.process_roles.controller && self.listeners.controller_names.len() > 1 {
            warnings.push(format!(
                "controller.listener.names has multiple entries; only the first will be used since \
                 process.roles=broker: [{}]",
                self.listeners.controller_names.join(", ")
            ));
        }
        warnings
    }
}

/// Why a setting has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Surprise {
    NoEffectYet,
    Removed,
    AlwaysOn,
    Unknown,
}

const SURPRISES: &[(Surprise, &str)] = &[
    (Surprise::NoEffectYet, "these settings are not implemented yet and have no effect"),
    (Surprise::Removed, "ignoring settings that were removed from Apache Kafka"),
    (Surprise::AlwaysOn, "these settings can be removed, since their protection is always on"),
    (Surprise::Unknown, "ignoring unknown settings"),
];

/// Whether neither Ottla, Apache Kafka nor a plugin is known to have a setting.
pub(crate) fn is_unknown(name: &str) -> bool {
    surprise_of(name) == Some(Surprise::Unknown)
}

fn surprise_of(name: &str) -> Option<Surprise> {
    if REMOVED.contains(&name) || name.starts_with("zookeeper.") {
        return Some(Surprise::Removed);
    }
    if ALWAYS_ON.contains(&name) {
        return Some(Surprise::AlwaysOn);
    }
    let Some(row) = table::find(table::broker(), name) else {
        let open_ended = OPEN_ENDED.iter().any(|prefix| name.starts_with(prefix));
        let known = open_ended || AUTHORIZER.contains(&name);
        return (!known).then_some(Surprise::Unknown);
    };
    // Settings for parts that Ottla does not have need no warning.
    (row.effect == Effect::NotYet).then_some(Surprise::NoEffectYet)
}

#[cfg(test)]
mod tests {
    use crate::{Origin, ServerConfig, StaticConfig};

    #[track_caller]
    fn check(settings: &[(&str, &str)], expected: &[&str]) {
        let mut statics = StaticConfig::without_file("/data");
        for (name, value) in settings {
            statics.set(*name, *value, Origin::CommandLine);
        }
        assert_eq!(ServerConfig::new(statics).unwrap().warnings(), expected);
    }

    #[test]
    fn what_has_no_effect_is_said() {
        check(&[], &[]);
        let settings = [
            ("ssl.protocol", "TLSv1.3"),
            ("num.partitns", "3"),
            ("log.dir.s", "/data"),
            ("my.own", "x"),
            ("zookeeper.connect", "a:1"),
            ("log.dir.failure.timeout.ms", "5000"),
        ];
        let expected = [
            "these settings are not implemented yet and have no effect: \
             log.dir.failure.timeout.ms, ssl.protocol",
            "ignoring settings that were removed from Apache Kafka: zookeeper.connect",
            "ignoring unknown settings: log.dir.s (did you mean log.dirs?), my.own, num.partitns \
             (did you mean num.partitions?)",
        ];
        check(&settings, &expected);
    }

    #[test]
    fn a_file_that_turns_a_protection_on_or_off_is_accepted() {
        let settings = [
            ("authorizer.protect.secret.topics", "true"),
            ("auto.replication.factor.enable", "false"),
            ("principal.super.users.local", "true"),
            ("sasl.scram.revoke.on.password.change", "false"),
        ];
        let expected = "these settings can be removed, since their protection is always on: \
                        authorizer.protect.secret.topics, auto.replication.factor.enable, \
                        principal.super.users.local, sasl.scram.revoke.on.password.change";
        check(&settings, &[expected]);
    }

    #[test]
    fn a_stored_setting_that_turned_a_protection_on_is_not_listed() {
        let config = ServerConfig::new(StaticConfig::without_file("/data")).unwrap();
        let stored = [(system_topics::PROTECT_SECRETS.to_owned(), "true".to_owned())];
        let (config, left_out) = config.with_dynamic(stored.clone().into(), stored.into()).unwrap();
        assert!(left_out.is_empty(), "{left_out:?}");
        assert!(config.cluster_settings().is_empty() && config.broker_settings().is_empty());
    }

    #[test]
    fn what_is_meant_for_others_is_no_matter() {
        let settings = [
            ("security.providers", "x"),
            ("listener.name.plaintext.max.connections", "5"),
            ("super.users", "User:admin"),
        ];
        check(&settings, &[]);
    }
}
