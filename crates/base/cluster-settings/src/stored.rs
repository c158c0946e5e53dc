//! Reads the cluster settings from the metadata, and makes the changes that store them.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use config::ServerConfig;
use config::cluster::is_secret;
use env::Random;
use metadata::Image;
use system_topics::hidden::{LACKS_PREFIX, NODE_PREFIX, SECRET_PREFIX, SETTING_PREFIX};
use wire::Uuid;

use crate::description::{Description, Node, NodeState};
use crate::inheritance::LocalNode;
use crate::sealing::{NodeKey, seal};

/// Begins the stored value of a secret, and is followed by its version.
const SECRET: &str = "secret:";
const REVISION_BYTES: usize = 9;

/// New values by stored name; `None` removes one.
pub type Edits = BTreeMap<String, Option<String>>;

/// What one image of the metadata has.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// The value of a secret is its version.
    pub(crate) settings: BTreeMap<String, String>,
    /// Also of brokers that are yet to register, and of earlier processes.
    pub(crate) states: BTreeMap<i32, NodeState>,
    /// The registered brokers.
    pub(crate) nodes: BTreeMap<i32, Node>,
    /// `VERSION PUBLIC_KEY CIPHERTEXT`, by broker and setting.
    sealed: BTreeMap<(i32, String), String>,
}

impl Stored {
    /// Leaves out what it cannot read; a broker then stores its state and its secrets again.
    pub fn read(image: &Image) -> Self {
        let (entries, mut stored) = (&image.cluster_settings, Self::default());
        for (name, value) in entries.with_prefix(SETTING_PREFIX) {
            stored.settings.insert(name.to_owned(), value.to_owned());
        }
        for (id, json) in entries.with_prefix(NODE_PREFIX) {
            stored.states.extend(id.parse::<i32>().ok().zip(serde_json::from_str(json).ok()));
        }
        for (rest, sealed) in entries.with_prefix(SECRET_PREFIX) {
            let Some((id, name)) = rest.split_once('.') else { continue };
            let Ok(id) = id.parse() else { continue };
            stored.sealed.insert((id, name.to_owned()), sealed.to_owned());
        }
        for (id, broker) in &image.cluster.brokers {
            let incarnation = broker.incarnation_id.to_string();
            let state = stored.states.get(id).filter(|it| it.incarnation == incarnation).cloned();
            stored.nodes.insert(*id, Node { is_up: !broker.fenced, state });
        }
        stored
    }

    pub fn describe(&self) -> Description {
        let mut description = Description { nodes: self.nodes.clone(), ..Description::default() };
        for (name, value) in &self.settings {
            let shown = (!is_sealed(name, value)).then(|| value.clone());
            description.settings.insert(name.clone(), shown);
        }
        description
    }

    /// The last state that a broker has stored, even if that was before its last start.
    pub fn state(&self, broker: i32) -> Option<&NodeState> {
        self.states.get(&broker)
    }

    /// A digest of the settings. A secret counts only with its version.
    pub fn revision(&self) -> String {
        let mut digest = Context::new(&SHA256);
        for part in self.settings.iter().flat_map(|(name, value)| [name, value]) {
            digest.update(part.as_bytes());
            digest.update(&[0]);
        }
        BASE64_STANDARD_NO_PAD.encode(&digest.finish().as_ref()[..REVISION_BYTES])
    }

    /// Whether every running broker has responded to the present settings.
    pub fn is_confirmed(&self) -> bool {
        let revision = self.revision();
        let is_current = |state: &NodeState| state.revision == revision && !state.awaits_secret;
        self.nodes.values().all(|node| !node.is_up || node.state.as_ref().is_some_and(is_current))
    }

    /// The value of a setting, if there is one and the broker with this key can read it.
    pub(crate) fn value(&self, broker: i32, key: Option<&NodeKey>, name: &str) -> Option<String> {
        let value = self.settings.get(name)?;
        if !is_sealed(name, value) {
            return Some(value.clone());
        }
        let ciphertext = self.sealed_for(broker, &key?.public_key()?, name)?;
        key?.open(&context(name, value), ciphertext)
    }

    /// All values, but of the secrets only those that are in force in a broker's configuration.
    pub fn values(&self, config: &ServerConfig) -> BTreeMap<String, String> {
        let state = self.states.get(&config.node.node_id);
        let in_force = |name: &str| {
            let state = state.filter(|it| !it.pending.contains(name))?;
            let is_stored = state.own.get(name).is_none_or(|own| own.is_stored);
            config.static_config().get(name).filter(|_| is_stored)
        };
        let mut values = BTreeMap::new();
        for (name, stored) in &self.settings {
            let value =
                if is_sealed(name, stored) { in_force(name) } else { Some(stored.as_str()) };
            values.extend(value.map(|value| (name.clone(), value.to_owned())));
        }
        values
    }

