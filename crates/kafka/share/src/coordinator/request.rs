//! The table of requests.
//!
//! A shard does not know the cluster, so requests say whether a partition exists.

use wire::Uuid;

use super::error::Error;
use super::shard::Shard;
use crate::batch::StateBatch;
use crate::checkpoint::Checkpoint;
use crate::key::ShareKey;

coordinator::requests! {
    Shard:
    Initialize(Initialize) -> Result<(), Error>;
    Read(Read) -> Result<ReadState, Error>;
    Write(Write) -> Result<(), Error>;
    Delete(Delete) -> Result<(), Error>;
    ReadSummary(ReadSummary) -> Result<Summary, Error>;
    TopicsDeleted(TopicsDeleted) -> ();
    Pruned(Pruned) -> ();
}

/// InitializeShareGroupState.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Initialize {
    pub key: ShareKey,
    /// Grows when the state is initialized again.
    pub state_epoch: i32,
    /// With -1 the leader chooses the start offset.
    pub start_offset: i64,
    pub exists: bool,
}

/// ReadShareGroupState. It fences the leaders before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    pub key: ShareKey,
    /// The leader's epoch; -1 fences nobody.
    pub leader_epoch: i32,
    pub exists: bool,
}

/// The state of a share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadState {
    /// Grows when the state is initialized again.
    pub state_epoch: i32,
    /// All records below are archived or acknowledged; -1 if unknown.
    pub start_offset: i64,
    /// The states of offsets from there on, in order.
    pub batches: Vec<StateBatch>,
    /// What a queue stored before these ranges.
    pub checkpoint: Option<Checkpoint>,
}

/// WriteShareGroupState.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub key: ShareKey,
    /// The state epoch that the leader knows.
    pub state_epoch: i32,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// All records below are archived or acknowledged; -1 if unchanged.
    pub start_offset: i64,
    /// The number of records from the start offset on whose delivery is complete; -1 if unknown.
    pub delivery_complete_count: i32,
    /// What changed.
    pub batches: Vec<StateBatch>,
    /// Replaces all ranges, those of this write included.
    pub checkpoint: Option<Checkpoint>,
    pub exists: bool,
}

/// DeleteShareGroupState.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delete {
    pub key: ShareKey,
    pub exists: bool,
}

/// ReadShareGroupStateSummary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadSummary {
    pub key: ShareKey,
    pub exists: bool,
}

/// The progress of a share partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Grows when the state is initialized again.
    pub state_epoch: i32,
    /// The epoch of the leader that wrote last.
    pub leader_epoch: i32,
    /// All records below are archived or acknowledged; -1 if unknown.
    pub start_offset: i64,
    /// The number of records from the start offset on whose delivery is complete; -1 if unknown.
    pub delivery_complete_count: i32,
}

/// Topics were deleted, so the states of their partitions have to go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicsDeleted {
    pub topic_ids: Vec<Uuid>,
}

/// The result of [`Effect::DeleteRecords`](super::Effect::DeleteRecords).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pruned {
    pub before_offset: i64,
}

impl Request {
    /// The answer to a request that is wrong whatever the state.
    pub(super) fn refusal(&self) -> Option<Response> {
        let (key, refuse): (_, fn(Error) -> Response) = match self {
            Self::Initialize(request) => (&request.key, |error| Response::Initialize(Err(error))),
            Self::Read(request) => (&request.key, |error| Response::Read(Err(error))),
            Self::Write(request) => (&request.key, |error| Response::Write(Err(error))),
            Self::Delete(request) => (&request.key, |error| Response::Delete(Err(error))),
            Self::ReadSummary(request) => (&request.key, |error| Response::ReadSummary(Err(error))),
            Self::TopicsDeleted(_) | Self::Pruned(_) => return None,
        };
        (key.partition < 0).then(|| refuse(Error::NegativePartition))
    }
}
