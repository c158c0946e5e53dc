//! The cache of objects that watches keep up to date.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Key, Kind, Object, labels};

/// Something that a pass has read. The resource is reconciled again when it changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dependency {
    Object(Key),
    /// The objects of a kind with one value of the label `strimzi.io/cluster`, the key's name.
    Members(Key),
    /// The objects of a kind with one value of its controller's index.
    Index(Kind, String),
    /// All objects of a kind.
    Kind(Kind),
}

/// The cached objects.
#[derive(Default)]
pub struct Store {
    objects: BTreeMap<Key, Box<Object>>,
    groups: BTreeMap<Dependency, BTreeSet<Key>>,
}

/// Returns the groups that an object can be found in.
fn groups(object: &Object) -> impl Iterator<Item = Dependency> + use<> {
    let cluster = object.label(labels::CLUSTER);
    let members = cluster.map(|name| Key::new(object.kind, object.namespace(), name));
    let index = crate::controller(object.kind).and_then(|controller| controller.index);
    let indexed = index.map(|index| Dependency::Index(object.kind, index(object)));
    members.map(Dependency::Members).into_iter().chain(indexed)
}

impl Store {
    pub fn get(&self, key: &Key) -> Option<&Object> {
        self.objects.get(key).map(|object| &**object)
    }

    /// Returns the objects that a dependency stands for, ordered by namespace and name.
    pub fn select(&self, dependency: &Dependency) -> Vec<&Object> {
        match dependency {
            Dependency::Object(key) => self.get(key).into_iter().collect(),
            Dependency::Kind(kind) => {
                let from = self.objects.range(Key::new(kind, "", "")..);
                from.take_while(|(key, _)| key.kind == *kind).map(|(_, object)| &**object).collect()
            }
            group => {
                let keys = self.groups.get(group).into_iter().flatten();
                keys.filter_map(|key| self.get(key)).collect()
            }
        }
    }

    /// Stores an object, or removes it, and returns what has changed with that.
    pub fn set(&mut self, key: &Key, object: Option<Object>) -> Vec<Dependency> {
        if self.get(key) == object.as_ref() {
            return Vec::new();
        }
        let mut changed = vec![Dependency::Object(key.clone()), Dependency::Kind(key.kind)];
        for group in self.objects.remove(key).iter().flat_map(|old| groups(old)) {
            if let Some(keys) = self.groups.get_mut(&group)
                && keys.remove(key)
                && keys.is_empty()
            {
                self.groups.remove(&group);
            }
            changed.push(group);
        }
        if let Some(object) = object {
            for group in groups(&object) {
                self.groups.entry(group.clone()).or_default().insert(key.clone());
                changed.push(group);
            }
            self.objects.insert(key.clone(), Box::new(object));
        }
        changed
    }
}
