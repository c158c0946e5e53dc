//! The messages between replicas, in types of the quorum. The driver converts them to Kafka's
//! requests and back.

use wire::Bytes;

use crate::control::ControlRecord;
use crate::describe::QuorumDescription;
use crate::error::Refusal;
use crate::types::{
    Endpoint, KRaftVersions, LeaderEpoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, SnapshotId,
};
use crate::verification::VoterStatus;
use crate::voters::Voter;

/// Identifies a request that a replica or a client sent to this node. The driver chooses the
/// number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// Identifies a request that this machine sent. The machine chooses the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Requests between replicas, and requests of administrators that change the voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Vote(VoteRequest),
    BeginQuorumEpoch(BeginQuorumEpochRequest),
    EndQuorumEpoch(EndQuorumEpochRequest),
    Fetch(FetchRequest),
    FetchSnapshot(FetchSnapshotRequest),
    AddVoter(AddVoterRequest),
    RemoveVoter(RemoveVoterRequest),
    UpdateVoter(UpdateVoterRequest),
    /// Requests the versions of `kraft.version` that a node supports. The machine only sends this
    /// request; it never receives it.
    SupportedVersions,
    /// Requests the state of the quorum. Only the leader can serve it.
    Describe,
}

/// The response to the [`Request`] with the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    Vote(VoteResponse),
    BeginQuorumEpoch(EpochResponse),
    EndQuorumEpoch(EpochResponse),
    Fetch(FetchResponse),
    FetchSnapshot(FetchSnapshotResponse),
    AddVoter(ChangeResponse),
    RemoveVoter(ChangeResponse),
    UpdateVoter(ChangeResponse),
    /// `None` if the node does not know the feature `kraft.version`.
    SupportedVersions(Option<KRaftVersions>),
    Describe(Result<Box<QuorumDescription>, Refusal>),
}

/// The leader as the responding replica knows it. Every response contains this.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderHint {
    /// The epoch of the responding replica.
    pub epoch: LeaderEpoch,
    /// The leader of that epoch, if known.
    pub leader: Option<NodeId>,
    /// The leader's endpoint, if known.
    pub endpoint: Option<Endpoint>,
}

/// Requests a vote or a pre-vote (KIP-996).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteRequest {
    /// The replica that the sender wants to reach; `None` from senders before KIP-853.
    pub voter: Option<ReplicaKey>,
    pub candidate: ReplicaKey,
    /// The epoch of the election. For a pre-vote, the sender's current epoch.
    pub epoch: LeaderEpoch,
    /// The end of the sender's log.
    pub log_end: OffsetAndEpoch,
    /// True if the sender only checks whether it would get the vote. The receiver then keeps its
    /// vote and its epoch.
    pub pre_vote: bool,
    /// The status of the sender. Apache Kafka sends none, which is the default.
    pub status: VoterStatus,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteResponse {
    /// The vote, or the reason why the request was rejected.
    pub granted: Result<bool, Refusal>,
    pub hint: LeaderHint,
}

/// A new leader announces itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeginQuorumEpochRequest {
    /// The replica that the leader wants to reach; `None` before KIP-853.
    pub voter: Option<ReplicaKey>,
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
    /// The leader's endpoints; empty before KIP-853.
    pub endpoints: Vec<Endpoint>,
}

/// A leader announces that it has resigned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndQuorumEpochRequest {
    /// The leader that has resigned.
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
    /// The preferred successors. The replica with the longest log comes first.
    pub preferred: Vec<ReplicaKey>,
    /// The endpoints of the leader that has resigned; empty before KIP-853.
    pub endpoints: Vec<Endpoint>,
}

/// The response to [`BeginQuorumEpochRequest`] and [`EndQuorumEpochRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochResponse {
    pub result: Result<(), Refusal>,
    pub hint: LeaderHint,
}

/// A voter or observer fetches the next records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchRequest {
    /// The follower. An id below 0 belongs to a reader that is not a replica.
    pub replica: ReplicaKey,
    /// The epoch that the follower knows.
    pub epoch: LeaderEpoch,
    /// The end of the follower's log. It has all records below on stable storage.
    pub offset: Offset,
    /// The epoch of the follower's last record.
    pub last_fetched_epoch: LeaderEpoch,
    /// The high watermark that the follower knows (KIP-1166). The leader responds as soon as it
    /// knows a higher one.
    pub high_watermark: KnownHighWatermark,
    /// The maximum time that the leader may wait for records.
    pub max_wait_ms: u32,
    /// The approximate maximum size of the records in the response.
    pub max_bytes: u32,
    /// True if the follower is a voter that must not be counted yet.
    pub is_unverified: bool,
}

