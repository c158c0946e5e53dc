//! One connection to a server. Requests are sent in order, and the responses arrive in the same
//! order.

use std::collections::HashMap;
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use env::{Env, Executor, Instant, SocketReader, SocketWriter, Task};
use tokio::sync::{mpsc, oneshot};
use wire::header::ResponseHeader;
use wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use wire::{
    ApiKey, ApiRequest, Encode, ErrorCode, Frame, Message, Reader, Request, Response, Str,
    request_frame,
};

use crate::CallFuture;
use crate::error::Error;
use crate::foreign::Speaks;
use crate::security::Security;

/// The maximum number of requests without a response.
const IN_FLIGHT_MAX: usize = 64;
/// A longer response means that the connection is broken.
const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// The bounds of the buffer for a response whose length is not known yet.
const FIRST_READ_MIN: usize = 4 << 10;
const FIRST_READ_MAX: usize = 512 << 10;
/// The part of a session in which new requests begin.
const SESSION_USED: f64 = 0.8;
/// The first request, when the supported versions are not known yet. Every server since 0.10
/// answers it in some version.
const API_VERSIONS_FIRST: i16 = 4;

/// A connection. Clones share it.
#[derive(Debug, Clone)]
pub struct Connection(Arc<Shared>);

/// How connections are made.
#[derive(Clone, Debug)]
pub struct Dialing {
    /// Network, clock and tasks.
    pub env: Env,
    /// The thread on which the connection lives. It must be the caller's. Without one it lives on
    /// the control runtime.
    pub thread: Option<Executor>,
    /// How the client logs in.
    pub security: Security,
    /// `client.id`.
    pub client_id: Str,
    /// How long it may take to connect, and how long an answer may take.
    pub timeout: Duration,
    /// The connection fails, now or later, once the other host cannot be reached for so long.
    pub silence_max: Option<Duration>,
}

impl Dialing {
    /// Connects and asks the server for its supported versions.
    ///
    /// # Errors
    /// The server cannot be reached, does not use Kafka's protocol, or does not let the client in.
    pub fn open<'a>(&'a self, host: &'a str, port: u16) -> CallFuture<'a, Connection> {
        Box::pin(async move {
            let Self { env, thread, security, client_id, timeout, silence_max } = self;
            let timeout = *timeout;
            let address = format!("{host}:{port}");
            let failed = |source: io::Error| Error::Connection {
                address: address.clone(),
                source: Arc::new(source),
            };
            let timed_out = || Error::TimedOut {
                address: address.clone(),
                timeout_ms: timeout.as_millis() as u64,
            };
            let addresses = env.network().resolve(host, port).await.map_err(|source| {
                Error::Unresolved { host: host.to_owned(), port, source: Arc::new(source) }
            })?;
            let opening = async {
                let socket = connect(env, &addresses, *silence_max).await?;
                security.open(env, socket, host).await
            };
            let halves = within(env, timeout, opening).await.ok_or_else(timed_out)?;
            let (reader, writer) = halves.map_err(failed)?;
            let (requests, outgoing) = mpsc::channel(IN_FLIGHT_MAX);
            let foreign = Arc::new(OnceLock::new());
            let running = run(reader, writer, outgoing, Arc::clone(&foreign));
            let task = match thread {
                Some(thread) => thread.spawn("client connection", running),
                None => env.spawn("client connection", running),
            };
            let mut shared = Shared {
                env: env.clone(),
                address,
                client_id: client_id.clone(),
                requests,
                versions: HashMap::new(),
                api_versions: ApiVersionsResponse::default(),
                timeout,
                foreign,
                ends: OnceLock::new(),
                _task: AbortOnDrop(task),
            };
            shared.api_versions = shared.ask_versions().await?;
            let keys = shared.api_versions.api_keys.iter();
            shared.versions =
                keys.map(|key| (key.api_key, (key.min_version, key.max_version))).collect();
            let connection = Connection(Arc::new(shared));
            if let Some(lifetime) = security.begin(env, &connection).await? {
                // The requests of the last moments still get their answers.
                let _ = connection.0.ends.set(env.now() + lifetime.mul_f64(SESSION_USED));
            }
            Ok(connection)
        })
    }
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
    /// The protocol of the server, once it is known not to be Kafka's.
    foreign: Arc<OnceLock<Speaks>>,
    /// When another connection has to take its place, because the server ends the session.
    ends: OnceLock<Instant>,
    _task: AbortOnDrop,
}

