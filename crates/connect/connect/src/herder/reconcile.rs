//! Makes what runs here equal to what is stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use connector::{Description, Settings};
use convert::names_class;

use super::Herder;
use crate::Properties;
use crate::connector_settings::TASKS_MAX;
use crate::group::MemberStatus;
use crate::missing_class;
use crate::owner::{OWNER, OWNER_ID};
use crate::store::{ConfigState, State, Status, Target, TaskId, tasks_of};
use crate::task::{Assignment, Command, RunningTask};

/// What runs on this worker.
#[derive(Default)]
pub(super) struct Running {
    /// Settings and target with which each connector was started.
    pub(super) connectors: BTreeMap<String, (Arc<Properties>, Target)>,
    pub(super) tasks: BTreeMap<TaskId, RunningTask>,
    /// The connectors that may differ from what `seen` asks for. Only they are looked at, so a change
    /// costs the same among any number of others.
    unsettled: BTreeSet<Arc<str>>,
    seen: (Arc<ConfigState>, Arc<MemberStatus>),
}

impl Running {
    /// Returns the connectors to look at, with those that have changed or moved since the last call.
    fn catch_up(&mut self, state: &Arc<ConfigState>, standing: Arc<MemberStatus>) -> Vec<Arc<str>> {
        let (seen_state, seen_standing) = &self.seen;
        if seen_state.offset != state.offset {
            self.unsettled.extend(state.differences(seen_state));
        }
        if *seen_standing != standing {
            let moved = standing.units.symmetric_difference(&seen_standing.units);
            self.unsettled.extend(moved.map(|unit| Arc::clone(&unit.connector)));
        }
        self.seen = (Arc::clone(state), standing);
        self.unsettled.iter().cloned().collect()
    }
}

/// Rounds after which the state is looked at again with the next change: each round stores tasks of
/// connectors, which the next one starts.
const ROUNDS_MAX: usize = 10;

impl Herder {
    /// Starts and stops connectors and tasks until they are as stored.
    pub(crate) async fn reconcile(&self) {
        for (name, restart) in self.worker().configs().take_restarts() {
            self.carry_out_restart(&name, restart).await;
        }
        let mut running = self.0.running.lock().await;
        for _ in 0..ROUNDS_MAX {
            let state = self.worker().configs().state();
            let names = running.catch_up(&state, self.standing().unwrap_or_default());
            self.stop_what_changed(&mut running, &state, &names).await;
            let has_stored = self.start_connectors(&mut running, &state, &names).await;
            if !has_stored {
                running.unsettled.clear();
                self.start_tasks(&mut running, &state, &names);
                return;
            }
        }
    }

    async fn stop_what_changed(
        &self,
        running: &mut Running,
        state: &ConfigState,
        names: &[Arc<str>],
    ) {
        let stays = |id: &TaskId, task: &RunningTask| {
            let stored =
                state.connector(&id.connector).and_then(|(_, c)| c.tasks.get(id.task as usize));
            self.runs(&id.connector, Some(id.task))
                && stored.is_some_and(|stored| *stored == task.settings)
        };
        let ending: Vec<TaskId> = names
            .iter()
            .flat_map(|name| running.tasks.range(tasks_of(name)))
            .filter(|(id, task)| !stays(id, task))
            .map(|(id, _)| id.clone())
            .collect();
        // A task tells that it has ended, so its state is removed only after that.
        let gone = ending.iter().filter(|id| {
            let connector = state.connector(&id.connector);
            connector.is_none_or(|(_, connector)| connector.tasks.len() <= id.task as usize)
        });
        let gone: Vec<TaskId> = gone.cloned().collect();
        let ending = ending.into_iter().filter_map(|id| running.tasks.remove_entry(&id));
        let ending = ending.collect();
        self.stop_tasks(ending).await;
        for id in gone {
            if let Err(error) = self.worker().statuses().forget_task(&id).await {
                tracing::warn!("cannot remove the status of task {id}: {error}");
            }
        }
        for name in names {
            let exists = state.connector(name).is_some();
            if (exists && self.runs(name, None)) || running.connectors.remove(&**name).is_none() {
                continue;
            }
            self.0.slots.forget(name);
            if !exists && let Err(error) = self.worker().statuses().forget(name).await {
                tracing::warn!("cannot remove the status of connector {name}: {error}");
            }
        }
    }

