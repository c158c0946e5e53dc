//! Schemas by id, by GUID, and in lists.

use serde::Serialize;
use sorting::SharedSort as _;
use web::Response;

use super::call::{Call, deleted_filter, paginate};
use super::{MEDIA_TYPE, answers, json};
use crate::error::Error;
use crate::settings::Settings;
use crate::state::{ContextId, Filter, State, Version};
use crate::subject::Subject;

/// Schemas in one answer; further ones come with `offset`.
const LIST_MAX: usize = 1_000;
/// Subjects with the same schema that are looked at for a user's permissions.
const OWNERS_MAX: usize = 1_000;

pub(super) fn types() -> Response {
    Response::new(200, MEDIA_TYPE, r#"["JSON","PROTOBUF","AVRO"]"#.to_owned())
}

fn by_id<'a>(state: &'a State, call: &Call) -> Result<&'a Version, Error> {
    let id = call.number::<i32>(0)?;
    let subject = call.query.get("subject").map(|subject| Subject::read(subject).qualified());
    let found = state.by_id(id, subject.as_deref());
    found.map(AsRef::as_ref).ok_or_else(|| Error::NoSuchSchema(id.to_string()))
}

pub(super) fn get(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let version = by_id(state, call)?;
    let mut answer = answers::schema(state, version, call, call.query.get("subject").is_some())?;
    answer.max_id = call.flag("fetchMaxId").then(|| state.id_max(version.context()));
    Ok(json(&answer))
}

pub(super) fn get_text(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    Ok(Response::new(
        200,
        MEDIA_TYPE,
        answers::text(state, by_id(state, call)?, call)?.into_owned(),
    ))
}

#[derive(Serialize)]
struct SubjectVersion<'a> {
    subject: &'a str,
    version: i32,
}

fn places<'a>(state: &'a State, call: &Call) -> Result<Vec<SubjectVersion<'a>>, Error> {
    let first = by_id(state, call).map_err(|error| match error {
        Error::NoSuchSchema(_) => Error::SchemaNotFound,
        error => error,
    })?;
    let is_wanted = |version: &&std::sync::Arc<Version>| {
        (call.flag("deleted") || !version.is_deleted) && call.shows(&version.subject)
    };
    let place = |version: &'a std::sync::Arc<Version>| SubjectVersion {
        subject: &version.subject,
        version: version.version,
    };
    let mut places: Vec<_> = state.sharing_id(first).filter(is_wanted).map(place).collect();
    places.shared_sort_by_key(|place| place.subject);
    Ok(places)
}

pub(super) fn subjects(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let subjects = places(state, call)?.into_iter().map(|place| place.subject);
    Ok(json(&paginate(call, subjects, usize::MAX)?))
}

pub(super) fn versions(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    Ok(json(&paginate(call, places(state, call)?, usize::MAX)?))
}

/// The ids of a GUID, by context.
fn ids(state: &State, guid: &str) -> Vec<ContextId> {
    let digits: String = guid.chars().filter(|digit| *digit != '-').collect();
    let is_guid = digits.len() == 32 && !digits.starts_with('+');
    let Some(hash) = u128::from_str_radix(&digits, 16).ok().filter(|_| is_guid) else {
        return Vec::new();
    };
    let identity = schema::Identity(hash.to_be_bytes());
    let ids = state.context_names().filter_map(|context| {
        let id = state.id_of(identity, context)?;
        Some(ContextId { context: context.to_owned(), id })
    });
    ids.collect()
}

/// The subjects that have the schema of the id or the GUID in the path.
pub(super) fn owners(state: &State, call: &Call, is_guid: bool) -> Vec<String> {
    let found = if is_guid { by_guid(state, call) } else { by_id(state, call).ok() };
    let sharing = found.into_iter().flat_map(|version| state.sharing_id(version));
    let mut owners: Vec<String> =
        sharing.map(|version| version.subject.to_string()).take(OWNERS_MAX).collect();
    // An import has replaced its only version.
    if owners.is_empty() {
        owners.extend(found.map(|version| version.subject.to_string()));
    }
    owners
}

/// Whether the path names a schema that the state lacks.
pub(super) fn is_unknown(state: &State, path: &[String], call: &Call) -> bool {
    let [first, second, _, rest @ ..] = path else { return false };
    match (first.as_str(), second.as_str()) {
        ("schemas", "ids") => matches!(by_id(state, call), Err(Error::NoSuchSchema(_))),
        ("schemas", "guids") => by_guid(state, call).is_none(),
        ("subjects", _) => !rest.is_empty() && super::versions::is_unknown(state, call),
        _ => false,
    }
}

fn by_guid<'a>(state: &'a State, call: &Call) -> Option<&'a Version> {
    let ContextId { context, id } = ids(state, call.argument(0)).into_iter().next()?;
    let context = Subject { context: &context, name: "" }.qualified();
    state.by_id(id, Some(&context)).map(AsRef::as_ref)
}

pub(super) fn get_by_guid(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let version =
        by_guid(state, call).ok_or_else(|| Error::NoSuchSchema(call.argument(0).to_owned()))?;
    Ok(json(&answers::schema(state, version, call, false)?))
}

pub(super) fn ids_of_guid(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    Ok(json(&ids(state, call.argument(0))))
}

pub(super) fn list(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let prefix = call.query.get("subjectPrefix").unwrap_or_default();
    let filter = deleted_filter(call);
    let latest_only = call.flag("latestOnly");
    let rule_type = call.query.get("ruleType").filter(|r#type| !r#type.is_empty());
    let subjects = state.subjects(prefix, filter).filter(|(subject, _)| call.shows(subject));
    let versions = subjects.flat_map(|(_, versions)| {
        let live = versions.iter().filter(move |v| filter == Filter::All || !v.is_deleted);
        let skipped = if latest_only { live.clone().count().saturating_sub(1) } else { 0 };
        live.skip(skipped)
    });
    let has_rule = |version: &&std::sync::Arc<Version>| {
        let rules = version.rule_set.as_deref();
        rule_type.is_none_or(|wanted| rules.is_some_and(|rules| rules.has_type(wanted)))
    };
    let with_aliases = call.flag("aliases");
    let mut answers = Vec::new();
    for version in paginate(call, versions.filter(has_rule), LIST_MAX)? {
        let mut answer = answers::version(state, version, call)?;
        if with_aliases {
            answer.aliases = state.aliases(&version.subject);
        }
        answers.push(answer);
    }
    Ok(json(&answers))
}
