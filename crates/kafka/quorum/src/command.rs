//! The commands that a quorum machine returns to its driver.

use wire::Bytes;

use crate::control::ControlRecord;
use crate::election::ElectionState;
use crate::error::{AppendRefusal, Refusal, Violation};
use crate::message::{Request, RequestId, Response, Token};
use crate::types::{Destination, LeaderEpoch, NodeId, Offset, SnapshotId};
use crate::verification::VoterStatus;

/// One action. The driver executes a list in order, and completes each command before it starts the
/// next. So a reply or request after a [`Command::PersistElection`] is sent only when the file is
/// on stable storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Writes `quorum-state` and syncs it. Kafka's format is version 0 with `kraft_version` 0, else
    /// version 1.
    PersistElection {
        election: ElectionState,
        /// The `kraft.version` in effect.
        kraft_version: i16,
        /// The voters, which only format version 0 contains.
        voters: Vec<NodeId>,
    },
    /// Stores the status of this replica and syncs it.
    PersistVoterStatus { status: VoterStatus },
    /// Appends one control batch. The log ends at `base_offset`. The driver must respond with
    /// [`Event::Flushed`].
    ///
    /// [`Event::Flushed`]: crate::Event::Flushed
    AppendControl {
        /// The offset of the first record.
        base_offset: Offset,
        /// The leader epoch to write into the batch.
        epoch: LeaderEpoch,
        records: Vec<ControlRecord>,
    },
    /// Appends the batch that [`Event::Append`] announced. The log ends at `base_offset`. The
    /// driver must respond with [`Event::Flushed`].
    ///
    /// [`Event::Append`]: crate::Event::Append
    /// [`Event::Flushed`]: crate::Event::Flushed
    AppendData {
        /// The token of the event.
        token: Token,
        /// The offset of the first record.
        base_offset: Offset,
        /// The leader epoch to write into the batch.
        epoch: LeaderEpoch,
    },
    /// Drops the batch that [`Event::Append`] announced.
    ///
    /// [`Event::Append`]: crate::Event::Append
    RejectAppend {
        /// The token of the event.
        token: Token,
        refusal: AppendRefusal,
    },
    /// Appends batches from the leader without a change. The log ends at `base_offset`. The driver
    /// must respond with [`Event::Flushed`].
    ///
    /// [`Event::Flushed`]: crate::Event::Flushed
    AppendFetched {
        /// The offset of the first record.
        base_offset: Offset,
        /// Whole batches.
        bytes: Bytes,
    },
    /// Truncates the log to `end_offset`, which is not below the high watermark and lies between
    /// two batches.
    Truncate {
        /// The first offset to remove.
        end_offset: Offset,
    },
    /// Responds to a request. If the response contains [`FetchOutcome::Read`] or
    /// [`PieceContent::Read`], the driver replaces it by data from the log or the snapshot.
    ///
    /// [`FetchOutcome::Read`]: crate::message::FetchOutcome::Read
    /// [`PieceContent::Read`]: crate::message::PieceContent::Read
    Reply {
        /// The token of the request.
        token: Token,
        response: Response,
    },
    /// Sends a request. The driver must respond with one [`Event::Response`]. After the request
    /// timeout the machine gives up by itself and ignores a later response.
    ///
    /// [`Event::Response`]: crate::Event::Response
    Send {
        /// Identifies the request in the event.
        request_id: RequestId,
        to: Destination,
        request: Request,
    },
    /// Stores a chunk of a snapshot that is being downloaded. Position 0 starts a new download.
    WriteSnapshotPiece {
        id: SnapshotId,
        /// The position in the file, in bytes.
        position: u64,
        bytes: Bytes,
    },
    /// The download is complete. The driver checks the snapshot, stores it durably under its name,
    /// and starts the log again at the snapshot's end. It must respond with
    /// [`Event::SnapshotInstalled`] or [`Event::SnapshotUnsound`].
    ///
    /// [`Event::SnapshotInstalled`]: crate::Event::SnapshotInstalled
    /// [`Event::SnapshotUnsound`]: crate::Event::SnapshotUnsound
    InstallSnapshot { id: SnapshotId },
    /// Notifies the node of the current leader. The machine emits this command once per change,
    /// before anything is committed in the epoch.
    LeaderChanged {
        epoch: LeaderEpoch,
        /// `None` while the leader is unknown.
        leader: Option<NodeId>,
    },
    /// All records below this offset are committed and never change.
    HighWatermarkAdvanced {
        /// The first offset that is not committed.
        high_watermark: Offset,
    },
    /// The result of [`Event::UpgradeKRaftVersion`].
    ///
    /// [`Event::UpgradeKRaftVersion`]: crate::Event::UpgradeKRaftVersion
    Upgraded {
        /// The token of the event.
        token: Token,
        /// The offset of the record with the new version, or the log end if nothing had to change;
        /// else the reason for the rejection.
        result: Result<Offset, Refusal>,
    },
    /// The node can stop: the machine has nothing more to do.
    ShutdownComplete,
    /// Stops the node with this error, because a rule of the consensus was broken.
    Halt(Violation),
}
