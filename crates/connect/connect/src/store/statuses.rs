//! The states of connectors and tasks, and the topics that connectors use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use connector::verify::Report;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{Apply, Entry, Log, TaskId, tasks_of};
use crate::error::ApiError;

/// Precedes the connector's name in the key of its last verification.
const VERIFICATION: &str = "ottla-verification-";

/// The state of a connector or a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum State {
    Unassigned,
    Running,
    Paused,
    Failed,
    Restarting,
    Stopped,
}

/// A state, and who says so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) state: State,
    /// Why it failed.
    #[serde(default)]
    pub(crate) trace: Option<String>,
    pub(crate) worker_id: String,
    #[serde(default)]
    pub(crate) generation: i32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
    /// The records that a task has skipped since its start. Other kinds of workers do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) skipped: Option<u64>,
    /// Whether a source's task writes in transactions at present.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) exactly_once: Option<bool>,
    /// The database copy that a task runs for. A source without it does not write that copy's commits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) copy: Option<String>,
    /// Apache Kafka's workers do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) worker_kind: Option<WorkerKind>,
}

/// Where a worker runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum WorkerKind {
    Node,
    Standalone,
}

impl Status {
    /// Returns whether this comes from a worker that has taken over from the other status's worker.
    pub(crate) fn succeeds(&self, other: &Status) -> bool {
        self.worker_id != other.worker_id && self.generation > other.generation
    }
}

#[derive(Serialize, Deserialize)]
struct UsedTopic {
    topic: TopicUse,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TopicUse {
    name: String,
    connector: String,
    task: u32,
    discover_timestamp: i64,
}

#[derive(Default)]
struct Table {
    connectors: BTreeMap<String, Status>,
    tasks: BTreeMap<TaskId, Status>,
    /// Topics by connector.
    topics: BTreeMap<String, BTreeSet<String>>,
    verifications: BTreeMap<String, Report>,
    overwrites: watch::Sender<()>,
}

/// The states that all workers tell each other.
#[derive(Clone)]
pub(crate) struct StatusStore {
    table: Arc<Mutex<Table>>,
    log: Arc<Log>,
}

impl StatusStore {
    /// `open` makes the log for the store's table.
    pub(crate) async fn new<F>(open: impl FnOnce(Apply) -> F) -> Result<Self, ApiError>
    where
        F: Future<Output = Result<Log, ApiError>>,
    {
        let table = Arc::new(Mutex::new(Table::default()));
        let applied = Arc::clone(&table);
        let log = open(Box::new(move |entry| applied.lock().apply(&entry))).await?;
        Ok(StatusStore { table, log: Arc::new(log) })
    }

    pub(crate) fn connector(&self, name: &str) -> Option<Status> {
        self.table.lock().connectors.get(name).cloned()
    }

    pub(crate) fn task(&self, id: &TaskId) -> Option<Status> {
        self.table.lock().tasks.get(id).cloned()
    }

    /// Changes when the status of a task is overwritten by a worker that ran it earlier.
    pub(crate) fn overwrites(&self) -> watch::Receiver<()> {
        self.table.lock().overwrites.subscribe()
    }

    /// The states of a connector's tasks, in order.
    pub(crate) fn tasks(&self, connector: &str) -> Vec<(u32, Status)> {
        let table = self.table.lock();
        let tasks = table.tasks.range(tasks_of(connector));
        tasks.map(|(id, status)| (id.task, status.clone())).collect()
    }

    pub(crate) fn topics(&self, connector: &str) -> Vec<String> {
        let table = self.table.lock();
        table.topics.get(connector).into_iter().flatten().cloned().collect()
    }

    pub(crate) fn verification(&self, connector: &str) -> Option<Report> {
        self.table.lock().verifications.get(connector).cloned()
    }

    pub(crate) async fn put_verification(
        &self,
        connector: &str,
        report: &Report,
    ) -> Result<(), ApiError> {
        self.put(format!("{VERIFICATION}{connector}"), Some(json(report))).await
    }

    pub(crate) async fn put_connector(&self, name: &str, status: &Status) -> Result<(), ApiError> {
        self.put(connector_key(name), Some(json(status))).await
    }

    pub(crate) async fn put_task(&self, id: &TaskId, status: &Status) -> Result<(), ApiError> {
        if self.table.lock().is_outdated(id, status) {
            return Ok(());
        }
        self.put(task_key(id), Some(json(status))).await
    }

    /// Notes that a task uses a topic, if that is not known.
    pub(crate) async fn use_topic(
        &self,
        id: &TaskId,
        topic: &str,
        now: i64,
    ) -> Result<(), ApiError> {
        if self.table.lock().topics.get(&id.connector).is_some_and(|all| all.contains(topic)) {
            return Ok(());
        }
        let topic = TopicUse {
            name: topic.to_owned(),
            connector: id.connector.clone(),
            task: id.task,
            discover_timestamp: now,
        };
        let key = topic_key(&topic.name, &topic.connector);
        self.put(key, Some(json(&UsedTopic { topic }))).await
    }

