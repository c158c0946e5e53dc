//! Keeps an ID from getting a second meaning.
//!
//! While a version has an ID, its record says what the ID means. Before that record is removed or
//! replaced, the ID gets one of its own, which nothing removes.

use std::sync::Arc;

use schema::Identity;
use system_topics::schema_ids::{self, MARGIN};

use super::context::Context;
use super::{State, Version};
use crate::stored::{IdValue, Key, Record, Value};
use crate::subject::{DEFAULT_CONTEXT, Subject};

/// The range in which all contexts assign IDs.
#[derive(Debug, Default)]
pub(super) struct Range {
    /// An earlier registry may have assigned the IDs up to this one.
    start: i32,
    /// The `id` of the last record, which a retry may repeat.
    last: i32,
    lacks_record: bool,
}

/// An ID of which a version was removed.
#[derive(Debug)]
pub(super) struct Retired {
    value: IdValue,
    /// From [`IdValue::replaced`].
    replaced: Option<Arc<Version>>,
    /// False if an older release or another vendor's registry has removed the version.
    is_recorded: bool,
}

fn id_value(version: &Version, is_replaced: bool) -> IdValue {
    IdValue {
        fingerprint: version.identity.md5(),
        subject: version.subject.to_string(),
        replaced: is_replaced.then(|| version.value()),
    }
}

fn id_record(context: &str, id: i32, value: IdValue) -> Record {
    Record { key: Key::Id(context.to_owned(), id), value: Some(Value::Id(Box::new(value))) }
}

impl Context {
    pub(super) fn retire(&mut self, removed: &Version) {
        let value = id_value(removed, false);
        if self.retired.get(&removed.id).is_none_or(|it| it.value.fingerprint != value.fingerprint)
        {
            self.retired.insert(removed.id, Retired { value, replaced: None, is_recorded: false });
        }
    }

    /// `None` while a version has the ID with another schema.
    pub(super) fn replaced(&self, id: i32) -> Option<&Arc<Version>> {
        let replaced = self.retired.get(&id)?.replaced.as_ref();
        replaced.filter(|it| self.places(id).is_empty() || self.id_of(it.identity) == Some(id))
    }
}

impl State {
    pub(super) fn begin_range(&mut self, id: i32) {
        self.range.lacks_record = false;
        // A wrong clock repeats the `id` too, but then the range is in use.
        let is_unused =
            self.contexts.values().all(|it| it.id_max <= it.counter.max(self.range.start));
        if std::mem::replace(&mut self.range.last, id) == id && is_unused {
            return;
        }
        self.range.start = id.max(self.range.start.saturating_add(MARGIN));
        for context in self.contexts.values_mut() {
            context.counter = context.counter.max(context.id_max).saturating_add(MARGIN);
        }
    }

    /// Begins a range because the topic has lost its IDs. The next change records it.
    pub(crate) fn skip_lost_ids(&mut self, start: i32) {
        self.begin_range(start);
        self.range.lacks_record = true;
    }

    pub(super) fn set_counter(&mut self, context: String, id: i32) {
        let context = self.contexts.entry(context).or_default();
        context.counter = context.counter.max(id);
        context.recorded_counter = id;
    }

    pub(super) fn record_id(&mut self, context: String, id: i32, value: IdValue, timestamp: i64) {
        let replaced = value.replaced.clone().map(|schema| {
            let (subject, identity) = (Arc::from(schema.subject.as_str()), schema.identity());
            Arc::new(Version::new(schema, subject, None, identity, timestamp))
        });
        let context = self.contexts.entry(context).or_default();
        context.id_max = context.id_max.max(id);
        context.retired.insert(id, Retired { value, replaced, is_recorded: true });
    }

