//! Inter-broker requests from this broker's coordinators and partitions.
//!
//! A [`RemoteRequest`] covers one transaction or partition. Those of one type that are queued while
//! a wire request to the same broker is in flight are batched into the next one.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use metadata::Image;
use parking_lot::{Mutex, MutexGuard};
use peers::{Address, Error, Purpose};
use tokio::sync::oneshot;
use wire::{ErrorCode, Request, Response};

use crate::commit_checks::RemoteCommitCheck;
use crate::compaction_switch::KeylessSearch;
use crate::deleted_fetches::DeletedFetch;
use crate::leader_offsets::RemoteOffset;
use crate::liveness::Probes;
use crate::share::{RemoteConsumers, RemoteDeadLetters, StateRequests};
use crate::state::Broker;
use crate::transactions::marker_request::RemoteMarkers;
use crate::transactions::membership_request::RemoteMembership;

/// The maximum number of [`RemoteRequest`]s in one wire request.
const QUESTIONS_MAX: usize = 256;
/// The queue limit per broker and request type; further requests are rejected.
const WAITING_MAX: usize = 100_000;

/// A request to another broker that can be batched with others of its type.
pub(crate) trait RemoteRequest: Send + Sync + Sized + 'static {
    type Answer: Send + 'static;

    /// Selects the connection that carries the request.
    const PURPOSE: Purpose;

    /// The queues for this request type.
    fn waiting(broker: &Broker) -> &Waiting<Self>;

    /// Whether this request can be batched with `others`. Their results must have distinct keys.
    fn fits(&self, others: &[Self]) -> bool;

    /// Builds the wire request for a batch.
    fn request(questions: &[Self]) -> Request;

    /// The results in request order. `None` becomes `UNKNOWN_SERVER_ERROR`.
    fn answers(questions: &[Self], response: Response) -> Vec<Option<Self::Answer>>;
}

/// The queued inter-broker requests, by type.
#[derive(Debug, Default)]
pub(crate) struct RemoteRequests {
    pub(crate) markers: Waiting<RemoteMarkers>,
    pub(crate) memberships: Waiting<RemoteMembership>,
    pub(crate) share_states: StateRequests,
    pub(crate) dead_letters: Waiting<RemoteDeadLetters>,
    pub(crate) leader_offsets: Waiting<RemoteOffset>,
    pub(crate) consumers: Waiting<RemoteConsumers>,
    pub(crate) commit_checks: Waiting<RemoteCommitCheck>,
    pub(crate) deleted_fetches: Waiting<DeletedFetch>,
    pub(crate) keyless_searches: Waiting<KeylessSearch>,
    pub(crate) probes: Probes,
}

/// The channel that returns a result to the caller.
type Asker<Q> = oneshot::Sender<Result<<Q as RemoteRequest>::Answer, ErrorCode>>;
type Asked<Q> = (Q, Asker<Q>);

/// Queued requests of one type, by destination. A broker has an entry while its sender task runs.
pub(crate) struct Waiting<Q: RemoteRequest>(Mutex<HashMap<i32, Vec<Asked<Q>>>>);

impl<Q: RemoteRequest> Waiting<Q> {
    fn lock(&self) -> MutexGuard<'_, HashMap<i32, Vec<Asked<Q>>>> {
        self.0.lock()
    }

    /// Takes the next batch for a broker. An empty batch ends that broker's sender task.
    fn next(&self, node_id: i32) -> (Vec<Q>, Vec<Asker<Q>>) {
        let mut brokers = self.lock();
        let (mut questions, mut askers) = (Vec::new(), Vec::new());
        let Some(waiting) = brokers.get_mut(&node_id) else { return (questions, askers) };
        if waiting.is_empty() {
            brokers.remove(&node_id);
            return (questions, askers);
        }
        let mut left = Vec::new();
        for (question, asker) in waiting.drain(..) {
            if questions.len() < QUESTIONS_MAX && question.fits(&questions) {
                questions.push(question);
                askers.push(asker);
            } else {
                left.push((question, asker));
            }
        }
        *waiting = left;
        (questions, askers)
    }
}

