//! Settings that name a Java class which enforces something. Ottla cannot load the class, and
//! without it would allow what the class forbids.
//!
//! Authorizers and storage plugins are checked where they are set up.

use crate::names;
use crate::static_config::StaticConfig;

const CREATE_TOPIC_POLICY: &str = "create.topic.policy.class.name";
const ALTER_CONFIG_POLICY: &str = "alter.config.policy.class.name";

/// The settings, each with its replacement.
const ENFORCING: &[(&str, &str)] = &[
    (ALTER_CONFIG_POLICY, "ACLs for AlterConfigs, or the limits of tenants"),
    ("client.quota.callback.class", "client quotas and log.dirs.min.free.bytes"),
    (
        CREATE_TOPIC_POLICY,
        "topic.policy.min.replication.factor, topic.policy.max.partitions and \
         topic.policy.name.pattern",
    ),
    (
        "principal.builder.class",
        "ssl.principal.mapping.rules, sasl.kerberos.principal.to.local.rules or \
         sasl.oauthbearer.sub.claim.name",
    ),
    ("sasl.oauthbearer.jwt.validator.class", "the other sasl.oauthbearer.* settings"),
    ("sasl.server.callback.handler.class", "SCRAM users, LDAP or the sasl.oauthbearer.* settings"),
    ("ssl.engine.factory.class", "ssl.keystore.*, ssl.truststore.* and ssl.client.auth"),
];

const KAFKA_PACKAGE: &str = "org.apache.kafka.common.security.";

/// Apache Kafka's own classes. Some have been in several packages below [`KAFKA_PACKAGE`].
const KAFKA_CLASSES: &[&str] = &[
    "BrokerJwtValidator",
    "ClientJwtValidator",
    "CommonNameLoggingSslEngineFactory",
    "DefaultJwtValidator",
    "DefaultKafkaPrincipalBuilder",
    "DefaultSslEngineFactory",
    "OAuthBearerUnsecuredValidatorCallbackHandler",
    "OAuthBearerValidatorCallbackHandler",
    "PlainServerCallbackHandler",
    "SaslServerCallbackHandler",
    "ScramServerCallbackHandler",
];

/// Other classes whose behaviour is built in.
const VENDOR_CLASSES: &[&str] = &[
    "io.confluent.kafka.security.authenticator.OAuthKafkaPrincipalBuilder",
    "io.confluent.security.auth.provider.ldap.LdapAuthenticateCallbackHandler",
    "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder",
];

/// A setting whose Java class would enforce something in Apache Kafka. It omits the value, which
/// may come from a config provider.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}. {}", self.problem(), self.remedy())]
pub struct UnenforcedClass {
    setting: String,
    replacement: &'static str,
}

impl UnenforcedClass {
    /// `name` may have the prefix of a listener and of a SASL mechanism.
    pub(crate) fn of(name: &str, class: &str) -> Option<Self> {
        let is_named = |plain: &str| match names::after_listener(name) {
            Some(rest) => rest.ends_with(plain),
            None => name == plain,
        };
        let &(_, replacement) = ENFORCING.iter().find(|(plain, _)| is_named(plain))?;
        let class = class.trim();
        let of_kafka = class.strip_prefix(KAFKA_PACKAGE).and_then(|rest| rest.rsplit('.').next());
        let is_built_in = class.is_empty()
            || VENDOR_CLASSES.contains(&class)
            || of_kafka.is_some_and(|simple| KAFKA_CLASSES.contains(&simple));
        (!is_built_in).then(|| Self { setting: name.to_owned(), replacement })
    }

    pub fn problem(&self) -> String {
        format!("{} is not enforced, because Ottla cannot load Java classes", self.setting)
    }

    pub fn remedy(&self) -> String {
        format!("Remove the setting, and use {} instead.", self.replacement)
    }
}

impl StaticConfig {
    /// Returns the settings whose classes Apache Kafka would enforce on this node.
    pub fn unenforced_classes(&self) -> Vec<UnenforcedClass> {
        let own = self.iter().filter(|(name, _)| self.applies_here(name));
        own.filter_map(|(name, class)| UnenforcedClass::of(name, class)).collect()
    }

    /// Brokers and controllers often share settings, but only controllers run policies, and each
    /// node has only some of the listeners.
    fn applies_here(&self, name: &str) -> bool {
        if matches!(name, CREATE_TOPIC_POLICY | ALTER_CONFIG_POLICY) {
            return self.get("process.roles").is_none_or(|roles| roles.contains("controller"));
        }
        let prefixed = name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'));
        let (Some((listener, _)), Some(listeners)) = (prefixed, self.get("listeners")) else {
            return true;
        };
        let mut bound = listeners.split(',').filter_map(|it| it.trim().split_once("://"));
        bound.any(|(own, _)| own.eq_ignore_ascii_case(listener))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Change, Operation, Origin, ServerConfig, Value, table};

    fn found(settings: &[(&str, &str)]) -> Vec<String> {
        let mut statics = StaticConfig::without_file("/data");
        for (name, value) in settings {
            statics.set(*name, *value, Origin::CommandLine);
        }
        statics.unenforced_classes().into_iter().map(|class| class.setting).collect()
    }

    #[test]
    fn a_custom_class_is_found_but_a_default_is_not() {
        for &(name, _) in ENFORCING {
            assert_eq!(found(&[(name, "com.example.Custom")]), [name]);
            let default = Value::default_of(table::find(table::broker(), name).unwrap());
            let default = default.map(|value| format!("{value} ")).unwrap_or_default();
            assert!(found(&[(name, default.as_str())]).is_empty(), "{name}");
        }
        for name in [
            "listener.name.controller.principal.builder.class",
            "listener.name.plaintext.scram-sha-512.sasl.server.callback.handler.class",
        ] {
            assert_eq!(found(&[(name, "org.apache.kafka.common.security.Custom")]), [name]);
        }
    }

    #[test]
    fn harmless_classes_are_accepted() {
        let settings = [
            ("process.roles", "broker"),
            (CREATE_TOPIC_POLICY, "com.example.Custom"),
            ("listener.name.absent.principal.builder.class", "com.example.Custom"),
            ("metric.reporters", "io.confluent.metrics.reporter.ConfluentMetricsReporter"),
            ("principal.builder.class", "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder"),
            ("sasl.login.callback.handler.class", "com.example.Custom"),
        ];
        assert_eq!(found(&settings), Vec::<String>::new());
    }

    #[test]
    fn a_custom_class_cannot_be_set_dynamically() {
        let config = ServerConfig::new(StaticConfig::without_file("/data")).unwrap();
        let name = "listener.name.plaintext.principal.builder.class";
        let change = Change { name, operation: Operation::Set, value: Some("com.example.Custom") };
        let error = config.check_broker_changes("1", &[change]).unwrap_err().to_string();
        assert!(error.contains(name) && error.contains("ssl.principal.mapping.rules"), "{error}");
    }
}
