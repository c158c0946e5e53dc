//! What the REST interface shows, field by field in Kafka Connect's order.

use std::collections::BTreeMap;

use connect_client::{ConnectorInfo, ConnectorStatus, PartStatus, TaskStatus, Topics};
use connector::{JsonObject, Plugin};
use serde::Serialize;

use super::Herder;
use crate::Properties;
use crate::error::ApiError;
use crate::store::{State, Status, TaskId};

#[derive(Debug, Serialize)]
pub(crate) struct TaskInfo {
    pub(crate) id: TaskId,
    pub(crate) config: Properties,
}

#[derive(Debug, Serialize)]
pub(crate) struct OffsetsView {
    pub(crate) offsets: Vec<OffsetView>,
}

#[derive(Debug, Serialize)]
pub(crate) struct OffsetView {
    pub(crate) partition: JsonObject,
    pub(crate) offset: JsonObject,
}

impl From<Status> for PartStatus {
    fn from(status: Status) -> Self {
        let Status { state, trace, worker_id, version, skipped, exactly_once, .. } = status;
        let state = match state {
            State::Unassigned => connect_client::State::Unassigned,
            State::Running => connect_client::State::Running,
            State::Paused => connect_client::State::Paused,
            State::Failed => connect_client::State::Failed,
            State::Restarting => connect_client::State::Restarting,
            State::Stopped => connect_client::State::Stopped,
        };
        PartStatus { state, worker_id, trace, version, skipped, exactly_once }
    }
}

/// `source` or `sink`.
pub(crate) fn kind_of(plugin: Option<&Plugin>) -> &'static str {
    match plugin {
        Some(Plugin::Source(_)) => "source",
        Some(Plugin::Sink(_)) => "sink",
        None => "unknown",
    }
}

impl Herder {
    pub(crate) fn names(&self) -> Vec<String> {
        let state = self.worker().configs().state();
        state.connectors().map(|(name, _, _)| name.to_owned()).collect()
    }

    pub(crate) fn info(&self, name: &str) -> Result<ConnectorInfo, ApiError> {
        let state = self.worker().configs().state();
        let (settings, connector) =
            state.connector(name).ok_or_else(|| ApiError::no_connector(name))?;
        let tasks = (0..).zip(&connector.tasks);
        let tasks = tasks.map(|(task, _)| TaskId { connector: name.to_owned(), task });
        Ok(ConnectorInfo {
            name: name.to_owned(),
            config: Properties::clone(settings),
            tasks: tasks.collect(),
            kind: kind_of(self.plugin(settings)).to_owned(),
        })
    }

    pub(crate) fn status(&self, name: &str) -> Result<ConnectorStatus, ApiError> {
        let missing = || ApiError::new(404, format!("No status found for connector {name}"));
        let settings = self.existing(name).map_err(|_| missing())?;
        let statuses = self.worker().statuses();
        let connector = statuses.connector(name).ok_or_else(missing)?;
        let tasks = self.task_statuses(name).into_iter();
        Ok(ConnectorStatus {
            name: name.to_owned(),
            connector: connector.into(),
            tasks: tasks.map(|(id, status)| TaskStatus { id, status: status.into() }).collect(),
            kind: kind_of(self.plugin(&settings)).to_owned(),
        })
    }

    /// Leaves out tasks that were removed while no worker had them, since nobody deletes their status.
    pub(super) fn task_statuses(&self, name: &str) -> Vec<(u32, Status)> {
        let mut tasks = self.worker().statuses().tasks(name);
        if tasks.iter().any(|it| it.1.state == State::Unassigned) {
            let state = self.worker().configs().state();
            let count = state.connector(name).map_or(0, |it| it.1.tasks.len());
            tasks.retain(|it| it.1.state != State::Unassigned || (it.0 as usize) < count);
        }
        tasks
    }

    pub(crate) fn task_status(&self, id: &TaskId) -> Result<TaskStatus, ApiError> {
        let missing = || ApiError::new(404, format!("No status found for task {id}"));
        let status = self.worker().statuses().task(id).ok_or_else(missing)?;
        Ok(TaskStatus { id: id.task, status: status.into() })
    }

    pub(crate) fn tasks(&self, name: &str) -> Result<Vec<TaskInfo>, ApiError> {
        let state = self.worker().configs().state();
        let (_, connector) = state.connector(name).ok_or_else(|| ApiError::no_connector(name))?;
        let tasks = (0..).zip(&connector.tasks).map(|(task, settings)| TaskInfo {
            id: TaskId { connector: name.to_owned(), task },
            config: Properties::clone(settings),
        });
        Ok(tasks.collect())
    }

    /// Topics that a connector has used, by its name.
    pub(crate) fn topics(&self, name: &str) -> Result<BTreeMap<String, Topics>, ApiError> {
        if !self.worker().settings().tracks_topics {
            return Err(ApiError::new(403, "Topic tracking is disabled."));
        }
        self.existing(name)?;
        let topics = Topics { topics: self.worker().statuses().topics(name) };
        Ok(BTreeMap::from([(name.to_owned(), topics)]))
    }
}
