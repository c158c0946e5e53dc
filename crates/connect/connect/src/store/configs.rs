//! The settings of connectors and tasks, and which of them are to run.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use connector::JsonObject;
use env::Random;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;
use web::audit::ChangeRecorder;

use super::history::{SEAL_KEY, SealKey, config_change, state_change};
use super::statuses::{json, task_of};
use super::topic::Claim;
use super::{Apply, Entry, Log};
use crate::Properties;
use crate::error::ApiError;
use crate::group::{SessionKey, Unit, Units};
use crate::java_order;

/// What a connector is to do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Target {
    #[default]
    Started,
    Paused,
    Stopped,
}

/// What is stored of a connector.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectorState {
    /// `None` if it is gone, or not there yet.
    pub(crate) settings: Option<Arc<Properties>>,
    pub(crate) target: Target,
    pub(crate) tasks: Vec<Arc<Properties>>,
    /// How many tasks may have written in transactions; `None` if none ever did.
    pub(crate) fencing: Option<u32>,
    /// Whether the tasks were stored after earlier ones were fenced last.
    pub(crate) needs_fencing: bool,
    /// Settings of tasks that count only once their number is stored, too.
    deferred: BTreeMap<u32, Arc<Properties>>,
}

/// Everything that is stored, as of one offset. A copy shares the states of its connectors.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConfigState {
    /// The offset after the last record.
    pub(crate) offset: i64,
    /// With which workers sign what they send each other.
    pub(crate) session_key: Option<SessionKey>,
    seal_key: Option<SealKey>,
    has_nodes_mark: bool,
    all: BTreeMap<Arc<str>, Arc<ConnectorState>>,
}

/// What the records have said so far.
#[derive(Default)]
struct Table {
    state: Arc<ConfigState>,
    requests: Requests,
}

/// What all workers have been asked to do, since it was taken last.
#[derive(Default)]
struct Requests {
    /// By connector.
    restarts: Vec<(String, Restart)>,
    /// By logger.
    levels: Vec<(String, String)>,
}

impl ConfigState {
    /// The connectors that exist.
    pub(crate) fn connectors(
        &self,
    ) -> impl Iterator<Item = (&str, &Arc<Properties>, &ConnectorState)> {
        let all = self.all.iter();
        all.filter_map(|(name, state)| Some((&**name, state.settings.as_ref()?, &**state)))
    }

    /// Everything that workers have to run.
    pub(crate) fn units(&self) -> Units {
        let existing = self.all.iter().filter(|(_, state)| state.settings.is_some());
        let units = existing.flat_map(|(name, state)| {
            let tasks = i32::try_from(state.tasks.len()).unwrap_or(i32::MAX);
            (Unit::CONNECTOR..tasks).map(|task| Unit { connector: Arc::clone(name), task })
        });
        units.collect()
    }

    /// The connectors of which the two states have stored something else, or only one anything.
    pub(crate) fn differences(&self, other: &Self) -> Vec<Arc<str>> {
        let mut names = Vec::new();
        let mut others = other.all.iter().peekable();
        for (name, state) in &self.all {
            while let Some((only, _)) = others.next_if(|it| it.0 < name) {
                names.push(Arc::clone(only));
            }
            if others.next_if(|it| it.0 == name).is_none_or(|it| it.1 != state) {
                names.push(Arc::clone(name));
            }
        }
        names.extend(others.map(|it| Arc::clone(it.0)));
        names
    }

    fn edit(&mut self, name: &str) -> &mut ConnectorState {
        Arc::make_mut(self.all.entry(name.into()).or_default())
    }

    pub(crate) fn connector(&self, name: &str) -> Option<(&Arc<Properties>, &ConnectorState)> {
        let state = self.all.get(name)?;
        Some((state.settings.as_ref()?, &**state))
    }

