//! The task of a connection: it writes requests and distributes responses.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, OnceLock};

use bytes::{Buf, Bytes, BytesMut};
use env::{Clock, Instant, SocketReader, SocketWriter};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot};
use wire::{ApiKey, Frame};

use super::early_timer::EarlyTimer;
use super::pooled::read_pooled;
use crate::api_kind::is_lookup;
use crate::buffer_pool::{BufferPool, POOLED_BYTES_MIN};
use crate::foreign::Speaks;
use crate::traffic::{OpenConnection, Traffic};

/// A longer response means that the connection is broken.
const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// The bounds of the buffer for a response whose length is not known yet.
const FIRST_READ_MIN: usize = 4 << 10;
const FIRST_READ_MAX: usize = 512 << 10;

/// A multiplexed connection joins the requests that are ready into writes of about this size.
const JOINED_BYTES: usize = 16 << 10;

/// An encoded request.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(super) api: ApiKey,
    pub(super) frame: Frame,
    pub(super) correlation_id: i32,
    /// Receives the body of the response; `None` if there will be none.
    pub(super) answer: Option<oneshot::Sender<Bytes>>,
    /// For a large response.
    pub(super) buffers: Option<BufferPool>,
}

/// A request that waits for its response.
#[derive(Debug)]
struct Waiting {
    api: ApiKey,
    correlation_id: i32,
    answer: oneshot::Sender<Bytes>,
    buffers: Option<BufferPool>,
}

/// The state that the task shares with the users of its connection.
#[derive(Debug)]
pub(super) struct Transport {
    in_flight: Mutex<InFlight>,
    traffic: Option<Arc<Traffic>>,
    /// The protocol of the server, once it is known not to be Kafka's.
    pub(super) foreign: OnceLock<Speaks>,
}

#[derive(Debug)]
struct InFlight {
    requests: VecDeque<Waiting>,
    /// Takes the place of `requests` once the connection is multiplexed. By correlation ID.
    unordered: Option<BTreeMap<i32, oneshot::Sender<Bytes>>>,
    last_response: Instant,
    /// When a request was last sent with none in flight.
    busy_since: Instant,
}

impl InFlight {
    /// Returns the correlation ID to send: another one if a request that still waits has its ID.
    fn add(&mut self, request: Waiting) -> i32 {
        let mut id = request.correlation_id;
        match &mut self.unordered {
            None => self.requests.push_back(request),
            Some(unordered) => {
                while unordered.contains_key(&id) {
                    id = id.wrapping_add(1);
                }
                unordered.insert(id, request.answer);
            }
        }
        id
    }

    /// Removes the request that a response belongs to.
    fn take(&mut self, response: &[u8]) -> Option<oneshot::Sender<Bytes>> {
        let id = i32::from_be_bytes(*response.first_chunk()?);
        match &mut self.unordered {
            None => {
                self.requests.pop_front().filter(|it| it.correlation_id == id).map(|it| it.answer)
            }
            Some(unordered) => unordered.remove(&id),
        }
    }
}

/// Ends the wait of all requests in flight, also when the task is aborted.
struct Running(Arc<Transport>);

impl Drop for Running {
    fn drop(&mut self) {
        let mut in_flight = self.0.in_flight();
        let requests = (std::mem::take(&mut in_flight.requests), in_flight.unordered.take());
        drop(in_flight);
        drop(requests);
    }
}

impl Transport {
    pub(super) fn new(now: Instant, traffic: Option<Arc<Traffic>>) -> Self {
        let in_flight = InFlight {
            requests: VecDeque::new(),
            unordered: None,
            last_response: now,
            busy_since: now,
        };
        Self { in_flight: Mutex::new(in_flight), traffic, foreign: OnceLock::new() }
    }

