//! The JSON in the tagged field `wire::extension::tag::TABLES`. Topics have the names that the sender
//! knows them by.

use serde::{Deserialize, Serialize};

/// Ends the reason of a table that its topic does not continue.
pub const SKIP_OR_REBUILD: &str = "`ottla table resume --skip` keeps the table's rows and goes on, \
    and `ottla table rebuild` replaces them with the topic's records";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Lists the tables. A broker knows the state only of those that it writes.
    List { with_detached: bool },
    /// Starts the writer of a topic's table again, on the broker that runs it.
    Restart { topic: String, request: Request },
    /// Deletes a detached table, its errors table and their files.
    Drop { table: String },
    /// Hashes the rows of a topic's table. The reply has a [`connector::verify::Scanned`].
    Scan { topic: String, scan: connector::verify::Scan },
    /// The reply has each partition with the offset up to which its records are in the table.
    Offsets { topic: String },
    /// Copies the tables that the warehouse lacks from a directory of the broker, by default its
    /// former default warehouse. The reply has these tables, with `files` if they were found.
    Move { from: Option<String> },
    /// Checks that a sink's table can become its topic's. With `execute`, the sink has stopped, and the
    /// table gets its offsets. The reply has the table's `iceberg.partition.by`.
    Adopt { sink: Sink, execute: bool },
    /// Copies the files of tables, for a backup or a restore.
    Files(crate::FileCommand),
}

/// An instance of Apache Iceberg's sink connector.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sink {
    pub topic: String,
    /// The consumer group of its tasks.
    pub group: String,
    pub control_topic: String,
    /// The topic settings that replace it.
    pub settings: Vec<(String, String)>,
}

pub type Reply = Result<Vec<TableStatus>, Refusal>;

#[derive(Debug, Serialize, Deserialize)]
pub struct Refusal {
    /// One of Kafka's error codes.
    pub code: i16,
    pub message: String,
}

/// What a writer may do once, as it starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {
    /// Keep the rows, and go on after the records that the table cannot get.
    pub skip: bool,
    /// Become the writer of a table that another cluster has written.
    pub take_over: bool,
    /// Write a new table from the topic, which then replaces the table.
    pub rebuild: bool,
    /// With `take_over`: go back to the newest snapshot that the topic continues.
    // Older brokers reject this field and the next ones.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub roll_back: bool,
    /// With `skip`: still stop for other causes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<Cause>,
    /// With `rebuild`: also if the topic lacks the records of some rows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accept_data_loss: bool,
    /// Drop an unfinished rebuild, and go on with the table.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cancel_rebuild: bool,
    /// Move the records of the errors table that now fit into the table.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replay: bool,
}

impl Request {
    pub fn skips(self, cause: Cause) -> bool {
        self.skip && self.only.is_none_or(|only| only == cause)
    }
}

/// Why a table has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The topic does not continue the table.
    Gap,
    TypeChange,
    BadRecord,
    /// The order of changes in different partitions is not known.
    Order,
    #[serde(other)]
    Other,
}

impl Cause {
    /// Those that `resume --skip` accepts.
    pub const SKIPPABLE: [Self; 4] = [Self::Gap, Self::TypeChange, Self::BadRecord, Self::Order];

    pub fn name(self) -> &'static str {
        match self {
            Self::Gap => "gap",
            Self::TypeChange => "type-change",
            Self::BadRecord => "bad-record",
            Self::Order => "order",
            Self::Other => "other",
        }
    }
}

/// The last replay of an errors table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replay {
    pub is_done: bool,
    /// The records that have left the errors table.
    pub replayed: u64,
    pub remaining: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableState {
    Starting,
    Running,
    /// It goes on by itself once the error has passed.
    Retrying,
    /// It needs a command or another setting.
    Stopped,
    /// A setting or a permission does not allow it to run.
    Blocked,
    /// Its topic or the catalog is a mirror, or is being restored.
    Standby,
    /// No topic is written to it any more.
    Detached,
    /// Its broker does not respond.
    #[default]
    #[serde(other)]
    Unknown,
}

impl TableState {
    pub fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Retrying => "retrying",
            Self::Stopped => "stopped",
            Self::Blocked => "blocked",
            Self::Standby => "standby",
            Self::Detached => "detached",
            Self::Unknown => "unknown",
        }
    }

    /// Whether records should be written, but are not.
    pub fn is_problem(self) -> bool {
        matches!(self, Self::Retrying | Self::Stopped | Self::Blocked | Self::Unknown)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TableStatus {
    pub topic: String,
    /// `NAMESPACE.TABLE`.
    pub table: String,
    /// The broker that writes it.
    pub broker: Option<i32>,
    pub state: TableState,
    /// Whether one read or commit seems to hang, which counts for alerts.
    pub is_slow: bool,
    /// Why it does not run.
    pub reason: Option<String>,
    /// Set if it has stopped.
    pub cause: Option<Cause>,
    /// Readers still get the former table, and the other fields describe the new one.
    pub is_rebuilding: bool,
    pub replay: Option<Replay>,
    pub mode: Option<String>,
    pub location: Option<String>,
    pub lag: Option<i64>,
    pub last_commit_ms: Option<i64>,
    pub rows: Option<u64>,
    /// Data files and delete files.
    pub files: Option<u64>,
    pub bytes: Option<u64>,
    /// All files of the table and its errors table, with metadata and earlier snapshots.
    pub stored_bytes: Option<u64>,
    /// Why deleted or expired rows outlast their deadline.
    pub erasure_overdue: Option<String>,
    /// Since the table came to its broker.
    pub bad_records: u64,
    /// Likewise: the records with values that are only in `_rest`.
    pub rest_records: u64,
    pub last_error: Option<String>,
    pub last_error_ms: Option<i64>,
}
