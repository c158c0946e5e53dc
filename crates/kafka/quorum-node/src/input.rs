//! The inputs of the driver's task.

use std::sync::Arc;

use bytes::Bytes;
use quorum::message::{Request, RequestId, Response};
use quorum::{Refusal, SendFailure, SnapshotId};
use tokio::sync::oneshot;

use crate::convert::Payload;
use crate::error::{AppendError, Error};
use crate::snapshot_source::SnapshotSource;

/// The capacity of the input queue. Senders wait while it is full.
pub(crate) const INPUTS_MAX: usize = 1_024;

pub(crate) enum Input {
    /// The active controller appends a batch.
    Append {
        epoch: i32,
        records: Vec<Bytes>,
        answer: oneshot::Sender<Result<Appended, AppendError>>,
    },
    /// An incoming quorum request.
    Request { request: Request, answer: oneshot::Sender<Payload> },
    /// A request sent to another node has completed or failed.
    Response { request_id: RequestId, outcome: Result<Response, SendFailure> },
    /// The controller cannot continue.
    Resign { epoch: i32 },
    /// The failure detector suspects a node.
    Silent { node: i32 },
    /// The administrator raises `kraft.version`.
    UpgradeKRaftVersion {
        epoch: i32,
        version: i16,
        validate_only: bool,
        answer: oneshot::Sender<Result<i64, Refusal>>,
    },
    /// Sets the source of future snapshots.
    SnapshotSource(Arc<dyn SnapshotSource>),
    /// A snapshot write completed or failed.
    SnapshotWritten { id: SnapshotId, result: Result<u64, Error> },
    /// The node stops.
    Shutdown { timeout_ms: u64 },
}

/// The epoch and offsets of appended records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Epoch of the leader that appended them: this node, at that time.
    pub epoch: i32,
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
}