    /// Stops tasks at the same time, each within the worker's limit.
    pub(super) async fn stop_tasks(&self, tasks: BTreeMap<TaskId, RunningTask>) {
        let limit = self.worker().settings().shutdown_timeout;
        tasks.values().for_each(|task| task.command(Command::Stop));
        for task in tasks.into_values() {
            task.stop(limit).await;
        }
    }

    /// Starts connectors that are new or have changed. Returns whether tasks were stored.
    async fn start_connectors(
        &self,
        running: &mut Running,
        state: &ConfigState,
        names: &[Arc<str>],
    ) -> bool {
        let mut has_stored = false;
        for name in names {
            let name = &**name;
            let Some((settings, connector)) = state.connector(name) else { continue };
            let now = (Arc::clone(settings), connector.target);
            if running.connectors.get(name) == Some(&now) || !self.runs(name, None) {
                continue;
            }
            let before = running.connectors.insert(name.to_owned(), now);
            let tasks = match connector.target {
                Target::Stopped => Ok(Vec::new()),
                Target::Started | Target::Paused => self.tasks_of(settings),
            };
            let (status, trace) = match (&tasks, connector.target) {
                (Err(reason), _) => (State::Failed, Some(reason.clone())),
                (Ok(_), Target::Started) => (State::Running, None),
                (Ok(_), Target::Paused) => (State::Paused, None),
                (Ok(_), Target::Stopped) => (State::Stopped, None),
            };
            // Pausing and resuming are no starts.
            if before.is_none_or(|it| it.0 != *settings) {
                self.worker().meter().connectors.count(status);
            }
            self.tell_connector(name, status, trace).await;
            let Ok(tasks) = tasks else { continue };
            let same = tasks.iter().eq(connector.tasks.iter().map(|task| &**task));
            if !same {
                let count = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
                if let Err(error) = self.store_tasks(name, tasks).await {
                    self.tell_connector(name, State::Failed, Some(error.message)).await;
                    continue;
                }
                if let Err(error) = self.worker().statuses().forget_tasks(name, count).await {
                    tracing::warn!("cannot remove the status of old tasks of {name}: {error}");
                }
                has_stored = true;
            }
        }
        has_stored
    }

    /// The settings of all tasks of a connector: its own, shared among them by the connector.
    fn tasks_of(&self, settings: &Properties) -> Result<Vec<Properties>, String> {
        let class = settings.get("connector.class").map(String::as_str).unwrap_or_default();
        let plugin = self.plugin(settings);
        let unknown = || missing_class::Kind::Connector.unknown(class, self.worker().settings());
        let plugin = plugin.ok_or_else(unknown)?;
        let resolved = self.worker().resolve(settings, plugin);
        let resolved = resolved.map_err(|error| error.to_string())?;
        let most = resolved.integer(&TASKS_MAX).map_err(|error| error.to_string())?;
        let most = usize::try_from(most).unwrap_or(1);
        let tasks = plugin.connector().tasks(&resolved, most).map_err(|error| error.to_string())?;
        let task_class = task_class(class, plugin.connector().description());
        let tasks = tasks.into_iter().take(most).map(|task| {
            let mut task = as_written(settings, &resolved, &task);
            task.insert("task.class".to_owned(), task_class.clone());
            for name in [OWNER, OWNER_ID] {
                task.extend(settings.get(name).map(|value| (name.to_owned(), value.clone())));
            }
            task
        });
        Ok(tasks.collect())
    }

    fn start_tasks(&self, running: &mut Running, state: &ConfigState, names: &[Arc<str>]) {
        for name in names {
            let Some((_, connector)) = state.connector(name) else { continue };
            let command = match connector.target {
                Target::Started => Command::Run,
                Target::Paused => Command::Pause,
                Target::Stopped => continue,
            };
            for (task, settings) in (0..).zip(&connector.tasks) {
                let id = TaskId { connector: name.to_string(), task };
                if !self.runs(name, Some(task)) {
                    continue;
                }
                if let Some(running) = running.tasks.get(&id) {
                    running.command(command);
                    continue;
                }
                let settings = Arc::clone(settings);
                let generation = self.generation();
                let ownership = self.ownership(&id, &settings);
                let assignment =
                    Assignment { id: id.clone(), settings, command, generation, ownership };
                match RunningTask::start(self.worker(), assignment) {
                    Ok(task) => _ = running.tasks.insert(id, task),
                    Err(error) => {
                        tracing::error!("cannot start a thread for task {id}: {error}");
                        running.unsettled.insert(Arc::clone(name));
                    }
                }
            }
        }
    }