    /// Compaction compares the bytes of keys, so each spelling of a version needs its own tombstone.
    pub(crate) fn note_spelling(&mut self, key: &Key, bytes: &[u8], has_value: bool) {
        let (Key::Schema { subject, version }, Ok(text)) = (key, std::str::from_utf8(bytes)) else {
            return;
        };
        if !has_value {
            self.spellings.remove(text);
        } else if text != key.write(false) {
            self.spellings.insert(text.to_owned(), (subject.clone(), *version));
        }
    }

    pub(super) fn range_start(&self, context: &str) -> i32 {
        self.contexts.get(context).map_or(0, |it| it.counter).max(self.range.start)
    }

    /// The highest ID that any context has used or skipped; 0 in a new registry.
    pub(crate) fn highest_id(&self) -> i32 {
        schema_ids::highest(self.contexts.values().map(|it| it.id_max).chain([self.range.start]))
    }

    fn retired(&self, context: &str, id: i32) -> Option<&Retired> {
        self.contexts.get(context)?.retired.get(&id)
    }

    /// Whether a removed version had this ID with another schema.
    pub(crate) fn had_another(&self, context: &str, id: i32, identity: Identity) -> bool {
        self.retired(context, id).is_some_and(|it| it.value.fingerprint != identity.md5())
    }

    /// Whether a subject of the default context has had the ID of `other` for a schema that is deleted.
    pub(super) fn meant_another(&self, subject: &str, other: &Version) -> bool {
        self.retired(DEFAULT_CONTEXT, other.id).is_some_and(|it| it.value.subject == subject)
            && self.had_another(DEFAULT_CONTEXT, other.id, other.identity)
    }

    /// Whether an earlier registry may have given the ID to a lost schema of a subject with this name.
    /// The default context counts even without the subject, since that may be lost as a whole.
    pub(super) fn may_be_lost(&self, name: &str, id: i32) -> bool {
        let is_lost_in = |context: &str| {
            id <= self.range_start(context)
                && self.first_of(context, id).is_none()
                && self.retired(context, id).is_none()
        };
        let has_subject =
            |context: &str| !self.versions(&Subject { context, name }.qualified()).is_empty();
        is_lost_in(DEFAULT_CONTEXT)
            || self.contexts.keys().any(|context| is_lost_in(context) && has_subject(context))
    }

    /// Puts the records that preserve IDs before those of a change, of which only a part may be written.
    pub(crate) fn with_id_records(&self, change: Vec<Record>) -> Vec<Record> {
        if change.is_empty() {
            return change;
        }
        let mut records = self.owed_records();
        for Record { key, value } in &change {
            let Key::Schema { subject, version } = key else { continue };
            let Some(old) = self.version(subject, *version) else { continue };
            if matches!(value, Some(Value::Schema(new)) if new.id == old.id) {
                continue;
            }
            let kept = id_value(old, value.is_some());
            if self.retired(old.context(), old.id).is_none_or(|it| it.value != kept) {
                records.push(id_record(old.context(), old.id, kept));
            }
            for (text, place) in &self.spellings {
                if place.0 == *subject && place.1 == *version {
                    records.push(Record::tombstone(Key::Verbatim(text.clone())));
                }
            }
        }
        records.extend(change);
        records
    }

    /// What the state knows, and would lose with the topic's compaction.
    fn owed_records(&self) -> Vec<Record> {
        let up_to = |key: Key, id: i32| Record { key, value: Some(Value::ReservedIds(id)) };
        let mut records = Vec::new();
        if self.range.lacks_record {
            records.push(up_to(Key::ReservedIds, self.range.last));
        }
        for (name, context) in &self.contexts {
            if context.counter > context.recorded_counter.max(self.range.start) {
                records.push(up_to(Key::Counter(name.clone()), context.counter));
            }
            for (id, retired) in context.retired.iter().filter(|it| !it.1.is_recorded) {
                records.push(id_record(name, *id, retired.value.clone()));
            }
        }
        for (text, (subject, version)) in &self.spellings {
            if self.version(subject, *version).is_none() {
                records.push(Record::tombstone(Key::Verbatim(text.clone())));
            }
        }
        records
    }
}
