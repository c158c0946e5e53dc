//! Finds the row of a topic by its name.

use crate::table::*;
use crate::{CutOrder, Declaration, Mirror, SystemTopic};

const TENANT_INFIX: &str = ".tenant.";
/// Topics with these prefixes are a cluster's own, also those of other products and later releases.
const LOCAL_PREFIXES: [&str; 3] = ["__", "_confluent", OTTLA_PREFIX];

/// The broker setting with the principals whose ACLs for all topics apply to those with secrets.
pub const SECRET_READERS: &str = "authorizer.secret.topics.readers";
/// The broker setting by which 0.3.0 took the topics with secrets out of ACLs for all topics. It
/// has no row in the table of settings: only an upgrade reads it, for the first [`SECRET_READERS`].
pub const PROTECT_SECRETS: &str = "authorizer.protect.secret.topics";

/// Returns all rows. Of those that match a name, the first counts.
pub fn all() -> impl Iterator<Item = &'static SystemTopic> {
    DECLARATIONS.iter().flat_map(|service| service.topics)
}

/// Returns the row of a topic with its default name, the cluster's own or a tenant's.
pub fn find(name: &str) -> Option<&'static SystemTopic> {
    split(name).map(|(row, _)| row).or_else(|| all().find(|row| row.matches(name)))
}

/// The name of a topic or group that a service keeps for a tenant. It is outside the tenant, because
/// the service trusts what it reads there.
pub fn for_tenant(kind: &str, tenant: &str) -> String {
    format!("{kind}{TENANT_INFIX}{tenant}")
}

/// The tenant for which a service keeps this topic.
pub fn tenant_of(name: &str) -> Option<&str> {
    split(crate::appending::original(name)).map(|(_, tenant)| tenant)
}

fn split(name: &str) -> Option<(&'static SystemTopic, &str)> {
    let (kind, tenant) = name.split_once(TENANT_INFIX)?;
    Some((all().find(|row| row.per_tenant == Some(kind))?, tenant))
}

/// Whether only a coordinator writes to the topic. Kafka calls these topics internal.
pub fn is_of_coordinator(name: &str) -> bool {
    matches!(name, CONSUMER_OFFSETS | TRANSACTION_STATE | SHARE_GROUP_STATE)
}

/// Whether the name is by convention not an application's.
pub fn is_reserved(name: &str) -> bool {
    name.starts_with('_')
}

/// Whether a mirror link may copy the topic without its service.
pub fn is_mirrored(name: &str) -> bool {
    let row = all().find(|row| row.matches(name));
    row.is_none_or(|row| matches!(row.mirror, Mirror::Copy | Mirror::WithService))
        && !crate::appending::is_temporary(name)
        && !LOCAL_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// A service of the cluster, or of one tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instance<'a> {
    /// [`Declaration::title`], or [`SystemTopic::part`].
    pub title: &'static str,
    pub tenant: Option<&'a str>,
}

impl std::fmt::Display for Instance<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.title)?;
        self.tenant.map_or(Ok(()), |tenant| write!(f, " of tenant {tenant}"))
    }
}

/// The names that the nodes of one cluster have configured for system topics.
#[derive(Clone, Debug, Default)]
pub struct Names(Vec<(String, &'static SystemTopic)>);

impl Names {
    /// The names in the settings of a node, which `value_of` looks up.
    pub fn of<'a>(value_of: impl Fn(&str) -> Option<&'a str>) -> Self {
        let named =
            |row: &'static SystemTopic| Some((value_of(row.setting?)?.trim().to_owned(), row));
        Self(all().filter_map(named).collect())
    }

    /// Adds a setting of a node. One that names no system topic has no effect.
    pub fn add(&mut self, setting: &str, value: &str) {
        let row = all().find(|row| row.setting == Some(setting));
        self.0.extend(row.map(|row| (value.trim().to_owned(), row)));
    }

    /// Returns the row of a topic, which may also belong to a worker or server outside the nodes.
    pub fn classify(
        &self,
        name: &str,
        is_compacted: bool,
        partitions: usize,
    ) -> Option<&'static SystemTopic> {
        // Workers create a config topic with this shape, but Ottla's also accept an existing one with another.
        let has_shape = is_compacted && partitions == 1;
        let has_word = |words: [&str; 2]| name.split(['-', '_', '.']).any(|it| words.contains(&it));
        let has_words = has_word(["connect", "mm2"]) && has_word(["config", "configs"]);
        let may_be_configs = is_usual(name, "config") && (has_shape || has_words);
        // A tenant's own servers and MirrorMaker put a prefix before the default names.
        let is_commands = |at: usize| find(&name[at..]).is_some_and(|row| row.name == SQL_COMMANDS);
        match self.known(name) {
            None if may_be_configs || name.ends_with(CONNECT_CONFIGS) => find(CONNECT_CONFIGS),
            None if name.find(SQL_PREFIX).is_some_and(is_commands) => find(SQL_COMMANDS),
            known => known,
        }
    }

    /// Whether a topic is declared to hold secrets. The authorizer asks, so an application's topic
    /// is ruled out without a search of the table.
    pub fn holds_secrets(&self, name: &str) -> bool {
        let name = crate::appending::original(name);
        self.may_be_known(name) && self.known(name).is_some_and(|row| row.holds_secrets)
    }

    /// See [`SystemTopic::holds_definitions`].
    pub fn holds_definitions(&self, name: &str) -> bool {
        self.may_be_known(name) && self.known(name).is_some_and(SystemTopic::holds_definitions)
    }

    /// Rules out most applications' topics without a search of the table.
    fn may_be_known(&self, name: &str) -> bool {
        is_reserved(name) || name == CONNECT_CONFIGS || self.0.iter().any(|it| it.0 == name)
    }

    /// Also counts the usual names of the topics of workers and servers outside the nodes.
    pub fn may_hold_secrets(&self, name: &str) -> bool {
        self.classify(crate::appending::original(name), false, 0)
            .is_some_and(|row| row.holds_secrets)
    }

    /// A wrong guess costs an application's topic only the last moment before the cut.
    pub fn cut_order(&self, name: &str) -> CutOrder {
        match self.known(name) {
            Some(row) => row.cut_order,
            None if is_usual(name, "offset") => CutOrder::BeforeRecords,
            None => CutOrder::WithRecords,
        }
    }

    /// Returns the instance that a topic belongs to, and the topic's row. The groups of SQL queries are
    /// named like their topics, and so are found too.
    pub fn instance<'a>(&self, name: &'a str) -> Option<(Instance<'a>, &'static SystemTopic)> {
        let (tenant, row) = match name.split_once('.') {
            Some((tenant, rest)) if rest.starts_with(SQL_PREFIX) => (Some(tenant), find(rest)?),
            _ => (tenant_of(name), self.known(name)?),
        };
        let has_row = |it: &&Declaration| it.topics.iter().any(|it| it.name == row.name);
        let service = DECLARATIONS.iter().copied().find(has_row)?;
        Some((Instance { title: row.part.unwrap_or(service.title), tenant }, row))
    }

    fn known(&self, name: &str) -> Option<&'static SystemTopic> {
        let configured = self.0.iter().find(|(known, _)| known == name);
        configured.map(|(_, row)| *row).or_else(|| find(name))
    }
}

