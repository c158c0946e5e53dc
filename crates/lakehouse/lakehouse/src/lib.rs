//! Writes topics to Iceberg tables and maintains them.
//!
//! The scheduler of each broker [runs](run) one writer for each of its tables. The design is in
//! `crates/lakehouse/README.md`.

mod checkpoint;
mod compared;
mod error;
mod holds;
mod local_warehouse;
mod log;
mod maintenance;
mod memory;
mod output;
mod progress;
mod rows;
mod scheduler;
mod settings;
mod shared;
mod status;
mod table;
mod upsert;
pub mod warehouse_metrics;
mod writer;

pub use holds::LogHolds;
pub use local_warehouse::claim_warehouse;
pub use scheduler::{Commands, Detached, Tables, write_metrics};
pub use settings::{Request, TableSettings};
pub use shared::{Registries, Shared};
pub use status::{SharedStatus, State, Status};
pub use writer::run;
