//! Registers a schema under a subject.

use std::sync::Arc;

use crate::compatibility;
use crate::draft::{Draft, Reading};
use crate::error::Error;
use crate::parsed::Parsed;
use crate::state::{Filter, State, Version};
use crate::stored::{Key, Level, Record, SchemaValue, Value};
use crate::subject::{DEFAULT_CONTEXT, Subject};

/// How a schema is registered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Registering {
    pub(crate) normalize: bool,
    /// Whether it need not be compatible, and may take the ID of a deleted schema.
    pub(crate) force: bool,
    /// The level where no setting names one.
    pub(crate) default_level: Level,
}

/// A schema with its place.
#[derive(Debug)]
pub(crate) struct Registered {
    pub(crate) value: SchemaValue,
    /// The GUID of the stored schema, whose text may differ from that in `value`.
    pub(crate) identity: schema::Identity,
    /// Empty if it was there.
    pub(crate) records: Vec<Record>,
}

/// Registers a schema. One that is there under the subject keeps its version, one that is there
/// under another subject of the context keeps its id.
///
/// # Errors
/// The mode forbids it, or the schema is invalid or incompatible.
pub(crate) fn register(
    state: &State,
    subject: &str,
    mut draft: Draft,
    how: Registering,
) -> Result<Registered, Error> {
    let mode = state.mode_in_scope(Some(subject));
    check_mode(state, subject, draft.id)?;
    let config = state.config_in_scope(Some(subject), how.default_level);
    let all = state.versions(subject);
    let latest = state.latest(subject).map(Arc::as_ref);
    let next = all.last().map_or(1, |last| last.version.saturating_add(1));
    let is_checked = !mode.is_import() && config.validate_rules != Some(false);
    let own_rules = draft.rule_set.clone().filter(|_| is_checked);
    if !mode.is_import() {
        if draft.is_empty()
            && let Some(latest) = latest
        {
            draft.schema = latest.schema.to_string();
            draft.schema_type = latest.kind;
            draft.references = latest.references.to_vec();
        }
        draft.change_tags(latest)?;
        draft.inherit(&config, latest, Some(next));
    }
    let reading = Reading {
        normalize: how.normalize && !mode.is_import(),
        is_new: draft.id.is_none() && config.validate_new_schemas.unwrap_or(true),
    };
    let parsed = draft.settle(state, subject, reading)?;

    let context = Subject::read(subject).context;
    let known = state.id_of(draft.identity(), context);
    let known = known.filter(|known| draft.id.is_none_or(|id| id == *known));
    if draft.version == 0
        && let Some(version) = find_same(state, all, (&draft, &parsed), known)?
    {
        return Ok(there(draft, version));
    }
    if let Some(rules) = own_rules {
        rules.check_new_conditions(latest.and_then(|it| it.rule_set.as_deref()))?;
    }
    if !mode.is_import() && !how.force {
        let reasons = compatibility::problems(state, &config, (&draft, &parsed), all)?;
        if !reasons.is_empty() {
            return Err(Error::Incompatible { subject: subject.to_owned(), reasons });
        }
    }
    let version = match draft.version {
        ..=0 => next,
        wanted if wanted == next || mode.is_import() => wanted,
        _ => {
            let what = "Version is not one more than previous version";
            return Err(Error::InvalidSchema(what.to_owned()));
        }
    };
    let id = known.or(draft.id).unwrap_or_else(|| state.next_id(context));
    check_id(state, context, id, &draft, how.force)?;
    let value = draft.value(subject, version, id);
    let records = records(state, subject, &value, all);
    Ok(Registered { identity: value.identity(), value, records })
}

/// The live version that a new schema already is; `known` is the id that its text has.
fn find_same<'a>(
    state: &State,
    all: &'a [Arc<Version>],
    (draft, parsed): (&Draft, &Parsed),
    known: Option<i32>,
) -> Result<Option<&'a Version>, Error> {
    let mut live = all.iter().rev().map(Arc::as_ref).filter(|version| !version.is_deleted);
    if let Some(id) = known {
        return Ok(live.find(|version| version.id == id));
    }
    let candidates = live.filter(|version| draft.id.is_none_or(|id| id == version.id));
    draft.find_meant(parsed, state, candidates)
}

/// What a new version leaves in the topic.
fn records(state: &State, subject: &str, new: &SchemaValue, all: &[Arc<Version>]) -> Vec<Record> {
    let mut records = Vec::new();
    let context = Subject::read(subject).context;
    if context != DEFAULT_CONTEXT && !state.is_recorded(context) {
        records.push(Record { key: Key::Context(context.to_owned()), value: Some(Value::Context) });
    }
    // A deleted version with the same id gives way, unless something still needs it.
    let all = if new.id > state.id_max(context) { &[] } else { all };
    let replaced = all.iter().filter(|v| v.is_deleted && v.id == new.id && v.version < new.version);
    for old in replaced.filter(|old| state.referring(subject, old.version, Filter::All).is_empty())
    {
        records.push(Record::tombstone(key(subject, old.version)));
    }
    let value = Value::Schema(Box::new(new.clone()));
    records.push(Record { key: key(subject, new.version), value: Some(value) });
    records
}

fn key(subject: &str, version: i32) -> Key {
    Key::Schema { subject: subject.to_owned(), version }
}

fn there(draft: Draft, version: &Version) -> Registered {
    let value = draft.value(&version.subject, version.version, version.id);
    Registered { value, identity: version.identity, records: Vec::new() }
}

fn check_mode(state: &State, subject: &str, id: Option<i32>) -> Result<(), Error> {
    let mode = state.mode_in_scope(Some(subject));
    if mode.is_read_only() {
        return Err(Error::read_only(subject));
    }
    match id {
        Some(_) if !mode.is_import() => Err(Error::in_mode(subject, "not in import mode")),
        None if mode.is_import() => Err(Error::in_mode(subject, "not in read-write mode")),
        _ => Ok(()),
    }
}

/// An id that comes from another registry must not stand for something else here.
fn check_id(
    state: &State,
    context: &str,
    id: i32,
    draft: &Draft,
    force: bool,
) -> Result<(), Error> {
    let of_context = Subject { context, name: "" }.qualified();
    let Some(known) = state.by_id(id, Some(&of_context)) else {
        if force || !state.had_another(context, id, draft.identity()) {
            return Ok(());
        }
        return Err(Error::NotPermitted(format!(
            "Id {id} belongs to another schema, which was permanently deleted. If no record has \
             that id, import with force=true."
        )));
    };
    if known.identity == draft.identity() {
        return Ok(());
    }
    let what =
        format!("Overwrite new schema with id {id} in context {of_context} is not permitted.");
    Err(Error::NotPermitted(what))
}