    fn apply(&mut self, entry: &Entry, requests: &mut Requests) {
        self.offset = entry.offset + 1;
        let Ok(key) = std::str::from_utf8(&entry.key) else { return };
        let value = entry.value.as_deref();
        let stored = || serde_json::from_slice::<Stored>(value?).ok();
        if let Some(name) = key.strip_prefix("connector-") {
            let state = self.edit(name);
            state.settings = stored().map(|it| Arc::new(it.properties));
            if state.settings.is_none() {
                // Another one of this name still has to fence its tasks.
                let ConnectorState { fencing, needs_fencing, .. } = *state;
                *state = ConnectorState { fencing, needs_fencing, ..ConnectorState::default() };
                if fencing.is_none() {
                    self.all.remove(name);
                }
            }
        } else if let Some(id) = key.strip_prefix("task-").and_then(task_of) {
            if let Some(stored) = stored() {
                let state = self.edit(&id.connector);
                state.deferred.insert(id.task, Arc::new(stored.properties));
            }
        } else if let Some(name) = key.strip_prefix("commit-") {
            let count = value.and_then(|value| serde_json::from_slice::<Commit>(value).ok());
            if let (Some(state), Some(Commit { tasks })) = (self.all.get_mut(name), count) {
                Arc::make_mut(state).commit(tasks);
            }
        } else if let Some(name) = key.strip_prefix("tasks-fencing-") {
            let count = value.and_then(|value| serde_json::from_slice::<Fencing>(value).ok());
            if let Some(Fencing { tasks }) = count {
                let state = self.edit(name);
                (state.fencing, state.needs_fencing) = (Some(tasks), false);
            }
        } else if let Some(name) = key.strip_prefix("logger-cluster-") {
            let level = value.and_then(|value| serde_json::from_slice::<Level>(value).ok());
            requests.levels.extend(level.map(|Level { level }| (name.to_owned(), level)));
        } else if key == SEAL_KEY {
            self.seal_key = value.and_then(|value| serde_json::from_slice(value).ok());
        } else if key == NODES_MARK {
            self.has_nodes_mark = value.is_some();
        } else if key == SESSION_KEY {
            self.session_key = value.and_then(|value| serde_json::from_slice(value).ok());
        } else if let Some(name) = key.strip_prefix("restart-connector-") {
            let restart = value.and_then(|value| serde_json::from_slice(value).ok());
            requests.restarts.extend(restart.map(|restart| (name.to_owned(), restart)));
        } else if let Some(name) = key.strip_prefix("target-state-") {
            let target = value.and_then(|value| serde_json::from_slice::<TargetState>(value).ok());
            if let Some(TargetState { state, newer }) = target {
                // It can stand before the settings, for a connector that is created stopped.
                self.edit(name).target = newer.unwrap_or(state);
            }
        }
    }
}

impl ConnectorState {
    /// Tasks count if the settings of all of them are there: compaction may have taken some.
    fn commit(&mut self, count: u32) {
        let deferred = std::mem::take(&mut self.deferred);
        let tasks: Vec<_> = (0..count).map_while(|task| deferred.get(&task).cloned()).collect();
        if tasks.len() == count as usize {
            self.tasks = tasks;
        }
        self.needs_fencing = true;
    }
}

const SESSION_KEY: &str = "session-key";
/// The key of the record which says that nodes run these connectors. Apache Kafka's workers log it and
/// skip it. By its prefix, mirror links know that it is not a connector.
pub(crate) const NODES_MARK: &str = "session-key-ottla-nodes";

/// What a restart includes besides the connector itself.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Restart {
    #[serde(rename = "only-failed")]
    pub(crate) only_failed: bool,
    #[serde(rename = "include-tasks")]
    pub(crate) include_tasks: bool,
}

#[derive(Deserialize)]
struct Stored {
    properties: Properties,
}

/// The class in the record of a connector.
pub(crate) fn class_of(record: &[u8]) -> Option<String> {
    serde_json::from_slice::<Stored>(record).ok()?.properties.swap_remove("connector.class")
}

