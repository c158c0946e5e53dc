//! The ids of one context.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use schema::Identity;
use serde::Serialize;

use super::Version;
use super::ids::Retired;

/// An id and the context in which it holds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct ContextId {
    pub(crate) context: String,
    pub(crate) id: i32,
}

#[derive(Debug, Default)]
pub(super) struct Context {
    /// Whether it has a record of its own.
    pub(super) is_recorded: bool,
    /// The highest id so far; ids are never given again.
    pub(super) id_max: i32,
    /// New IDs are above this one too, because the context was ahead of the last range.
    pub(super) counter: i32,
    pub(super) recorded_counter: i32,
    pub(super) retired: BTreeMap<i32, Retired>,
    /// Where an id is registered: subjects, each with one version.
    places: HashMap<i32, Vec<(Arc<str>, i32)>>,
    ids: HashMap<Identity, i32>,
    /// The ids of schemas that refer to a version.
    referring: HashMap<(String, i32), BTreeSet<ContextId>>,
}

impl Context {
    pub(super) fn places(&self, id: i32) -> &[(Arc<str>, i32)] {
        self.places.get(&id).map_or(&[], Vec::as_slice)
    }

    pub(super) fn id_of(&self, identity: Identity) -> Option<i32> {
        self.ids.get(&identity).copied()
    }

    pub(super) fn enter(&mut self, version: &Version) {
        self.id_max = self.id_max.max(version.id);
        self.ids.insert(version.identity, version.id);
        let places = self.places.entry(version.id).or_default();
        match places.iter_mut().find(|(subject, _)| *subject == version.subject) {
            Some((_, known)) => *known = version.version,
            None => {
                places.reserve_exact(1);
                places.push((Arc::clone(&version.subject), version.version));
            }
        }
    }

    /// Takes a version out. Tells whether something else still has its id.
    pub(super) fn leave(&mut self, version: &Version) -> bool {
        let Some(places) = self.places.get_mut(&version.id) else { return false };
        places.retain(|(subject, at)| *subject != version.subject || *at != version.version);
        if !places.is_empty() {
            return true;
        }
        self.places.remove(&version.id);
        self.ids.remove(&version.identity);
        false
    }

    pub(super) fn refer(&mut self, to: (String, i32), id: ContextId) {
        self.referring.entry(to).or_default().insert(id);
    }

    pub(super) fn forget(&mut self, to: &(String, i32), id: &ContextId) {
        if let Some(ids) = self.referring.get_mut(to) {
            ids.remove(id);
            if ids.is_empty() {
                self.referring.remove(to);
            }
        }
    }

    pub(super) fn referring<'a>(
        &'a self,
        to: &(String, i32),
    ) -> impl Iterator<Item = &'a ContextId> + use<'a> {
        self.referring.get(to).into_iter().flatten()
    }
}
