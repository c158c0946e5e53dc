//! One connection to a server. Requests are sent in order, and the responses arrive in the same
//! order unless the connection is [`Multiplexed`].

mod dialing;
mod early_timer;
mod multiplexed;
mod pooled;
mod transport;
mod tunnels;

use std::collections::HashMap;
use std::io;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use env::{Env, Instant, Task};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use wire::header::ResponseHeader;
use wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use wire::{
    ApiKey, ApiRequest, Encode, ErrorCode, Message, Reader, Request, Response, Str, request_frame,
};

pub use dialing::Dialing;
pub(crate) use multiplexed::Multiplexed;
pub(crate) use transport::Outgoing;
use transport::Transport;

use crate::CallFuture;
use crate::api_kind::is_change;
use crate::cluster::{Role, Watch};
use crate::error::{Error, Failover};
use crate::security::Security;

/// A connection whose lookups have had no response for this time is replaced if it is unused.
const LOOKUP_SILENCE_MAX: Duration = Duration::from_secs(2);
/// The first request, when the supported versions are not known yet. Every server since 0.10
/// responds to it in some version.
const API_VERSIONS_FIRST: i16 = 4;
/// The first version of ApiVersions with tagged fields.
const API_VERSIONS_TAGGED: i16 = 3;

/// A connection. Clones share it.
#[derive(Debug, Clone)]
pub struct Connection {
    shared: Arc<Shared>,
    /// Ends the requests of this clone if the cluster replaces the broker.
    watch: Option<Watch>,
}

#[derive(Debug)]
struct Shared {
    env: Env,
    address: String,
    client_id: Str,
    requests: mpsc::Sender<Outgoing>,
    versions: HashMap<i16, (i16, i16)>,
    api_versions: ApiVersionsResponse,
    timeout: Duration,
    transport: Arc<Transport>,
    /// When the connection must be replaced, because the server ends the session.
    ends: OnceLock<Instant>,
    /// The id of the broker, if the client has closed the connection because that was fenced.
    abandoned: OnceLock<i32>,
    /// Runs the transport. `None` while a tunnel is negotiated, whose own task does that.
    task: Option<AbortOnDrop>,
}

