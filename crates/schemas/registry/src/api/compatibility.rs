//! Tests whether a schema could be registered.

use std::sync::Arc;

use serde::Serialize;
use web::Response;

use super::call::{Call, path_subject, path_version};
use super::json;
use crate::compatibility;
use crate::draft::{Draft, Reading};
use crate::error::Error;
use crate::settings::Settings;
use crate::state::{Filter, State, Version};

#[derive(Serialize)]
struct Answer {
    is_compatible: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<Vec<String>>,
}

/// Compares with one version. Nothing stands in the way of the first schema of a subject.
pub(super) fn with_version(
    state: &State,
    settings: &Settings,
    call: &Call,
) -> Result<Response, Error> {
    let (subject, version) = (path_subject(call), path_version(call)?);
    let found = state.find(&subject, version, Filter::Live);
    if found.is_none() && version != -1 {
        return Err(Error::VersionNotFound(version));
    }
    let versions: Vec<Arc<Version>> = found.into_iter().cloned().collect();
    compare(state, settings, call, &subject, &versions)
}

/// Compares with the versions that count for the level of the subject.
pub(super) fn with_subject(
    state: &State,
    settings: &Settings,
    call: &Call,
) -> Result<Response, Error> {
    let subject = path_subject(call);
    compare(state, settings, call, &subject, state.versions(&subject))
}

fn compare(
    state: &State,
    settings: &Settings,
    call: &Call,
    subject: &str,
    versions: &[Arc<Version>],
) -> Result<Response, Error> {
    let mut draft: Draft = call.json()?;
    let config = state.config_in_scope(Some(subject), settings.default_level);
    let reading = Reading {
        normalize: call.flag("normalize") || config.normalize.unwrap_or(false),
        is_new: config.validate_new_schemas.unwrap_or(true),
    };
    let verbose = call.flag("verbose");
    let problems = draft
        .settle(state, subject, reading)
        .and_then(|parsed| compatibility::problems(state, &config, (&draft, &parsed), versions));
    let messages = match problems {
        Err(Error::InvalidSchema(problem)) if verbose => vec![problem],
        problems => problems?,
    };
    let is_compatible = messages.is_empty();
    Ok(json(&Answer { is_compatible, messages: verbose.then_some(messages) }))
}
