//! The public interface of the quorum node.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use env::watch;
use quorum::message::{Request, Response};
use quorum::{Destination, QuorumDescription, Refusal, VoterSet};
use tokio::sync::{mpsc, oneshot};

use crate::convert::{self, Caller, Payload, Refused};
use crate::error::{AppendError, CommitError, Error};
use crate::input::{Appended, Input};
use crate::snapshot_source::SnapshotSource;
use crate::status::{LeaderAndEpoch, Status};
use crate::subscription::{Subscription, SubscriptionSource};

/// A handle to the driver's task. Cheap to clone.
#[derive(Clone)]
pub struct Handle {
    input_sender: mpsc::Sender<Input>,
    status: watch::Receiver<Status>,
    leader_address: watch::Receiver<Option<Destination>>,
    voters: watch::Receiver<VoterSet>,
    source: Arc<SubscriptionSource>,
    cluster_id: Arc<str>,
    log_id: Arc<OnceLock<u64>>,
    foreign_caller: watch::Sender<Option<Caller>>,
}

/// Why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The request is not for a quorum API.
    #[error("not a quorum request")]
    NotOurs,
    /// The node has stopped.
    #[error("the quorum node has stopped")]
    Stopped,
}

impl Handle {
    pub(crate) fn new(
        input_sender: mpsc::Sender<Input>,
        status: watch::Receiver<Status>,
        leader_address: watch::Receiver<Option<Destination>>,
        voters: watch::Receiver<VoterSet>,
        source: SubscriptionSource,
        cluster_id: &str,
        log_id: Arc<OnceLock<u64>>,
    ) -> Self {
        let (source, cluster_id) = (Arc::new(source), cluster_id.into());
        let foreign_caller = watch::Sender::new(None);
        Self {
            input_sender,
            status,
            leader_address,
            voters,
            source,
            cluster_id,
            log_id,
            foreign_caller,
        }
    }

    /// The last node of another cluster that has sent this one a request of the quorum.
    pub fn foreign_caller(&self) -> watch::Receiver<Option<Caller>> {
        self.foreign_caller.subscribe()
    }

    /// Appends records, each framed as a metadata record, as one batch: all of them or none.
    ///
    /// Returns as soon as they have their offsets, so that the caller can continue with the next
    /// batch. They are neither durable nor committed then: see
    /// [`wait_committed`](Self::wait_committed).
    ///
    /// # Errors
    /// [`AppendError::NotLeader`] unless this node leads in exactly that epoch.
    pub async fn append(&self, epoch: i32, records: Vec<Bytes>) -> Result<Appended, AppendError> {
        let (answer, appended) = oneshot::channel();
        let input = Input::Append { epoch, records, answer };
        self.input_sender.send(input).await.map_err(|_| AppendError::Stopped)?;
        appended.await.map_err(|_| AppendError::Stopped)?
    }

    /// Waits until what was appended is committed: durable on a majority of voters.
    ///
    /// # Errors
    /// [`CommitError::LeadershipLost`]: the records may or may not be committed.
    pub async fn wait_committed(&self, appended: Appended) -> Result<(), CommitError> {
        let mut status = self.status.clone();
        let is_decided = |status: &Status| {
            let is_lost = status.epoch != appended.epoch || !status.is_leader;
            is_lost || status.high_watermark > appended.last_offset
        };
        let status = status.wait_for(is_decided).await.map_err(|_| CommitError::Stopped)?;
        if status.epoch == appended.epoch && status.high_watermark > appended.last_offset {
            Ok(())
        } else {
            Err(CommitError::LeadershipLost { epoch: appended.epoch })
        }
    }

    /// Subscribes to committed records, from the beginning, and to leader changes, in order.
    pub fn subscribe(&self) -> Subscription {
        Subscription::new(self.source.clone(), self.status.clone())
    }

    /// Watches this node's view of the quorum.
    pub fn status(&self) -> watch::Receiver<Status> {
        self.status.clone()
    }

    /// Watches the controller endpoint of the leader, which may be this node; `None` while the
    /// leader is unknown.
    pub fn leader_address(&self) -> watch::Receiver<Option<Destination>> {
        self.leader_address.clone()
    }

    /// Watches the current voter set.
    pub fn voters(&self) -> watch::Receiver<VoterSet> {
        self.voters.clone()
    }

