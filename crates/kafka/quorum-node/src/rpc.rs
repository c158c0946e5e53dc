//! Requests to other nodes: what the quorum needs of a network client.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use quorum::message::Request;
use quorum::{Destination, SendFailure};
use wire::ApiKey;

use crate::{Traffic, convert};

pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Sends requests to other controllers. The client in a higher layer implements it.
pub trait RpcSender: Send + Sync + 'static {
    /// Connects if necessary, negotiates a version, sends the request and waits for the response.
    ///
    /// The version is the highest that both sides support and [`OutgoingRequest::encode`] accepts.
    /// A request without a response within `controller.quorum.request.timeout.ms` fails with
    /// [`SendFailure::Unreachable`]. Dropping the future cancels the request.
    fn send(
        &self,
        to: Destination,
        request: OutgoingRequest,
    ) -> BoxFuture<Result<wire::Response, SendFailure>>;

    /// Where it counts its requests.
    fn traffic(&self) -> Arc<Traffic> {
        Arc::default()
    }
}

/// The sender for a single-node quorum, which has no peers.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoPeers;

impl RpcSender for NoPeers {
    fn send(
        &self,
        _to: Destination,
        _request: OutgoingRequest,
    ) -> BoxFuture<Result<wire::Response, SendFailure>> {
        Box::pin(std::future::ready(Err(SendFailure::Unreachable)))
    }
}

/// A request to another node, before version negotiation.
#[derive(Clone, Debug)]
pub struct OutgoingRequest {
    pub(crate) request: Request,
    pub(crate) cluster_id: String,
    pub(crate) log_id: Option<u64>,
}

impl OutgoingRequest {
    pub fn api_key(&self) -> ApiKey {
        match &self.request {
            Request::Vote(_) => ApiKey::Vote,
            Request::BeginQuorumEpoch(_) => ApiKey::BeginQuorumEpoch,
            Request::EndQuorumEpoch(_) => ApiKey::EndQuorumEpoch,
            Request::Fetch(_) => ApiKey::Fetch,
            Request::FetchSnapshot(_) => ApiKey::FetchSnapshot,
            Request::AddVoter(_) => ApiKey::AddRaftVoter,
            Request::RemoveVoter(_) => ApiKey::RemoveRaftVoter,
            Request::UpdateVoter(_) => ApiKey::UpdateRaftVoter,
            Request::SupportedVersions => ApiKey::ApiVersions,
            Request::Describe => ApiKey::DescribeQuorum,
        }
    }

    /// Encodes the request in `version`.
    ///
    /// # Errors
    /// [`SendFailure::UnsupportedVersion`] if the version cannot represent the request.
    pub fn encode(&self, version: i16) -> Result<wire::Request, SendFailure> {
        let mut message = convert::request_to_wire(&self.request, &self.cluster_id, version)?;
        convert::tags::tag_request(&mut message, version, self.log_id, &self.request);
        Ok(message)
    }
}
