//! Operators that maintain a relational plan incrementally.
//!
//! A [`Plan`] is a graph of operators on rows with weights: 1 inserts a row, and -1 retracts it.
//! An [`Executor`] runs it in memory, and spills to a [`Disk`]. For a materialized view it is cut
//! into stages at exchanges, and a [`Task`] runs one partition of one stage on a [`Store`].
//!
//! # Invariants
//!
//! - No operator retracts a row before it has emitted it, and both take the same path.
//! - Results do not depend on the order in which partitions are read. A hash of the row breaks
//!   ties. Only the spelling of a group's key (`1.0` or `1.00`) is that of its first row.
//! - A row whose expression fails is counted with its weight, so errors are retracted too. A view
//!   writes nothing while any remains, unless it [skips](Plan::skipping) them.
//! - Operators gather changes by key, and use the store once per key and flush. After a flush, all
//!   of their state is in the store.
//! - Work comes in slices, and the last operator with work runs first. So the rows between
//!   operators take bounded memory, whatever the fan-out of a change. A task can commit between two
//!   slices, so its writes do too.
//! - All state and buffers are reserved from the node's memory pool. A refusal is never the error of
//!   a row: the query spills or fails, and the task commits early or fails.
//! - A query that runs once has no retractions: an operator that would need them waits for the end
//!   of its input.
//! - Stored entries and exchanged batches are stored formats: see [`Plan::fingerprint`].

mod batch;
mod executor;
mod failures;
mod graph;
mod input;
mod key_table;
mod keys;
mod memory;
mod operators;
mod pending;
mod plan;
mod spill;
mod state;
mod store;
mod task;
#[cfg(test)]
mod tests;
mod time;

pub use batch::Batch;
pub use executor::{Executor, Mode, Moment, Status, explain};
pub use input::{Input, SplitKey, Unreadable, Upsert};
pub use keys::SCANNED_END;
pub use plan::{Output, Plan};
pub use spill::{Disk, SpillFile};
use sql_types::Value;
pub use store::Store;
pub use task::{
    Barrier, Changelog, Failing, Host, Logged, Task, UNKNOWN_FAILURE, epoch_of, failed_rows,
    first_failure, look_up, look_up_index, scan,
};

pub type Row = Vec<Value>;
/// A row and the number of its copies that are inserted, or retracted if it is negative.
pub type Change = (Row, i64);

/// Returns roughly the memory that a change takes.
fn row_bytes(row: &[Value]) -> usize {
    size_of::<Change>() + row.iter().map(Value::memory_bytes).sum::<usize>()
}
