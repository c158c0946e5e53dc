//! The status of any job. What jobs read and write is the platform's dependency graph.

mod barrier;
mod dependents;
mod history;
mod lag;
mod list;
mod outline;
mod owned;
mod resume;
mod stale;
mod units;

use std::collections::BTreeMap;

use security::{Operation, Owner};
use serde::{Deserialize, Serialize};

pub use self::barrier::{Barrier, Waiting};
pub use self::dependents::{Dependents, dependents};
pub use self::history::{CHECK_INTERVAL, History, RecordCounts};
pub use self::lag::{add_lag, add_time_lag, count_offsets};
pub use self::list::{
    END_OF_LIST, JobList, NoReport, PLAIN_VIEWS, encode, list, list_plain_views, list_source,
    unavailable_topics,
};
pub use self::outline::Outline;
pub use self::owned::{NewOwner, Owned, OwnedList, OwnedRequest, adopt, list_owned};
pub use self::resume::{Resume, Resumption};
pub use self::stale::{Cause, Fault, Health, MAX_LAG_MS, assess};
pub use self::units::{Repeats, Rewind, Unit, Units};

/// A job is identified by its kind, tenant and name. `None` means unknown, or hidden from the caller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobStatus {
    pub kind: String,
    /// `None` for a job of the cluster itself.
    pub tenant: Option<String>,
    /// Without the tenant's prefix.
    pub name: String,
    /// What its author calls it, if `name` is a generated ID: `hits` for the view `MV_HITS_1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The principal whose permissions the job has.
    pub owner: Option<String>,
    /// The broker that runs the job, or should; `None` if all brokers share it.
    pub broker: Option<i32>,
    pub state: JobState,
    pub reason: Option<String>,
    /// When the broker first saw this state, in ms since the Unix epoch.
    pub since_ms: Option<i64>,
    /// In offsets.
    pub lag: Option<i64>,
    /// How long the oldest record that the job has not committed has waited. For a CDC source, that is
    /// the oldest change that it has not read from its database.
    pub lag_ms: Option<i64>,
    /// The job commits only this often, so that much of `lag_ms` is normal. `i64::MAX` if it commits
    /// by size alone.
    pub commit_interval_ms: Option<i64>,
    /// The records that are missing from the result, since the job came to its broker.
    pub skipped: Option<u64>,
    /// It has rejected a record in the last five minutes, or has accepted none since it did.
    pub is_skipping: bool,
    /// What it cannot keep right although it runs, by a key such as `truncate public.orders`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub warnings: BTreeMap<String, String>,
    /// The tables of a database copy that are not current, by topic. For a source that is so of the
    /// topic, and for a sink only of its target.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tables: BTreeMap<String, StaleTable>,
    /// Changes whenever a load of one of a source's tables begins or ends. So two lists tell whether
    /// one has run between them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tables_version: Option<u32>,
    /// The input of [`History`], which stays on the broker.
    #[serde(skip)]
    pub counts: Option<RecordCounts>,
    /// [`History`] makes it the reason while the job is skipping records.
    #[serde(skip)]
    pub last_rejection: Option<String>,
    /// Only a query that has started reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeats: Option<Repeats>,
    /// Only a source with a replication slot reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slot: Option<Slot>,
    pub reads: Vec<Endpoint>,
    /// By topic, the columns that a query reads. A job without an entry may read every field.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub columns: BTreeMap<String, Vec<String>>,
    pub writes: Vec<Endpoint>,
}

/// Why a table of a database copy is not current.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StaleTable {
    Loading,
    /// With its cause, which is empty if the caller may not see it.
    Failed(String),
}

/// A replication slot, and the WAL that its database keeps for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Slot {
    pub name: String,
    pub retained_bytes: i64,
    /// What the database keeps at most without slots.
    pub usual_bytes: i64,
    /// How much more it writes before it invalidates the slot; `None` if it never does.
    pub bytes_left: Option<i64>,
    /// The growth of `retained_bytes` over the last minutes; 0 if they have not grown.
    pub bytes_per_second: i64,
}

/// Of the known states of a job's parts, the largest is the job's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    Running,
    Starting,
    Paused,
    /// Its topic is a mirror or is being restored, or the cluster is held for a recovery.
    Standby,
    /// It fails or hangs, and continues by itself once the cause has passed.
    Retrying,
    /// A setting or a permission does not allow it to run.
    Blocked,
    /// It needs a command or another setting.
    Failed,
    /// Its broker does not report it, or reports a state of a later release.
    #[default]
    #[serde(other)]
    Unknown,
}