/// Settings as Kafka Connect stores them, in the order of its maps. It reads only `properties`.
fn stored(properties: Properties, mut whole: JsonObject) -> Bytes {
    let properties = properties.into_iter().map(|(name, value)| (name, value.into())).collect();
    whole.insert("properties".to_owned(), Value::Object(properties));
    java_order::to_string(&Value::Object(whole)).into()
}

fn connector_record(name: &str, settings: Properties) -> (Bytes, Option<Bytes>) {
    (format!("connector-{name}").into(), Some(stored(settings, super::upgrade::connector_fields())))
}

fn task_records(name: &str, tasks: Vec<Properties>) -> Vec<(Bytes, Option<Bytes>)> {
    let count = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
    let mut records = Vec::with_capacity(tasks.len() + 1);
    for (at, properties) in tasks.into_iter().enumerate() {
        let key = format!("task-{name}-{at}").into();
        records.push((key, Some(stored(properties, JsonObject::new()))));
    }
    let commit = json(&Commit { tasks: count });
    records.push((format!("commit-{name}").into(), Some(commit)));
    records
}

#[derive(Serialize, Deserialize)]
struct Commit {
    tasks: u32,
}

#[derive(Serialize, Deserialize)]
struct Fencing {
    #[serde(rename = "task-count")]
    tasks: u32,
}

#[derive(Serialize, Deserialize)]
struct Level {
    level: String,
}

/// Workers before 3.5 know only the first field, and take stopped connectors for paused ones.
#[derive(Serialize, Deserialize)]
struct TargetState {
    state: Target,
    #[serde(rename = "state.v2", default)]
    newer: Option<Target>,
}

/// The settings that all workers share.
#[derive(Clone)]
pub(crate) struct ConfigStore {
    table: Arc<Mutex<Table>>,
    changed: watch::Receiver<()>,
    log: Arc<Log>,
    /// Held from reading what a user replaces until the replacement is applied.
    replacing: Arc<tokio::sync::Mutex<()>>,
}

impl ConfigStore {
    /// `open` makes the log for the store's state.
    pub(crate) async fn new<F>(open: impl FnOnce(Apply) -> F) -> Result<Self, ApiError>
    where
        F: Future<Output = Result<Log, ApiError>>,
    {
        let table = Arc::new(Mutex::new(Table::default()));
        let applied = Arc::clone(&table);
        let (sender, changed) = watch::channel(());
        let log = open(Box::new(move |entry| {
            let Table { state, requests } = &mut *applied.lock();
            Arc::make_mut(state).apply(&entry, requests);
            sender.send_replace(());
        }))
        .await?;
        // What was asked for before this worker started is done, or nobody waits for it any more.
        table.lock().requests = Requests::default();
        Ok(ConfigStore { table, changed, log: Arc::new(log), replacing: Arc::default() })
    }

    pub(crate) fn state(&self) -> Arc<ConfigState> {
        Arc::clone(&self.table.lock().state)
    }

    /// The number of a connector's tasks; `None` if it does not exist.
    pub(crate) fn task_count(&self, name: &str) -> Option<usize> {
        self.state().connector(name).map(|(_, connector)| connector.tasks.len())
    }

