//! The interface between a server and its request handler.

use std::any::Any;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::Instant;
use wire::{ErrorCounts, Frame, Piece, Str};

use crate::deadlines::Deadlines;
use crate::memory::{ExtraMemory, RequestMemory};
use crate::open_connections::Member;

/// A longer name and version of a client library is not shown in metrics.
const SOFTWARE_BYTES_MAX: usize = 200;

/// Handles requests. One handler serves all connections of a server.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request: header and body, without the length prefix.
    ///
    /// Calls on one connection are in request order, each after the previous one has returned and
    /// its future, if any, has been polled once. So a request runs up to its first wait before the
    /// next one starts. Replies are sent in request order. [`Call::Unordered`] is the exception to both.
    ///
    /// The future of a pending call is polled on the connection's thread, also spuriously, and
    /// dropped when the connection ends.
    ///
    /// A panic, here or in the future, closes this connection and is counted.
    ///
    /// `frame` may share a buffer with other requests: copy data that outlives the reply.
    fn call(&self, connection: &Arc<Connection>, frame: Bytes) -> Call;

    /// Creates the handler's state for a new connection; see [`Connection::state`].
    fn connected(&self, _peer: SocketAddr, _listener: &str) -> Box<dyn Any + Send + Sync> {
        Box::new(())
    }

    /// The connection has ended; its futures are dropped.
    fn disconnected(&self, _connection: &Connection) {}

    /// The maximum request size of an API, without the length prefix. A larger request closes its
    /// connection. [`Limits::request_bytes_max`](crate::Limits::request_bytes_max) also applies.
    fn request_bytes_max(&self, _connection: &Connection, _api_key: i16) -> usize {
        usize::MAX
    }

    /// Whether the client is authenticated or need not be. It has 30 seconds to authenticate.
    fn is_known(&self, _connection: &Connection) -> bool {
        true
    }

    /// Bytes of memory that a request will take beyond its own length, judged by its header. They
    /// are part of its memory permit until its reply is put into the output.
    fn estimate(&self, _api_key: i16, _api_version: i16, _length: usize) -> usize {
        0
    }

    /// Whether a small request of an API may be handled on the thread of a client in this process. That
    /// thread may have a low priority, or stop. So the request must not wait for a disk, hold a lock for
    /// more than microseconds, or hold one that other connections need while it waits.
    fn is_brief(&self, _api_key: i16) -> bool {
        false
    }
}

/// A connection as its handler sees it.
#[derive(Debug)]
pub struct Connection {
    pub(crate) id: u64,
    pub(crate) listener: Arc<str>,
    pub(crate) peer: SocketAddr,
    pub(crate) local: Option<SocketAddr>,
    pub(crate) state: Box<dyn Any + Send + Sync>,
    pub(crate) requests: Arc<RequestMemory>,
    pub(crate) tls: Option<tls::Peer>,
    pub(crate) deadlines: Arc<Deadlines>,
    pub(crate) transfers: Transfers,
    pub(crate) member: Arc<Member>,
    pub(crate) is_tunnel: AtomicBool,
}

/// Thread time spent on socket I/O, measured from the first `take_transfer_time` on.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    is_measured: AtomicBool,
    nanos: AtomicU64,
}

impl Transfers {
    pub(crate) fn is_measured(&self) -> bool {
        self.is_measured.load(Ordering::Relaxed)
    }

    pub(crate) fn add(&self, time: Duration) {
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.nanos.fetch_add(nanos, Ordering::Relaxed);
    }
}

impl Connection {
    /// An ID that is unique for the lifetime of the server.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The name of the listener that accepted the connection.
    #[must_use]
    pub fn listener(&self) -> &str {
        &self.listener
    }

    #[must_use]
    pub fn peer_address(&self) -> SocketAddr {
        self.peer
    }

    /// The address that the client connected to; `None` if the connection closed at once.
    #[must_use]
    pub fn local_address(&self) -> Option<SocketAddr> {
        self.local
    }

    /// Charges `bytes` that [`Handler::estimate`] could not know of. This does not wait: if less is
    /// free, it takes that, and further requests wait until there is room again.
    #[must_use]
    pub fn charge_more(&self, bytes: usize) -> ExtraMemory {
        self.requests.take_free(bytes)
    }

    /// The time that reading and writing took on this connection's thread since the last call.
    /// Nothing is measured before the first one.
    #[must_use]
    pub fn take_transfer_time(&self) -> Duration {
        self.transfers.is_measured.store(true, Ordering::Relaxed);
        Duration::from_nanos(self.transfers.nanos.swap(0, Ordering::Relaxed))
    }