/// Workers outside the nodes name their topics freely; these are the usual names.
fn is_usual(name: &str, kind: &str) -> bool {
    (name.contains("connect") || name.split('.').any(|part| part.starts_with("mm2-")))
        && name.contains(kind)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Backup, Tenants};

    #[test]
    fn every_row_is_found_by_its_names() {
        for row in all() {
            assert_eq!(find(&row.name.replace('*', "x")).unwrap().name, row.name);
            if let Some(name) = row.per_tenant.map(|kind| for_tenant(kind, "acme")) {
                assert_eq!((find(&name).unwrap().name, tenant_of(&name)), (row.name, Some("acme")));
            }
        }
        assert_eq!(tenant_of("_schemas.tenant.acme.ottla-old"), Some("acme"));
        assert_eq!(tenant_of("orders.tenant.acme"), None);
        assert!(find(DEK_REGISTRY_KEYS).unwrap().matches("_dek_registry_keys-eu"));
        assert!(find("_schemas-eu").is_none());
        assert!(find("_dek_registry_keys_eu.ottla-old").is_none());
    }

    #[test]
    fn the_authorizer_knows_every_secret_topic() {
        for row in all() {
            let of_tenant = row.per_tenant.map(|kind| for_tenant(kind, "acme"));
            for name in of_tenant.into_iter().chain([row.name.replace('*', "x")]) {
                for suffix in ["", crate::appending::OLD, crate::appending::NEW] {
                    let name = format!("{name}{suffix}");
                    assert_eq!(Names::default().holds_secrets(&name), row.holds_secrets, "{name}");
                }
            }
        }
        assert!(Names::default().holds_secrets(ICEBERG_TOKEN_KEY));
    }

    #[test]
    fn declarations_are_consistent() {
        for service in DECLARATIONS {
            let (name, topics) = (service.name, service.topics);
            let has_instances = topics.iter().any(|row| row.per_tenant.is_some());
            assert_eq!(has_instances, service.tenants == Tenants::Instances, "{name}");
            assert!(
                topics.iter().all(|it| it.setting.is_none() || it.backup == Backup::Copy),
                "{name}"
            );
            assert!(
                service.effects.is_some() || !topics.iter().any(|it| it.defines_jobs),
                "{name}"
            );
        }
    }

    #[test]
    fn secrets_are_known_by_configuration_or_guessed_by_name_and_shape() {
        let mut names = Names::default();
        names.add("connect.config.storage.topic", " pipelines");
        for (name, is_compacted, partitions, holds_secrets) in [
            ("pipelines", true, 1, true),
            ("mm2-configs.a.internal", true, 1, true),
            ("acme.mm2-configs.a.internal", true, 1, true),
            ("connect-cluster-configs", false, 3, true),
            ("kafkaconnect-config", true, 1, true),
            ("kafkaconnect-configs", true, 1, true),
            ("myconnect-configs", false, 3, true),
            ("docker-connect-configs", false, 1, true),
            ("acme._confluent-ksql-x_command_topic", false, 1, true),
            ("device-connection-config", false, 1, false),
            ("device-connection-config", true, 3, false),
            ("robot_command_topic", false, 1, false),
        ] {
            let row = names.classify(name, is_compacted, partitions);
            assert_eq!(row.is_some_and(|row| row.holds_secrets), holds_secrets, "{name}");
        }
    }
}
