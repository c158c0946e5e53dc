//! Decides what a broker inherits, and what it says about itself.

use std::collections::BTreeMap;

use config::ServerConfig;
use config::cluster::{
    self, BACKUP_URL, CATALOG_SECRETS, CATALOG_TOKEN_URI, CATALOG_URI, CATALOG_WAREHOUSE, OwnValue,
    TIERED_PREFIX, TIERED_URL, WAREHOUSE_URL, need,
};

use crate::alteration::{has_password, location};
use crate::description::{NodeState, OwnSetting, UNTIL_RESTART};
use crate::directories::Directory;
use crate::sealing::NodeKey;
use crate::stored::Stored;

/// The settings that name an object store, each with what needs it.
pub const STORES: [(&str, &str); 3] = [
    (BACKUP_URL, need::BACKUPS),
    (TIERED_URL, need::TIERED_STORAGE),
    (WAREHOUSE_URL, need::WAREHOUSE),
];
/// A state has to fit into one setting, so it leaves out a longer value.
const SHOWN_BYTES_MAX: usize = 512;

/// Says why the broker cannot open the store at a URL, if it cannot. It sends no request.
pub type OpenStore<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The broker in this process.
#[derive(Clone)]
pub struct LocalNode {
    pub id: i32,
    pub incarnation: String,
    pub own: BTreeMap<String, OwnValue>,
    /// Whether its services have TLS and authentication if they listen on all interfaces.
    pub is_secure: bool,
    /// `None` until it is needed, and if it cannot be stored.
    pub key: Option<NodeKey>,
    /// If its data directory is a copy: the file that says so.
    pub copy_marker: Option<String>,
}

/// What a broker would inherit if it started now.
#[derive(Clone, Default)]
pub struct Inherited {
    /// With secrets in clear.
    pub values: BTreeMap<String, String>,
    lacks: BTreeMap<String, String>,
    awaits_secret: bool,
}

/// What a broker has found out by I/O, or by a look at all topics.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    pub has_tiered_topics: bool,
    /// Why it lacks each [`need`].
    pub lacks: BTreeMap<String, String>,
    /// Its `file://` stores, by setting.
    pub directories: BTreeMap<String, Directory>,
}

fn need_of(name: &str) -> &'static str {
    match name {
        TIERED_URL | TIERED_PREFIX => need::TIERED_STORAGE,
        _ if name.starts_with("backup.") => need::BACKUPS,
        _ if name.starts_with("iceberg.") && !cluster::is_listener(name) => need::WAREHOUSE,
        _ => need::SERVICES,
    }
}

impl LocalNode {
    /// Whether it has a value that the other brokers should know of.
    pub fn has_common_values(&self) -> bool {
        self.own.iter().any(|(name, own)| cluster::suits_all_nodes(name, &own.value))
    }

    pub fn inherit(&self, stored: &Stored, open: OpenStore<'_>) -> Inherited {
        let mut inherited = Inherited::default();
        for name in stored.settings.keys().filter(|name| !self.own.contains_key(*name)) {
            // The secrets of the cluster's catalog must not be sent to another one.
            if CATALOG_SECRETS.contains(&name.as_str()) && self.has_other_catalog(stored) {
                continue;
            }
            let obstacle = match stored.value(self.id, self.key.as_ref(), name) {
                Some(value) => {
                    let obstacle = self.obstacle(name, &value, open);
                    // Without its warehouse, the catalog would serve a directory in its place.
                    if obstacle.is_none() || name == WAREHOUSE_URL {
                        inherited.values.insert(name.clone(), value);
                    }
                    obstacle
                }
                None => {
                    inherited.awaits_secret = true;
                    Some(format!(
                        "no running broker has handed {name} to it; start one that has it, or set \
                         it again"
                    ))
                }
            };
            inherited.lacks.extend(obstacle.map(|reason| (need_of(name).to_owned(), reason)));
        }
        // A backup without its passphrase, or with another selection, would be taken for a good one.
        if inherited.lacks.contains_key(need::BACKUPS) {
            inherited.values.remove(BACKUP_URL);
        }
        inherited
    }

    fn has_other_catalog(&self, stored: &Stored) -> bool {
        [CATALOG_URI, CATALOG_TOKEN_URI].into_iter().any(|name| {
            let of_cluster = stored.settings.get(name).map_or("", String::as_str);
            self.own.get(name).is_some_and(|own| own.value != of_cluster)
        })
    }

