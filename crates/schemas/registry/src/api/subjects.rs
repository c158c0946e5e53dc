//! Subjects: lists, lookups, deletion.

use std::sync::Arc;

use web::Response;
use web::url::Query;

use super::call::{Call, deleted_filter, paginate, path_subject};
use super::{answers, json};
use crate::change;
use crate::draft::{Draft, Reading};
use crate::error::Error;
use crate::settings::Settings;
use crate::state::{Filter, State, Version};
use crate::stored::Record;
use crate::subject::{ALL_CONTEXTS, DEFAULT_CONTEXT, Subject};

pub(super) fn list(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let prefix = call.query.get("subjectPrefix").unwrap_or(ALL_CONTEXTS);
    let filter = if call.flag("deletedOnly") { Filter::Deleted } else { deleted_filter(call) };
    let names = state.subjects(prefix, filter).map(|(subject, _)| &**subject);
    let names = names.filter(|subject| call.shows(subject));
    Ok(json(&paginate(call, names, usize::MAX)?))
}

/// What is missing when a schema is not found under a subject.
pub(super) fn missing(state: &State, subject: &str, filter: Filter, otherwise: Error) -> Error {
    if state.has(subject, filter) { otherwise } else { Error::SubjectNotFound(subject.to_owned()) }
}

/// Looks for a schema under a subject.
pub(super) fn look_up(state: &State, settings: &Settings, call: &Call) -> Result<Response, Error> {
    let draft: Draft = call.json()?;
    let subject = path_subject(call);
    let filter = deleted_filter(call);
    let normalize = call.flag("normalize");
    let under = |subject: &str| find(state, settings, subject, &draft, normalize, filter);
    let mut found = under(&subject)?;
    let wanted = Subject::read(&subject);
    if found.is_none() && wanted.context == DEFAULT_CONTEXT {
        let others = state.context_names().skip(1);
        let others = others.map(|context| Subject { context, name: wanted.name }.qualified());
        found = others.filter_map(|subject| under(&subject).ok().flatten()).next();
    }
    let version = found.ok_or_else(|| missing(state, &subject, filter, Error::SchemaNotFound))?;
    Ok(json(&answers::version(state, version, call)?))
}

fn find<'a>(
    state: &'a State,
    settings: &Settings,
    subject: &str,
    draft: &Draft,
    normalize: bool,
    filter: Filter,
) -> Result<Option<&'a Version>, Error> {
    let config = state.config_in_scope(Some(subject), settings.default_level);
    let normalize = normalize || config.normalize.unwrap_or(false);
    let found = find_as_it_is(state, subject, draft.clone(), normalize, filter)?;
    let (None, Some(latest)) = (found, state.latest(subject)) else { return Ok(found) };
    // When it was registered, it may have got metadata and rules that it does not name.
    let mut completed = draft.clone();
    completed.inherit(&config, Some(latest), None);
    if completed == *draft {
        Ok(None)
    } else {
        find_as_it_is(state, subject, completed, normalize, filter)
    }
}

fn find_as_it_is<'a>(
    state: &'a State,
    subject: &str,
    mut draft: Draft,
    normalize: bool,
    filter: Filter,
) -> Result<Option<&'a Version>, Error> {
    let parsed = draft.settle(state, subject, Reading { normalize, is_new: false })?;
    let versions = state.versions(subject).iter().rev();
    let versions = versions.filter(|version| filter == Filter::All || !version.is_deleted);
    let identity = draft.identity();
    if let Some(version) = versions.clone().find(|version| version.identity == identity) {
        return Ok(Some(version));
    }
    draft.find_meant(&parsed, state, versions.map(Arc::as_ref))
}

pub(super) fn delete(
    state: &State,
    _: &Settings,
    call: &Call,
) -> Result<(Vec<Record>, Response), Error> {
    let (records, versions) =
        change::delete_subject(state, &path_subject(call), call.flag("permanent"))?;
    Ok((records, json(&versions)))
}

/// The latest version whose metadata has all pairs of `key` and `value`.
pub(super) fn by_metadata(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let subject = path_subject(call);
    let filter = deleted_filter(call);
    let pairs = |query: &Query| {
        let pairs = query.all("key").zip(query.all("value"));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect::<Vec<_>>()
    };
    let wanted = pairs(&call.query);
    let versions = state.versions(&subject).iter().rev();
    let mut versions = versions.filter(|version| filter == Filter::All || !version.is_deleted);
    let found = versions.find(|version| {
        version.metadata.as_ref().is_some_and(|metadata| {
            wanted.iter().all(|(key, value)| metadata.properties.get(key) == Some(value))
        })
    });
    let version = found.ok_or_else(|| missing(state, &subject, filter, Error::SchemaNotFound))?;
    Ok(json(&answers::version(state, version, call)?))
}
