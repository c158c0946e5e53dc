//! Requests of this broker's coordinators and partitions to other brokers.
//!
//! A [`RemoteRequest`] is about one transaction or one partition, and a request carries many.
//! Those of a kind that come while a request is on its way to the same broker share the next one.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use metadata::Image;
use parking_lot::{Mutex, MutexGuard};
use peers::{Address, Error, Purpose};
use tokio::sync::oneshot;
use wire::{ErrorCode, Request, Response};

use crate::end_offset::RemoteEndOffset;
use crate::liveness::Probes;
use crate::share::{RemoteDeadLetters, StateRequests};
use crate::state::Broker;
use crate::transactions::marker_request::RemoteMarkers;
use crate::transactions::membership_request::RemoteMembership;

/// The most questions in a request.
const QUESTIONS_MAX: usize = 256;
/// The most questions that wait for one broker. One more is refused.
const WAITING_MAX: usize = 100_000;

/// Something that another broker is asked.
pub(crate) trait RemoteRequest: Send + Sync + Sized + 'static {
    /// The answer of the other broker.
    type Answer: Send + 'static;

    /// Which connection carries it.
    const PURPOSE: Purpose;

    /// The questions of this kind that wait.
    fn waiting(broker: &Broker) -> &Waiting<Self>;

    /// Whether a request can carry it beside those that it has. The answers must differ in what
    /// they are about.
    fn fits(&self, others: &[Self]) -> bool;

    /// The request that carries the questions.
    fn request(questions: &[Self]) -> Request;

    /// The answers in the order of the questions. A question without one gets
    /// `UNKNOWN_SERVER_ERROR`.
    fn answers(questions: &[Self], response: Response) -> Vec<Option<Self::Answer>>;
}

/// What other brokers are asked now.
#[derive(Debug, Default)]
pub(crate) struct RemoteRequests {
    pub(crate) markers: Waiting<RemoteMarkers>,
    pub(crate) memberships: Waiting<RemoteMembership>,
    pub(crate) share_states: StateRequests,
    pub(crate) dead_letters: Waiting<RemoteDeadLetters>,
    pub(crate) end_offsets: Waiting<RemoteEndOffset>,
    pub(crate) probes: Probes,
}

/// The way back to who asked.
type Asker<Q> = oneshot::Sender<Result<<Q as RemoteRequest>::Answer, ErrorCode>>;
type Asked<Q> = (Q, Asker<Q>);

/// Requests of one kind, by the broker that they are for. A broker is in the map as long as a task
/// works for it.
pub(crate) struct Waiting<Q: RemoteRequest>(Mutex<HashMap<i32, Vec<Asked<Q>>>>);

impl<Q: RemoteRequest> Waiting<Q> {
    fn lock(&self) -> MutexGuard<'_, HashMap<i32, Vec<Asked<Q>>>> {
        self.0.lock()
    }

    /// Takes those that the next request carries. If there are none, the task of the broker ends.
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
    /// Asks another broker, once. The question is on its way or in line when this returns.
    ///
    /// # Errors
    /// `NETWORK_EXCEPTION` without an answer: the other broker may have done what it was asked.
    /// `UNSUPPORTED_VERSION` if it is too old.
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
            // Dropping `asker` answers with an error.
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

/// Where another broker listens for brokers; none while it is fenced.
fn address_of(image: &Image, node_id: i32, listener: &str) -> Option<Address> {
    let broker = image.cluster.broker(node_id).filter(|broker| !broker.fenced)?;
    let endpoint = broker.endpoint(listener)?;
    Some(Address { host: endpoint.host.to_string(), port: endpoint.port })
}