    /// Hears of each change.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.clone()
    }

    /// Stores the settings of a connector, and what it is to do if that is not what it did.
    pub(crate) async fn put_connector(
        &self,
        name: &str,
        settings: Properties,
        target: Option<Target>,
        random: &Random,
    ) -> Result<(), ApiError> {
        let mut records = Vec::new();
        records.extend(target.map(|target| target_record(name, target)));
        records.push(connector_record(name, settings.clone()));
        Box::pin(self.replace(name, Some(&settings), records, random)).await
    }

    /// Removes a connector.
    pub(crate) async fn remove(&self, name: &str, random: &Random) -> Result<(), ApiError> {
        Box::pin(self.replace(name, None, removal_records(name), random)).await
    }

    /// Writes the records that give a connector the config `new`, and adds that to the history.
    async fn replace(
        &self,
        name: &str,
        new: Option<&Properties>,
        mut records: Vec<(Bytes, Option<Bytes>)>,
        random: &Random,
    ) -> Result<(), ApiError> {
        let replacing = self.replacing.lock().await;
        let state = self.state();
        let (old, target) = state.connector(name).map(|it| (&**it.0, it.1.target)).unzip();
        let Some(recorder) = ChangeRecorder::current().filter(|_| old != new) else {
            return self.write_as_leader(records, Claim::Again).await;
        };
        let sealed = old.and_then(|old| {
            let key = state.seal_key.clone().unwrap_or_else(|| SealKey::new(random));
            if state.seal_key.is_none() {
                records.insert(0, (SEAL_KEY.into(), Some(json(&key))));
            }
            key.seal(random, name, old)
        });
        self.write_as_leader(records, Claim::Again).await?;
        let change = config_change(name, old, new, target.unwrap_or_default(), sealed);
        let stored = recorder.record(vec![change]);
        drop(replacing);
        stored.await;
        Ok(())
    }

    /// Opens an earlier config of a connector, from the history.
    pub(crate) fn unseal(&self, name: &str, sealed: &str) -> Result<Properties, ApiError> {
        let key = self.state().seal_key.clone();
        key.and_then(|key| key.open(name, sealed))
            .ok_or_else(|| ApiError::bad("the sealed config is not one of this connector"))
    }

    /// Encrypts a config for a place that more users can read than the config topic.
    pub(crate) async fn seal(
        &self,
        name: &str,
        config: &Properties,
        random: &Random,
    ) -> Result<String, ApiError> {
        let _replacing = self.replacing.lock().await;
        let known = self.state().seal_key.clone();
        let key = known.clone().unwrap_or_else(|| SealKey::new(random));
        if known.is_none() {
            self.write_as_leader(vec![(SEAL_KEY.into(), Some(json(&key)))], Claim::Again).await?;
        }
        key.seal(random, name, config).ok_or_else(|| ApiError::internal("cannot seal the config"))
    }

    pub(crate) async fn put_target(&self, name: &str, target: Target) -> Result<(), ApiError> {
        let _replacing = self.replacing.lock().await;
        let old = self.state().connector(name).map(|it| it.1.target);
        self.write(vec![target_record(name, target)]).await?;
        if let Some((recorder, old)) = ChangeRecorder::current().zip(old) {
            recorder.record(vec![state_change(name, old, target)]).await;
        }
        Ok(())
    }

    /// Stores the settings of all tasks of a connector.
    pub(crate) async fn put_tasks(
        &self,
        name: &str,
        tasks: Vec<Properties>,
    ) -> Result<(), ApiError> {
        self.write_as_leader(task_records(name, tasks), Claim::Again).await
    }

    /// Makes the connectors the nodes', unless they are already. Each first gets the settings that
    /// `added` returns for its name and config. So do its tasks, which may start before it.
    pub(crate) async fn put_nodes_mark(
        &self,
        added: impl Fn(&str, &Properties) -> Properties,
    ) -> Result<(), ApiError> {
        let state = self.state();
        if state.has_nodes_mark {
            return Ok(());
        }
        let mut records = Vec::new();
        for (name, settings, connector) in state.connectors() {
            let added = added(name, settings);
            if added.is_empty() {
                continue;
            }
            tracing::info!("connector {name} keeps its defaults: {added:?}");
            let extended = |settings: &Arc<Properties>| -> Properties {
                Properties::clone(settings).into_iter().chain(added.clone()).collect()
            };
            records.push(connector_record(name, extended(settings)));
            records.extend(task_records(name, connector.tasks.iter().map(extended).collect()));
        }
        records.push((NODES_MARK.into(), Some("{}".into())));
        self.write(records).await
    }

    /// Reads everything that others have stored.
    pub(crate) async fn catch_up(&self) -> Result<(), ApiError> {
        self.log.catch_up().await
    }

    /// Returns the restarts that were asked for since the last call.
    pub(crate) fn take_restarts(&self) -> Vec<(String, Restart)> {
        std::mem::take(&mut self.table.lock().requests.restarts)
    }

    /// Tells all workers to restart a connector.
    pub(crate) async fn put_restart(&self, name: &str, restart: Restart) -> Result<(), ApiError> {
        self.write(vec![(format!("restart-connector-{name}").into(), Some(json(&restart)))]).await
    }

    /// Fences the leaders before this one, if leaders do that here.
    pub(crate) async fn lead(&self) -> Result<(), ApiError> {
        self.log.lead().await
    }

    /// Notes that earlier tasks are fenced, and how many there are now.
    pub(crate) async fn put_fencing(&self, name: &str, tasks: u32) -> Result<(), ApiError> {
        let records =
            vec![(format!("tasks-fencing-{name}").into(), Some(json(&Fencing { tasks })))];
        self.write_as_leader(records, Claim::Never).await
    }

    pub(crate) async fn put_session_key(&self, key: &SessionKey) -> Result<(), ApiError> {
        self.write_as_leader(vec![(SESSION_KEY.into(), Some(json(key)))], Claim::Again).await
    }

    /// Returns the levels of loggers that were asked for since the last call.
    pub(crate) fn take_levels(&self) -> Vec<(String, String)> {
        std::mem::take(&mut self.table.lock().requests.levels)
    }

    /// Tells all workers to change the level of a logger.
    pub(crate) async fn put_level(&self, name: &str, level: &str) -> Result<(), ApiError> {
        let value = json(&Level { level: level.to_owned() });
        self.write(vec![(format!("logger-cluster-{name}").into(), Some(value))]).await
    }

    async fn write_as_leader(
        &self,
        records: Vec<(Bytes, Option<Bytes>)>,
        claim: Claim,
    ) -> Result<(), ApiError> {
        self.log.write_as_leader(records, claim).await?;
        self.log.catch_up().await
    }

    async fn write(&self, records: Vec<(Bytes, Option<Bytes>)>) -> Result<(), ApiError> {
        self.log.write(records).await?;
        self.log.catch_up().await
    }
}

