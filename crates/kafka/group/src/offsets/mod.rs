//! Committed offsets (kafka-semantics I).

mod commit;
mod delete;
mod expire;
pub(crate) mod expired;
mod fetch;
mod reconcile;
pub(crate) mod request;
pub(crate) mod serve;
mod skipped;
mod state;
pub(crate) mod track;
pub(crate) mod trash;

use wire::{SkippedRecords, Str, Uuid};

pub(crate) use fetch::Selection;
pub(crate) use reconcile::FormerIds;
pub(crate) use state::{Entry, Offsets, OffsetsByTopic};

/// A committed offset.
#[derive(Clone, Debug, PartialEq)]
pub struct CommittedOffset {
    pub offset: i64,
    /// Leader epoch of the last consumed record, -1 if unknown.
    pub leader_epoch: i32,
    /// An opaque string from the client.
    pub metadata: Str,
    pub commit_timestamp_ms: i64,
    /// Only old versions of OffsetCommit set it (kafka-semantics 119).
    pub expire_timestamp_ms: Option<i64>,
    /// The topic's id at the time of the commit; zero if unknown.
    pub topic_id: Uuid,
    /// Each commit takes it over from the one before. It is boxed because few offsets have it.
    pub skipped: Option<Box<SkippedRecords>>,
}
