//! The records of connectors, which are stored among the offsets of sources.
//!
//! Each task writes its own part. The key is that of a source partition of the connector with the
//! empty name, which no user can create. So Apache Kafka's workers and older builds read it without a
//! complaint, and show it for no connector.

use std::collections::BTreeMap;

use bytes::Bytes;
use connector::{JobRecord, JsonObject};
use serde_json::json;

use super::{TaskId, tasks_of};

const CONNECTOR: &str = "ottla_record";
const TASK: &str = "task";

/// The parts of all records.
#[derive(Default)]
pub(super) struct Records(BTreeMap<TaskId, JobRecord>);

impl Records {
    /// Takes an entry of the connector with the empty name.
    pub(super) fn apply(&mut self, partition: &JsonObject, value: Option<&[u8]>) {
        let Some(id) = task_of(partition) else { return };
        match value.map(serde_json::from_slice) {
            Some(Ok(part)) => _ = self.0.insert(id, part),
            Some(Err(error)) => tracing::warn!("the record of task {id} is invalid: {error}"),
            None => _ = self.0.remove(&id),
        }
    }

    pub(super) fn part(&self, id: &TaskId) -> Option<JobRecord> {
        self.0.get(id).cloned()
    }

    /// The connectors that have a part with this number.
    pub(super) fn with_part(&self, task: u32) -> Vec<String> {
        self.0.keys().filter(|id| id.task == task).map(|id| id.connector.clone()).collect()
    }

    /// The parts of a connector's record by task, also of tasks that it no longer has.
    pub(super) fn parts(&self, connector: &str) -> BTreeMap<u32, JobRecord> {
        let mut parts = BTreeMap::new();
        for (id, part) in self.0.range(tasks_of(connector)) {
            parts.insert(id.task, part.clone());
        }
        parts
    }
}

fn task_of(partition: &JsonObject) -> Option<TaskId> {
    let connector = partition.get(CONNECTOR)?.as_str()?.to_owned();
    let task = partition.get(TASK)?.as_u64()?.try_into().ok()?;
    Some(TaskId { connector, task })
}

pub(super) fn key(id: &TaskId) -> Bytes {
    json!(["", {CONNECTOR: id.connector, TASK: id.task}]).to_string().into()
}
