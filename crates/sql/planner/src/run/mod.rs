//! Runs logical plans as topologies of `streams_core`.

mod aggregate;
mod aggregator;
mod binary;
mod dataflow;
mod join;
mod key;
mod log;
mod merged;
mod read;
mod sink;
mod steps;
mod timestamp;
mod topology;

use sql_types::Value;

pub use self::binary::RowSerde;
pub(crate) use self::dataflow::Dataflow;
pub use self::dataflow::{
    BEHIND_ENTRY, Comparison, DUE_ENTRY, EPOCH_ENTRIES, Ledger, ReadPosition, STALLED_ENTRY,
    ViewStopped,
};
pub(crate) use self::key::{Key, KeyRef, KeySerde, Suffix};
pub(crate) use self::log::Log;
pub use self::log::{Hooks, ProcessingLog, RecordError, RecordErrorKind, SinkRules, UpgradeCheck};
pub(crate) use self::sink::Sink;
pub(crate) use self::steps::Pipeline;
pub(crate) use self::timestamp::{Clock, TimestampReader};
pub(crate) use self::topology::Builder;

pub(crate) type Row = Vec<Value>;
