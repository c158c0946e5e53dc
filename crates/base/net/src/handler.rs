//! The interface between a server and the code that answers its requests.

use std::any::Any;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::Instant;
use wire::{Frame, Piece};

use crate::deadlines::Deadlines;
use crate::memory::{ExtraMemory, RequestMemory};

/// Answers requests. One handler serves all connections of a server.
pub trait Handler: Send + Sync + 'static {
    /// Takes one request: header and body, without the length before them.
    ///
    /// Calls on one connection come in the order of its requests, each after the one before has
    /// returned and, if it may have to wait, has been polled once. So all that a request does
    /// up to its first wait happens before the next request is looked at; replies leave in the
    /// order of the requests whatever the waits.
    ///
    /// The future of a pending call is polled on the connection's thread, also without having asked
    /// for it, and dropped when the connection ends.
    ///
    /// A panic, here or in the future, closes this connection and is counted.
    ///
    /// `frame` may share a buffer with its neighbours: what is kept beyond the reply is better
    /// copied.
    fn call(&self, connection: &Arc<Connection>, frame: Bytes) -> Call;

    /// The handler's own state for a new connection, found again by [`Connection::state`].
    fn connected(&self, _peer: SocketAddr, _listener: &str) -> Box<dyn Any + Send + Sync> {
        Box::new(())
    }

    /// The connection has ended; its futures are dropped.
    fn disconnected(&self, _connection: &Connection) {}

    /// The longest request of an API, without its length; a longer one closes its connection.
    /// [`Limits::request_bytes_max`](crate::Limits::request_bytes_max) also applies.
    fn request_bytes_max(&self, _connection: &Connection, _api_key: i16) -> usize {
        usize::MAX
    }

    /// Whether the client has said who it is, or does not have to. It has half a minute for that.
    fn is_known(&self, _connection: &Connection) -> bool {
        true
    }

    /// Bytes of memory that a request will take beyond its own length, judged by its header. They
    /// are part of its memory permit until its reply is put into the output.
    fn estimate(&self, _api_key: i16, _api_version: i16, _length: usize) -> usize {
        0
    }
}

/// A connection as its handler sees it.
#[derive(Debug)]
pub struct Connection {
    pub(crate) id: u64,
    pub(crate) listener: Arc<str>,
    pub(crate) peer: SocketAddr,
    pub(crate) state: Box<dyn Any + Send + Sync>,
    pub(crate) requests: Arc<RequestMemory>,
    pub(crate) tls: Option<tls::Peer>,
    pub(crate) deadlines: Arc<Deadlines>,
    pub(crate) transfers: Transfers,
}

/// Time on the connection's thread for reading and writing. It is measured once somebody asks.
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
    /// A number no other connection of this server has or had.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The name of the listener it came in through.
    #[must_use]
    pub fn listener(&self) -> &str {
        &self.listener
    }

    /// The address of the other side.
    #[must_use]
    pub fn peer_address(&self) -> SocketAddr {
        self.peer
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

    /// Waits until a time, on the connection's thread. It costs less than a timer where the wait
    /// mostly ends before.
    pub fn reached(&self, at: Instant) -> impl Future<Output = ()> + Send + Unpin + 'static {
        self.deadlines.reached(at)
    }

    /// Whether the connection is encrypted.
    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// The name in the client's certificate; `None` if it has shown none.
    #[must_use]
    pub fn certified_name(&self) -> Option<String> {
        self.tls.as_ref().and_then(tls::Peer::name)
    }

    /// What [`Handler::connected`] made, if it is a `T`.
    #[must_use]
    pub fn state<T: 'static>(&self) -> Option<&T> {
        self.state.downcast_ref()
    }
}

/// The state of a request when [`Handler::call`] returns.
pub enum Call {
    /// It is answered. Costs no allocation.
    Ready(Reply),
    /// It may have to wait. Polled once before the next request, which does not wait for it.
    Pending(Waiting),
    /// It may have to wait, and the next request waits until this one's reply has its turn. Apache
    /// Kafka does so with every request. It is for requests whose effects come with the reply and
    /// are visible to later requests (an offset commit, a new topic).
    Exclusive(Waiting),
}

/// The rest of a request that has to wait.
pub type Waiting = Pin<Box<dyn Future<Output = Reply> + Send>>;

impl Call {
    /// A request that may have to wait; the next does not wait for it.
    pub fn pending(future: impl Future<Output = Reply> + Send + 'static) -> Self {
        Self::Pending(Box::pin(future))
    }

    /// A request that may have to wait, and the next with it.
    pub fn exclusive(future: impl Future<Output = Reply> + Send + 'static) -> Self {
        Self::Exclusive(Box::pin(future))
    }
}

/// The reply to a request.
#[derive(Debug)]
pub struct Reply {
    /// What goes over the connection.
    pub outcome: Outcome,
    /// The time for which no further request of the connection is handled, from the moment this
    /// reply has its turn (throttling, KIP-219).
    pub mute: Duration,
}

/// What goes over the connection.
#[derive(Debug)]
pub enum Outcome {
    /// A response, with the length before it ([`wire::Writer::framed`]).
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
    /// A response.
    #[must_use]
    pub fn frame(frame: Frame) -> Self {
        Outcome::Frame(frame).into()
    }

    /// No response.
    #[must_use]
    pub fn nothing() -> Self {
        Outcome::Nothing.into()
    }

    /// Closes the connection, for this reason.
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
            Outcome::Frame(frame) => Outcome::Last(frame, reason).into(),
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
        Self { outcome, mute: Duration::ZERO }
    }
}

impl From<Reply> for Call {
    fn from(reply: Reply) -> Self {
        Self::Ready(reply)
    }
}
