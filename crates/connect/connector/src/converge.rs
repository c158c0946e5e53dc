//! How a source and the runtime keep a topic equal to a database table.
//!
//! The source knows when it reads a whole table. Only the runtime knows what transforms and converters
//! make of its records, so the runtime finds and deletes the keys that the table no longer has.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use crate::Record;

/// The side of a running source.
pub trait Converge: std::fmt::Debug + Send + Sync {
    /// Returns the step for which the source waits. The runtime asks after a poll without records.
    fn take_step(&self) -> Option<Step>;

    fn finish_step(&self, outcome: StepOutcome);

    /// Queues a request, in memory.
    ///
    /// # Errors
    /// The request was not queued.
    fn reread(&self, request: Reread) -> Result<(), RereadError>;

    /// Has the source of a copy look at its publication, and take up these tables, whose
    /// [notes](crate::rule::Note) are stored.
    fn follow_rule(&self, added: Vec<String>);

    /// Sets a barrier behind all that the database has committed and all queued requests.
    fn set_barrier(&self);

    /// Returns whether everything before the last barrier is in the topics.
    fn has_passed_barrier(&self) -> bool;
}

/// A table of which a snapshot reads all rows.
#[derive(Clone, Debug)]
pub struct SnapshotTable {
    /// A row of the snapshot with made-up values.
    pub example: Record,
    /// The topics of all captured tables, before transforms.
    pub captured: Arc<[Arc<str>]>,
    /// Whether a tombstone follows each delete.
    pub has_tombstones: bool,
}

/// What the runtime does after all earlier records, and before any later one.
#[derive(Debug)]
pub enum Step {
    /// Only waits until the earlier records are in their topics.
    Flush,
    /// Only tells whether one of these topics has records.
    Check(Arc<[Arc<str>]>),
    /// Writes a record that changes no row, and has the [definition](crate::definition) of the example.
    /// That is a delete of a made-up key.
    Announce(Arc<SnapshotTable>),
    /// Precedes the first row.
    Begin(Arc<SnapshotTable>),
    /// Follows the last of `rows` rows: deletes the keys that have no record from `start` on.
    End { table: Arc<SnapshotTable>, start: BTreeMap<i32, i64>, rows: u64 },
    /// Does a small part of `Begin` or `End`, so that changes can go on in between. The source repeats
    /// it with the same `progress` while it is [`StepOutcome::Unfinished`].
    Sweep { table: Arc<SnapshotTable>, goal: SweepGoal, progress: SweepProgress },
}

/// Which keys a [`Step::Sweep`] deletes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SweepGoal {
    /// Those of an earlier primary key. It precedes the first row.
    OldKeys,
    /// Those that have no record from `start` on. It follows the last of `rows` rows.
    Unwritten { start: BTreeMap<i32, i64>, rows: u64 },
}

/// What the runtime keeps between the steps of a sweep. Clones share it, and it goes with the last one.
#[derive(Clone, Debug, Default)]
pub struct SweepProgress(Arc<Mutex<Option<Box<dyn Any + Send>>>>);

impl SweepProgress {
    pub fn take<T: Any>(&self) -> Option<T> {
        let state = self.0.lock().unwrap_or_else(PoisonError::into_inner).take()?;
        state.downcast().ok().map(|it| *it)
    }

    pub fn put<T: Any + Send>(&self, state: T) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(state));
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// There is nothing left to delete.
    Clean,
    /// The topic has records, below these offsets of its partitions.
    HasRecords(BTreeMap<i32, i64>),
    /// Deletes could hit live rows, for this reason.
    Refused(String),
    /// A [`Step::Sweep`] has more to do.
    Unfinished,
}

/// Asks a source to write rows again, or deletes for those that do not exist.
#[derive(Debug)]
pub struct Reread {
    /// With its schema or database.
    pub table: String,
    /// Each has the key's columns, with values as the database prints them. `None` is the whole table.
    pub keys: Option<Vec<BTreeMap<String, String>>>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RereadError {
    #[error(
        "the connector does not stream changes, or reads no rows again; where rows are messages, that \
         needs converge.enabled=true"
    )]
    Disabled,
    #[error("at most {0} keys can wait to be read; send fewer, or try again later")]
    Full(usize),
}
