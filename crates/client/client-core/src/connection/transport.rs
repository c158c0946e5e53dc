//! The task of a connection: it writes requests and distributes responses.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, OnceLock};

use bytes::{Buf, Bytes, BytesMut};
use env::{Clock, Instant, SocketReader, SocketWriter};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot};
use wire::{ApiKey, Frame};

use crate::api_kind::is_lookup;
use crate::foreign::Speaks;

/// A longer response means that the connection is broken.
const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// The bounds of the buffer for a response whose length is not known yet.
const FIRST_READ_MIN: usize = 4 << 10;
const FIRST_READ_MAX: usize = 512 << 10;

/// An encoded request.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(super) api: ApiKey,
    pub(super) frame: Frame,
    pub(super) correlation_id: i32,
    /// Receives the body of the response; `None` if there will be none.
    pub(super) answer: Option<oneshot::Sender<Bytes>>,
}

/// What the task shows to the users of its connection.
#[derive(Debug)]
pub(super) struct Transport {
    in_flight: Mutex<InFlight>,
    /// The protocol of the server, once it is known not to be Kafka's.
    pub(super) foreign: OnceLock<Speaks>,
}

#[derive(Debug)]
struct InFlight {
    requests: VecDeque<(ApiKey, i32, oneshot::Sender<Bytes>)>,
    last_response: Instant,
    /// When a request was last sent with none in flight.
    busy_since: Instant,
}

/// Ends the wait of all requests in flight, also when the task is aborted.
struct Running(Arc<Transport>);

impl Drop for Running {
    fn drop(&mut self) {
        let requests = std::mem::take(&mut self.0.in_flight().requests);
        drop(requests);
    }
}

impl Transport {
    pub(super) fn new(now: Instant) -> Self {
        let in_flight = InFlight { requests: VecDeque::new(), last_response: now, busy_since: now };
        Self { in_flight: Mutex::new(in_flight), foreign: OnceLock::new() }
    }

    fn in_flight(&self) -> MutexGuard<'_, InFlight> {
        self.in_flight.lock()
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
        self.in_flight().requests.iter().all(|(api, ..)| is_lookup(*api))
    }

    /// Runs until either side closes the connection.
    pub(super) async fn run(
        self: Arc<Self>,
        clock: Clock,
        (mut reader, mut writer): (SocketReader, SocketWriter),
        outgoing: mpsc::Receiver<Outgoing>,
    ) {
        let _running = Running(Arc::clone(&self));
        // Dropped first, so that a caller whose request has failed finds the connection closed.
        let mut outgoing = outgoing;
        let write = async {
            while let Some(request) = outgoing.recv().await {
                if let Some(answer) = request.answer {
                    let mut in_flight = self.in_flight();
                    if in_flight.requests.is_empty() {
                        in_flight.busy_since = clock.now();
                    }
                    in_flight.requests.push_back((request.api, request.correlation_id, answer));
                }
                if write_frame(&mut writer, request.frame).await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            () = write => {}
            () = self.read(&clock, &mut reader) => {}
        }
    }

    async fn read(&self, clock: &Clock, reader: &mut SocketReader) {
        let (mut buffer, mut previous) = (BytesMut::new(), 0);
        loop {
            let frame = match read_frame(reader, &mut buffer, previous).await {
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
            let next = {
                let mut in_flight = self.in_flight();
                in_flight.last_response = clock.now();
                in_flight.requests.pop_front()
            };
            let Some((_, expected, answer)) = next else { return };
            if frame.get(..4) != Some(&expected.to_be_bytes()) {
                tracing::warn!(
                    "a response has an unexpected correlation ID; closing the connection"
                );
                return;
            }
            // The caller may have stopped waiting.
            let _ = answer.send(frame);
        }
    }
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