#[derive(Debug)]
struct Outgoing {
    frame: Frame,
    correlation_id: i32,
    /// Receives the body of the response; `None` if there will be none.
    answer: Option<oneshot::Sender<Bytes>>,
}

#[derive(Debug)]
struct AbortOnDrop(Task<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Connection {
    /// Connects and asks the server for its supported versions.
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
        &self.0.address
    }

    /// Returns the server's ApiVersions response from the start of the connection.
    pub fn api_versions(&self) -> &ApiVersionsResponse {
        &self.0.api_versions
    }

    /// Tells whether both are the same connection.
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Tells whether the connection can still be used.
    pub fn is_open(&self) -> bool {
        let has_ended = || self.0.ends.get().is_some_and(|end| self.0.env.now() >= *end);
        !self.0.requests.is_closed() && !has_ended()
    }

    /// Waits until the connection is closed, by the server or because its process has ended.
    pub async fn closed(&self) {
        self.0.requests.closed().await;
    }

    /// Returns the highest version of an API that both sides support and that is not above
    /// `at_most`.
    ///
    /// # Errors
    /// [`Error::Unsupported`].
    pub fn version(&self, api: ApiKey, at_most: i16) -> Result<i16, Error> {
        let (min, max) =
            self.0.versions.get(&api.code()).copied().ok_or(Error::Unsupported(api))?;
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
        self.0.exchange(request, version, self.0.timeout).await
    }

    /// Does the same as [`call`](Self::call), with a given version and time limit.
    ///
    /// # Errors
    /// The same as [`call`](Self::call).
    pub async fn call_version<R: ApiRequest>(
        &self,
        request: &R,
        version: i16,
        timeout: Duration,
    ) -> Result<R::Response, Error> {
        self.0.exchange(request, version, timeout).await
    }

    /// Sends a request of whatever API in a given version, and waits for its answer.
    ///
    /// # Errors
    /// As [`call`](Self::call).
    pub fn exchange<'a>(
        &'a self,
        request: &'a Request,
        version: i16,
        timeout: Duration,
    ) -> CallFuture<'a, Response> {
        Box::pin(async move {
            let api = request.api_key();
            let body = self.0.answer_to(api, request, version, timeout).await?;
            let mut reader = Reader::new(body);
            ResponseHeader::decode(&mut reader, api.response_header_version(version))?;
            let response = Response::decode(api, &mut reader, version)?;
            reader.finish()?;
            Ok(response)
        })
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
        let request = self.0.encode(R::API, request, version)?;
        self.0.put(Outgoing { answer: Some(answer), ..request }).await?;
        let due = self.0.env.now() + self.0.timeout;
        Ok(Answer { connection: self.clone(), body, version, due, request: PhantomData })
    }

    /// Returns the finalized level of a feature, 0 if there is none.
    pub fn finalized(&self, feature: &str) -> i16 {
        let all = &self.0.api_versions.finalized_features;
        let found = all.iter().find(|finalized| finalized.name == *feature);
        found.map_or(0, |finalized| finalized.max_version_level)
    }

    /// Sends a request that gets no response (Produce with acks=0).
    ///
    /// # Errors
    /// The connection is closed.
    pub async fn send<R: ApiRequest>(&self, request: &R) -> Result<(), Error> {
        let version = self.version(R::API, i16::MAX)?;
        self.0.put(self.0.encode(R::API, request, version)?).await
    }
}

/// The response to a request that was sent with [`Connection::begin`].
pub struct Answer<R> {
    connection: Connection,
    body: oneshot::Receiver<Bytes>,
    version: i16,
    due: Instant,
    request: PhantomData<fn(R)>,
}

