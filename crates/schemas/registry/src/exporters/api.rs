//! Requests about exporters.

use serde::Serialize;
use serde_json::json;
use web::Response;

use super::exporter::{Exporter, Info, Phase, Status, refused};
use super::{All, Change};
use crate::api::{Call, json as as_json};
use crate::error::Error;
use crate::registry::Registry;

/// As many exporters can there be.
const EXPORTERS_MAX: usize = 100;

/// What a request wants.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExporterAction {
    List,
    Create,
    Show,
    ShowConfig,
    ShowStatus,
    Update,
    UpdateConfig,
    Pause,
    Resume,
    Reset,
    Delete,
}

#[derive(Serialize)]
struct StatusAnswer<'a> {
    name: &'a str,
    #[serde(flatten)]
    status: &'a Status,
}

/// Answers a request on the registry that writes.
pub(crate) async fn answer(
    registry: &Registry,
    operation: ExporterAction,
    call: &Call,
) -> Result<Response, Error> {
    let exporters = registry.exporters();
    let answer = exporters.change(registry, |all| decide(all, operation, call)).await?;
    if !matches!(
        operation,
        ExporterAction::List
            | ExporterAction::Show
            | ExporterAction::ShowConfig
            | ExporterAction::ShowStatus
    ) {
        exporters.changed.notify_one();
    }
    Ok(answer)
}

fn decide(
    all: &All,
    operation: ExporterAction,
    call: &Call,
) -> Result<(Option<Change>, Response), Error> {
    let look = |response| Ok((None, response));
    match operation {
        ExporterAction::List => return look(as_json(&all.keys().collect::<Vec<_>>())),
        ExporterAction::Create => return create(all, call),
        _ => {}
    }
    let name = call.argument(0);
    let exporter = all.get(name);
    let exporter =
        exporter.ok_or_else(|| refused(40450, format!("Exporter '{name}' not found")))?;
    let Exporter { info, status } = &**exporter;
    let changed = |info: Info, status: Status| {
        let change = (name.to_owned(), Some(Exporter { info, status }));
        Ok((Some(change), as_json(&json!({"name": name}))))
    };
    match operation {
        ExporterAction::Show => {
            look(as_json(&Info { config: info.shown_config(), ..info.clone() }))
        }
        ExporterAction::ShowConfig => look(as_json(&info.shown_config())),
        ExporterAction::ShowStatus => look(as_json(&StatusAnswer { name, status })),
        ExporterAction::Pause => {
            changed(info.clone(), Status { state: Phase::Paused, ..status.clone() })
        }
        ExporterAction::Resume => {
            let is_new = status.offset < 0;
            let state = if is_new { Phase::Starting } else { Phase::Running };
            changed(info.clone(), Status { state, trace: String::new(), ..status.clone() })
        }
        ExporterAction::Delete => Ok((Some((name.to_owned(), None)), Response::empty())),
        _ if !matches!(status.state, Phase::Paused | Phase::Error) => {
            Err(refused(40963, format!("Exporter '{name}' is not paused")))
        }
        ExporterAction::Reset => {
            changed(info.clone(), Status { state: Phase::Paused, ..Status::START })
        }
        ExporterAction::UpdateConfig => {
            let mut info = info.clone();
            info.set_config(call.json()?);
            changed(info.checked()?, status.clone())
        }
        _ => {
            let mut update: Info = call.json()?;
            name.clone_into(&mut update.name);
            let config = std::mem::take(&mut update.config);
            update.config.clone_from(&info.config);
            if !config.is_empty() {
                update.set_config(config);
            }
            if update.subjects.is_empty() {
                update.subjects.clone_from(&info.subjects);
            }
            if update.subject_rename_format.is_empty() {
                update.subject_rename_format.clone_from(&info.subject_rename_format);
            }
            changed(update.checked()?, status.clone())
        }
    }
}

fn create(all: &All, call: &Call) -> Result<(Option<Change>, Response), Error> {
    let info = call.json::<Info>()?.checked()?;
    let name = info.name.clone();
    if all.contains_key(&name) {
        return Err(refused(40960, format!("Exporter '{name}' already exists")));
    }
    if all.len() >= EXPORTERS_MAX {
        return Err(refused(40964, format!("The limit of {EXPORTERS_MAX} exporters is reached")));
    }
    let answer = as_json(&json!({"name": name}));
    Ok((Some((name, Some(Exporter { info, status: Status::START }))), answer))
}
