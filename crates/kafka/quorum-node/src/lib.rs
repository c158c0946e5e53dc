//! Runs the quorum state machine: the metadata log on disk, snapshots, timers, requests.
//!
//! [`QuorumNode`] is a task that owns a [`quorum::Machine`] and the log of `__cluster_metadata-0`:
//! the only writer of both. It decides nothing; it turns inputs and timers into events, and runs
//! each resulting command to completion before the next. Others reach it by its [`Handle`]: the
//! controller appends and waits for commits, brokers and controllers follow a [`Subscription`], the
//! network layer passes requests of other replicas in.
//!
//! **Invariants.** A vote is on stable storage before the response is sent. A record is on stable
//! storage before it counts as replicated here. A subscription delivers committed records, in
//! order, and without gaps.
//!
//! **Boundary.** Only `convert` knows the fields of Kafka's messages; only `control`, `snapshot` and
//! `quorum_state` know those of what is stored.

pub mod bootstrap;
mod control;
mod convert;
mod disk_full_retry;
mod error;
mod execute;
mod format;
mod handle;
mod input;
mod log_id;
mod metadata_log;
mod node;
pub mod quorum_state;
pub mod recovery;
mod rpc;
mod settings;
pub mod snapshot;
mod snapshot_cycle;
mod snapshot_source;
mod start;
mod statistics;
mod status;
mod stored;
mod subscription;
mod voter_checkpoint;
mod voter_state;

pub use control::{BatchError, fetched};
pub use convert::{Caller, METADATA_PARTITION, METADATA_TOPIC, METADATA_TOPIC_ID};
pub use error::{AppendError, CommitError, Error};
pub use format::{FormatOptions, InitialVoters, METADATA_LOG_DIR, format, format_unverified};
pub use handle::{Handle, RequestError};
pub use input::Appended;
pub use quorum::{
    Destination, Endpoint, QuorumDescription, Refusal, SendFailure, SnapshotId, VoterSet,
    VoterStatus, failure_detector,
};
pub use rpc::{BoxFuture, NoPeers, OutgoingRequest, RpcSender};
pub use settings::{Settings, SnapshotSettings, static_voters};
pub use snapshot_source::{SnapshotImage, SnapshotSource};
pub use start::QuorumNode;
pub use statistics::{Statistics, Traffic};
pub use status::{LeaderAndEpoch, Status};
pub use stored::StoredLog;
pub use subscription::{CommittedBatch, LoadedSnapshot, QuorumEvent, Subscription};
