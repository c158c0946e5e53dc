//! Derives the entries of the change history from a decision's records and the state before them.

use change_history::{Change, Inverse, Target};
use serde_json::{Map, Value as Json, json};
use web::audit::ChangeRecorder;
use web::url::encode;

use crate::state::{State, Version};
use crate::stored::{Config, Key, Record, Value};

/// Records the changes for the client of the current request.
pub(super) async fn record(recorder: Option<ChangeRecorder>, mut changes: Vec<Change>) {
    // The relay topic's writers can change subjects anyway, but nothing else.
    changes.retain(|it| matches!(it.target, Target::Subject { .. }));
    if let Some(recorder) = recorder {
        recorder.record(changes).await;
    }
}

pub(super) fn changes_of(state: &State, records: &[Record]) -> Vec<Change> {
    let mut changes = Vec::new();
    // A registration also removes soft-deleted versions with its schema.
    let is_erasure = !records.iter().any(|it| matches!(it.value, Some(Value::Schema(_))));
    for Record { key, value } in records {
        match (key, value) {
            (Key::Schema { subject, version }, Some(Value::Schema(new))) if !new.deleted => {
                let old = state.version(subject, *version).filter(|it| !it.is_deleted);
                let path = format!("/subjects/{}/versions/{version}", encode(subject));
                let inverse =
                    old.is_none().then(|| Inverse::request("DELETE", path, String::new()));
                let change = version_change(subject, *version, old.map(|it| it.id), Some(new.id));
                changes.push(Change { inverse, ..change });
            }
            (Key::Schema { subject, version }, Some(_)) => {
                changes.extend(state.version(subject, *version).map(|it| soft_deletion(it)));
            }
            (Key::Schema { subject, version }, None) if is_erasure => {
                let old = state.version(subject, *version).map(|it| it.id);
                changes.push(version_change(subject, *version, old, None));
            }
            (Key::DeleteSubject(subject), Some(_)) => {
                let live = state.versions(subject).iter().filter(|it| !it.is_deleted);
                changes.extend(live.map(|it| soft_deletion(it)));
            }
            (Key::Config(subject), _) => {
                let new = if let Some(Value::Config(it)) = value { Some(&**it) } else { None };
                let old = state.own_config(subject.as_deref());
                changes.push(setting(
                    "config",
                    subject.as_deref(),
                    old.map(fields),
                    new.map(fields),
                ));
            }
            (Key::Mode(subject), _) => {
                let new = if let Some(Value::Mode(it)) = value { Some(*it) } else { None };
                let [old, new] = [state.mode(subject.as_deref()), new]
                    .map(|mode| mode.map(|it| Map::from_iter([("mode".to_owned(), json!(it))])));
                changes.push(setting("mode", subject.as_deref(), old, new));
            }
            _ => {}
        }
    }
    changes
}

fn version_change(subject: &str, version: i32, old: Option<i32>, new: Option<i32>) -> Change {
    let [old, new] = [old, new].map(|id| id.map(|id| format!("schema {id}")));
    let (name, part) = (Some(subject.to_owned()), format!("version {version}"));
    Change::new(Target::Subject { name, part }, old, new)
}

fn soft_deletion(old: &Version) -> Change {
    let change = version_change(&old.subject, old.version, Some(old.id), None);
    Change { inverse: Some(Inverse::Register(old.version)), ..change }
}

/// A config with the field names of an update.
fn fields(config: &Config) -> Map<String, Json> {
    let Json::Object(mut fields) = json!(config) else { return Map::new() };
    if let Some(level) = fields.remove("compatibilityLevel") {
        fields.insert("compatibility".to_owned(), level);
    }
    fields
}

fn setting(
    part: &str,
    subject: Option<&str>,
    old: Option<Map<String, Json>>,
    new: Option<Map<String, Json>>,
) -> Change {
    let path = subject.map_or_else(|| format!("/{part}"), |it| format!("/{part}/{}", encode(it)));
    let inverse = match old.clone() {
        Some(mut body) => {
            for name in new.iter().flat_map(Map::keys) {
                body.entry(name.as_str()).or_insert(Json::Null);
            }
            Inverse::request("PUT", path, Json::Object(body).to_string())
        }
        None => Inverse::request("DELETE", path, String::new()),
    };
    let [old, new] = [old, new].map(|fields| fields.map(|it| Json::Object(it).to_string()));
    let target = Target::Subject { name: subject.map(str::to_owned), part: part.to_owned() };
    Change { inverse: Some(inverse), ..Change::new(target, old, new) }
}
