//! Cluster settings: the static settings that a cluster stores once, and that its nodes inherit.
//!
//! They are kept in the metadata log as cluster-wide broker settings with reserved names, which
//! Apache Kafka and older releases store and ignore. The crate `cluster-settings` defines the values.

use std::collections::BTreeMap;

use system_topics::DECLARATIONS;
use system_topics::hidden::{self, Writer};

use crate::endpoint::{is_loopback, parse_host_port};
use crate::error::Error;
use crate::services::{ENABLED, EXPOSE};
use crate::setting::Kind;
use crate::static_config::{Origin, StaticConfig};
use crate::table;

pub const BACKUP_URL: &str = "backup.url";
pub const BACKUP_PASSPHRASE: &str = "backup.passphrase";
pub const TIERED_URL: &str = "remote.log.storage.url";
/// A part of the tiered store's location.
pub const TIERED_PREFIX: &str = "rsm.config.key.prefix";
pub const WAREHOUSE_URL: &str = "iceberg.warehouse.url";
pub const CATALOG_URI: &str = "iceberg.catalog.uri";
pub const CATALOG_WAREHOUSE: &str = "iceberg.catalog.warehouse";
pub const CATALOG_TOKEN_URI: &str = "iceberg.catalog.oauth2.server.uri";
pub const CATALOG_SECRETS: [&str; 2] = ["iceberg.catalog.credential", "iceberg.catalog.token"];

/// The settings besides `backup.*`, the catalog's secrets and the services' listeners.
const OTHERS: [&str; 12] = [
    TIERED_URL,
    TIERED_PREFIX,
    WAREHOUSE_URL,
    CATALOG_URI,
    CATALOG_WAREHOUSE,
    CATALOG_TOKEN_URI,
    "iceberg.catalog.scope",
    "iceberg.catalog.signing.name",
    "iceberg.catalog.signing.region",
    ENABLED,
    EXPOSE,
    "console.cluster.name",
];

/// The names of what a broker can lack.
pub mod need {
    pub const BACKUPS: &str = "backups";
    pub const TIERED_STORAGE: &str = "tiered-storage";
    pub const WAREHOUSE: &str = "warehouse";
    pub const SERVICES: &str = "services";
    /// Followed by the name of an encryption key.
    pub const KEY_PREFIX: &str = "key:";
    /// A topic that exists needs one of the others, so plans of reassignments leave the broker out.
    pub const SOME_REPLICAS: &str = "replicas";
}

/// Whether a cluster can store the setting for its nodes.
pub fn is_setting(name: &str) -> bool {
    is_live(name) || OTHERS.contains(&name) || CATALOG_SECRETS.contains(&name) || is_listener(name)
}

/// Whether a change takes effect while a node runs. Any other one does at its next start.
pub fn is_live(name: &str) -> bool {
    name.starts_with("backup.")
}

pub fn is_secret(name: &str) -> bool {
    // Only a node has the rows of `backup.*`.
    name == BACKUP_PASSPHRASE
        || table::find(table::broker(), name).is_some_and(|row| row.kind == Kind::Password)
}

pub fn is_listener(name: &str) -> bool {
    DECLARATIONS.iter().flat_map(|it| it.listeners).any(|it| it.setting == name)
}

/// Whether a stored name belongs to the cluster settings, so that no client may write it.
pub fn is_reserved(stored: &str) -> bool {
    hidden::writer(stored) == Some(Writer::ClusterSettings)
}

/// The hosts and ports of a listener setting; `None` for an item that is not an address.
fn addresses(value: &str) -> impl Iterator<Item = Option<(String, u16)>> {
    let items = value.split(',').map(str::trim).filter(|it| !it.is_empty() && *it != "auto");
    items.map(|item| {
        let address = item.split_once("://").map_or(item, |(_, rest)| rest);
        parse_host_port(address.trim_end_matches('/')).map(|it| (it.host, it.port))
    })
}

fn is_wildcard(host: &str) -> bool {
    matches!(host, "" | "0.0.0.0" | "::")
}

/// Whether the value opens a port to other hosts.
pub fn exposes(name: &str, value: &str) -> bool {
    if name == EXPOSE {
        return value.trim().eq_ignore_ascii_case("true");
    }
    is_listener(name) && addresses(value).any(|it| it.is_none_or(|(host, _)| !is_loopback(&host)))
}

/// Whether a value that one node was started with makes sense for every node. An empty one only turns
/// something off on that node, and a listener for one address or any port is that node's.
pub fn suits_all_nodes(name: &str, value: &str) -> bool {
    let is_general =
        |it: Option<(String, u16)>| it.is_some_and(|it| is_wildcard(&it.0) && it.1 > 0);
    if is_listener(name) {
        return addresses(value).next().is_some() && addresses(value).all(is_general);
    }
    !value.trim().is_empty()
}

/// Checks a value by itself. An empty one turns a feature off.
///
/// # Errors
/// It is not a cluster setting, or the value is not valid.
pub fn check(name: &str, value: &str) -> Result<(), Error> {
    let row = table::find(table::broker(), name);
    if name == TIERED_PREFIX || name == EXPOSE && value.trim().is_empty() {
        return Ok(());
    }
    let Some(row) = row.filter(|_| is_setting(name)) else {
        let advice = match row {
            Some(_) => "set it in each node's file, or with `ottla config set broker all`",
            None => "list them with `ottla config show cluster --all`",
        };
        return Err(Error::rejected(format!("{name} is not a cluster setting; {advice}")));
    };
    row.parse(value)?;
    let is_common = |it: Option<(String, u16)>| {
        it.is_some_and(|(host, _)| is_wildcard(&host) || is_loopback(&host))
    };
    if is_listener(name) && !addresses(value).all(is_common) {
        let reason = "every node gets this listener, so it needs a port, and localhost or no host";
        return Err(Error::invalid(name, value, reason));
    }
    Ok(())
}

