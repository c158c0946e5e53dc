//! What the operator remembers of a cluster, in a ConfigMap. A decision is saved before it is
//! carried out. If the ConfigMap is lost, the nodes are found again by their pods and claims.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::spec::{Factors, Roles};
use crate::cluster::ClusterRef;
use crate::kinds::CONFIG_MAP;
use crate::{Pass, Step, Stop};

const KEY: &str = "state.json";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    /// The last valid specs. While a newer one is invalid, the cluster is kept running with these.
    pub(super) kafka: Value,
    /// A deleted pool stays until its nodes are drained.
    pub(super) pools: BTreeMap<String, Value>,
    pub(super) nodes: BTreeMap<i32, Member>,
    /// The only node that may form the cluster, until that has happened.
    pub(super) founder: Option<i32>,
    /// The dynamic settings that have been applied.
    pub(super) dynamic: BTreeMap<String, String>,
    /// Counts removals of dynamic settings. They need a restart, since a node falls back to the
    /// value that it has read from its file.
    pub(super) removals: u32,
    /// What the existing topics have been raised to.
    pub(super) factors: Factors,
    /// The brokers that have their share of the partitions.
    pub(super) balanced: BTreeSet<i32>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Member {
    pub(super) pool: String,
    /// The roles that it runs with: those of its pool, and those that it has not handed over yet.
    pub(super) roles: Roles,
    pub(super) is_leaving: bool,
    /// Set from the start of a drain until the broker is unregistered or wanted again.
    pub(super) is_cordoned: bool,
}

impl State {
    pub(super) fn load(pass: &Pass<'_>, cluster: &ClusterRef) -> Step<Self> {
        let name = cluster.state_name();
        let saved = pass.get(CONFIG_MAP, &name).and_then(|map| map.json["data"][KEY].as_str());
        saved.map_or_else(|| Ok(Self::default()), serde_json::from_str).map_err(|error| {
            let message = format!("ConfigMap {name} is damaged ({error}); delete it");
            Stop::not_ready("InvalidState", message)
        })
    }

    pub(super) fn save(&self, pass: &Pass<'_>, cluster: &ClusterRef) -> Step {
        let mut object = cluster.object(&cluster.state_name());
        object["data"] = json!({KEY: json!(self).to_string()});
        pass.apply(CONFIG_MAP, object)
    }
}
