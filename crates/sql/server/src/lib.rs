//! ksqlDB's REST API, the command topic, and the queries that run.
//!
//! [`SqlServer`] is a [`web::Handler`]. A request becomes a `Session` of a `User`, which plans each
//! statement against a `Snapshot` of the catalog. Statements that change the catalog go through the
//! command topic (`commands`), and every server then starts and stops its persistent queries to
//! match (`queries`). Push and pull queries run only while their client reads.
//! `standard` runs standard SQL on the same catalog, whose ad hoc queries read topics with `scan`.
//! `postgres` serves PostgreSQL's protocol.

mod authors;
mod commands;
mod compat;
mod config;
mod epochs;
mod error;
mod extensions;
mod facts;
mod hidden_topics;
mod http;
mod layout;
mod limits;
mod memory;
mod peers;
mod postgres;
mod processing_log;
mod queries;
mod read_rules;
mod roster;
mod samples;
mod scan;
mod schema_rules;
mod server;
mod session;
mod spill;
mod staleness;
mod standard;
mod statements;
mod tables;
mod tenancy;
#[cfg(test)]
mod tests;
mod topic_watch;
mod user;
mod visibility;

pub use authors::CheckOwner;
pub use config::{Config, SETTINGS, Setting};
pub use error::StartError;
pub use roster::{NodeServer, Roster};
pub use server::{Endpoint, MakeRegistry, Options, Router, SqlServer};
pub use sql::UpgradeCheck;
pub use tenancy::TenantNames;
