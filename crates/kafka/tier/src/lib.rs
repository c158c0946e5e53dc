//! The decisions and formats of tiered storage (KIP-405), without I/O.
//!
//! - [`Catalog`] replays `__remote_log_metadata` ([`Event`]) into the [`Segments`] of each partition.
//! - [`RemoteLog`] is what of those belongs to one replica's leader epoch history.
//! - [`retention`] and [`compaction`] decide what to delete and what to rewrite.
//! - [`owner`] decides whether a store is this cluster's, and [`recovery`] what is lost or deleted.
//! - [`Layout`] names the objects, [`Manifest`] and [`Indexes`] are their formats, and
//!   [`ChunkIndex`] divides a segment into chunks of whole batches that are verified one by one.
//!
//! **Invariant.** Every offset from the log start to the local log start is in a finished segment
//! that matches the replica's leader epochs.

mod catalog;
mod chunks;
pub mod compaction;
mod epochs;
mod event;
mod indexes;
mod layout;
mod manifest;
pub mod owner;
pub mod read_failure;
pub mod recovery;
mod remote_log;
pub mod retention;
mod segment;
mod segments;
mod shared_map;
#[cfg(test)]
mod tests;

pub use catalog::{Catalog, Position};
pub use chunks::{BatchTable, ChunkIndex};
pub use epochs::{epochs_between, restore_epochs};
pub use event::{Event, METADATA_TOPIC, Update, metadata_partition};
pub use indexes::{ChunkChecksums, IndexWriter, Indexes, ObjectEncryption};
pub use layout::{Layout, ObjectKind};
pub use manifest::{CompressedChunks, Manifest};
pub use remote_log::{Piece, RemoteLog};
pub use segment::{Cleaned, PartitionId, RemoteSegment, SegmentState};
pub use segments::Segments;

/// Why stored bytes cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// They are not what was written.
    #[error("{0}")]
    Corrupt(String),
    /// They use a feature that Ottla does not have.
    #[error("{0} is not supported")]
    Unsupported(String),
}

impl Error {
    fn corrupt(reason: impl ToString) -> Self {
        Self::Corrupt(reason.to_string())
    }
}

impl From<wire::DecodeError> for Error {
    fn from(error: wire::DecodeError) -> Self {
        Self::corrupt(error)
    }
}

impl From<records::Error> for Error {
    fn from(error: records::Error) -> Self {
        Self::corrupt(error)
    }
}
