//! Kafka's log directory: segments, indexes, checkpoints, recovery.
//!
//! Everything on the disk is in Kafka's formats (kafka-storage §1 to §4), so that Apache Kafka and
//! its tools read what is written here, and the other way round. The exception are the segments of
//! an encrypted log.
//!
//! - [`LogDirs`]: the directories of a node; their locks and identity; loading, creating and
//!   removing logs. [`LogDir`]: one of them, with its checkpoints.
//! - [`Log`]: the log of a partition for its one writer: append, roll, truncate, flush.
//! - [`LogReader`]: the same log for any number of readers, who get file ranges.
//!
//! The modules, each of which uses only those before it: `format` has the small text files, `dir` a
//! log directory and the files open in it, `segment` the batches with their indexes, `log` the log
//! operations and recovery, `compaction` the cleaner's work, [`search`] the search by key or
//! header, [`summary`] the counts and timestamps of ranges, `dirs` all directories of a node.
//! `journal` lets the logs of a directory share a flush.
//! A roll, retention, compaction and a refill replace the immutable list of segments under the
//! writer's lock, through its one owner, `log::layout`.
//!
//! **Invariants.** Readers see whole batches only, and none above the bound they give. Nothing
//! below the synced offset is lost by a power loss. After an I/O error a log directory is not
//! written to any more. Every offset without a record has a reason ([`Log::audit`]). Recovery cuts
//! off only a torn end; a replica keeps damage, and reads stop before it.
//!
//! Absent here: replication (what may be read, and by whom), network, settings by name, threads.

mod compaction;
mod dir;
mod dirs;
mod error;
mod fingerprint;
mod format;
mod journal;
mod log;
mod names;
pub mod search;
mod segment;
mod settings;
pub mod summary;

pub use compaction::{
    CleanError, Cleanable, Cleaning, CleaningOptions, CleaningSummary, Erasure, ErasureStep, Pace,
    Replacement, Step, StreamCleaning, Survey, erase_from_batches,
};
pub use dir::LogDir;
pub use dir::pending_start::PendingStart;
pub use dir::space::Writer;
pub use dir::trash::{TrashItem, TrashKind};
pub use dirs::branch::{BranchPoint, StagedBranch};
pub use dirs::identity::check_identity;
pub use dirs::locked::LockedLog;
pub use dirs::stray::Stray;
pub use dirs::trashed_log::TrashedLog;
pub use dirs::{FailedReplica, Loaded, LoadedLog, LogDirs, LogDirsOptions, SettingsOf};
pub use error::Error;
pub use fingerprint::fingerprint;
pub use format::checkpoint::{Malformed, OffsetCheckpoint};
pub use format::meta_properties::MetaProperties;
pub use format::{
    checkpoint, clean_shutdown, encryption_metadata, meta_properties, partition_metadata,
};
pub use journal::format as journal_format;
pub use log::Log;
pub use log::append::{AppendInfo, is_earlier_arrival};
pub use log::audit::{AuditError, OffsetSpan, Reason};
pub use log::detached::{DetachedName, DetachedSegment};
pub use log::export::SegmentExport;
pub use log::flush::FlushJob;
pub use log::offset_for_time::TimestampOffset;
pub use log::producer_snapshot;
pub use log::read::{LogReader, ReadRequest, ReadResult};
pub use log::refill::{PeerBatches, RefillWriter, Refilled};
pub use log::repair::{RepairJob, Repaired};
pub use log::retention::{Expired, newest_segments};
pub use log::scrub::{Scrubbed, Scrubbing};
pub use log::tiered::{LocalSegment, TieredState};
pub use log::trash_chain::{PinnedSegments, Restorable};
pub use log::trash_retention::LiveLog;
pub use log::trashed_segment::{TrashJob, TrashedSegment};
pub use names::{
    ReplicaDirName, ReplicaKind, SegmentFile, SegmentFileName, SegmentFileStage, TopicPartition,
};
pub use segment::rot::RottenBatch;
pub use segment::txn_index;
pub use settings::{CleanupSettings, FlushPolicy, LogSettings};

/// Topic of the metadata log, which the quorum opens itself.
pub const CLUSTER_METADATA: &str = system_topics::CLUSTER_METADATA;
