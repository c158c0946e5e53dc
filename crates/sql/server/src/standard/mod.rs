//! Statements in standard SQL, from any port.
//!
//! A [`Call`] is bound to the catalog (`call`), and `execute` carries out the result. Queries run
//! (`query`, `runner`) after the views that they read have caught up
//! (`freshness`). `http` serves the requests that choose this dialect, and `languages` finds a
//! statement that was sent in the wrong one.

mod call;
mod captured;
mod databases;
mod dialect;
mod execute;
mod failing;
mod freshness;
mod http;
mod json;
mod languages;
mod named_tables;
mod notices;
mod objects;
mod plans;
mod progress;
mod query;
mod quotes;
mod reads;
mod replacement;
mod runner;
mod serials;
mod table_as;
mod topics;
mod transaction;

pub(crate) use call::{Call, Planned};
pub(crate) use databases::{CopyCache, Database, SOURCE_SUFFIX, source_of};
pub(crate) use dialect::is_administration;
pub(crate) use execute::{Columns, columns, is_change, is_definition, tag};
pub(crate) use failing::{CORRECTION_HINT, skip_hint};
pub(crate) use freshness::Writes;
pub(crate) use json::write_json;
pub(crate) use notices::{Notices, Severity};
pub(crate) use objects::{is_listing, kind_name};
pub(crate) use plans::Plans;
pub(crate) use reads::Position;
pub(crate) use replacement::{Step, drive_replacement};
pub(crate) use serials::Serials;
pub(crate) use topics::TopicRelations;
pub(crate) use transaction::{Draft, commit, leaves_outcome_open, run_transaction, uncommitted};

/// The version of PostgreSQL whose dialect and catalogs are imitated.
pub(crate) const SERVER_VERSION: &str = "15.0";
/// The name of the database, unless the client gives another.
pub(crate) const DATABASE: &str = "ottla";