    /// Stops what is to start again with the next look at the state.
    pub(super) async fn stop_for_restart(&self, connector: Option<&str>, tasks: &[TaskId]) {
        let mut running = self.0.running.lock().await;
        if let Some(name) = connector {
            running.connectors.remove(name);
        }
        let names = tasks.iter().map(|id| id.connector.as_str()).chain(connector);
        running.unsettled.extend(names.map(Arc::from));
        let tasks = tasks.iter().filter_map(|id| running.tasks.remove_entry(id)).collect();
        self.stop_tasks(tasks).await;
    }

    async fn tell_connector(&self, name: &str, state: State, trace: Option<String>) {
        if let Some(trace) = &trace {
            tracing::error!("connector {name} failed: {trace}");
        }
        let status = Status {
            state,
            trace,
            worker_id: self.worker().id().to_owned(),
            generation: self.generation(),
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            skipped: None,
            exactly_once: None,
            copy: None,
            worker_kind: Some(self.worker().kind()),
        };
        if let Err(error) = self.worker().statuses().put_connector(name, &status).await {
            tracing::warn!("cannot store the status of connector {name}: {error}");
        }
    }
}

/// Classes of tasks that are not named like their connectors. Workers of Apache Kafka need them to go
/// on with a connector.
const TASK_CLASSES: &[(&str, &str)] = &[
    (
        "com.clickhouse.kafka.connect.ClickHouseSinkConnector",
        "com.clickhouse.kafka.connect.sink.ClickHouseSinkTask",
    ),
    (
        "com.mongodb.kafka.connect.MongoSinkConnector",
        "com.mongodb.kafka.connect.sink.MongoSinkTask",
    ),
    (
        "com.mongodb.kafka.connect.MongoSourceConnector",
        "com.mongodb.kafka.connect.source.MongoSourceTask",
    ),
    ("io.aiven.connect.jdbc.JdbcSinkConnector", "io.aiven.connect.jdbc.sink.JdbcSinkTask"),
    (
        "io.aiven.kafka.connect.s3.AivenKafkaConnectS3SinkConnector",
        "io.aiven.kafka.connect.s3.S3SinkTask",
    ),
    ("io.confluent.connect.jdbc.JdbcSinkConnector", "io.confluent.connect.jdbc.sink.JdbcSinkTask"),
];

/// The class of a connector's tasks: that of the connector with `Task` in place of `Connector`, or,
/// for Debezium's, after it.
fn task_class(given: &str, description: &Description) -> String {
    let mut classes = std::iter::once(&description.class).chain(description.aliases);
    let class = classes.find(|class| names_class(class, given));
    let class = class.copied().unwrap_or(description.class);
    if let Some((_, task)) = TASK_CLASSES.iter().find(|(known, _)| *known == class) {
        return (*task).to_owned();
    }
    match class.strip_suffix("Connector") {
        Some(start) if !class.starts_with("io.debezium.") => format!("{start}Task"),
        _ => format!("{class}Task"),
    }
}

/// A task's settings as they are stored: what the connector left as it was stands there as people
/// wrote it, so that no secret is stored. New ones come last.
fn as_written(connector: &Properties, resolved: &Settings, task: &Settings) -> Properties {
    let mut written = Properties::new();
    for (name, value) in connector {
        match task.given(name) {
            Some(now) if resolved.given(name) == Some(now) => {
                _ = written.insert(name.clone(), value.clone())
            }
            Some(now) => _ = written.insert(name.clone(), now.to_owned()),
            None => {}
        }
    }
    for (name, value) in task.values() {
        if !connector.contains_key(name) && resolved.given(name) != Some(value) {
            written.insert(name.clone(), value.clone());
        }
    }
    written
}
