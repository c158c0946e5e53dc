//! Decides what runs on this worker, and carries out what the REST interface is asked for.

mod fencing;
mod in_group;
mod jobs;
mod left_slots;
mod namesakes;
mod offsets;
mod reconcile;
mod slots;
mod tables;
mod views;
mod warnings;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use connector::{Plugin, Record, Report, SettingError, Settings};
use env::Task;
use tokio::sync::Mutex;

use connect_client::ConnectorInfo;
pub(crate) use fencing::Ownership;
pub(crate) use views::kind_of;

use crate::Properties;
use crate::adoption::kept_defaults;
use crate::conflicts::conflict;
use crate::connector_file::ConnectorFile;
use crate::error::ApiError;
use crate::group::Group;
use crate::loggers::Changed;
use crate::missing_class;
use crate::owner::check_owner;
use crate::settings::Mode;
pub(crate) use crate::store::Restart;
use crate::store::{State, Target, TaskId};
use crate::task::Counts;
use crate::task::Pipeline;
use crate::validate::{Depth, Validation, validate};
use crate::worker::Worker;
use reconcile::Running;

/// A test of a connection ends within this time.
const TEST_TIME_MAX: Duration = Duration::from_secs(15);
/// That of a database copy has many requests, each with a limit of its own.
const COPY_TEST_TIME_MAX: Duration = Duration::from_secs(65);

/// Runs the connectors of a worker. Clones are the same one.
#[derive(Clone)]
pub struct Herder(Arc<Inner>);

struct Inner {
    worker: Worker,
    /// `None` for a worker by itself.
    group: Option<Group>,
    /// What runs here. Whoever changes it holds this until it is done.
    running: Mutex<Running>,
    /// Held by who stores tasks as the leader, or fences earlier ones.
    leading: Mutex<()>,
    levels: Changed,
    slots: slots::Slots,
    left_slots: left_slots::LeftSlots,
    /// What keeps it in its group.
    member_tasks: OnceLock<[Task<()>; 2]>,
}

impl Herder {
    /// Begins to run what is stored; a worker of a group joins it.
    ///
    /// # Errors
    /// A setting of the group is wrong, or a node cannot write to the config topic.
    pub async fn start(worker: &Worker) -> Result<Self, ApiError> {
        let group = match &worker.settings().mode {
            Mode::Standalone { .. } => None,
            Mode::Distributed(_) => Some(Group::new()),
        };
        if group.is_some() && worker.settings().is_in_node && worker.settings().tenancy.is_none() {
            let kept = |name: &str, config: &Properties| kept_defaults(worker, name, config);
            Box::pin(worker.configs().put_nodes_mark(kept)).await?;
        }
        let (worker, running) = (worker.clone(), Mutex::default());
        let (leading, levels) = (Mutex::default(), Changed::default());
        let member_tasks = OnceLock::new();
        let slots = slots::Slots::default();
        let herder = Herder(Arc::new(Inner {
            worker,
            group,
            running,
            leading,
            levels,
            slots,
            left_slots: left_slots::LeftSlots::default(),
            member_tasks,
        }));
        herder.join_group()?;
        Ok(herder)
    }

    pub(crate) fn worker(&self) -> &Worker {
        &self.0.worker
    }

    pub(crate) fn changed_levels(&self) -> &Changed {
        &self.0.levels
    }

    /// Creates the connector of a file, or changes its settings.
    ///
    /// # Errors
    /// A setting is wrong.
    pub async fn put_file(&self, file: ConnectorFile) -> Result<(), ApiError> {
        let target = target_of(file.initial_state.as_deref())?;
        // A database that starts together with the worker may not be up yet; the task retries.
        self.put(&file.name, file.settings, (target, true), Depth::Offline).await.map(drop)
    }

