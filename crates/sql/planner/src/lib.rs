//! The catalog, analyzer and planner of streaming SQL, in ksqlDB's language and in [`standard`] SQL.
//!
//! Nothing here does I/O. [`Planner::plan`] reports each [`Need`] until the [`Facts`] are complete, and
//! then returns a [`Plan`], which the server carries out. A statement that changes the catalog becomes a
//! [`Command`], and [`Catalog::apply`] gives it the same effect on every node, at any later time.

mod analyze;
mod catalog;
mod command;
mod debezium;
mod error;
mod explain;
mod facts;
mod format;
mod insert;
mod local;
mod logical;
mod names;
mod planner;
mod pull;
mod query;
mod results;
mod run;
mod sample;
mod schemas;
mod settings;
mod source;
pub mod standard;
mod state;
mod statement;
pub mod table;
mod undeclared;

pub use catalog::{
    Applied, Catalog, Declaration, OwnedTopic, Phase, QueryDefinition, Rename, RunMode, Schema,
    TopicOrigin,
};
pub use command::{Command, CommandPlan, NewTopic, Registration};
pub use error::{Error, RunError};
pub use explain::Explanation;
pub use facts::{Facts, Need, TopicFacts};
pub use insert::{InsertPlan, OutputRecord};
pub use local::{Event, Input, InputRecord, LocalPlan, LocalQuery};
pub use names::{local_name, source_names};
pub use planner::{Host, Plan, Planner};
pub use pull::{IndexLookup, LookupText, PreparedLookup, PullKey, PullPlan, ScanPosition};
pub use query::PersistentQuery;
pub use results::{Merger, ResultColumn, ResultRow};
pub use run::{
    BEHIND_ENTRY, Comparison, DUE_ENTRY, EPOCH_ENTRIES, Hooks, Ledger, ProcessingLog, ReadPosition,
    RecordError, RecordErrorKind, RowSerde, STALLED_ENTRY, SinkRules, UpgradeCheck, ViewStopped,
};
pub use sample::{Inferences, SAMPLE_RECORDS, Sample};
pub use settings::{SETTINGS, Setting, Settings};
pub use source::{Column, Role, Source, WindowInfo, WindowType};
pub use sql_syntax::SourceKind;
