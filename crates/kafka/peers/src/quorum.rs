//! The quorum's requests to other voters.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::Error;
use quorum_node::{BoxFuture, Destination, OutgoingRequest, RpcSender, SendFailure, Traffic};
use wire::{ApiKey, ErrorCode, Response};

use crate::pool::{Address, Peers, Purpose};

/// Sends the quorum's requests over the connections between nodes.
#[derive(Clone, Debug)]
pub struct QuorumPeers {
    peers: Peers,
    /// `controller.quorum.request.timeout.ms`.
    timeout: Duration,
    /// Whether a cluster ID mismatch was logged already.
    has_complained: Arc<AtomicBool>,
    traffic: Arc<Traffic>,
}

impl QuorumPeers {
    /// `timeout` applies to each request.
    pub fn new(peers: Peers, timeout: Duration) -> Self {
        Self { peers, timeout, has_complained: Arc::default(), traffic: Arc::default() }
    }

    /// Logs authorization failures and cluster ID mismatches, which would be retried forever.
    fn check_cluster(&self, from: &Address, answer: &Response) {
        self.peers.check_rights(from, answer);
        let Response::Fetch(response) = answer else { return };
        if response.error_code == ErrorCode::InconsistentClusterId.code()
            && !self.has_complained.swap(true, Ordering::Relaxed)
        {
            tracing::error!(
                "the controller at {from} belongs to another cluster than this node's log \
                 directories. Check the controller addresses, and whether that node has started \
                 without its disk. Keep this node's directories"
            );
        }
    }

    /// Whether a node's process has exited: its connection closed, and nothing listens on its port.
    async fn has_ended(&self, address: &Address, purpose: Purpose, error: &Error) -> bool {
        if error.nothing_listens() {
            return true;
        }
        let trying = self.peers.connection(address, purpose);
        tokio::select! {
            biased;
            tried = trying => tried.is_err_and(|error| error.nothing_listens()),
            () = self.peers.env().sleep(self.timeout) => false,
        }
    }

    async fn exchange(
        &self,
        to: &Address,
        purpose: Purpose,
        request: &OutgoingRequest,
    ) -> Result<Response, Error> {
        let connection = self.peers.connection(to, purpose).await?;
        let api = request.api_key();
        if api == ApiKey::ApiVersions {
            // The response was cached when the connection was opened.
            return Ok(Response::ApiVersions(connection.api_versions().clone()));
        }
        let version = connection.version(api, i16::MAX)?;
        let Ok(message) = request.encode(version) else { return Err(Error::Unsupported(api)) };
        self.traffic.requests.add(1);
        let (response, sent, received) =
            connection.measured_exchange(&message, version, self.timeout).await?;
        self.traffic.responses.add(1);
        self.traffic.bytes_out.add(sent);
        self.traffic.bytes_in.add(received);
        Ok(response)
    }
}

impl RpcSender for QuorumPeers {
    fn traffic(&self) -> Arc<Traffic> {
        Arc::clone(&self.traffic)
    }

    fn send(
        &self,
        to: Destination,
        request: OutgoingRequest,
    ) -> BoxFuture<Result<Response, SendFailure>> {
        let own = self.clone();
        Box::pin(async move {
            let purpose = match request.api_key() {
                ApiKey::Fetch | ApiKey::FetchSnapshot => Purpose::MetadataFetch,
                _ => Purpose::Quorum,
            };
            let address = Address { host: to.endpoint.host, port: to.endpoint.port };
            let env = own.peers.env().clone();
            let answer = tokio::select! {
                biased;
                answer = own.exchange(&address, purpose, &request) => answer,
                () = env.sleep(own.timeout) => {
                    own.peers.forget(&address, purpose);
                    return Err(SendFailure::Unreachable);
                }
            };
            let error = match answer {
                Ok(answer) => {
                    own.check_cluster(&address, &answer);
                    return Ok(answer);
                }
                Err(error) => error,
            };
            tracing::debug!(node = to.id, "no answer in the quorum: {error}");
            match error {
                Error::Unsupported(_) => Err(SendFailure::UnsupportedVersion),
                Error::Connection { .. } if own.has_ended(&address, purpose, &error).await => {
                    Err(SendFailure::Ended)
                }
                _ => Err(SendFailure::Unreachable),
            }
        })
    }
}