impl<Q: RemoteRequest> Default for Waiting<Q> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Q: RemoteRequest> fmt::Debug for Waiting<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiting").finish_non_exhaustive()
    }
}

impl Broker {
    /// Sends a request to another broker, without retries. It is queued before this returns.
    ///
    /// # Errors
    /// `NETWORK_EXCEPTION` without a response: the other broker may still have applied the request.
    /// `UNSUPPORTED_VERSION` if the other broker is too old.
    pub(crate) fn ask_broker<Q: RemoteRequest>(
        self: &Arc<Self>,
        node_id: i32,
        question: Q,
    ) -> impl Future<Output = Result<Q::Answer, ErrorCode>> + Send + use<Q> {
        let (asker, answer) = oneshot::channel();
        {
            let mut brokers = Q::waiting(self).lock();
            let is_idle = !brokers.contains_key(&node_id);
            let waiting = brokers.entry(node_id).or_default();
            // If the queue is full, dropping `asker` fails the request.
            if waiting.len() < WAITING_MAX {
                waiting.push((question, asker));
            }
            drop(brokers);
            if is_idle {
                let asking = Arc::clone(self).ask_all::<Q>(node_id);
                drop(self.env.spawn("ask another broker", asking));
            }
        }
        async move { answer.await.unwrap_or(Err(ErrorCode::NetworkException)) }
    }

    async fn ask_all<Q: RemoteRequest>(self: Arc<Self>, node_id: i32) {
        loop {
            let (questions, askers) = Q::waiting(&self).next(node_id);
            if questions.is_empty() {
                return;
            }
            let request = Q::request(&questions);
            let answers = match self.exchange(node_id, Q::PURPOSE, &request).await {
                Ok(response) => {
                    let answers = Q::answers(&questions, response).into_iter();
                    answers.map(|answer| answer.ok_or(ErrorCode::UnknownServerError)).collect()
                }
                Err(code) => questions.iter().map(|_| Err(code)).collect::<Vec<_>>(),
            };
            for (asker, answer) in askers.into_iter().zip(answers) {
                let _ = asker.send(answer);
            }
        }
    }

    /// Sends one request, and gives up when the other broker is fenced: a broker that lost its
    /// power does not close its connections.
    async fn exchange(
        &self,
        node_id: i32,
        purpose: Purpose,
        request: &Request,
    ) -> Result<Response, ErrorCode> {
        let config = self.config();
        let listener = &config.listeners.inter_broker;
        let Some(address) = address_of(&self.image(), node_id, listener) else {
            return Err(ErrorCode::NetworkException);
        };
        let timeout = u64::try_from(config.node.request_timeout_ms).unwrap_or(0);
        let timeout = Duration::from_millis(timeout);
        let is_gone =
            |image: &Image| address_of(image, node_id, listener).as_ref() != Some(&address);
        let answer = tokio::select! {
            biased;
            answer = self.peers.call(&address, purpose, request, i16::MAX, timeout) => answer,
            () = self.published_image.until(is_gone) => {
                self.peers.forget(&address, purpose);
                return Err(ErrorCode::NetworkException);
            }
        };
        answer.map_err(|error| {
            let api = request.api_key();
            tracing::debug!(broker = node_id, "no response to {api}: {error}");
            match error {
                Error::Unsupported(_) => ErrorCode::UnsupportedVersion,
                _ => ErrorCode::NetworkException,
            }
        })
    }
}

/// A broker's inter-broker listener address; `None` while it is fenced.
fn address_of(image: &Image, node_id: i32, listener: &str) -> Option<Address> {
    let broker = image.cluster.broker(node_id).filter(|broker| !broker.fenced)?;
    let endpoint = broker.endpoint(listener)?;
    Some(Address { host: endpoint.host.to_string(), port: endpoint.port })
}