    /// Creates a connector, or changes its settings if `may_replace`. Returns whether it is new,
    /// and what it is now.
    ///
    /// # Errors
    /// A setting is wrong, or the connector exists.
    pub(crate) async fn put(
        &self,
        name: &str,
        mut settings: Properties,
        (target, may_replace): (Option<Target>, bool),
        depth: Depth,
    ) -> Result<(bool, ConnectorInfo), ApiError> {
        check_name(name)?;
        match settings.get("name") {
            Some(other) if other != name => {
                return Err(ApiError::bad(format!(
                    "Connector name configuration ({other}) doesn't match connector name in the \
                     URL ({name})"
                )));
            }
            Some(_) => {}
            None => _ = settings.insert("name".to_owned(), name.to_owned()),
        }
        let known = self.worker().configs().state().connector(name).is_some();
        if known && !may_replace {
            return Err(ApiError::new(409, format!("Connector {name} already exists")));
        }
        let validation = validate(self.worker(), &settings, depth).await?;
        validation
            .warnings
            .iter()
            .for_each(|warning| tracing::warn!("connector {name}: {warning}"));
        validation.into_result()?;
        if !known && let Some(conflict) = self.conflict(name, &settings) {
            return Err(ApiError::bad(format!("Connector configuration is invalid: {conflict}")));
        }
        if !known {
            Box::pin(self.check_left_offsets(name, &settings)).await?;
        }
        self.store(name, settings, target).await?;
        self.end_hold(name);
        // In a group its tasks are made later, perhaps by another worker.
        let of_group = self.0.group.is_some().then(|| self.info(name)).transpose()?;
        self.reconcile().await;
        Ok((!known, of_group.map_or_else(|| self.info(name), Ok)?))
    }

    async fn store(
        &self,
        name: &str,
        settings: Properties,
        target: Option<Target>,
    ) -> Result<(), ApiError> {
        let (worker, configs) = (self.worker(), self.worker().configs());
        if let Some(owner) = worker.as_owner(worker.env(), &settings) {
            check_owner(&owner).await.map_err(|error| ApiError::bad(error.to_string()))?;
        }
        let Some(tenancy) = &worker.settings().tenancy else {
            return configs.put_connector(name, settings, target, worker.env().random()).await;
        };
        // Concurrent requests must not exceed the limit together.
        let _leading = self.0.leading.lock().await;
        tenancy.check_room(&configs.state(), (name, &settings))?;
        configs.put_connector(name, settings, target, worker.env().random()).await
    }

    fn conflict(&self, name: &str, settings: &Properties) -> Option<SettingError> {
        let plugin = self.plugin(settings)?;
        let resolved = self.worker().resolve(settings, plugin).ok()?;
        conflict(self.worker(), name, (plugin, &resolved))
    }

    /// Checks settings against everything that they refer to.
    ///
    /// # Errors
    /// The class of the connector is missing or not known.
    pub(crate) async fn validation(&self, settings: &Properties) -> Result<Validation, ApiError> {
        validate(self.worker(), settings, Depth::Connect).await
    }

