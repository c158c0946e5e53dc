//! The events of a quorum machine.

use crate::error::Refusal;
use crate::message::{Request, RequestId, Response, Token};
use crate::types::{LeaderEpoch, Millis, NodeId, Offset, SnapshotId};
use crate::voters::VoterSet;

/// One event. The driver passes events one at a time, and executes the returned commands before it
/// passes the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Time has passed. The driver must send this when [`Machine::next_deadline`] is reached or
    /// earlier, and once after the start.
    ///
    /// [`Machine::next_deadline`]: crate::Machine::next_deadline
    Tick,
    /// A request arrived. The machine responds with exactly one [`Command::Reply`] with the same
    /// token, maybe only after later events.
    ///
    /// [`Command::Reply`]: crate::Command::Reply
    Request {
        /// Identifies the request in the reply.
        token: Token,
        request: Request,
    },
    /// The response to a request that was sent by [`Command::Send`], or its failure.
    ///
    /// [`Command::Send`]: crate::Command::Send
    Response {
        /// The id in the command.
        request_id: RequestId,
        outcome: Result<Response, SendFailure>,
    },
    /// The active controller wants to append records as one batch. The machine responds immediately
    /// with [`Command::AppendData`] or [`Command::RejectAppend`].
    ///
    /// [`Command::AppendData`]: crate::Command::AppendData
    /// [`Command::RejectAppend`]: crate::Command::RejectAppend
    Append {
        /// Identifies the batch in the command.
        token: Token,
        /// The epoch in which the controller is active, as far as it knows.
        epoch: LeaderEpoch,
        /// At least 1.
        record_count: u32,
    },
    /// All records below this offset are on stable storage. The driver must send this after every
    /// command that appends.
    Flushed {
        /// The end of the durable records.
        end_offset: Offset,
    },
    /// The driver has written a snapshot. It contains only committed records.
    SnapshotWritten {
        id: SnapshotId,
        /// The size of the snapshot in bytes.
        size: u64,
    },
    /// The driver has executed [`Command::InstallSnapshot`]: the log is empty and starts at the end
    /// of the snapshot.
    ///
    /// [`Command::InstallSnapshot`]: crate::Command::InstallSnapshot
    SnapshotInstalled {
        id: SnapshotId,
        /// The size of the snapshot in bytes.
        size: u64,
        /// The `kraft.version` in the snapshot.
        kraft_version: i16,
        /// The voters in the snapshot.
        voters: Option<VoterSet>,
    },
    /// [`Command::InstallSnapshot`] failed because the downloaded file is not a valid snapshot.
    ///
    /// [`Command::InstallSnapshot`]: crate::Command::InstallSnapshot
    SnapshotUnsound { id: SnapshotId },
    /// Retention removed old snapshots and records.
    LogStartMoved {
        /// The new start of the log.
        start_offset: Offset,
        /// The oldest snapshot that still exists.
        oldest_snapshot: SnapshotId,
    },
    /// The controller cannot continue in this epoch, so this node must resign. Ignored in another
    /// epoch.
    Resign {
        /// The epoch to leave.
        epoch: LeaderEpoch,
    },
    /// The failure detector suspects a node. The driver repeats this while the silence lasts.
    Silent { node: NodeId },
    /// An administrator raises the feature `kraft.version`. The machine responds with
    /// [`Command::Upgraded`].
    ///
    /// [`Command::Upgraded`]: crate::Command::Upgraded
    UpgradeKRaftVersion {
        /// Identifies the request in the response.
        token: Token,
        /// The epoch in which the controller is active, as far as it knows.
        epoch: LeaderEpoch,
        /// The new version.
        version: i16,
        /// True if the machine should only check whether this is possible.
        validate_only: bool,
    },
    /// The node is about to stop. A leader first hands over leadership, for at most the given time.
    /// The machine responds with [`Command::ShutdownComplete`].
    ///
    /// [`Command::ShutdownComplete`]: crate::Command::ShutdownComplete
    Shutdown {
        /// The maximum time for the handover.
        timeout_ms: Millis,
    },
}

/// The reason why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendFailure {
    /// There is no connection, it was lost, or the response took too long.
    Unreachable,
    /// Nothing listens at the peer's address any more: its process has exited.
    Ended,
    /// The peer does not support a version that this request needs.
    UnsupportedVersion,
    /// The peer returned an error for the whole request.
    Refused(Refusal),
}