#[derive(Debug)]
struct AbortOnDrop(Task<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Connection {
    /// Connects and requests the server's supported API versions.
    ///
    /// # Errors
    /// The server cannot be reached, or does not use Kafka's protocol.
    pub fn open<'a>(
        env: &'a Env,
        host: &'a str,
        port: u16,
        client_id: &'a Str,
        timeout: Duration,
    ) -> CallFuture<'a, Self> {
        Box::pin(async move {
            let dialing = Dialing {
                env: env.clone(),
                thread: None,
                security: Security::default(),
                client_id: client_id.clone(),
                timeout,
                silence_max: None,
            };
            dialing.open(host, port).await
        })
    }

    /// Returns the server's address as host:port.
    pub fn address(&self) -> &str {
        &self.shared.address
    }

    /// Returns the server's ApiVersions response from the start of the connection.
    pub fn api_versions(&self) -> &ApiVersionsResponse {
        &self.shared.api_versions
    }

    /// Returns whether both are the same connection.
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    /// Returns whether the connection can still be used.
    pub fn is_open(&self) -> bool {
        let has_ended = || self.shared.ends.get().is_some_and(|end| self.shared.env.now() >= *end);
        !self.shared.requests.is_closed() && self.shared.abandoned.get().is_none() && !has_ended()
    }

    /// Returns whether a lookup would not wait behind a long poll or a write.
    pub(crate) fn is_free(&self) -> bool {
        self.shared.transport.has_only_lookups()
    }

    /// Returns whether this is the last clone, and the server has long owed a response to a caller
    /// that has given up. After packet loss, TCP can take minutes to resume such a connection.
    pub(crate) fn is_stuck(&self) -> bool {
        let Shared { env, transport, timeout, .. } = &*self.shared;
        Arc::strong_count(&self.shared) == 1
            && transport.silent_since().is_some_and(|since| {
                env.now() >= since + if self.is_free() { LOOKUP_SILENCE_MAX } else { *timeout }
            })
    }

    pub(crate) fn last_response(&self) -> Instant {
        self.shared.transport.last_response()
    }

    pub(crate) fn watched(self, watch: Watch) -> Self {
        Self { watch: Some(watch), ..self }
    }

    /// Returns the same connection for requests that go to the broker in another role.
    pub(crate) fn with_role(&self, role: Role) -> Self {
        let watch = self.watch.as_ref().map(|watch| watch.with_role(role));
        Self { shared: Arc::clone(&self.shared), watch }
    }

    /// Waits until the connection is closed, by the server or because its process has ended.
    pub async fn closed(&self) {
        self.shared.requests.closed().await;
    }

    /// Returns the highest version of an API that both sides support and that is not above
    /// `at_most`.
    ///
    /// # Errors
    /// [`Error::Unsupported`].
    pub fn version(&self, api: ApiKey, at_most: i16) -> Result<i16, Error> {
        let (min, max) =
            self.shared.versions.get(&api.code()).copied().ok_or(Error::Unsupported(api))?;
        let spec = api.spec();
        let version = max.min(spec.stable_max_version()).min(at_most);
        if version < min || version < spec.min_version {
            return Err(Error::Unsupported(api));
        }
        Ok(version)
    }

    /// Sends a request in the highest common version and waits for the response.
    ///
    /// # Errors
    /// The connection fails, the response takes too long, or it is invalid.
    pub async fn call<R: ApiRequest>(&self, request: &R) -> Result<R::Response, Error> {
        let version = self.version(R::API, i16::MAX)?;
        self.call_version(request, version, self.shared.timeout).await
    }

    /// Does the same as [`call`](Self::call), with a given version and time limit. What exceeds
    /// the connection's own limit is the time for which the server may hold the request.
    ///
    /// # Errors
    /// The same as [`call`](Self::call).
    pub async fn call_version<R: ApiRequest>(
        &self,
        request: &R,
        version: i16,
        timeout: Duration,
    ) -> Result<R::Response, Error> {
        let request = self.encode(R::API, request, version)?;
        decode(R::API, version, self.round_trip(request, timeout).await?)
    }

    /// Sends a request of any API in a given version, and waits for its response.
    ///
    /// # Errors
    /// As [`call`](Self::call).
    pub fn exchange<'a>(
        &'a self,
        request: &'a Request,
        version: i16,
        timeout: Duration,
    ) -> CallFuture<'a, Response> {
        Box::pin(async move { Ok(self.measured_exchange(request, version, timeout).await?.0) })
    }

    /// Does the same, and also returns the bytes that were sent and received.
    ///
    /// # Errors
    /// As [`call`](Self::call).
    pub async fn measured_exchange(
        &self,
        request: &Request,
        version: i16,
        timeout: Duration,
    ) -> Result<(Response, u64, u64), Error> {
        let api = request.api_key();
        let request = self.encode(api, request, version)?;
        let sent = request.frame.len();
        let body = self.round_trip(request, timeout).await?;
        let received = (size_of::<i32>() + body.len()) as u64;
        let mut reader = Reader::new(body);
        ResponseHeader::decode(&mut reader, api.response_header_version(version))?;
        let response = Response::decode(api, &mut reader, version)?;
        reader.finish()?;
        Ok((response, sent, received))
    }

    /// Sends a request in the highest common version that is not above `at_most`, without waiting
    /// for the response. The server gets requests in the order of these calls.
    ///
    /// # Errors
    /// The connection is closed, or there is no such version.
    pub async fn begin<R: ApiRequest>(
        &self,
        request: &R,
        at_most: i16,
    ) -> Result<Answer<R>, Error> {
        let version = self.version(R::API, at_most)?;
        let (answer, body) = oneshot::channel();
        let request = Outgoing { answer: Some(answer), ..self.encode(R::API, request, version)? };
        self.shared.put(request, self.watch.as_ref()).await?;
        let times = Times::new(self.shared.env.now(), self.shared.timeout, Duration::ZERO);
        Ok(Answer { connection: self.clone(), body, version, times, request: PhantomData })
    }

    /// Sends an empty tagged field in ApiVersions, and returns whether the response repeats it.
    async fn echoes(&self, tag: u32) -> Result<bool, Error> {
        let version = self.version(ApiKey::ApiVersions, API_VERSIONS_TAGGED)?;
        if version < API_VERSIONS_TAGGED {
            return Ok(false);
        }
        let mut request = versions_request();
        request.unknown_tagged_fields.push(tag, Bytes::new());
        let response = self.call_version(&request, version, self.shared.timeout).await?;
        Ok(response.unknown_tagged_fields.has(tag))
    }

    /// Returns the finalized level of a feature, 0 if there is none.
    pub fn finalized(&self, feature: &str) -> i16 {
        let all = &self.shared.api_versions.finalized_features;
        let found = all.iter().find(|finalized| finalized.name == *feature);
        found.map_or(0, |finalized| finalized.max_version_level)
    }

    /// Sends a request that gets no response (Produce with acks=0).
    ///
    /// # Errors
    /// The connection is closed.
    pub async fn send<R: ApiRequest>(&self, request: &R) -> Result<(), Error> {
        let version = self.version(R::API, i16::MAX)?;
        self.shared.put(self.encode(R::API, request, version)?, self.watch.as_ref()).await
    }

    /// Encodes a request, which is all that depends on its type.
    pub(crate) fn encode(
        &self,
        api: ApiKey,
        request: &impl Encode,
        version: i16,
    ) -> Result<Outgoing, Error> {
        self.shared.encode(api, request, version)
    }

    /// Sends a request, and returns the undecoded response.
    pub(crate) fn round_trip(&self, request: Outgoing, timeout: Duration) -> CallFuture<'_, Bytes> {
        Box::pin(self.shared.round_trip(request, timeout, self.watch.as_ref()))
    }
}