    /// Waits until `at` on the connection's thread. Cheaper than a timer if usually cancelled.
    pub fn reached(&self, at: Instant) -> impl Future<Output = ()> + Send + Unpin + 'static {
        self.deadlines.reached(at)
    }

    /// Names the client's library in the metrics. Only the first call counts.
    pub fn set_software(&self, name: &Str, version: &Str) {
        if name.len() + version.len() <= SOFTWARE_BYTES_MAX {
            self.member.software.get_or_init(|| (name.detach(), version.detach()));
        }
    }

    /// Closes the connection from any thread, and drops its waiting requests.
    pub fn close(&self) {
        self.member.close();
    }

    /// Makes the connection a [tunnel](pipe::tunnel) after the next response. Returns whether it can be
    /// one. Its channels escape the limits on connections, so the client must be trusted.
    #[must_use]
    pub fn become_tunnel(&self) -> bool {
        self.is_tunnel.store(self.member.has_socket, Ordering::Relaxed);
        self.member.has_socket
    }

    /// Whether the listener has TLS.
    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// The name in the client's certificate; `None` if it presented none.
    #[must_use]
    pub fn certified_name(&self) -> Option<String> {
        self.tls.as_ref().and_then(tls::Peer::name)
    }

    /// When the validity of the client's certificate began, in seconds since the Unix epoch.
    #[must_use]
    pub fn certified_since(&self) -> Option<i64> {
        self.tls.as_ref().and_then(tls::Peer::not_before)
    }

    /// The state that [`Handler::connected`] returned, if it is a `T`.
    #[must_use]
    pub fn state<T: 'static>(&self) -> Option<&T> {
        self.state.downcast_ref()
    }
}

/// The state of a request when [`Handler::call`] returns.
pub enum Call {
    /// The reply is ready. Costs no allocation.
    Ready(Reply),
    /// The request may wait. It is polled once before the next one, which it does not block.
    Pending(Waiting),
    /// The request may wait, and blocks the next one until its reply is in the output, as every
    /// request does in Apache Kafka. For requests whose effects must be visible to later requests
    /// (an offset commit, a new topic).
    Exclusive(Waiting),
    /// The request may wait, and its reply is sent as soon as it is ready. Such requests are first
    /// polled in their own order. Small ones hold no memory permit, so the handler must bound them.
    Unordered(Waiting),
}

/// The future of a pending request.
pub type Waiting = Pin<Box<dyn Future<Output = Reply> + Send>>;

impl Call {
    /// Boxes a future as [`Call::Pending`].
    pub fn pending(future: impl Future<Output = Reply> + Send + 'static) -> Self {
        Self::Pending(Box::pin(future))
    }

    /// Boxes a future as [`Call::Exclusive`].
    pub fn exclusive(future: impl Future<Output = Reply> + Send + 'static) -> Self {
        Self::Exclusive(Box::pin(future))
    }
}

#[derive(Debug)]
pub struct Reply {
    pub outcome: Outcome,
    /// The time for which no further request of the connection is handled, from the moment this
    /// reply has its turn (throttling, KIP-219).
    pub mute: Duration,
    pub errors: ErrorCounts,
    /// Whether it answers a follower's fetch, which is timed apart from consumers'.
    pub is_for_follower: bool,
}

/// What goes over the connection.
#[derive(Debug)]
pub enum Outcome {
    /// A response with its length prefix ([`wire::Writer::framed`]).
    Frame(Frame),
    /// Nothing: the request has no response (Produce with acks=0).
    Nothing,
    /// A last response, after which the connection is closed for this reason.
    Last(Frame, String),
    /// The connection is closed once earlier replies are sent; later requests are ignored. The
    /// reason is for the log.
    Close(String),
}

impl Reply {
    #[must_use]
    pub fn frame(frame: Frame) -> Self {
        Outcome::Frame(frame).into()
    }

    #[must_use]
    pub fn nothing() -> Self {
        Outcome::Nothing.into()
    }

    #[must_use]
    pub fn close(reason: impl Into<String>) -> Self {
        Outcome::Close(reason.into()).into()
    }

    /// The same reply, after which the connection is muted.
    #[must_use]
    pub fn then_mute(self, mute: Duration) -> Self {
        Self { mute, ..self }
    }

    /// The same reply, after which the connection is closed for this reason.
    #[must_use]
    pub fn then_close(self, reason: String) -> Self {
        match self.outcome {
            Outcome::Frame(frame) => {
                Self { errors: self.errors, ..Self::from(Outcome::Last(frame, reason)) }
            }
            _ => Self::close(reason),
        }
    }

    /// Bytes of memory in the response.
    pub(crate) fn memory(&self) -> usize {
        let (Outcome::Frame(frame) | Outcome::Last(frame, _)) = &self.outcome else {
            return 0;
        };
        let memory = |piece: &Piece| match piece {
            Piece::Bytes(bytes) => bytes.len(),
            Piece::File(_) => 0,
        };
        frame.pieces.iter().map(memory).sum()
    }

    pub(crate) fn is_close(&self) -> bool {
        matches!(self.outcome, Outcome::Close(_) | Outcome::Last(..))
    }
}

impl From<Outcome> for Reply {
    fn from(outcome: Outcome) -> Self {
        Self {
            outcome,
            mute: Duration::ZERO,
            errors: ErrorCounts::default(),
            is_for_follower: false,
        }
    }
}

impl From<Reply> for Call {
    fn from(reply: Reply) -> Self {
        Self::Ready(reply)
    }
}