    fn in_flight(&self) -> MutexGuard<'_, InFlight> {
        self.in_flight.lock()
    }

    /// Accepts responses in any order from now on. No request may be in flight at the first call.
    pub(super) fn multiplex(&self) {
        self.in_flight().unordered.get_or_insert_default();
    }

    pub(super) fn last_response(&self) -> Instant {
        self.in_flight().last_response
    }

    /// Since when the server has owed a response without sending one.
    pub(super) fn silent_since(&self) -> Option<Instant> {
        let it = self.in_flight();
        (!it.requests.is_empty()).then(|| it.last_response.max(it.busy_since))
    }

    pub(super) fn has_only_lookups(&self) -> bool {
        self.in_flight().requests.iter().all(|request| is_lookup(request.api))
    }

    /// The pool for the next response, if its request has named one.
    fn next_buffers(&self) -> Option<BufferPool> {
        self.in_flight().requests.front()?.buffers.clone()
    }

    /// Runs until either side closes the connection.
    pub(super) async fn run(
        self: Arc<Self>,
        clock: &Clock,
        reader: &mut SocketReader,
        writer: &mut SocketWriter,
        outgoing: mpsc::Receiver<Outgoing>,
    ) {
        let _open = self.traffic.clone().map(OpenConnection::new);
        let _running = Running(Arc::clone(&self));
        // Dropped first, so that a caller whose request has failed finds the connection closed.
        let mut outgoing = outgoing;
        tokio::select! {
            biased;
            _ = self.write(clock, writer, &mut outgoing) => {}
            () = self.read(clock, reader) => {}
        }
    }

    async fn write(
        &self,
        clock: &Clock,
        writer: &mut SocketWriter,
        outgoing: &mut mpsc::Receiver<Outgoing>,
    ) -> io::Result<()> {
        let mut early_timer = EarlyTimer::default();
        while let Some(request) = outgoing.recv().await {
            early_timer.note_request(clock.now());
            let mut bytes = self.register(clock, request)?;
            if !outgoing.is_empty() && self.in_flight().unordered.is_some() {
                let mut joined = BytesMut::from(bytes);
                while joined.len() < JOINED_BYTES
                    && let Ok(request) = outgoing.try_recv()
                {
                    joined.extend_from_slice(&self.register(clock, request)?);
                }
                bytes = joined.freeze();
            }
            write_all(writer, bytes).await?;
        }
        Ok(())
    }

    /// Counts a request as in flight, and returns its bytes.
    fn register(&self, clock: &Clock, request: Outgoing) -> io::Result<Bytes> {
        let frame = request.frame.flatten()?;
        if let Some(traffic) = &self.traffic {
            traffic.sent(frame.len());
        }
        let Some(answer) = request.answer else { return Ok(frame) };
        let mut in_flight = self.in_flight();
        if in_flight.requests.is_empty() {
            in_flight.busy_since = clock.now();
        }
        let Outgoing { api, correlation_id, buffers, .. } = request;
        let id = in_flight.add(Waiting { api, correlation_id, answer, buffers });
        Ok(if id == correlation_id { frame } else { with_correlation_id(&frame, id) })
    }

    async fn read(&self, clock: &Clock, reader: &mut SocketReader) {
        let (mut buffer, mut previous) = (BytesMut::new(), 0);
        loop {
            let frame = match read_frame(self, reader, &mut buffer, previous).await {
                Ok(Some(frame)) => frame,
                Ok(None) => return,
                Err(error) => {
                    if error.kind() == io::ErrorKind::InvalidData {
                        let _ = self.foreign.set(Speaks::of(&buffer));
                    }
                    return;
                }
            };
            previous = frame.len();
            if let Some(traffic) = &self.traffic {
                traffic.received(4 + previous);
            }
            let next = {
                let mut in_flight = self.in_flight();
                in_flight.last_response = clock.now();
                in_flight.take(&frame)
            };
            let Some(answer) = next else {
                tracing::warn!(
                    "a response has an unexpected correlation ID; closing the connection"
                );
                return;
            };
            // The caller may have stopped waiting.
            let _ = answer.send(frame);
        }
    }
}