    /// Reports that the failure detector suspects a node. The caller repeats this while the silence
    /// lasts, so a report that finds the queue full is dropped.
    pub fn report_silent(&self, node: i32) {
        _ = self.input_sender.try_send(Input::Silent { node });
    }

    /// The leader and epoch known to this node.
    pub fn leader_and_epoch(&self) -> LeaderAndEpoch {
        let status = *self.status.borrow();
        LeaderAndEpoch { leader: status.leader, epoch: status.epoch }
    }

    /// Handles a request of the quorum's APIs: Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch (of
    /// the metadata log), FetchSnapshot, DescribeQuorum, AddRaftVoter, RemoveRaftVoter and
    /// UpdateRaftVoter. The request must already be authorized. The response may take as long as
    /// the request allows; dropping the future cancels it.
    ///
    /// # Errors
    /// [`RequestError::NotOurs`] for another API.
    pub async fn handle_request(
        &self,
        request: &wire::Request,
        version: i16,
    ) -> Result<wire::Response, RequestError> {
        let log_id = self.log_id.get().copied();
        let decoded = match log_id.zip(convert::tags::log_id_of_request(request)) {
            Some((own, other)) if own != other => Err(Refused::Cluster),
            _ => convert::request_from_wire(request, &self.cluster_id),
        };
        match decoded {
            Ok(request) => {
                let payload = self.ask(request).await.ok_or(RequestError::Stopped)?;
                let mut response = convert::response_to_wire(payload, version);
                convert::tags::tag_response(&mut response, log_id);
                Ok(response)
            }
            Err(refused) => {
                if refused == Refused::Cluster
                    && let Some(caller) = Caller::of(request)
                {
                    self.foreign_caller.send_replace(Some(caller));
                }
                convert::refusal(request, refused).ok_or(RequestError::NotOurs)
            }
        }
    }

    async fn ask(&self, request: Request) -> Option<Payload> {
        let (answer, payload) = oneshot::channel();
        self.input_sender.send(Input::Request { request, answer }).await.ok()?;
        payload.await.ok()
    }

    /// The state of voters and observers.
    ///
    /// # Errors
    /// [`Refusal::NotLeaderOrFollower`] unless this node leads.
    pub async fn describe_quorum(&self) -> Result<QuorumDescription, Refusal> {
        match self.ask(Request::Describe).await.map(|payload| payload.response) {
            Some(Response::Describe(result)) => result.map(|description| *description),
            Some(_) | None => Err(Refusal::BrokerNotAvailable),
        }
    }

    /// Resigns leadership because the controller cannot continue. Does nothing unless this node is
    /// the leader in `epoch`.
    pub async fn resign(&self, epoch: i32) {
        // A node that has stopped leads nothing.
        let _ = self.input_sender.send(Input::Resign { epoch }).await;
    }

    /// Upgrades the `kraft.version` feature for UpdateFeatures. Returns the offset of its control
    /// record.
    ///
    /// # Errors
    /// [`Refusal::InvalidUpdateVersion`] if the version is lower, unknown, or not supported by a
    /// voter; [`Refusal::NotLeaderOrFollower`] and the like if this node does not lead.
    pub async fn upgrade_kraft_version(
        &self,
        epoch: i32,
        version: i16,
        validate_only: bool,
    ) -> Result<i64, Refusal> {
        let (answer, result) = oneshot::channel();
        let input = Input::UpgradeKRaftVersion { epoch, version, validate_only, answer };
        self.input_sender.send(input).await.map_err(|_| Refusal::BrokerNotAvailable)?;
        result.await.unwrap_or(Err(Refusal::BrokerNotAvailable))
    }

    /// Enables periodic snapshots, with their contents taken from `source`.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn set_snapshot_source(&self, source: Arc<dyn SnapshotSource>) -> Result<(), Error> {
        self.input_sender.send(Input::SnapshotSource(source)).await.map_err(|_| Error::Stopped)
    }

    /// Starts a graceful shutdown; a leader transfers leadership first, for at most `timeout_ms`.
    /// Completion is awaited on [`QuorumNode::stopped`](crate::QuorumNode::stopped).
    pub async fn shutdown(&self, timeout_ms: u64) {
        // The node may have stopped already.
        let _ = self.input_sender.send(Input::Shutdown { timeout_ms }).await;
    }
}
