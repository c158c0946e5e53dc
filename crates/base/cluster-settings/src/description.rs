//! The cluster settings as a client sees them, and what is wrong with each broker's.

use std::collections::{BTreeMap, BTreeSet};

use config::cluster::{BACKUP_URL, is_listener, need};
use serde::{Deserialize, Serialize};

use crate::directories::{BACKUP_DIRECTORY, Directory};

/// The reason of a lack that ends with the broker's next start.
pub(crate) const UNTIL_RESTART: &str = "it has not been restarted since the setting changed";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Description {
    /// The value of a secret is `None`.
    pub settings: BTreeMap<String, Option<String>>,
    /// The registered brokers.
    pub nodes: BTreeMap<i32, Node>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    pub is_up: bool,
    /// `None` if its present process has stored none.
    pub state: Option<NodeState>,
}

/// What a broker stores about its own settings, as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeState {
    /// The incarnation ID of the process that has stored this.
    pub incarnation: String,
    /// A digest of the stored settings that the rest refers to.
    pub revision: String,
    pub public_key: Option<String>,
    pub own: BTreeMap<String, OwnSetting>,
    /// The settings that change with its next start.
    pub pending: BTreeSet<String>,
    /// Why it lacks each [`need`].
    pub lacks: BTreeMap<String, String>,
    /// Whether a secret has not been sealed for it.
    pub awaits_secret: bool,
    /// Its `file://` stores, by setting. Only a broker that has peers looks at them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub directories: BTreeMap<String, Directory>,
}

/// A value from a broker's file, environment or command line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnSetting {
    /// `None` if it is secret or very long.
    pub value: Option<String>,
    pub origin: String,
    /// Whether the cluster has the same value. Only the broker can tell that of a secret.
    pub is_stored: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NoteKind {
    Lacks,
    NeedsRestart,
    /// Also a kind that only a later release knows.
    #[serde(other)]
    Differs,
}

/// Something that is wrong with a broker's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    pub kind: NoteKind,
    /// A clause whose subject is "it", the broker.
    pub text: String,
    /// Whether this keeps the broker from taking the cluster's backups.
    #[serde(default)]
    pub stops_backups: bool,
}

impl OwnSetting {
    pub(crate) fn is_off(&self) -> bool {
        self.value.as_deref() == Some("")
    }
}

impl NodeState {
    /// The own value of a setting, unless that turns it off.
    pub(crate) fn uses(&self, name: &str) -> Option<&OwnSetting> {
        self.own.get(name).filter(|it| !it.is_off())
    }

    /// Says what the broker does without, and why.
    pub fn lack(&self, name: &str) -> Option<String> {
        let reason = self.lacks.get(name)?;
        let effect = match name {
            need::BACKUPS => "it cannot take backups".to_owned(),
            BACKUP_DIRECTORY => "it does not see the backups of the other brokers".to_owned(),
            need::TIERED_STORAGE => "it gets no replicas of tiered topics".to_owned(),
            need::WAREHOUSE => "it writes no Iceberg tables".to_owned(),
            need::SERVICES => "it does not serve what the cluster exposes".to_owned(),
            other => {
                let key = other.strip_prefix(need::KEY_PREFIX)?;
                format!("it gets no replicas of topics with the encryption key {key}")
            }
        };
        Some(format!("{effect}: {reason}"))
    }
}

impl Description {
    /// One line for each thing that is wrong with a broker.
    pub fn notes(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (id, node) in &self.nodes {
            if node.is_up && node.state.is_none() && !self.settings.is_empty() {
                lines.push(format!(
                    "broker {id}: it has not confirmed the cluster settings; an earlier release and \
                     Apache Kafka use only their own"
                ));
            }
            lines.extend(self.notes_of(*id).iter().map(|it| format!("broker {id}: {}", it.text)));
        }
        lines
    }

    pub fn notes_of(&self, broker: i32) -> Vec<Note> {
        let state = self.nodes.get(&broker).and_then(|it| it.state.as_ref());
        state.map(|state| self.notes_on(broker, state)).unwrap_or_default()
    }

    /// The notes of a broker that has this state.
    pub fn notes_on(&self, broker: i32, state: &NodeState) -> Vec<Note> {
        let mut notes = Vec::new();
        let has_backups = self.settings.get(BACKUP_URL).is_some_and(|it| it.as_deref() != Some(""));
        for (name, _) in state.lacks.iter().filter(|(_, reason)| *reason != UNTIL_RESTART) {
            if let Some(text) = state.lack(name) {
                let stops_backups = has_backups && name == need::BACKUPS;
                notes.push(Note { kind: NoteKind::Lacks, text, stops_backups });
            }
        }
        let mut add = |kind, text| notes.push(Note { kind, text, stops_backups: false });
        if !state.pending.is_empty() {
            let names = Vec::from_iter(state.pending.iter().map(String::as_str)).join(", ");
            add(NoteKind::NeedsRestart, format!("it needs a restart to apply {names}"));
        }
        // Nodes that share a host need ports of their own.
        for (name, own) in state.own.iter().filter(|(name, _)| !is_listener(name)) {
            let own_text = format!("it has {} ({})", shown(name, own.value.as_deref()), own.origin);
            match self.settings.get(name) {
                Some(_) if own.is_stored => {}
                Some(stored) => {
                    let stored = stored.as_deref().map_or("another one", or_empty);
                    add(NoteKind::Differs, format!("{own_text}, but the cluster has {stored}"));
                }
                // Pools of nodes may run different services, as long as the cluster names none.
                None if own.is_off() || name.starts_with("services.") => {}
                None => {
                    if let Some(other) = self.other_than(broker, name, own) {
                        let text =
                            format!("{own_text}, but broker {other} has another value or none");
                        add(NoteKind::Differs, text);
                    }
                }
            }
        }
        notes
    }

    /// A broker whose own value of a setting is not this one.
    fn other_than(&self, broker: i32, name: &str, own: &OwnSetting) -> Option<i32> {
        let differs = |state: &NodeState| state.uses(name).map(|it| &it.value) != Some(&own.value);
        let mut others = self.nodes.iter().filter(|(id, _)| **id != broker);
        others.find(|(_, node)| node.state.as_ref().is_some_and(differs)).map(|(id, _)| *id)
    }
}

fn shown(name: &str, value: Option<&str>) -> String {
    value.map_or_else(|| format!("its own {name}"), |value| format!("{name}={value}"))
}

fn or_empty(value: &str) -> &str {
    if value.is_empty() { "an empty value" } else { value }
}