    /// The ciphertext of a secret's present version for this key.
    fn sealed_for(&self, broker: i32, public_key: &str, name: &str) -> Option<&str> {
        let head = format!("{} {public_key} ", self.settings.get(name)?);
        self.sealed.get(&(broker, name.to_owned()))?.strip_prefix(&head)
    }

    /// Whether another running broker has a secret that it will seal for this one.
    pub fn expects_secret(&self, broker: i32) -> bool {
        let has = |id: i32, name: &str| {
            let key = self.states.get(&id).and_then(|it| it.public_key.as_deref());
            key.is_some_and(|key| self.sealed_for(id, key, name).is_some())
        };
        let secrets = self.settings.iter().filter(|(name, value)| is_sealed(name, value));
        secrets.filter(|(name, _)| !has(broker, name)).any(|(name, _)| {
            self.nodes.iter().any(|(id, node)| *id != broker && node.is_up && has(*id, name))
        })
    }

    /// Stores a broker's state, unless that is stored already.
    pub fn publish(&self, broker: i32, state: &NodeState) -> Edits {
        if self.states.get(&broker) == Some(state) {
            return Edits::new();
        }
        // The controller reads only this short form.
        let words = std::iter::once(&state.incarnation).chain(state.lacks.keys());
        let lacks = Vec::from_iter(words.map(String::as_str)).join(" ");
        Edits::from([
            (format!("{NODE_PREFIX}{broker}"), serde_json::to_string(state).ok()),
            (format!("{LACKS_PREFIX}{broker}"), (!state.lacks.is_empty()).then_some(lacks)),
        ])
    }

    /// Seals the secrets that a broker can open for the brokers that cannot.
    pub fn share_secrets(&self, broker: i32, key: &NodeKey, random: &Random) -> Edits {
        let mut edits = Edits::new();
        for (name, version) in self.settings.iter().filter(|(name, it)| is_sealed(name, it)) {
            let mut without = self.public_keys();
            without.retain(|id, public_key| self.sealed_for(*id, public_key, name).is_none());
            if let Some(secret) = self.value(broker, Some(key), name) {
                edits.extend(copies(random, &without, name, version, &secret));
            }
        }
        edits
    }

    fn public_keys(&self) -> BTreeMap<i32, String> {
        let mut keys = BTreeMap::new();
        for (id, state) in &self.states {
            keys.extend(state.public_key.clone().map(|key| (*id, key)));
        }
        keys
    }

    /// Stores a value or removes it. `writer` is the broker that does so, whose public key
    /// may not be stored yet. `None` if the value is a secret and the writer has no key.
    pub(crate) fn write(
        &self,
        writer: &LocalNode,
        random: &Random,
        name: &str,
        value: Option<&str>,
    ) -> Option<Edits> {
        let mut edits = Edits::new();
        for (id, _) in self.sealed.keys().filter(|(_, of)| of == name) {
            edits.insert(format!("{SECRET_PREFIX}{id}.{name}"), None);
        }
        let mut stored = value.map(str::to_owned);
        if let Some(secret) = value.filter(|it| is_sealed(name, it)) {
            let version = format!("{SECRET}{}", Uuid(random.uuid()));
            let mut keys = self.public_keys();
            keys.insert(writer.id, writer.key.as_ref()?.public_key()?);
            edits.extend(copies(random, &keys, name, &version, secret));
            stored = Some(version);
        }
        edits.insert(format!("{SETTING_PREFIX}{name}"), stored);
        Some(edits)
    }
}

/// An empty secret only says that there is none.
fn is_sealed(name: &str, value: &str) -> bool {
    is_secret(name) && !value.is_empty()
}

/// What a ciphertext is bound to, so that it cannot stand in for another secret or version.
fn context(name: &str, version: &str) -> String {
    format!("{name} {version}")
}

fn copies(
    random: &Random,
    public_keys: &BTreeMap<i32, String>,
    name: &str,
    version: &str,
    secret: &str,
) -> Edits {
    let mut edits = Edits::new();
    for (id, public_key) in public_keys {
        if let Some(sealed) = seal(random, public_key, &context(name, version), secret) {
            let value = format!("{version} {public_key} {sealed}");
            edits.insert(format!("{SECRET_PREFIX}{id}.{name}"), Some(value));
        }
    }
    edits
}