    fn obstacle(&self, name: &str, value: &str, open: OpenStore<'_>) -> Option<String> {
        if let Err(error) = cluster::check(name, value) {
            return Some(format!("it cannot apply {name}, perhaps of a later release: {error}"));
        }
        if cluster::exposes(name, value) && !self.is_secure {
            return Some(format!(
                "only a secure node inherits {name}={value}; start it with that setting, or unset it"
            ));
        }
        // The tiered store has its own proof of ownership.
        let is_shared =
            !value.is_empty() && [BACKUP_URL, WAREHOUSE_URL, CATALOG_URI].contains(&name);
        if let Some(marker) = self.copy_marker.as_ref().filter(|_| is_shared) {
            return Some(format!(
                "its data directory is a copy, and the original may still write to {name}; if it \
                 replaces the original, delete {marker} and restart it"
            ));
        }
        let is_store = !value.is_empty() && STORES.iter().any(|(setting, _)| *setting == name);
        is_store.then(|| open(value)).flatten().map(|error| format!("{name}: {error}"))
    }

    /// The state of this broker, which has inherited `at_start` and runs with `config`.
    pub fn state(
        &self,
        stored: &Stored,
        wanted: &Inherited,
        at_start: &BTreeMap<String, String>,
        config: &ServerConfig,
        findings: &Findings,
    ) -> NodeState {
        let mut state = NodeState {
            incarnation: self.incarnation.clone(),
            revision: stored.revision(),
            public_key: self.key.as_ref().and_then(NodeKey::public_key),
            own: self.own_settings(stored),
            lacks: findings.lacks.clone(),
            awaits_secret: wanted.awaits_secret,
            directories: findings.directories.clone(),
            ..NodeState::default()
        };
        state.lacks.extend(stored.unshared(self.id, &findings.directories));
        state.lacks.extend(wanted.lacks.clone());
        for name in wanted.values.keys().chain(at_start.keys()) {
            let [new, old] = [&wanted.values, at_start].map(|it| it.get(name).map(String::as_str));
            if cluster::is_live(name) || new == old {
                continue;
            }
            state.pending.insert(name.clone());
            // Until then it would write to a place where the others do not read.
            let [new, old] = [new, old].map(Option::unwrap_or_default);
            let is_elsewhere = match name.as_str() {
                TIERED_URL | WAREHOUSE_URL => location(new) != location(old),
                TIERED_PREFIX | CATALOG_URI | CATALOG_WAREHOUSE => new != old,
                _ => CATALOG_SECRETS.contains(&name.as_str()) && old.is_empty(),
            };
            if is_elsewhere {
                let need = need_of(name).to_owned();
                state.lacks.entry(need).or_insert_with(|| UNTIL_RESTART.to_owned());
            }
        }
        add_missing_stores(&mut state, stored, config, findings);
        state
    }

    fn own_settings(&self, stored: &Stored) -> BTreeMap<String, OwnSetting> {
        let mut settings = BTreeMap::new();
        for (name, own) in &self.own {
            let is_hidden = own.is_hidden || has_password(name, &own.value);
            let is_shown = own.value.is_empty() || !is_hidden && own.value.len() <= SHOWN_BYTES_MAX;
            let setting = OwnSetting {
                value: is_shown.then(|| own.value.clone()),
                origin: own.origin.to_string(),
                is_stored: stored.value(self.id, self.key.as_ref(), name).as_ref()
                    == Some(&own.value),
            };
            settings.insert(name.clone(), setting);
        }
        settings
    }
}

/// Adds the stores that the cluster uses, whether it has stored them or not, and the broker does not.
fn add_missing_stores(
    state: &mut NodeState,
    stored: &Stored,
    config: &ServerConfig,
    findings: &Findings,
) {
    let is_used = |name: &str| match stored.settings.get(name) {
        Some(value) => !value.is_empty(),
        None => (stored.nodes.values().filter_map(|node| node.state.as_ref()))
            .any(|other| other.incarnation != state.incarnation && other.uses(name).is_some()),
    };
    let lacks_tier =
        (findings.has_tiered_topics || is_used(TIERED_URL)) && !config.remote_log.is_enabled();
    let lacks_warehouse = (is_used(WAREHOUSE_URL) || is_used(CATALOG_URI))
        && config.iceberg.warehouse_url.is_empty()
        && config.iceberg.catalog_uri.is_empty();
    for (is_lacking, need, name) in [
        (lacks_tier, need::TIERED_STORAGE, TIERED_URL),
        (lacks_warehouse, need::WAREHOUSE, WAREHOUSE_URL),
    ] {
        if is_lacking {
            let reason = if stored.settings.contains_key(name) {
                format!("its own settings turn {name} off")
            } else {
                format!(
                    "it has no {name}; run `ottla config set cluster {name}=URL` and restart it"
                )
            };
            state.lacks.entry(need.to_owned()).or_insert(reason);
        }
    }
    if findings.has_tiered_topics && state.lacks.contains_key(need::TIERED_STORAGE) {
        state.lacks.insert(need::SOME_REPLICAS.to_owned(), String::new());
    }
}
