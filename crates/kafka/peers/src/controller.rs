//! Requests to the active controller, wherever it is.

use std::time::Duration;

use client_core::Error;
use env::{Instant, watch};
use quorum_node::Destination;
use wire::extension::tag::METADATA_OFFSET;
use wire::messages::EnvelopeResponse;
use wire::{ErrorCode, Request, Response, TaggedFields};

use crate::envelope::{Sender, unwrap, wrap};
use crate::pool::{Address, Peers, Purpose};

/// The backoff before a forwarded request is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for the previous controller's response after a failover. A controller that
/// removes itself from the quorum still responds, and a retry would not find the voter.
const LAST_ANSWER: Duration = Duration::from_millis(100);

/// There is no active controller, or it did not respond in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unanswered;

/// Follows the leader of the quorum, which is the active controller, and sends requests there.
#[derive(Clone, Debug)]
pub struct ToActiveController {
    peers: Peers,
    leader: watch::Receiver<Option<Destination>>,
    /// The timeout of a request, including retries.
    timeout: Duration,
}

impl ToActiveController {
    /// Sends to the node that `leader` names. `timeout` covers a request and all its retries.
    pub fn new(
        peers: Peers,
        leader: watch::Receiver<Option<Destination>>,
        timeout: Duration,
    ) -> Self {
        Self { peers, leader, timeout }
    }

    /// Sends this node's own request, without retries. The response may be NOT_CONTROLLER.
    ///
    /// # Errors
    /// [`Unanswered`].
    pub async fn ask(&self, request: &Request, version: i16) -> Result<Response, Unanswered> {
        let deadline = self.peers.env().now() + self.timeout;
        let to = self.leader_until(deadline).await?;
        let purpose = Purpose::Controller;
        let answer = self.exchange(&to, purpose, request, version, deadline).await;
        answer.map_err(|reason| {
            tracing::debug!(controller = to.id, "no response to {}: {reason}", request.api_key());
            Unanswered
        })
    }

    /// Forwards a client's request, and retries across controller failovers. As in Apache Kafka, a
    /// request whose response was lost is retried too. Also returns a metadata offset that includes
    /// the request's changes, unless the controller is Apache Kafka or an older release, and the
    /// envelope's tagged fields.
    ///
    /// # Errors
    /// [`Unanswered`].
    pub async fn forward(
        &self,
        request: &Request,
        version: i16,
        sender: &Sender,
    ) -> Result<(Response, Option<i64>, TaggedFields), Unanswered> {
        let api = request.api_key();
        let wrapped = wrap(request, version, sender).map_err(|error| {
            tracing::error!("cannot forward {api} to the controller: {error}");
            Unanswered
        })?;
        let wrapped = Request::Envelope(wrapped);
        let deadline = self.peers.env().now() + self.timeout;
        loop {
            let to = self.leader_until(deadline).await?;
            match self.exchange(&to, Purpose::Forwarding, &wrapped, 0, deadline).await {
                Ok(Response::Envelope(response)) => {
                    let offset = metadata_offset(&response);
                    let tags = response.unknown_tagged_fields.clone();
                    if let Some(answer) = answer_of(api, version, response) {
                        return answer.map(|answer| (answer, offset, tags));
                    }
                }
                Ok(_) => return Err(Unanswered),
                Err(reason) => {
                    tracing::debug!(controller = to.id, "retrying {api}: {reason}")
                }
            }
            self.peers.env().sleep(RETRY_PAUSE).await;
        }
    }

    async fn leader_until(&self, deadline: Instant) -> Result<Destination, Unanswered> {
        let mut leader = self.leader.clone();
        tokio::select! {
            biased;
            found = leader.wait_for(Option::is_some) => {
                found.ok().flatten().ok_or(Unanswered)
            }
            () = self.peers.env().sleep_until(deadline) => Err(Unanswered),
        }
    }

    /// Sends one request to one controller; abandons it if the leader changes.
    async fn exchange(
        &self,
        to: &Destination,
        purpose: Purpose,
        request: &Request,
        version: i16,
        deadline: Instant,
    ) -> Result<Response, String> {
        let address = Address { host: to.endpoint.host.clone(), port: to.endpoint.port };
        let left = deadline.saturating_duration_since(self.peers.env().now());
        let mut leader = self.leader.clone();
        let is_replaced = async {
            let by_another = |now: &Destination| now.id != to.id;
            let _ = leader.wait_for(|now| now.as_ref().is_some_and(by_another)).await;
            self.peers.env().sleep(LAST_ANSWER).await;
        };
        tokio::select! {
            biased;
            answer = self.peers.call(&address, purpose, request, version, left) => {
                answer.map_err(|error: Error| error.to_string())
            }
            () = is_replaced => {
                self.peers.forget(&address, purpose);
                Err("the quorum leader changed".to_owned())
            }
        }
    }
}

fn metadata_offset(response: &EnvelopeResponse) -> Option<i64> {
    let mut tags = response.unknown_tagged_fields.as_slice().iter();
    let (_, bytes) = tags.find(|(tag, _)| *tag == METADATA_OFFSET)?;
    bytes.first_chunk().copied().map(i64::from_be_bytes)
}

/// The response in an envelope; `None` on NOT_CONTROLLER.
fn answer_of(
    api: wire::ApiKey,
    version: i16,
    response: EnvelopeResponse,
) -> Option<Result<Response, Unanswered>> {
    match ErrorCode::from_code(response.error_code) {
        Some(ErrorCode::None) => {}
        Some(ErrorCode::NotController) => return None,
        error => {
            tracing::warn!(?error, "the active controller rejected {api} forwarded by this node");
            return Some(Err(Unanswered));
        }
    }
    let answer = unwrap(api, version, response);
    Some(answer.map_err(|error| {
        tracing::warn!("cannot decode the active controller's response to {api}: {error}");
        Unanswered
    }))
}