/// The times of a request that is being waited for.
#[derive(Clone, Copy)]
struct Times {
    began: Instant,
    timeout: Duration,
    /// For how long the server may hold the request, as in a long poll.
    hold: Duration,
}

impl Times {
    fn new(began: Instant, timeout: Duration, hold: Duration) -> Self {
        Self { began, timeout, hold }
    }
}

/// The response to a request that was sent with [`Connection::begin`].
pub struct Answer<R> {
    connection: Connection,
    body: oneshot::Receiver<Bytes>,
    version: i16,
    times: Times,
    request: PhantomData<fn(R)>,
}

impl<R: ApiRequest> Answer<R> {
    /// Allows the server to hold the request for this time.
    pub(crate) fn held_for(self, hold: Duration) -> Self {
        Self { times: Times::new(self.times.began, self.times.timeout + hold, hold), ..self }
    }

    /// Waits without a timer. Only for a [`Multiplexed`] connection, which ends if its broker fails.
    pub(crate) async fn wait_unlimited(self) -> Result<R::Response, Error> {
        let body = self.body.await.map_err(|_| self.connection.shared.closed(false))?;
        decode(R::API, self.version, body)
    }

    /// Waits for the response. The future can be dropped while it waits. After the response has
    /// come, this must not be called again.
    ///
    /// # Errors
    /// The connection fails, the response takes too long, or it is invalid.
    pub async fn wait(&mut self) -> Result<R::Response, Error> {
        let Connection { shared, watch } = &self.connection;
        let body = shared.response(R::API, &mut self.body, self.times, watch.as_ref()).await?;
        decode(R::API, self.version, body)
    }
}

impl Shared {
    async fn ask_versions(&self) -> Result<ApiVersionsResponse, Error> {
        let request = versions_request();
        let mut version = API_VERSIONS_FIRST;
        loop {
            let encoded = self.encode(ApiKey::ApiVersions, &request, version)?;
            let body = self.round_trip(encoded, self.timeout, None).await?;
            // If a server does not support the version, it responds in version 0 (KIP-511).
            let unknown = ErrorCode::UnsupportedVersion.code().to_be_bytes();
            let answered = if body.get(4..6) == Some(&unknown) { 0 } else { version };
            let response: ApiVersionsResponse = decode(ApiKey::ApiVersions, answered, body)?;
            if response.error_code != ErrorCode::UnsupportedVersion.code() {
                return Ok(response);
            }
            let own = response.api_keys.iter().find(|key| key.api_key == 18);
            let next = own.map_or(0, |key| key.max_version.min(version - 1));
            if version == 0 || next < 0 {
                return Err(Error::Unsupported(ApiKey::ApiVersions));
            }
            version = next;
        }
    }

    async fn round_trip(
        &self,
        request: Outgoing,
        timeout: Duration,
        watch: Option<&Watch>,
    ) -> Result<Bytes, Error> {
        let (api, (answer, mut body)) = (request.api, oneshot::channel());
        self.put(Outgoing { answer: Some(answer), ..request }, watch).await?;
        let times = Times::new(self.env.now(), timeout, timeout.saturating_sub(self.timeout));
        self.response(api, &mut body, times, watch).await
    }

