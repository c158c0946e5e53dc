//! Compatibility levels, other settings, and modes.

use serde::{Deserialize, Serialize};
use web::Response;

use super::call::{Call, subject_or_global};
use super::json;
use crate::change::{self, ConfigUpdate};
use crate::error::Error;
use crate::settings::Settings;
use crate::state::State;
use crate::stored::{Mode, Record};
use crate::subject::Subject;

fn check_name(call: &Call) -> Result<(), Error> {
    if Subject::read(call.argument(0)).may_have_settings() {
        Ok(())
    } else {
        Err(Error::InvalidSubject(call.argument(0).to_owned()))
    }
}

pub(super) fn get_config(
    state: &State,
    settings: &Settings,
    call: &Call,
) -> Result<Response, Error> {
    let subject = subject_or_global(call);
    let (subject, default) = (subject.as_deref(), settings.default_level);
    let config = if call.flag("defaultToGlobal") {
        Some(state.config_in_scope(subject, default))
    } else {
        state.config(subject, default)
    };
    let missing = || Error::NoOwnConfig(subject.unwrap_or_default().to_owned());
    Ok(json(&config.ok_or_else(missing)?))
}

pub(super) fn set_config(
    state: &State,
    _: &Settings,
    call: &Call,
) -> Result<(Vec<Record>, Response), Error> {
    let update: ConfigUpdate = call.json()?;
    check_name(call)?;
    let (records, config) = change::set_config(state, subject_or_global(call).as_deref(), update)?;
    Ok((records, json(&config)))
}

pub(super) fn delete_config(
    state: &State,
    settings: &Settings,
    call: &Call,
) -> Result<(Vec<Record>, Response), Error> {
    let subject = subject_or_global(call);
    let (records, config) =
        change::delete_config(state, subject.as_deref(), settings.default_level)?;
    Ok((records, json(&config)))
}

#[derive(Serialize, Deserialize)]
struct ModeBody {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mode: Option<String>,
}

fn told(mode: Option<Mode>) -> Response {
    json(&ModeBody { mode: mode.map(|mode| mode.name().to_owned()) })
}

pub(super) fn get_mode(state: &State, _: &Settings, call: &Call) -> Result<Response, Error> {
    let subject = subject_or_global(call);
    let mode = if call.flag("defaultToGlobal") {
        Some(state.mode_in_scope(subject.as_deref()))
    } else {
        state.mode(subject.as_deref())
    };
    match mode {
        Some(mode) => Ok(told(Some(mode))),
        None => Err(Error::NoOwnMode(subject.unwrap_or_default())),
    }
}

fn check_mutable(settings: &Settings) -> Result<(), Error> {
    if settings.mode_mutability {
        Ok(())
    } else {
        Err(Error::NotPermitted("Mode changes are not allowed".to_owned()))
    }
}

pub(super) fn set_mode(
    state: &State,
    settings: &Settings,
    call: &Call,
) -> Result<(Vec<Record>, Response), Error> {
    let ModeBody { mode } = call.json()?;
    check_name(call)?;
    check_mutable(settings)?;
    let invalid = "Invalid mode. Valid values are READWRITE, READONLY, IMPORT and FORWARD.";
    let named = |name: &String| Mode::named(name).ok_or(Error::InvalidMode(invalid));
    let wanted = mode.as_ref().map(named).transpose()?;
    let subject = subject_or_global(call);
    let records = change::set_mode(state, subject.as_deref(), wanted, call.flag("force"))?;
    Ok((records, json(&ModeBody { mode })))
}

pub(super) fn delete_mode(
    state: &State,
    settings: &Settings,
    call: &Call,
) -> Result<(Vec<Record>, Response), Error> {
    check_mutable(settings)?;
    let subject = subject_or_global(call);
    let (records, mode) = change::delete_mode(state, subject.as_deref(), call.flag("recursive"))?;
    Ok((records, told(mode)))
}
