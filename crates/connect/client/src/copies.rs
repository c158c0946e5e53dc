//! Database copies, which only Ottla's workers serve.

use job_status::JobState;
use serde::{Deserialize, Serialize};

/// A table's three names. Those of the ends are unquoted, and have one dot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopiedTable {
    /// `SCHEMA.TABLE`, or `DATABASE.TABLE` in MySQL.
    pub source: String,
    pub topic: String,
    /// With its schema, database or namespace. It is empty if nothing writes the topic to a target.
    pub target: String,
}

/// The format of the values in a copy's topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventFormat {
    /// With the ID of a schema in Schema Registry.
    Avro,
    /// Each event contains its schema.
    Json,
}

/// The response to `PUT /copies/NAME`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyChange {
    pub added: Vec<CopiedTable>,
    pub warnings: Vec<String>,
    /// The connectors that are new or have another config.
    pub connectors: Vec<String>,
    /// The data that leaves the rule, and so is deleted.
    pub deleted: Vec<String>,
}

/// Which tables and columns a copy has, now and later. `*` stands for any characters of one name.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyRule {
    pub tables: Vec<String>,
    pub exclude_tables: Vec<String>,
    /// A table that one of these is for has no other columns.
    pub columns: Vec<String>,
    pub exclude_columns: Vec<String>,
    /// An administrator's publication, which the copy never alters.
    pub publication: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyStatus {
    pub name: String,
    pub source: String,
    pub target: Option<String>,
    /// `None` for a converter that the user has chosen.
    pub event_format: Option<EventFormat>,
    /// `None` for a copy of an earlier release, which keeps its list of tables.
    pub rule: Option<CopyRule>,
    pub connectors: Vec<String>,
    /// The worst state of its jobs. A failed table makes it `retrying` at best.
    pub state: JobState,
    /// `None` once all existing rows are in the topics.
    pub snapshot: Option<Snapshot>,
    /// How long the oldest commit of the source has waited that is not in the topics yet.
    pub source_lag_ms: Option<i64>,
    pub problems: Vec<String>,
    pub tables: Vec<TableStatus>,
    /// What a look into the source database has found, if that was requested.
    pub notes: Vec<String>,
}

/// How many tables are read, if that is known.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    pub tables: Option<u64>,
    pub tables_done: Option<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TableStatus {
    #[serde(flatten)]
    pub names: CopiedTable,
    /// False if PostgreSQL's connector has not seen the table yet, or no longer does.
    pub is_captured: bool,
    /// The topic's end offset.
    pub records: Option<i64>,
    /// How many of them the target lacks. It is unknown while the source skips the table's changes.
    pub lag: Option<i64>,
    pub state: CopiedState,
    /// Why it has failed.
    pub cause: Option<String>,
    /// How many rows the last read of the whole table has had so far.
    pub rows_read: Option<u64>,
    /// The place in the source's log at which it became live or failed, or the offset in its topic at
    /// which the sink has parked it.
    pub position: Option<String>,
}

/// The state of one table, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CopiedState {
    #[default]
    Live,
    Loading,
    /// It was dropped or renamed in the source. Its topic and its target table keep their rows.
    Dropped,
    /// Also stands for the state of a later release.
    #[serde(other)]
    Failed,
}

impl CopyStatus {
    pub fn count_tables(&self, state: CopiedState) -> usize {
        self.tables.iter().filter(|it| it.state == state).count()
    }

    /// Whether it does not continue by itself.
    pub fn is_halted(&self) -> bool {
        matches!(self.state, JobState::Failed | JobState::Blocked | JobState::Paused)
    }
}

impl TableStatus {
    /// How many of the topic's records the target has.
    pub fn written(&self) -> Option<i64> {
        Some(self.records? - self.lag?)
    }
}