    /// Tries a connector's settings on what they name, within ten seconds.
    ///
    /// # Errors
    /// The class is missing or not known, or a value cannot be read.
    pub async fn test(&self, settings: &Properties) -> Result<Report, ApiError> {
        let class = settings.get("connector.class").map(String::as_str).unwrap_or_default();
        let plugin = self.plugin(settings);
        let unknown = || missing_class::Kind::Connector.unknown(class, self.worker().settings());
        let plugin = plugin.ok_or_else(|| ApiError::bad(unknown()))?;
        let resolved = self.worker().resolve(settings, plugin);
        let resolved = resolved.map_err(|error| ApiError::bad(error.to_string()))?;
        let mut report = Report::default();
        let mut named = settings.clone();
        named.entry("name".to_owned()).or_insert_with(|| "test".to_owned());
        let validation = validate(self.worker(), &named, Depth::Offline).await?;
        validation.warnings.iter().for_each(|warning| report.warning("settings", warning));
        if let Some(conflict) = self.conflict(&named["name"], settings) {
            report.warning("settings", conflict.to_string());
        }
        let noted = self.with_notes(&resolved);
        let test = plugin.connector().test(noted.as_ref().unwrap_or(&resolved));
        let is_copy = settings.contains_key(crate::copy::COPY);
        let limit = if is_copy { COPY_TEST_TIME_MAX } else { TEST_TIME_MAX };
        match tokio::time::timeout(limit, test).await {
            Ok(tested) => {
                report.steps.extend(tested.steps);
                report.samples = tested.samples;
            }
            Err(_) => report.bad("time", format!("timed out after {} s", limit.as_secs())),
        }
        // What the connector's own steps have found is not repeated.
        if report.passed() {
            validation.errors().for_each(|error| report.bad("settings", error));
        }
        let samples = std::mem::take(&mut report.samples);
        if validation.error_count == 0 {
            self.transform_samples(&resolved, samples, &mut report);
        }
        Ok(report)
    }

    /// Samples show what the topic would get, so a transform that hides a field hides it there too.
    fn transform_samples(&self, settings: &Settings, samples: Vec<Record>, report: &mut Report) {
        let worker = self.worker();
        let made = Pipeline::new(worker.catalogue(), (worker.settings(), settings), worker.env());
        let Ok(mut pipeline) = made else { return };
        for sample in samples {
            match pipeline.transform(sample, None) {
                Ok(record) => report.samples.extend(record),
                Err(failure) => {
                    return report
                        .bad("transforms", format!("{}: {}", failure.class, failure.message));
                }
            }
        }
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), ApiError> {
        let settings = self.existing(name)?;
        // First, so that no crash leaves a slot of which nothing knows.
        Box::pin(self.leave_slot(name, &settings)).await?;
        self.worker().configs().remove(name, self.worker().env().random()).await?;
        self.reconcile().await;
        self.end_hold(name);
        if let Err(error) = self.forget_record(name).await {
            tracing::warn!("cannot remove the warnings of connector {name}: {error}");
        }
        Box::pin(self.release_checkpoints(name, &settings)).await;
        if let Err(error) = Box::pin(self.mark_left_offsets(name, &settings)).await {
            tracing::warn!("cannot mark the offsets of connector {name}: {error}");
        }
        Ok(())
    }

    pub(crate) async fn set_target(&self, name: &str, target: Target) -> Result<(), ApiError> {
        self.existing(name)?;
        if target == Target::Stopped {
            self.put_tasks(name, Vec::new()).await?;
        }
        self.worker().configs().put_target(name, target).await?;
        if target == Target::Started {
            self.end_hold(name);
        }
        self.reconcile().await;
        Ok(())
    }

    pub(crate) async fn restart(&self, name: &str, restart: Restart) -> Result<(), ApiError> {
        self.existing(name)?;
        self.end_hold(name);
        // All workers of a group read it, and restart what they run.
        self.worker().configs().put_restart(name, restart).await?;
        self.reconcile().await;
        Ok(())
    }

    /// Lets a connector run again that has endangered its node, as a user has now dealt with it.
    fn end_hold(&self, name: &str) {
        self.worker().env().memory_pool().resume_job(&self.worker().job_id(name));
    }

    /// Stops what is to start again.
    async fn carry_out_restart(&self, name: &str, restart: Restart) {
        let statuses = self.worker().statuses();
        let is_failed = |state: Option<State>| state == Some(State::Failed) || !restart.only_failed;
        let mut tasks = Vec::new();
        if restart.include_tasks {
            for (task, status) in statuses.tasks(name) {
                if is_failed(Some(status.state)) {
                    tasks.push(TaskId { connector: name.to_owned(), task });
                }
            }
        }
        let connector = is_failed(statuses.connector(name).map(|status| status.state));
        self.stop_for_restart(connector.then_some(name), &tasks).await;
    }