    fn encode(&self, api: ApiKey, request: &impl Encode, version: i16) -> Result<Outgoing, Error> {
        let correlation_id = (self.env.random().u64() >> 33) as i32;
        let client_id = Some(self.client_id.clone());
        let frame = request_frame(api, version, correlation_id, client_id, request)?;
        Ok(Outgoing { api, frame, correlation_id, answer: None, buffers: None })
    }

    async fn put(&self, request: Outgoing, watch: Option<&Watch>) -> Result<(), Error> {
        let request = match self.requests.try_send(request) {
            Ok(()) => return Ok(()),
            Err(TrySendError::Closed(_)) => return Err(self.closed(false)),
            Err(TrySendError::Full(request)) => request,
        };
        // A server that does not read fills the socket, and then the queue.
        let times = Times::new(self.env.now(), self.timeout, Duration::ZERO);
        let sent = Box::pin(self.wait(self.requests.send(request), times, watch, false)).await?;
        sent.map_err(|_| self.closed(false))
    }

    async fn response(
        &self,
        api: ApiKey,
        body: &mut oneshot::Receiver<Bytes>,
        times: Times,
        watch: Option<&Watch>,
    ) -> Result<Bytes, Error> {
        let body = self.wait(body, times, watch, is_change(api)).await?;
        body.map_err(|_| {
            // An isolated broker closes the connections of clients that it cannot serve.
            watch.into_iter().for_each(Watch::avoid);
            self.closed(is_change(api))
        })
    }

    /// Waits for `progress` until the time is over, or the cluster has replaced the broker.
    async fn wait<F: Future>(
        &self,
        progress: F,
        Times { began, timeout, hold }: Times,
        watch: Option<&Watch>,
        is_in_doubt: bool,
    ) -> Result<F::Output, Error> {
        let mut progress = pin!(progress);
        // A response that comes in time costs one timer, and nothing else.
        let first = watch.map_or(timeout, |_| Watch::first_check(hold).min(timeout));
        tokio::select! {
            biased;
            output = &mut progress => return Ok(output),
            () = self.env.sleep_until(began + first) => {}
        }
        if let Some(watch) = watch.filter(|_| first < timeout) {
            tokio::select! {
                biased;
                output = progress => return Ok(output),
                failover = watch.failover(began + hold) => {
                    return Err(self.abandon(watch.broker(), failover, is_in_doubt));
                }
                () = self.env.sleep_until(began + timeout) => {}
            }
        }
        let timeout_ms = timeout.as_millis() as u64;
        Err(Error::TimedOut { address: self.address.clone(), timeout_ms })
    }

    /// Abandons a request, and the connection with all its requests if the broker is fenced.
    fn abandon(&self, broker: i32, failover: Failover, is_in_doubt: bool) -> Error {
        if failover == Failover::Fenced && self.abandoned.set(broker).is_ok() {
            self.close();
        }
        Error::Abandoned { address: self.address.clone(), broker, failover, is_in_doubt }
    }

    fn close(&self) {
        if let Some(AbortOnDrop(task)) = &self.task {
            task.abort();
        }
    }

    fn closed(&self, is_in_doubt: bool) -> Error {
        if let Some(broker) = self.abandoned.get() {
            return self.abandon(*broker, Failover::Fenced, is_in_doubt);
        }
        let address = self.address.clone();
        if let Some(speaks) = self.transport.foreign.get() {
            return Error::Foreign { address, speaks: *speaks };
        }
        let source = io::Error::new(io::ErrorKind::ConnectionReset, "closed by the server");
        Error::Connection { address, source: Arc::new(source) }
    }
}

fn versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: Str::from("ottla"),
        client_software_version: Str::from(env!("CARGO_PKG_VERSION")),
        ..ApiVersionsRequest::default()
    }
}

pub(crate) fn decode<T: Message>(api: ApiKey, version: i16, frame: Bytes) -> Result<T, Error> {
    let mut reader = Reader::new(frame);
    ResponseHeader::decode(&mut reader, api.response_header_version(version))?;
    let message = T::decode(&mut reader, version)?;
    reader.finish()?;
    Ok(message)
}

/// Returns the future's result, or `None` if it takes longer than `limit`.
pub(crate) async fn within<F: Future>(env: &Env, limit: Duration, future: F) -> Option<F::Output> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = env.sleep(limit) => None,
    }
}
