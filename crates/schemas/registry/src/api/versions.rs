//! Versions of a subject: lists, schemas, registration, deletion.

use web::Response;

use super::answers::{self, RegisteredAnswer};
use super::call::{Call, deleted_filter, paginate, path_subject, path_version};
use super::subjects::missing;
use super::{MEDIA_TYPE, json};
use crate::change::{self, Registered, Registering, TagUpdate};
use crate::draft::Draft;
use crate::error::Error;
use crate::settings::Settings;
use crate::state::{Filter, State, Version};
use crate::stored::{Kind, Record, RuleSet};
use crate::subject::{DEFAULT_CONTEXT, Subject};

pub(super) fn list(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let subject = path_subject(call);
    let as_negative = call.flag("deletedAsNegative");
    let filter = match (call.flag("deletedOnly"), call.flag("deleted")) {
        _ if as_negative => Filter::All,
        (true, _) => Filter::Deleted,
        (false, deleted) => Filter::with_deleted(deleted),
    };
    let known = Filter::with_deleted(call.flag("deleted") || call.flag("deletedOnly"));
    if !state.has(&subject, known) {
        return Err(Error::SubjectNotFound(subject));
    }
    let versions = state.versions(&subject).iter().filter(|version| match filter {
        Filter::All => true,
        Filter::Live => !version.is_deleted,
        Filter::Deleted => version.is_deleted,
    });
    let numbers = versions.map(|version| {
        if as_negative && version.is_deleted { -version.version } else { version.version }
    });
    Ok(json(&paginate(call, numbers, usize::MAX)?))
}

/// The version of the path. One of the default context is looked for in the others, too.
fn find<'a>(state: &'a State, call: &Call) -> Result<&'a Version, Error> {
    let (subject, version, filter) =
        (path_subject(call), path_version(call)?, deleted_filter(call));
    let wanted = Subject::read(&subject);
    let elsewhere = || {
        let others = state.context_names().skip(1).filter(|_| wanted.context == DEFAULT_CONTEXT);
        let mut others = others.map(|context| Subject { context, name: wanted.name }.qualified());
        others.find_map(|subject| state.find(&subject, version, filter))
    };
    let found = state.find(&subject, version, filter).or_else(elsewhere);
    let otherwise = Error::VersionNotFound(version);
    found.map(AsRef::as_ref).ok_or_else(|| missing(state, &subject, filter, otherwise))
}

pub(super) fn is_unknown(state: &State, call: &Call) -> bool {
    path_version(call).is_ok() && find(state, call).is_err()
}

pub(super) fn get(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    Ok(json(&answers::version(state, find(state, call)?, call)?))
}

pub(super) fn get_text(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    Ok(Response::new(200, MEDIA_TYPE, answers::text(state, find(state, call)?, call)?.into_owned()))
}

/// The ids of the schemas that refer to a version.
pub(super) fn referenced_by(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let (subject, version) = (path_subject(call), path_version(call)?);
    let otherwise = Error::VersionNotFound(version);
    let found = state.find(&subject, version, Filter::All);
    let found = found.ok_or_else(|| missing(state, &subject, Filter::All, otherwise))?;
    let ids = state.referring(&found.subject, found.version, deleted_filter(call));
    Ok(json(&paginate(call, ids.into_iter().map(|id| id.id), usize::MAX)?))
}

fn registering(state: &State, settings: &Settings, subject: &str, call: &Call) -> Registering {
    let config = state.config_in_scope(Some(subject), settings.default_level);
    Registering {
        normalize: call.flag("normalize") || config.normalize.unwrap_or(false),
        force: call.flag("force"),
        default_level: settings.default_level,
    }
}

fn answer(registered: Registered, call: &Call) -> (Vec<Record>, Response) {
    let answer = RegisteredAnswer::new(registered.value, registered.identity, call.tells_all);
    (registered.records, json(&answer))
}

pub(super) fn register(
    state: &State,
    settings: &Settings,
    call: &Call,
) -> Result<(Vec<Record>, Response), Error> {
    let draft: Draft = call.json()?;
    draft.rule_set.iter().try_for_each(RuleSet::check).map_err(Error::InvalidRules)?;
    let subject = path_subject(call);
    let name = Subject::read(&subject);
    let is_empty = name.name.is_empty() && settings.reject_empty_subject;
    if !name.may_have_schemas() || is_empty {
        return Err(Error::InvalidSubject(subject));
    }
    let how = registering(state, settings, &subject, call);
    // Clients that send descriptors keep the schema of the answer, and expect a descriptor there.
    let sent = (draft.schema_type == Kind::Protobuf).then(|| draft.schema.clone());
    let mut registered = change::register(state, &subject, draft, how)?;
    if let Some(sent) = sent.filter(|sent| !sent.is_empty()) {
        registered.value.schema = sent;
    }
    Ok(answer(registered, call))
}

pub(super) fn update_tags(
    state: &State,
    settings: &Settings,
    call: &Call,
) -> Result<(Vec<Record>, Response), Error> {
    let update: TagUpdate = call.json()?;
    let version = find(state, call)?;
    let how = registering(state, settings, &version.subject, call);
    Ok(answer(change::update_tags(state, version, update, how)?, call))
}

pub(super) fn delete(
    state: &State,
    _: &Settings,
    call: &Call,
) -> Result<(Vec<Record>, Response), Error> {
    let (subject, version) = (path_subject(call), path_version(call)?);
    let (records, version) =
        change::delete_version(state, &subject, version, call.flag("permanent"))?;
    Ok((records, json(&version)))
}