/// A value that a node has from its own file, environment or command line.
#[derive(Clone, PartialEq, Eq)]
pub struct OwnValue {
    pub value: String,
    pub origin: Origin,
    /// Whether it is a secret, or has come from a config provider.
    pub is_hidden: bool,
}

/// Returns the cluster settings for which a node has a value of its own.
pub(crate) fn own_values(given: &StaticConfig) -> BTreeMap<String, OwnValue> {
    let mut own = BTreeMap::new();
    for (name, value) in given.iter().filter(|(name, _)| is_setting(name)) {
        let Some(origin) = given.origin(name).filter(|it| **it != Origin::BuiltIn) else {
            continue;
        };
        // With a plugin's class, the prefix belongs to a location that the cluster does not store.
        if name == TIERED_PREFIX && given.get(TIERED_URL).is_none() {
            continue;
        }
        let is_hidden = is_secret(name) || given.is_provided(name);
        let value = if is_secret(name) { value } else { value.trim() }.to_owned();
        own.insert(name.to_owned(), OwnValue { value, origin: origin.clone(), is_hidden });
    }
    own
}

/// Adds the values for which the node has none of its own.
pub(crate) fn inherit(settings: &mut StaticConfig, values: &BTreeMap<String, String>) {
    // Kafka's way to name another store, or to have none.
    let has_other_store = settings.get("remote.log.storage.manager.class.name").is_some()
        || settings.get("remote.log.storage.system.enable").is_some_and(|it| it.trim() == "false");
    for (name, value) in values {
        let is_own = settings.origin(name).is_some_and(|it| *it != Origin::BuiltIn);
        if is_own || has_other_store && [TIERED_URL, TIERED_PREFIX].contains(&name.as_str()) {
            continue;
        }
        if name == TIERED_URL {
            settings.tier_to(value);
        }
        settings.set(name, value, Origin::Cluster);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServerConfig;

    fn inheriting(arguments: &[&str], stored: &[(&str, &str)]) -> ServerConfig {
        let mut settings = StaticConfig::without_file("/data");
        for argument in arguments {
            settings.set_argument(argument).unwrap();
        }
        let stored = stored.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        ServerConfig::new(settings).unwrap().inheriting(&stored.collect()).unwrap()
    }

    #[test]
    fn an_own_value_wins_and_an_empty_one_is_off() {
        let stored = [(TIERED_URL, "s3://b/tier"), (WAREHOUSE_URL, "s3://b/tables")];
        let plain = inheriting(&[], &stored);
        assert!(plain.remote_log.is_enabled() && plain.remote_log.compaction_enable);
        assert_eq!(plain.static_config().origin(WAREHOUSE_URL), Some(&Origin::Cluster));
        assert!(plain.own_cluster_settings().is_empty());

        let own = inheriting(&["iceberg.warehouse.url=s3://c", "remote.log.storage.url="], &stored);
        assert_eq!(own.iceberg.warehouse_url, "s3://c");
        assert!(!own.remote_log.is_enabled());
        assert_eq!(own.own_cluster_settings().len(), 2);

        let off = inheriting(&["remote.log.storage.system.enable=false"], &stored);
        assert!(!off.remote_log.is_enabled());
    }

    #[test]
    fn a_value_that_the_cluster_no_longer_has_is_gone() {
        let tiered = inheriting(&[], &[(TIERED_URL, "s3://b/tier")]);
        assert!(!tiered.inheriting(&BTreeMap::new()).unwrap().remote_log.is_enabled());
    }

    #[test]
    fn own_and_inherited_settings_of_services_combine() {
        let config = inheriting(&["services.expose=true"], &[(ENABLED, "console")]);
        let value = |name| config.static_config().get(name);
        assert_eq!(value("console.listeners"), Some("https://:8080"));
        assert_eq!(value("amqp.listeners"), Some(""));
        assert_eq!(config.own_cluster_settings().keys().collect::<Vec<_>>(), [EXPOSE]);

        let closed = inheriting(&["services.expose="], &[(EXPOSE, "true")]);
        assert_eq!(closed.static_config().get("console.listeners"), None);
    }

    #[test]
    fn only_a_listener_of_all_interfaces_is_taken_from_a_node() {
        for (value, is_exposed, suits, is_valid) in [
            ("amqp://:5672", true, true, true),
            ("amqp://0.0.0.0:5672,amqps://[::]:5671", true, true, true),
            ("amqp://:0", true, false, true),
            ("amqp://localhost:5672", false, false, true),
            ("amqp://kafka1:5672", true, false, false),
            ("nonsense", true, false, false),
            ("", false, false, true),
        ] {
            let name = "amqp.listeners";
            assert_eq!(exposes(name, value), is_exposed, "{value}");
            assert_eq!(suits_all_nodes(name, value), suits, "{value}");
            assert_eq!(check(name, value).is_ok(), is_valid, "{value}");
        }
        assert!(check("log.dirs", "/a").is_err() && check(EXPOSE, "perhaps").is_err());
    }
}