pub(crate) fn removal_records(name: &str) -> Vec<(Bytes, Option<Bytes>)> {
    let keys = [format!("connector-{name}"), format!("target-state-{name}")];
    keys.map(|key| (key.into(), None)).into()
}

pub(crate) fn target_record(name: &str, target: Target) -> (Bytes, Option<Bytes>) {
    let state = if target == Target::Started { target } else { Target::Paused };
    let value = json(&TargetState { state, newer: Some(target) });
    (format!("target-state-{name}").into(), Some(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_states_differ_in_the_connectors_that_have_changed() {
        let apply = |state: &mut ConfigState, (key, value): (Bytes, Option<Bytes>)| {
            state.apply(&Entry { offset: 0, time_ms: None, key, value }, &mut Requests::default());
        };
        let mut before = ConfigState::default();
        for name in ["a", "c", "d", "e", "g"] {
            apply(&mut before, connector_record(name, Properties::new()));
        }
        let mut after = before.clone();
        apply(&mut after, connector_record("b", Properties::new()));
        apply(&mut after, target_record("d", Target::Paused));
        apply(&mut after, connector_record("e", Properties::new()));
        for record in [removal_records("a"), removal_records("g")].concat() {
            apply(&mut after, record);
        }
        let expected = ["a", "b", "d", "g"].map(Arc::from);
        assert_eq!(after.differences(&before), expected);
        assert_eq!(before.differences(&after), expected);
    }
}
