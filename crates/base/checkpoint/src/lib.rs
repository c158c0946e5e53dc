//! How far a job has read a topic, and whether the topic still continues from there.
//!
//! Neither an offset nor the topic's ID proves that: a truncated log has other records at the same
//! offsets, and a restored one has another ID. Sinks, Iceberg tables, views and ksqlDB queries gather
//! the evidence that they have, and get one [`Verdict`]:
//!
//! - [`ReadTopics::verdict`] compares a topic's ID and origin with the IDs that the job has read.
//! - [`Position::verdict`] compares a partition with the job's position and last record.
//!
//! Each job stores its positions where it commits, and has its own reaction to a verdict.

mod committed;
mod position;
mod topic;

pub use committed::{Checkpoint, is_checkpoint};
pub use position::{EpochEnd, Fingerprint, Found, Log, Position};
pub use topic::ReadTopics;

/// How a topic or a partition relates to what a job has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It has what the job has read last.
    Confirmed,
    /// That record was compacted or has expired, or none is stored. Nothing after it is missing.
    Plausible,
    /// The partition was empty in a backup, and its restore has skipped from there to the log start.
    Skipped,
    /// The log starts after the position, so records were deleted before the job had read them.
    Expired,
    /// It lacks records that the job may have read: it was truncated, or restored to an earlier state.
    Rewound,
    /// It was deleted and created again.
    Recreated,
    /// It is a copy of a topic that the job has not read.
    OtherCopy,
    /// Its restore has not finished, so the verdict comes later.
    Restoring,
    /// Nothing shows that it has the job's records, and nothing that it lacks them.
    Unknown,
}

impl Verdict {
    /// Whether the job's result is right if it reads on.
    pub fn continues(self) -> bool {
        matches!(self, Self::Confirmed | Self::Plausible | Self::Skipped)
    }
}
