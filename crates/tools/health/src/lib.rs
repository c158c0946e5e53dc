//! The list of a cluster's problems, which the console, alerts, `ottla doctor` and a metric show.
//!
//! An [`Observer`] keeps a copy of any Kafka cluster, from its change feed. `observe` adds the
//! brokers' reports. `evaluate` is a pure function from those observations and the
//! previous list to the next list. `kinds` is the table of what can be wrong, from which
//! [`prometheus`] generates rules. A [`Monitor`] gets the list from a broker, or else evaluates it.

mod backlogs;
mod condition;
mod disk_trend;
mod dismissals;
mod evaluate;
mod fold;
mod kinds;
mod memory;
mod monitor;
mod observe;
mod observer;
mod problem;
pub mod prometheus;
mod quorum;
mod resource;
#[cfg(test)]
mod risk_tests;
pub mod storage;
mod teams;
#[cfg(test)]
mod tests;
mod thresholds;
mod transactions;
mod versions;
mod visibility;
pub mod words;

pub use condition::{
    Certificate, Condition, ConditionRequest, LeftAcls, LoggedFault, LostEnd, RecentEvents, Usage,
};
pub use disk_trend::{DiskGrowth, DiskTrend};
pub use dismissals::{DismissRequest, DismissResponse, Dismissal};
pub use evaluate::add_external_jobs;
pub use fold::{Entry, Fold, fold};
pub use kinds::{Impact, Kind, Severity};
pub use memory::{MemoryReport, MemoryUser, ServiceMemory};
pub use monitor::{Evaluator, Monitor, Query};
pub use observe::{Absence, Absences};
pub use observer::{Changes, ClusterState, Freshness, Observer};
pub use problem::{Problem, ProblemList, State};
pub use quorum::has_controller;
pub use resource::{JobId, Resource};
pub use teams::{Matcher, Team};
pub use thresholds::Thresholds;
pub use transactions::{OPEN_TRANSACTIONS_MAX, OpenTransaction, open_transactions};
pub use versions::ListVersions;
pub use visibility::Viewer;
