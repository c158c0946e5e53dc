//! What connectors are: their settings, their records, and the contract with whoever runs them.
//!
//! A [`Source`] brings records into topics, a [`Sink`] takes them out. Both describe their
//! settings with [`Setting`]s, from which forms, validation and documentation follow. The runtime
//! reads and writes topics, converts and transforms records, stores offsets and restarts tasks; a
//! connector knows nothing of Kafka's protocol.

mod adjustment;
mod capture;
mod check;
mod compat;
mod contract;
pub mod converge;
pub mod debezium;
mod decimal;
pub mod definition;
pub mod distortion;
mod effects;
mod error;
mod fencing;
pub mod fidelity;
mod job_record;
pub mod logical;
pub mod names;
mod progress;
mod record;
pub mod reporter;
mod rows;
pub mod rule;
mod schema;
mod schema_map;
mod setting;
mod settings;
mod table;
mod table_state;
mod value;
pub mod verify;
mod warnings;

pub use capture::{CaptureMeter, CaptureState, CapturedEvents, RetainedLog, SnapshotState};
pub use check::{Outcome, Report, Step, WarningCause};
pub use compat::{Compat, Handling, Review};
pub use contract::{
    Assigned, Connector, Description, Errors, OffsetUse, Plugin, Refused, RemovedRows, Sink,
    SinkTask, Source, SourceOffsets, SourceTask,
};
pub use decimal::{Decimal, NotDecimal, Rounding};
pub use distortion::{Distortion, Placeholders, Policy};
pub use effects::Effects;
pub use error::Error;
pub use fencing::Fencing;
pub use job_record::{JobRecord, Warning};
pub use progress::Progress;
pub use record::{
    Data, Header, JsonObject, Original, Record, SinkRecord, SourceRecord, TopicId, TopicPartition,
};
pub use rows::{Row, SinkRow};
pub use schema::{Field, Kind, Schema};
pub use schema_map::SchemaMap;
pub use setting::{Allowed, Default, Importance, Setting, SettingType, Width};
pub use settings::{SettingError, Settings};
pub use table::{FoundTable, SourceTable};
pub use table_state::{TablePhase, TableState, TableStates};
pub use value::Value;
pub use warnings::Warnings;
