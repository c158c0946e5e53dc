//! Everything that the topic says, in memory. [`State::apply`] takes the records in order; all else
//! only looks.

mod context;
mod ids;
mod settings;
mod version;

use std::collections::BTreeMap;
use std::sync::Arc;

use context::Context;
use schema::Identity;

use crate::stored::{Config, Key, Mode, SchemaValue, Value};
use crate::subject::{ALL_CONTEXTS, DEFAULT_CONTEXT, EVERYTHING, Subject};
pub(crate) use context::ContextId;
pub(crate) use version::Version;

/// Which versions of a subject count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Filter {
    /// Those that are not deleted.
    Live,
    /// Those that are deleted, but not for ever.
    Deleted,
    All,
}

impl Filter {
    /// All versions if deleted ones are asked for, too.
    pub(crate) fn with_deleted(deleted: bool) -> Self {
        if deleted { Self::All } else { Self::Live }
    }

    fn takes(self, is_deleted: bool) -> bool {
        match self {
            Self::Live => !is_deleted,
            Self::Deleted => is_deleted,
            Self::All => true,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The versions of each subject, in order.
    subjects: BTreeMap<Arc<str>, Vec<Arc<Version>>>,
    /// By name. The default context need not be here.
    contexts: BTreeMap<String, Context>,
    /// By subject or context; none stands for the registry.
    configs: BTreeMap<Option<String>, Config>,
    modes: BTreeMap<Option<String>, Mode>,
    range: ids::Range,
    /// The keys of versions that another registry has spelled differently, with subject and version.
    spellings: BTreeMap<String, (String, i32)>,
}

impl State {
    /// Takes a record over.
    pub(crate) fn apply(&mut self, key: Key, value: Option<Value>, timestamp: i64) {
        match (key, value) {
            (Key::Schema { subject, version }, Some(Value::Schema(mut value))) => {
                // What is under a key belongs to it, whatever it says itself.
                (value.subject, value.version) = (subject, version);
                self.insert(*value, timestamp);
            }
            (Key::Schema { subject, version }, _) => self.remove(&subject, version),
            (Key::Config(subject), Some(Value::Config(config))) => {
                self.configs.insert(subject, *config);
            }
            (Key::Config(subject), _) => _ = self.configs.remove(&subject),
            (Key::Mode(subject), Some(Value::Mode(mode))) => {
                self.modes.insert(subject, mode);
            }
            (Key::Mode(subject), _) => _ = self.modes.remove(&subject),
            (Key::DeleteSubject(subject), Some(Value::DeleteSubject(last))) => {
                let versions = self.subjects.get_mut(subject.as_str()).into_iter().flatten();
                for version in versions.filter(|version| version.version <= last) {
                    Arc::make_mut(version).is_deleted = true;
                }
            }
            (Key::ClearSubject(subject), Some(Value::ClearSubject)) => {
                let of = subject.unwrap_or_else(|| EVERYTHING.to_owned());
                for version in self.versions_covered(&of, Filter::Deleted) {
                    self.remove(&version.subject, version.version);
                }
            }
            (Key::Context(name), Some(Value::Context)) => {
                self.contexts.entry(name).or_default().is_recorded = true;
            }
            (Key::Context(name), None) => {
                if let Some(context) = self.contexts.get_mut(&name) {
                    context.is_recorded = false;
                }
            }
            (Key::ReservedIds, Some(Value::ReservedIds(id))) => self.begin_range(id),
            (Key::Counter(name), Some(Value::ReservedIds(id))) => self.set_counter(name, id),
            (Key::Id(name, id), Some(Value::Id(value))) => {
                self.record_id(name, id, *value, timestamp)
            }
            _ => {}
        }
    }

    fn insert(&mut self, value: SchemaValue, timestamp: i64) {
        let identity = value.identity();
        let name = Subject::read(&value.subject).context;
        if !self.contexts.contains_key(name) {
            self.contexts.insert(name.to_owned(), Context::default());
        }
        let Some(context) = self.contexts.get(name) else { return };
        let known = context.places(value.id).first();
        let same_id = known.and_then(|(subject, version)| self.version(subject, *version));
        let text = same_id.map(|known| Arc::clone(&known.schema));
        if text.as_ref().is_some_and(|text| **text != *value.schema) {
            tracing::error!(
                subject = value.subject,
                version = value.version,
                "another schema already has ID {}; ignoring this version",
                value.id
            );
            return;
        }
        if self.version(&value.subject, value.version).is_some_and(|old| old.id != value.id) {
            self.remove(&value.subject, value.version);
        }
        let subject = match self.subjects.get_key_value(value.subject.as_str()) {
            Some((subject, _)) => Arc::clone(subject),
            None => Arc::from(value.subject.as_str()),
        };
        let version =
            Arc::new(Version::new(value, Arc::clone(&subject), text, identity, timestamp));
        self.enter_references(&version);
        if let Some(context) = self.contexts.get_mut(version.context()) {
            context.enter(&version);
        }
        let versions = self.subjects.entry(subject).or_default();
        match versions.binary_search_by_key(&version.version, |other| other.version) {
            Ok(at) => versions[at] = version,
            Err(at) => versions.insert(at, version),
        }
    }

    fn enter_references(&mut self, version: &Version) {
        let id = ContextId { context: version.context().to_owned(), id: version.id };
        for reference in &version.references {
            let target = Subject::read(&reference.subject).within(&version.subject);
            let context = self.contexts.entry(target.context.to_owned()).or_default();
            context.refer((target.qualified(), reference.version), id.clone());
        }
    }

    /// Takes a version out for ever.
    fn remove(&mut self, subject: &str, version: i32) {
        let Some(versions) = self.subjects.get_mut(subject) else { return };
        let Ok(at) = versions.binary_search_by_key(&version, |other| other.version) else { return };
        let removed = versions.remove(at);
        if versions.is_empty() {
            self.subjects.remove(subject);
        }
        let Some(context) = self.contexts.get_mut(removed.context()) else { return };
        if context.leave(&removed) {
            return;
        }
        // Nothing has its id any more.
        context.retire(&removed);
        let id = ContextId { context: removed.context().to_owned(), id: removed.id };
        for reference in &removed.references {
            let target = Subject::read(&reference.subject).within(&removed.subject);
            if let Some(context) = self.contexts.get_mut(target.context) {
                context.forget(&(target.qualified(), reference.version), &id);
            }
        }
    }

    /// All versions of a subject, deleted ones too.
    pub(crate) fn versions(&self, subject: &str) -> &[Arc<Version>] {
        self.subjects.get(subject).map_or(&[], Vec::as_slice)
    }

    /// A version, deleted or not.
    pub(crate) fn version(&self, subject: &str, version: i32) -> Option<&Arc<Version>> {
        let versions = self.versions(subject);
        let at = versions.binary_search_by_key(&version, |other| other.version).ok()?;
        versions.get(at)
    }

    /// A version by number, or the latest live one for -1.
    pub(crate) fn find(
        &self,
        subject: &str,
        version: i32,
        filter: Filter,
    ) -> Option<&Arc<Version>> {
        match version {
            -1 => self.latest(subject),
            _ => self.version(subject, version).filter(|found| filter.takes(found.is_deleted)),
        }
    }

    pub(crate) fn latest(&self, subject: &str) -> Option<&Arc<Version>> {
        self.versions(subject).iter().rev().find(|version| !version.is_deleted)
    }

    /// Whether there are versions of a subject, or in the context that it names.
    pub(crate) fn has(&self, subject: &str, filter: Filter) -> bool {
        if Subject::read(subject).name.is_empty() {
            !self.versions_covered(subject, filter).is_empty()
        } else {
            self.versions(subject).iter().any(|found| filter.takes(found.is_deleted))
        }
    }

    /// The versions of a subject, or of all that are in the context that it names.
    pub(crate) fn versions_covered(&self, subject: &str, filter: Filter) -> Vec<Arc<Version>> {
        let subject = Subject::read(subject);
        let covered = self.subjects.iter().filter(|(other, _)| subject.covers(other));
        let versions = covered.flat_map(|(_, versions)| versions);
        versions.filter(|version| filter.takes(version.is_deleted)).cloned().collect()
    }

    /// The subjects that begin with a prefix, by name. A prefix without a context means the default
    /// one, `:*:` means all.
    pub(crate) fn subjects<'a>(
        &'a self,
        prefix: &'a str,
        filter: Filter,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Vec<Arc<Version>>)> {
        let of_all = prefix.strip_prefix(ALL_CONTEXTS);
        let wanted = Subject::read(prefix);
        let matching = self.subjects.iter().filter(move |(subject, _)| {
            let subject = Subject::read(subject);
            match of_all {
                Some(name) => subject.name.starts_with(name),
                None => subject.context == wanted.context && subject.name.starts_with(wanted.name),
            }
        });
        matching.filter(move |(_, versions)| {
            let is_deleted = versions.iter().all(|version| version.is_deleted);
            filter.takes(is_deleted)
        })
    }

    /// The version that stands for an id. Without a context it is looked for in the default one,
    /// and if `subject` names a subject, also where other contexts have it, unless it may be lost.
    pub(crate) fn by_id(&self, id: i32, subject: Option<&str>) -> Option<&Arc<Version>> {
        let Some(subject) = subject else { return self.first_of(DEFAULT_CONTEXT, id) };
        let wanted = Subject::read(subject);
        if wanted.name.is_empty() {
            return self.first_of(wanted.context, id);
        }
        let in_context = |context: &str| {
            let subject = Subject { context, name: wanted.name }.qualified();
            let context = self.contexts.get(context)?;
            match context.places(id).iter().find(|(other, _)| **other == *subject) {
                Some((subject, version)) => self.version(subject, *version),
                None => context.replaced(id).filter(|it| *it.subject == *subject),
            }
        };
        let found = in_context(wanted.context);
        if found.is_some() || wanted.context != DEFAULT_CONTEXT {
            return found;
        }
        if self.may_be_lost(wanted.name, id) {
            return None;
        }
        let mut others = self.contexts.keys().filter_map(|context| in_context(context));
        let other = others.find(|other| !self.meant_another(wanted.name, other));
        other.or_else(|| self.first_of(DEFAULT_CONTEXT, id))
    }

    fn first_of(&self, context: &str, id: i32) -> Option<&Arc<Version>> {
        let context = self.contexts.get(context)?;
        let Some((subject, version)) = context.places(id).first() else {
            return context.replaced(id);
        };
        self.version(subject, *version)
    }

    /// The versions that share the id of this one, in its context.
    pub(crate) fn sharing_id<'a>(
        &'a self,
        with: &'a Version,
    ) -> impl Iterator<Item = &'a Arc<Version>> {
        let context = self.contexts.get(with.context());
        let places = context.into_iter().flat_map(move |context| context.places(with.id));
        places.filter_map(|(subject, version)| self.version(subject, *version))
    }

    /// The id of a schema in a context.
    pub(crate) fn id_of(&self, identity: Identity, context: &str) -> Option<i32> {
        self.contexts.get(context)?.id_of(identity)
    }

    /// The highest id that a context has seen; 0 before the first.
    pub(crate) fn id_max(&self, context: &str) -> i32 {
        self.contexts.get(context).map_or(0, |context| context.id_max)
    }

    pub(crate) fn next_id(&self, context: &str) -> i32 {
        self.id_max(context).max(self.range_start(context)).saturating_add(1)
    }

    /// The names of all contexts, the default one among them.
    pub(crate) fn context_names(&self) -> impl Iterator<Item = &str> {
        let others = self
            .contexts
            .iter()
            .filter(|(name, context)| context.is_recorded && name.as_str() != DEFAULT_CONTEXT);
        std::iter::once(DEFAULT_CONTEXT).chain(others.map(|(name, _)| name.as_str()))
    }

    /// Whether a context has its record.
    pub(crate) fn is_recorded(&self, context: &str) -> bool {
        context == DEFAULT_CONTEXT || self.contexts.get(context).is_some_and(|c| c.is_recorded)
    }

    /// The ids of the schemas that refer to a version.
    pub(crate) fn referring(&self, subject: &str, version: i32, filter: Filter) -> Vec<ContextId> {
        let context = self.contexts.get(Subject::read(subject).context);
        let ids = context.into_iter().flat_map(|c| c.referring(&(subject.to_owned(), version)));
        let is_wanted = |id: &&ContextId| {
            let first = self.first_of(&id.context, id.id);
            first.is_some_and(|first| {
                self.sharing_id(first).any(|version| filter.takes(version.is_deleted))
            })
        };
        ids.filter(is_wanted).cloned().collect()
    }
}

#[cfg(test)]
mod tests;
