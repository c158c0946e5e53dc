//! Deletes versions, subjects and contexts: first so that they can still be read, then for ever.

use crate::error::Error;
use crate::state::{Filter, State, Version};
use crate::stored::{Key, Kind, Record, SchemaValue, Value};
use crate::subject::Subject;

/// Deletes a subject. Returns its versions.
///
/// # Errors
/// It is not there, is read-only, or another subject needs one of its schemas.
pub(crate) fn delete_subject(
    state: &State,
    subject: &str,
    permanent: bool,
) -> Result<(Vec<Record>, Vec<i32>), Error> {
    if !state.has(subject, Filter::All) {
        return Err(Error::SubjectNotFound(subject.to_owned()));
    }
    if !permanent && !state.has(subject, Filter::Live) {
        return Err(Error::SubjectSoftDeleted(subject.to_owned()));
    }
    if state.mode_in_scope(Some(subject)).is_read_only() {
        return Err(Error::read_only(subject));
    }
    let filter = Filter::with_deleted(permanent);
    let versions = state.versions(subject).iter().filter(|v| permanent || !v.is_deleted);
    let versions: Vec<&Version> = versions.map(AsRef::as_ref).collect();
    for version in &versions {
        let is_needed = state.referring(subject, version.version, filter).iter().any(|id| {
            let of_context = Subject { context: &id.context, name: "" }.qualified();
            let first = state.by_id(id.id, Some(&of_context));
            first.is_some_and(|first| {
                let mut sharing = state.sharing_id(first);
                sharing.any(|other| *other.subject != *subject && (permanent || !other.is_deleted))
            })
        });
        if is_needed {
            let version = version.version;
            return Err(Error::ReferenceExists { subject: subject.to_owned(), version });
        }
        if permanent && !version.is_deleted {
            return Err(Error::SubjectNotSoftDeleted(subject.to_owned()));
        }
    }
    let numbers: Vec<i32> = versions.iter().map(|version| version.version).collect();
    let records = if permanent {
        // Later versions may refer to earlier ones.
        let versions = numbers.iter().rev().map(|version| tombstone(subject, *version));
        versions.chain(own_settings(state, subject)).collect()
    } else {
        let last = Value::DeleteSubject(numbers.last().copied().unwrap_or_default());
        vec![Record { key: Key::DeleteSubject(subject.to_owned()), value: Some(last) }]
    };
    Ok((records, numbers))
}

/// Deletes a version. Returns its number.
///
/// # Errors
/// As [`delete_subject`].
pub(crate) fn delete_version(
    state: &State,
    subject: &str,
    version: i32,
    permanent: bool,
) -> Result<(Vec<Record>, i32), Error> {
    let Some(found) = state.find(subject, version, Filter::All) else {
        return Err(if state.has(subject, Filter::All) {
            Error::VersionNotFound(version)
        } else {
            Error::SubjectNotFound(subject.to_owned())
        });
    };
    let number = found.version;
    if found.is_deleted && !permanent {
        return Err(Error::VersionSoftDeleted(subject.to_owned(), number));
    }
    if state.mode_in_scope(Some(subject)).is_read_only() {
        return Err(Error::read_only(subject));
    }
    if !state.referring(subject, number, Filter::with_deleted(permanent)).is_empty() {
        return Err(Error::ReferenceExists { subject: subject.to_owned(), version: number });
    }
    if !permanent && found.kind == Kind::Other {
        // The record would lose the name of its language.
        let what = "This registry does not support the schema's type";
        return Err(Error::NotPermitted(what.to_owned()));
    }
    if !permanent {
        let value = SchemaValue { deleted: true, ..found.value() };
        let key = Key::Schema { subject: subject.to_owned(), version: number };
        return Ok((vec![Record { key, value: Some(Value::Schema(Box::new(value))) }], number));
    }
    if !found.is_deleted {
        return Err(Error::VersionNotSoftDeleted(subject.to_owned(), number));
    }
    let mut records = vec![tombstone(subject, number)];
    if state.versions(subject).len() == 1 {
        records.extend(own_settings(state, subject));
    }
    Ok((records, number))
}

/// Deletes the record of an empty context.
///
/// # Errors
/// It is not empty.
pub(crate) fn delete_context(state: &State, context: &str) -> Result<Vec<Record>, Error> {
    let subjects = Subject { context, name: "" }.qualified();
    if state.has(&subjects, Filter::All) {
        return Err(Error::ContextNotEmpty(subjects));
    }
    Ok(vec![Record::tombstone(Key::Context(context.to_owned()))])
}

fn tombstone(subject: &str, version: i32) -> Record {
    Record::tombstone(Key::Schema { subject: subject.to_owned(), version })
}

/// What a subject leaves when its last version goes.
fn own_settings(state: &State, subject: &str) -> impl Iterator<Item = Record> + use<> {
    let own = Some(subject.to_owned());
    let mode = state.mode(Some(subject)).map(|_| Key::Mode(own.clone()));
    let config = state.config(Some(subject), Default::default()).map(|_| Key::Config(own));
    mode.into_iter().chain(config).map(Record::tombstone)
}
