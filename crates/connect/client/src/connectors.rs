//! Connectors and their states, field by field in Kafka Connect's order.

use std::collections::BTreeMap;
use std::fmt;

use indexmap::IndexMap;
use serde::{Deserialize, Deserializer, Serialize};

/// The response to `GET /connectors?expand=…`, by name.
pub type ConnectorList = BTreeMap<String, Expanded>;

/// A part is absent if it was not requested, or if the connector is too new to have it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Expanded {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<ConnectorStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub info: Option<ConnectorInfo>,
    /// `java`, or the URL of an attached cluster. It is absent for a built-in connector.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runtime: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectorInfo {
    pub name: String,
    #[serde(deserialize_with = "without_nulls")]
    pub config: IndexMap<String, String>,
    pub tasks: Vec<TaskId>,
    /// `source`, `sink` or `unknown`.
    #[serde(rename = "type", deserialize_with = "or_default")]
    pub kind: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectorStatus {
    pub name: String,
    pub connector: PartStatus,
    pub tasks: Vec<TaskStatus>,
    /// As [`ConnectorInfo::kind`].
    #[serde(rename = "type", deserialize_with = "or_default")]
    pub kind: String,
}

/// The status of a connector's own instance, or of a task.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartStatus {
    pub state: State,
    #[serde(deserialize_with = "or_default")]
    pub worker_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The number of skipped records. Only Ottla reports it, for `expand=skipped`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<u64>,
    /// Whether a source's task writes in transactions. Only Ottla reports it, for `expand=runtime`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exactly_once: Option<bool>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct TaskStatus {
    #[serde(default)]
    pub id: u32,
    #[serde(flatten)]
    pub status: PartStatus,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum State {
    #[default]
    Unassigned,
    Running,
    Paused,
    Failed,
    Restarting,
    Stopped,
    /// A state that only other workers have.
    #[serde(untagged)]
    Other(String),
}

/// A task of a connector.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TaskId {
    pub connector: String,
    pub task: u32,
}

/// The topics that a connector has used. The response has them under the connector's name.
#[derive(Debug, Serialize, Deserialize)]
pub struct Topics {
    pub topics: Vec<String>,
}

impl ConnectorInfo {
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.config.get(name).map(String::as_str)
    }
}

impl ConnectorStatus {
    pub fn tasks_in(&self, state: &State) -> usize {
        self.tasks.iter().filter(|it| it.status.state == *state).count()
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unassigned => "UNASSIGNED",
            Self::Running => "RUNNING",
            Self::Paused => "PAUSED",
            Self::Failed => "FAILED",
            Self::Restarting => "RESTARTING",
            Self::Stopped => "STOPPED",
            Self::Other(name) => name,
        })
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.connector, self.task)
    }
}

fn or_default<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// In Apache Kafka, a setting can be null.
fn without_nulls<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<IndexMap<String, String>, D::Error> {
    let all = IndexMap::<String, Option<String>>::deserialize(deserializer)?;
    Ok(all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nulls_states_and_fields_of_other_workers_are_accepted() {
        let text = r#"{"a": {
            "status": {"connector": {"state": "DEGRADED", "worker_id": null}, "later": 1,
                       "tasks": [{"id": 1, "state": "FAILED", "skipped": 2}]},
            "info": {"config": {"topics": "t", "key": null}, "type": null}}}"#;
        let list: ConnectorList = serde_json::from_str(text).unwrap();
        let status = list["a"].status.as_ref().unwrap();
        assert_eq!(status.connector.state.to_string(), "DEGRADED");
        assert_eq!(status.tasks_in(&State::Failed), 1);
        assert_eq!(status.tasks[0].status.skipped, Some(2));
        assert_eq!(list["a"].info.as_ref().unwrap().config.len(), 1);
    }
}