/// The high watermark in a follower's fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownHighWatermark {
    /// The request has no such field: it is older than Fetch version 18.
    Untold,
    /// The follower does not know a high watermark yet.
    Unknown,
    At(Offset),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchResponse {
    pub result: Result<FetchOutcome, Refusal>,
    pub hint: LeaderHint,
    /// The leader's high watermark; `None` until one is known in its epoch.
    pub high_watermark: Option<Offset>,
    /// The first offset of the leader's log.
    pub log_start_offset: Offset,
    /// The directories that the static voters use, as far as the leader knows them.
    pub directories: Vec<ReplicaKey>,
}

/// The leader's response to a valid fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FetchOutcome {
    /// The machine responds with this variant. The driver replaces it by records from `offset` on:
    /// about `max_bytes` at most, but at least one batch if there is one.
    Read {
        /// The first offset to read.
        offset: Offset,
        max_bytes: u32,
    },
    /// The driver delivers the response to a follower with this variant, which has the records.
    Records(FetchedRecords),
    /// The follower's log differs from the leader's at this point, or before.
    Diverging(OffsetAndEpoch),
    /// The follower must download this snapshot first.
    Snapshot(SnapshotId),
}

/// Fetched batches, with the data about them that the machine needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchedRecords {
    /// Whole batches with valid checksums.
    pub bytes: Bytes,
    /// One entry per batch, in order.
    pub batches: Vec<BatchSummary>,
}

/// The data about a batch that the machine needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchSummary {
    /// The offset of the first record.
    pub base_offset: Offset,
    /// The offset of the last record.
    pub last_offset: Offset,
    /// The epoch of the leader that wrote the batch.
    pub epoch: LeaderEpoch,
    /// The batch's control records that concern the quorum, with their offsets.
    pub control: Vec<(Offset, ControlRecord)>,
}

/// A replica downloads a snapshot chunk by chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchSnapshotRequest {
    pub replica: ReplicaKey,
    /// The epoch that the follower knows.
    pub epoch: LeaderEpoch,
    pub snapshot: SnapshotId,
    /// The position of the first byte in the file.
    pub position: i64,
    /// The maximum size of the chunk in the response.
    pub max_bytes: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchSnapshotResponse {
    pub result: Result<SnapshotPiece, Refusal>,
    pub hint: LeaderHint,
}

/// A chunk of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotPiece {
    pub snapshot: SnapshotId,
    /// The size of the whole file in bytes.
    pub size: u64,
    /// The position of the chunk in the file.
    pub position: u64,
    pub content: PieceContent,
}

/// The bytes of a chunk, or the instruction to read them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PieceContent {
    /// The machine responds with this variant. The driver replaces it by at most this many bytes of
    /// the file.
    Read { max_bytes: u32 },
    /// The driver delivers the response to a follower with this variant.
    Bytes(Bytes),
}

/// Makes an observer a voter (KIP-853).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddVoterRequest {
    pub voter: ReplicaKey,
    /// The new voter's endpoints.
    pub endpoints: Vec<Endpoint>,
    /// The maximum time until the response.
    pub timeout_ms: u32,
    /// True if the response waits until the new set is committed; false if only until it is
    /// appended (KIP-1186).
    pub ack_when_committed: bool,
}

/// Removes a voter from the set (KIP-853).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveVoterRequest {
    pub voter: ReplicaKey,
}

/// A voter reports its endpoints and supported versions (KIP-853).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateVoterRequest {
    /// The epoch that the voter knows.
    pub epoch: LeaderEpoch,
    pub voter: Voter,
}

/// The response to the requests that change the voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeResponse {
    pub result: Result<(), ChangeRefusal>,
    pub hint: LeaderHint,
}

/// The reason why a voter change was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeRefusal {
    pub refusal: Refusal,
    /// The text for the administrator.
    pub message: String,
}