impl JobState {
    pub fn is_problem(self) -> bool {
        matches!(self, Self::Retrying | Self::Blocked | Self::Failed)
    }
}

/// The permissions of the user who lists jobs. Names are those inside the service instance's tenant.
pub trait Viewer {
    /// For a tenant's user, the cluster is that tenant.
    fn may_on_cluster(&self, operation: Operation) -> bool;

    fn may_on_topic(&self, operation: Operation, topic: &str) -> bool;

    /// What the ACLs of a service's own resource decide, if any apply.
    fn decided(&self, operation: Operation, acl_name: &str) -> Option<bool>;

    fn may_act_as(&self, owner: &Owner) -> bool;

    /// The source connector to which the request is limited, or [`PLAIN_VIEWS`]. Other jobs need not
    /// be computed.
    fn only_source(&self) -> Option<&str> {
        None
    }
}

/// What a job reads or writes. Services publish stored names, and a tenant's user gets its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Endpoint {
    Topic(String),
    /// The group that has the job's offsets.
    Group(String),
    /// An outside system, as a URI without credentials.
    External(String),
}

impl Endpoint {
    pub fn topic(&self) -> Option<&str> {
        if let Self::Topic(name) = self { Some(name) } else { None }
    }
}

impl JobStatus {
    /// The key of the warning that a verification has found differences.
    pub const COPY_DIFFERS: &str = "copy-differs";
    /// The key of the warning that a table keeps deleted rows beyond their deadline.
    pub const ERASURE_OVERDUE: &str = "erasure-overdue";

    /// The name to show to people. It can change, so it does not identify the job.
    pub fn display_name(&self) -> &str {
        self.label.as_deref().unwrap_or(&self.name)
    }

    /// The group that has the job's offsets.
    pub fn group(&self) -> Option<&str> {
        self.reads.iter().find_map(|it| match it {
            Endpoint::Group(name) => Some(name.as_str()),
            _ => None,
        })
    }

    /// The warnings about the database table whose changes it writes to this topic.
    pub fn table_warnings<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a str> {
        self.warnings.iter().filter_map(move |(key, text)| {
            let table = key.rsplit(' ').next().filter(|it| it.contains('.'))?;
            let is_its = topic.strip_suffix(table)?.ends_with('.')
                && self.writes.iter().any(|it| it.topic() == Some(topic));
            is_its.then_some(text.as_str())
        })
    }

    /// Why the table that it writes to this topic is not current.
    pub fn stale_table(&self, topic: &str) -> Option<&StaleTable> {
        self.tables.get(topic).filter(|_| self.kind == "source")
    }

    /// The topics of its failed tables.
    pub fn failed_tables(&self) -> impl Iterator<Item = &str> {
        let failed = self.tables.iter().filter(|it| matches!(it.1, StaleTable::Failed(_)));
        failed.map(|it| it.0.as_str())
    }

    /// Adds another broker's count. If that broker runs a part and has no count, the sum is unknown.
    pub fn add_skipped(&mut self, part: &Self) {
        self.is_skipping |= part.is_skipping;
        self.warnings.extend(part.warnings.clone());
        self.tables.extend(part.tables.clone());
        let has_reason = part.is_skipping || !part.warnings.is_empty() || !part.tables.is_empty();
        if has_reason && part.state == self.state && self.reason.is_none() {
            self.reason.clone_from(&part.reason);
        }
        if part.state != JobState::Unknown || part.skipped.is_some() {
            self.skipped = self.skipped.zip(part.skipped).map(|(a, b)| a.saturating_add(b));
        }
    }

    /// Removes what can quote settings or records, for a caller who may only describe the job.
    pub fn hide_details(&mut self) {
        (self.owner, self.reason, self.last_rejection) = (None, None, None);
        self.warnings.clear();
        for table in self.tables.values_mut() {
            if let StaleTable::Failed(cause) = table {
                cause.clear();
            }
        }
        self.slot = None;
        for endpoints in [&mut self.reads, &mut self.writes] {
            endpoints.retain(|it| !matches!(it, Endpoint::External(_)));
        }
    }
}