/// The correlation ID of a request follows its length, API key and version.
fn with_correlation_id(frame: &[u8], id: i32) -> Bytes {
    [&frame[..8], &id.to_be_bytes(), &frame[12..]].concat().into()
}

async fn write_all(writer: &mut SocketWriter, mut rest: Bytes) -> io::Result<()> {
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
    transport: &Transport,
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
            if length >= POOLED_BYTES_MIN
                && let Some(pool) = transport.next_buffers()
            {
                return read_pooled(reader, buffer, 4 + length, &pool).await;
            }
            missing = 4 + length - buffer.len();
            // Only a read that leaves room shows that the socket is empty.
            buffer.reserve(missing + 1);
        } else if !buffer.is_empty() || !reader.brings_buffers() {
            buffer.reserve((previous + FIRST_READ_MIN).min(FIRST_READ_MAX));
        }
        if std::future::poll_fn(|cx| reader.poll_read_rest(cx, buffer, missing)).await? == 0 {
            return Ok(None);
        }
    }
}

#[cfg(test)]
mod tests {
    use wire::messages::ApiVersionsRequest;

    use super::*;

    #[test]
    fn a_correlation_id_that_is_in_flight_is_replaced() {
        let sim = env::Sim::new(1);
        let node = sim.node("client");
        let transport = sim.block_on(async { Transport::new(node.start().now(), None) });
        transport.multiplex();
        let api = ApiKey::ApiVersions;
        let add = || {
            let (answer, _) = oneshot::channel();
            transport.in_flight().add(Waiting { api, correlation_id: 7, answer, buffers: None })
        };
        assert_eq!([add(), add()], [7, 8]);
        let take = |id: i32| transport.in_flight().take(&id.to_be_bytes()).is_some();
        assert_eq!([take(8), take(8), take(7)], [true, false, true]);
        let request = ApiVersionsRequest::default();
        let frame =
            |id| wire::request_frame(api, 0, id, None, &request).unwrap().flatten().unwrap();
        assert_eq!(with_correlation_id(&frame(7), 8), frame(8));
    }

    #[test]
    fn pooled_responses_are_separated_from_those_that_follow() {
        const LARGE: usize = POOLED_BYTES_MIN;
        let pool = BufferPool::new(2 * LARGE, 8);
        let sizes = [LARGE, 9, LARGE + 1, 2 * LARGE - 5, 2 * LARGE - 4, 3 * LARGE, 9];
        let response =
            |id: usize| [&(id as i32).to_be_bytes()[..], &vec![id as u8; sizes[id] - 4]].concat();
        let sim = env::Sim::new(1);
        let node = sim.node("client");
        sim.block_on(async {
            let env = node.start();
            let port =
                env.network().bind(([0, 0, 0, 0], 80).into(), &env::ListenOptions::default());
            let listener = port.unwrap().listen().unwrap();
            let address = env.network().resolve("client", 80).await.unwrap()[0];
            let (mut reader, _requests) = env.network().connect(address).await.unwrap().split();
            let (_requests, mut writer) = listener.accept().await.unwrap().0.split();
            let transport = Transport::new(env.now(), None);
            let mut stream = Vec::new();
            let mut answers = Vec::new();
            for (id, size) in sizes.into_iter().enumerate() {
                stream.extend_from_slice(&(size as i32).to_be_bytes());
                stream.extend_from_slice(&response(id));
                let (answer, body) = oneshot::channel();
                let buffers = Some(pool.clone());
                let waiting =
                    Waiting { api: ApiKey::Fetch, correlation_id: id as i32, answer, buffers };
                transport.in_flight().add(waiting);
                answers.push(body);
            }
            let writing = async move { write_all(&mut writer, stream.into()).await.unwrap() };
            tokio::join!(writing, transport.read(env.clock(), &mut reader));
            for (id, body) in answers.into_iter().enumerate() {
                assert!(body.await.unwrap() == response(id), "response {id}");
            }
        });
        assert!((1..=3).contains(&pool.idle_buffers()));
    }
}
