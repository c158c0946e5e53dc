//! Stores the values that all brokers were started with.
//!
//! The first node of a cluster is all of them, and so is the last one of a rolling upgrade. A value that
//! somebody has set with `ottla config` is never replaced by a flag that was left in a script.

use std::collections::BTreeMap;

use config::cluster::{
    self, CATALOG_URI, CATALOG_WAREHOUSE, TIERED_PREFIX, TIERED_URL, WAREHOUSE_URL,
};
use env::Random;
use system_topics::hidden::SETTING_PREFIX;

use crate::alteration::{Holdings, has_password};
use crate::description::{NodeState, OwnSetting};
use crate::inheritance::LocalNode;
use crate::stored::{Edits, Stored};

/// Whether the setting says where data is, so that a typo in a flag must not replace it.
fn locates_data(name: &str, holdings: &Holdings) -> bool {
    match name {
        TIERED_URL | TIERED_PREFIX => holdings.tiered_topic.is_some(),
        WAREHOUSE_URL => holdings.has_built_in_tables || holdings.has_table_jobs,
        // The stored secrets belong to this catalog, whether it has tables or not.
        CATALOG_URI | CATALOG_WAREHOUSE => true,
        _ => false,
    }
}

/// The own values that a broker may still store, each with what was stored at its start.
#[derive(Debug, Default)]
pub struct Adoption(BTreeMap<String, Option<String>>);

impl Adoption {
    /// Must be called before the broker stores its state, since it looks at that of its last start.
    pub fn at_start(node: &LocalNode, stored: &Stored, holdings: &Holdings) -> Self {
        // A state from before the last change cannot tell whether its flags are the stored values.
        let last_start = stored.state(node.id).filter(|state| state.revision == stored.revision());
        let mut candidates = BTreeMap::new();
        for (name, own) in &node.own {
            // What a config provider has supplied may be secret, whatever the setting.
            let is_storable = cluster::suits_all_nodes(name, &own.value)
                && (!own.is_hidden || cluster::is_secret(name))
                && (node.is_secure || !cluster::exposes(name, &own.value))
                && !has_password(name, &own.value)
                && cluster::check(name, &own.value).is_ok();
            let before = last_start.and_then(|state| state.own.get(name));
            let has_changed_flag = before.is_some_and(|it| it.is_stored)
                && !locates_data(name, holdings)
                && stored.value(node.id, node.key.as_ref(), name).as_ref() != Some(&own.value);
            let current = stored.settings.get(name);
            if is_storable && (current.is_none() || has_changed_flag) {
                candidates.insert(name.clone(), current.cloned());
            }
        }
        Self(candidates)
    }

    /// Stores the values that all other brokers have too. `state` is that of `node`.
    pub fn edits(
        &mut self,
        node: &LocalNode,
        state: &NodeState,
        stored: &Stored,
        random: &Random,
    ) -> Edits {
        self.0.retain(|name, at_start| stored.settings.get(name) == at_start.as_ref());
        let mut edits = Edits::new();
        for name in self.0.keys() {
            let shown = state.uses(name).map(|it| &it.value);
            // Secrets all look the same, but a broker says whether it still has the stored one.
            let is_same = |it: &OwnSetting| Some(&it.value) == shown && !it.is_stored;
            let agrees = |other: &NodeState| other.uses(name).is_some_and(is_same);
            let mut others = stored.nodes.iter().filter(|(id, _)| **id != node.id);
            if others.all(|(_, other)| other.state.as_ref().is_some_and(agrees)) {
                let value = node.own.get(name).map(|own| own.value.as_str());
                edits.extend(stored.write(node, random, name, value).unwrap_or_default());
            }
        }
        edits
    }

    /// Forgets the values that these edits have stored, which the broker's image may not show yet.
    pub fn note_stored(&mut self, edits: &Edits) {
        self.0.retain(|name, _| !edits.contains_key(&format!("{SETTING_PREFIX}{name}")));
    }
}
