//! KRaft consensus as a pure machine: elections, log matching, high watermark, snapshots and
//! voters.
//!
//! [`Machine`] is one replica of the quorum that keeps the metadata log. It implements KIP-595,
//! with the pre-vote of KIP-996, the snapshots of KIP-630 and the voter changes of KIP-853. It
//! takes an [`Event`], the time and random numbers, and returns a list of [`Command`]s, which a
//! driver executes in order. It does not have the log itself, but only its offsets and epochs
//! ([`LogView`]). Records are opaque bytes, except for the [`ControlRecord`]s that concern the
//! quorum itself.
//!
//! A quorum with one voter needs no special rules: its majority is one, so the voter elects itself
//! at the start and commits all records that are durable.

mod act;
mod change;
mod command;
mod config;
mod control;
mod describe;
mod directories;
mod election;
mod epoch;
mod error;
mod event;
pub mod failure_detector;
mod fetch;
mod follow;
mod log_view;
mod machine;
pub mod message;
mod peers;
mod roles;
mod transitions;
mod types;
mod verification;
mod vote;
mod voters;

pub use command::Command;
pub use config::{Config, Timeouts};
pub use control::ControlRecord;
pub use describe::{QuorumDescription, ReplicaState};
pub use election::ElectionState;
pub use error::{AppendRefusal, Refusal, Violation};
pub use event::{Event, SendFailure};
pub use log_view::{EpochStart, LogView};
pub use machine::{Machine, Stored};
pub use types::{
    BOOTSTRAP_SNAPSHOT, Destination, Endpoint, KRaftVersions, LeaderEpoch, Millis, NodeId, Now,
    Offset, OffsetAndEpoch, Random, ReplicaKey, SnapshotId,
};
pub use verification::VoterStatus;
pub use voters::{Membership, Voter, VoterSet};