impl<R: ApiRequest> Answer<R> {
    /// Waits for the response. The future can be dropped while it waits. After the response has
    /// come, this must not be called again.
    ///
    /// # Errors
    /// The connection fails, the response takes too long, or it is invalid.
    pub async fn wait(&mut self) -> Result<R::Response, Error> {
        let Shared { env, address, timeout, .. } = &*self.connection.0;
        tokio::select! {
            biased;
            body = &mut self.body => match body {
                Ok(body) => decode(R::API, self.version, body),
                Err(_) => Err(self.connection.0.closed()),
            },
            () = env.sleep_until(self.due) => Err(Error::TimedOut {
                address: address.clone(),
                timeout_ms: timeout.as_millis() as u64,
            }),
        }
    }
}

impl Shared {
    async fn ask_versions(&self) -> Result<ApiVersionsResponse, Error> {
        let request = ApiVersionsRequest {
            client_software_name: Str::from("ottla"),
            client_software_version: Str::from(env!("CARGO_PKG_VERSION")),
            ..ApiVersionsRequest::default()
        };
        let mut version = API_VERSIONS_FIRST;
        loop {
            let api = ApiKey::ApiVersions;
            let body = self.answer_to(api, &request, version, self.timeout).await?;
            // If a server does not support the version, it answers in version 0 (KIP-511).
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

    async fn exchange<R: ApiRequest>(
        &self,
        request: &R,
        version: i16,
        timeout: Duration,
    ) -> Result<R::Response, Error> {
        let body = self.answer_to(R::API, request, version, timeout).await?;
        decode(R::API, version, body)
    }

    /// Encodes a request, which is all that depends on its type, and returns its round trip.
    fn answer_to(
        &self,
        api: ApiKey,
        request: &impl Encode,
        version: i16,
        timeout: Duration,
    ) -> CallFuture<'_, Bytes> {
        self.round_trip(self.encode(api, request, version), timeout)
    }

    fn round_trip(
        &self,
        request: Result<Outgoing, Error>,
        timeout: Duration,
    ) -> CallFuture<'_, Bytes> {
        Box::pin(async move {
            let (answer, body) = oneshot::channel();
            self.put(Outgoing { answer: Some(answer), ..request? }).await?;
            match within(&self.env, timeout, body).await {
                Some(Ok(body)) => Ok(body),
                Some(Err(_)) => Err(self.closed()),
                None => Err(Error::TimedOut {
                    address: self.address.clone(),
                    timeout_ms: timeout.as_millis() as u64,
                }),
            }
        })
    }

    fn encode(&self, api: ApiKey, request: &impl Encode, version: i16) -> Result<Outgoing, Error> {
        let correlation_id = (self.env.random().u64() >> 33) as i32;
        let client_id = Some(self.client_id.clone());
        let frame = request_frame(api, version, correlation_id, client_id, request)?;
        Ok(Outgoing { frame, correlation_id, answer: None })
    }

    async fn put(&self, request: Outgoing) -> Result<(), Error> {
        self.requests.send(request).await.map_err(|_| self.closed())
    }

    fn closed(&self) -> Error {
        let address = self.address.clone();
        if let Some(speaks) = self.foreign.get() {
            return Error::Foreign { address, speaks: *speaks };
        }
        let source = io::Error::new(io::ErrorKind::ConnectionReset, "closed by the server");
        Error::Connection { address, source: Arc::new(source) }
    }
}

fn decode<T: Message>(api: ApiKey, version: i16, frame: Bytes) -> Result<T, Error> {
    let mut reader = Reader::new(frame);
    ResponseHeader::decode(&mut reader, api.response_header_version(version))?;
    let message = T::decode(&mut reader, version)?;
    reader.finish()?;
    Ok(message)
}