    /// Forgets which topics a connector uses.
    pub(crate) async fn forget_topics(&self, connector: &str) -> Result<(), ApiError> {
        let topics = self.topics(connector);
        let keys = topics.iter().map(|topic| (topic_key(topic, connector).into(), None));
        self.log.write(keys.collect()).await
    }

    /// Forgets everything about a connector that is gone.
    pub(crate) async fn forget(&self, connector: &str) -> Result<(), ApiError> {
        let tasks = self
            .tasks(connector)
            .into_iter()
            .map(|(task, _)| task_key(&TaskId { connector: connector.to_owned(), task }));
        let keys = std::iter::once(connector_key(connector)).chain(tasks);
        self.log.write(keys.map(|key| (key.into(), None)).collect()).await?;
        if self.verification(connector).is_some() {
            self.put(format!("{VERIFICATION}{connector}"), None).await?;
        }
        self.forget_topics(connector).await
    }

    /// Forgets a task that has ended for good.
    pub(crate) async fn forget_task(&self, id: &TaskId) -> Result<(), ApiError> {
        self.put(task_key(id), None).await
    }

    /// Forgets tasks that a connector does not have any more.
    pub(crate) async fn forget_tasks(&self, connector: &str, from: u32) -> Result<(), ApiError> {
        let tasks = self.tasks(connector).into_iter().filter(|(task, _)| *task >= from);
        let keys = tasks.map(|(task, _)| {
            (task_key(&TaskId { connector: connector.to_owned(), task }).into(), None)
        });
        self.log.write(keys.collect()).await
    }

    async fn put(&self, key: String, value: Option<Bytes>) -> Result<(), ApiError> {
        self.log.write(vec![(key.into(), value)]).await
    }
}

impl Table {
    /// Returns whether a worker reports the end of a task that another one has taken over since.
    fn is_outdated(&self, id: &TaskId, status: &Status) -> bool {
        status.state == State::Unassigned && self.has_successor(id, status)
    }

    fn has_successor(&self, id: &TaskId, status: &Status) -> bool {
        self.tasks.get(id).is_some_and(|it| it.succeeds(status))
    }

    /// Takes a record; one that nobody understands is left out, as Kafka Connect does.
    fn apply(&mut self, entry: &Entry) {
        let Ok(key) = std::str::from_utf8(&entry.key) else { return };
        let status = || entry.value.as_ref().and_then(|value| serde_json::from_slice(value).ok());
        if let Some(name) = key.strip_prefix("status-connector-") {
            set(&mut self.connectors, name.to_owned(), status());
        } else if let Some(name) = key.strip_prefix(VERIFICATION) {
            match entry.value.as_ref().and_then(|value| serde_json::from_slice(value).ok()) {
                Some(report) => self.verifications.insert(name.to_owned(), report),
                None => self.verifications.remove(name),
            };
        } else if let Some(id) = key.strip_prefix("status-task-").and_then(task_of) {
            match status() {
                Some(status) if self.is_outdated(&id, &status) => {}
                Some(status) if self.has_successor(&id, &status) => {
                    self.tasks.insert(id, status);
                    self.overwrites.send_replace(());
                }
                status => set(&mut self.tasks, id, status),
            }
        } else if let Some((topic, connector)) =
            key.strip_prefix("status-topic-").and_then(|rest| rest.rsplit_once(":connector-"))
        {
            let topics = self.topics.entry(connector.to_owned()).or_default();
            match entry.value {
                Some(_) => topics.insert(topic.to_owned()),
                None => topics.remove(topic),
            };
        }
    }
}

fn set<K: Ord>(table: &mut BTreeMap<K, Status>, key: K, status: Option<Status>) {
    match status {
        Some(status) => _ = table.insert(key, status),
        None => _ = table.remove(&key),
    }
}

pub(super) fn task_of(text: &str) -> Option<TaskId> {
    let (connector, task) = text.rsplit_once('-')?;
    Some(TaskId { connector: connector.to_owned(), task: task.parse().ok()? })
}

fn connector_key(name: &str) -> String {
    format!("status-connector-{name}")
}

fn task_key(id: &TaskId) -> String {
    format!("status-task-{id}")
}

fn topic_key(topic: &str, connector: &str) -> String {
    format!("status-topic-{topic}:connector-{connector}")
}

/// Such a struct always has a form in JSON.
pub(super) fn json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_status_of_an_older_worker_has_no_skipped_count() {
        let stored = r#"{"state":"RUNNING","trace":null,"worker_id":"a:1","generation":2}"#;
        let status: super::Status = serde_json::from_str(stored).expect("a status");
        assert_eq!(status.skipped, None);
        assert_eq!(super::json(&status), stored);
    }
}