    pub(crate) async fn restart_task(&self, id: &TaskId) -> Result<(), ApiError> {
        let state = self.worker().configs().state();
        let (_, connector) =
            state.connector(&id.connector).ok_or_else(|| ApiError::no_connector(&id.connector))?;
        if id.task as usize >= connector.tasks.len() {
            return Err(ApiError::new(404, format!("Unknown task: {id}")));
        }
        self.stop_for_restart(None, std::slice::from_ref(id)).await;
        self.end_hold(&id.connector);
        self.reconcile().await;
        Ok(())
    }

    /// The settings of a connector that exists.
    pub(crate) fn existing(&self, name: &str) -> Result<Arc<Properties>, ApiError> {
        let state = self.worker().configs().state();
        let found = state.connector(name).map(|(settings, _)| Arc::clone(settings));
        found.ok_or_else(|| ApiError::no_connector(name))
    }

    /// The plugin of a connector's class.
    pub(crate) fn plugin(&self, settings: &Properties) -> Option<&Plugin> {
        self.worker().catalogue().connector(settings.get("connector.class")?)
    }

    /// The tasks that were started here, with what they have counted.
    pub(crate) async fn running_tasks(&self) -> Vec<(TaskId, Arc<Counts>)> {
        let running = self.0.running.lock().await;
        running.tasks.iter().map(|(id, task)| (id.clone(), Arc::clone(&task.counts))).collect()
    }

    /// The connector and the error of each task that has failed on this worker.
    pub async fn failures(&self) -> Vec<(String, String)> {
        let running = self.0.running.lock().await;
        let ended = running.tasks.iter().filter(|(_, task)| task.has_ended());
        let failures = ended.filter_map(|(id, _)| {
            let status =
                self.worker().statuses().task(id).filter(|it| it.state == State::Failed)?;
            Some((id.connector.clone(), status.trace.unwrap_or_default()))
        });
        failures.collect()
    }

    /// Stops everything that runs here and takes no more part in the group.
    pub async fn leave(&self) {
        self.shut_down().await;
        if let Some(group) = &self.0.group {
            group.leave().await;
        }
        self.0.member_tasks.get().into_iter().flatten().for_each(Task::abort);
    }

    /// Stops everything that runs here, but stays in the group.
    pub async fn shut_down(&self) {
        self.0.group.iter().for_each(Group::resign);
        let mut running = self.0.running.lock().await;
        let tasks = std::mem::take(&mut running.tasks);
        self.stop_tasks(tasks).await;
        running.connectors.clear();
    }
}

/// The target that `initial_state` of a request means.
pub(crate) fn target_of(initial_state: Option<&str>) -> Result<Option<Target>, ApiError> {
    match initial_state.map(str::to_ascii_uppercase).as_deref() {
        None => Ok(None),
        Some("RUNNING") => Ok(Some(Target::Started)),
        Some("PAUSED") => Ok(Some(Target::Paused)),
        Some("STOPPED") => Ok(Some(Target::Stopped)),
        Some(other) => {
            let text =
                format!("invalid initial_state {other}; expected RUNNING, PAUSED or STOPPED");
            Err(ApiError::bad(text))
        }
    }
}

/// The rules of Kafka Connect for names.
fn check_name(name: &str) -> Result<(), ApiError> {
    let has_control = name.chars().any(char::is_control);
    if name.trim().is_empty() || name != name.trim() || has_control {
        let text = "a connector name must not be empty, have leading or trailing whitespace, or contain \
             control characters";
        return Err(ApiError::bad(text));
    }
    Ok(())
}

/// Offsets of a connector, as they come and go over REST.
pub(crate) type SourceOffsetChanges = Vec<(connector::JsonObject, Option<connector::JsonObject>)>;

/// Keeps offsets by partition, for sinks.
pub(crate) type SinkOffsetChanges = BTreeMap<(String, i32), Option<i64>>;