async fn connect(
    env: &Env,
    addresses: &[SocketAddr],
    silence_max: Option<Duration>,
) -> io::Result<env::Socket> {
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in addresses {
        let connecting = env.network().connect(*address);
        let connected = match silence_max {
            None => connecting.await,
            Some(max) => match within(env, max, connecting).await {
                Some(connected) => connected.and_then(|mut socket| {
                    socket.give_up_after(max)?;
                    Ok(socket)
                }),
                None => Err(io::ErrorKind::TimedOut.into()),
            },
        };
        match connected {
            Ok(socket) => return Ok(socket),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Returns the future's result, or `None` if it takes longer than `limit`.
pub(crate) async fn within<F: Future>(env: &Env, limit: Duration, future: F) -> Option<F::Output> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = env.sleep(limit) => None,
    }
}

type Waiting = Mutex<std::collections::VecDeque<(i32, oneshot::Sender<Bytes>)>>;

/// Writes requests and distributes responses until either side closes the connection.
async fn run(
    mut reader: SocketReader,
    mut writer: SocketWriter,
    mut outgoing: mpsc::Receiver<Outgoing>,
    foreign: Arc<OnceLock<Speaks>>,
) {
    let waiting = Waiting::default();
    let write = async {
        while let Some(request) = outgoing.recv().await {
            if let Some(answer) = request.answer {
                lock(&waiting).push_back((request.correlation_id, answer));
            }
            if write_frame(&mut writer, request.frame).await.is_err() {
                return;
            }
        }
    };
    let read = async {
        let (mut buffer, mut previous) = (BytesMut::new(), 0);
        loop {
            let frame = match read_frame(&mut reader, &mut buffer, previous).await {
                Ok(Some(frame)) => frame,
                Ok(None) => return,
                Err(error) => {
                    if error.kind() == io::ErrorKind::InvalidData {
                        let _ = foreign.set(Speaks::of(&buffer));
                    }
                    return;
                }
            };
            previous = frame.len();
            let Some((expected, answer)) = lock(&waiting).pop_front() else { return };
            if frame.get(..4) != Some(&expected.to_be_bytes()) {
                tracing::warn!(
                    "a response has an unexpected correlation ID; closing the connection"
                );
                return;
            }
            // The caller may have stopped waiting.
            let _ = answer.send(frame);
        }
    };
    tokio::select! {
        biased;
        () = write => {}
        () = read => {}
    }
}

fn lock(
    waiting: &Waiting,
) -> std::sync::MutexGuard<'_, std::collections::VecDeque<(i32, oneshot::Sender<Bytes>)>> {
    waiting.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn write_frame(writer: &mut SocketWriter, frame: Frame) -> io::Result<()> {
    let mut rest = frame.flatten()?;
    while !rest.is_empty() {
        let slices = [io::IoSlice::new(&rest)];
        let sent =
            std::future::poll_fn(|cx| writer.poll_write_vectored(cx, &slices, false)).await?;
        rest.advance(sent);
    }
    Ok(())
}

/// Returns the next frame without its length; `None` at the end of the stream. A frame that is about
/// as long as the `previous` one takes one read and no copy.
async fn read_frame(
    reader: &mut SocketReader,
    buffer: &mut BytesMut,
    previous: usize,
) -> io::Result<Option<Bytes>> {
    if buffer.is_empty() {
        // An idle connection keeps no buffer, and the last one is free again when the next is made.
        *buffer = BytesMut::new();
        std::future::poll_fn(|cx| reader.poll_readable(cx)).await?;
    }
    loop {
        let mut missing = 0;
        if let Some(prefix) = buffer.first_chunk::<4>() {
            let length = usize::try_from(i32::from_be_bytes(*prefix)).unwrap_or(usize::MAX);
            if length > RESPONSE_BYTES_MAX {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "invalid response size"));
            }
            if buffer.len() >= 4 + length {
                buffer.advance(4);
                return Ok(Some(buffer.split_to(length).freeze()));
            }
            missing = 4 + length - buffer.len();
            // Only a read that leaves room shows that the socket is empty.
            buffer.reserve(missing + 1);
        } else {
            buffer.reserve((previous + FIRST_READ_MIN).min(FIRST_READ_MAX));
        }
        if std::future::poll_fn(|cx| reader.poll_read_rest(cx, buffer, missing)).await? == 0 {
            return Ok(None);
        }
    }
}
