//! Requests and their bodies.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use budget::{Cause, Exhausted};
use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::{HeaderMap, Method};
use tokio::sync::mpsc;

use crate::memory::RequestMemory;

/// A request.
#[derive(Debug)]
pub struct Request {
    /// The method, such as `GET`. For `HEAD` an answer is made as for `GET`; its body is not sent.
    pub method: Method,
    /// The path, with its leading slash and not decoded.
    pub path: String,
    /// What follows the question mark, not decoded.
    pub query: String,
    pub headers: HeaderMap,
    pub body: RequestBody,
}

impl Request {
    /// A header as text; none if it is missing or holds other bytes.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Whether the request arrived over HTTP/2.
    pub fn is_http2(&self) -> bool {
        matches!(self.body.source, Source::Incoming { is_http2: true, .. })
    }
}

/// The body of a request, which is read as it comes.
#[derive(Debug)]
pub struct RequestBody {
    source: Source,
    memory: Option<RequestMemory>,
}

#[derive(Debug)]
enum Source {
    Full(Bytes),
    /// `active` is set when a piece comes.
    Incoming {
        body: Incoming,
        active: Arc<AtomicBool>,
        is_http2: bool,
    },
    /// What the client sends after an upgrade.
    Upgraded(mpsc::Receiver<Bytes>),
}

/// Why a body cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    #[error("the request body is larger than {0} bytes")]
    TooLarge(usize),
    #[error("the request body was not received within {} s", .0.as_secs())]
    TooSlow(Duration),
    #[error("the request body is incomplete: {0}")]
    Broken(String),
    #[error(transparent)]
    Memory(#[from] Exhausted),
}

impl BodyError {
    /// The HTTP status that tells of it.
    pub fn status(&self) -> u16 {
        match self {
            Self::TooLarge(_) => 413,
            Self::TooSlow(_) => 408,
            Self::Broken(_) => 400,
            Self::Memory(error) if error.is_temporary() || error.cause() == Cause::Guard => 503,
            Self::Memory(_) => 413,
        }
    }
}

/// How long a whole body may take.
const BODY_TIMEOUT: Duration = Duration::from_mins(1);
/// A body is reserved this many times: for itself, for what it is parsed into, and for the result.
const BODY_COPIES: usize = 3;
/// What a value takes in a tree of JSON, with its share of the lists and maps.
const BYTES_PER_VALUE: usize = 48;

/// Estimates the memory for parsing a JSON text. `[0,0,0]` takes twenty times its size.
pub fn parsing_bytes(json: &[u8]) -> usize {
    let mut values = 0;
    let mut is_in_string = false;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            b',' | b':' | b'[' | b'{' if !is_in_string => values += 1,
            _ => {}
        }
    }
    json.len() * BODY_COPIES + values * BYTES_PER_VALUE
}

impl RequestBody {
    pub(crate) fn incoming(body: Incoming, active: Arc<AtomicBool>, is_http2: bool) -> Self {
        Self { source: Source::Incoming { body, active, is_http2 }, memory: None }
    }

    pub(crate) fn upgraded(input: mpsc::Receiver<Bytes>) -> Self {
        Self { source: Source::Upgraded(input), memory: None }
    }

    /// Has [`read`](Self::read) reserve from `memory`.
    #[must_use]
    pub fn with_memory(self, memory: RequestMemory) -> Self {
        Self { memory: Some(memory), ..self }
    }

    /// The request's memory, for a handler that needs more than [`read`](Self::read) reserves.
    pub fn memory(&self) -> RequestMemory {
        self.memory.clone().unwrap_or_default()
    }

    /// The next bytes of the body; none at its end.
    pub async fn next(&mut self) -> Option<Result<Bytes, BodyError>> {
        match &mut self.source {
            Source::Full(bytes) if bytes.is_empty() => None,
            Source::Full(bytes) => Some(Ok(std::mem::take(bytes))),
            Source::Upgraded(input) => input.recv().await.map(Ok),
            Source::Incoming { body, active, .. } => loop {
                let frame = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await?;
                active.store(true, Ordering::Relaxed);
                match frame.map(hyper::body::Frame::into_data) {
                    Ok(Ok(data)) => return Some(Ok(data)),
                    // Trailers say nothing here.
                    Ok(Err(_)) => {}
                    Err(error) => return Some(Err(BodyError::Broken(error.to_string()))),
                }
            },
        }
    }

    /// The whole body, if it has at most `bytes_max`. Memory to [parse it](parsing_bytes) stays
    /// reserved until the request is answered.
    ///
    /// # Errors
    /// As for [`read_flat`](Self::read_flat).
    pub async fn read(self, bytes_max: usize) -> Result<Bytes, BodyError> {
        let memory = self.memory.clone();
        let body = self.read_flat(bytes_max).await?;
        if let Some(memory) = memory {
            Box::pin(memory.reserve(parsing_bytes(&body))).await?;
        }
        Ok(body)
    }

    /// The same for a handler that builds no tree of the body, and reserves only a few times its size.
    ///
    /// # Errors
    /// It is longer, or takes too long, or its connection ends before it does, or there is no
    /// memory for it.
    pub async fn read_flat(mut self, bytes_max: usize) -> Result<Bytes, BodyError> {
        let announced = match &self.source {
            Source::Incoming { body, .. } => body.size_hint().lower(),
            Source::Full(_) | Source::Upgraded(_) => 0,
        };
        let announced = usize::try_from(announced).unwrap_or(usize::MAX);
        if announced > bytes_max {
            return Err(BodyError::TooLarge(bytes_max));
        }
        let whole = tokio::time::timeout(BODY_TIMEOUT, self.collect(announced, bytes_max)).await;
        whole.unwrap_or(Err(BodyError::TooSlow(BODY_TIMEOUT)))
    }

    async fn collect(&mut self, announced: usize, bytes_max: usize) -> Result<Bytes, BodyError> {
        // A body that comes in one piece is not copied.
        let mut first = Bytes::new();
        let mut joined = Vec::new();
        let mut len = 0;
        while let Some(piece) = self.next().await.transpose()? {
            len += piece.len();
            if len > bytes_max {
                return Err(BodyError::TooLarge(bytes_max));
            }
            let expected = len.max(announced);
            if let Some(memory) = self.memory.clone()
                && let Err(error) = Box::pin(memory.reserve(expected * BODY_COPIES)).await
            {
                drop((first, joined));
                memory.release_above(0);
                self.discard(bytes_max - len).await;
                return Err(error.into());
            }
            if len == piece.len() {
                first = piece;
            } else {
                joined.reserve(expected - joined.len());
                joined.extend_from_slice(&std::mem::take(&mut first));
                joined.extend_from_slice(&piece);
            }
        }
        Ok(if joined.is_empty() { first } else { joined.into() })
    }

    /// Reads on for up to `bytes`. Most clients read a response only once they have sent the whole
    /// request, and would see a reset connection instead of the error.
    async fn discard(&mut self, mut bytes: usize) {
        while let Some(Ok(piece)) = self.next().await
            && let Some(left) = bytes.checked_sub(piece.len())
        {
            bytes = left;
        }
    }
}

impl From<Bytes> for RequestBody {
    fn from(bytes: Bytes) -> Self {
        Self { source: Source::Full(bytes), memory: None }
    }
}

#[cfg(test)]
mod tests {
    use budget::{Pool, Service};
    use env::Env;

    use super::*;

    const MIB: usize = 1 << 20;

    /// Returns a body of pieces of 1 MiB.
    fn body(pool: &Pool, pieces: usize) -> RequestBody {
        let (sender, input) = mpsc::channel(pieces);
        for piece in 0..pieces {
            sender.try_send(vec![piece as u8; MIB].into()).unwrap();
        }
        let memory = RequestMemory::new(&pool.account(Service::Rest, "test"));
        RequestBody::upgraded(input).with_memory(memory)
    }

    #[test]
    fn punctuation_in_a_string_is_no_value() {
        let json = br#"["a,\",{b",1]"#;
        assert_eq!(parsing_bytes(json), json.len() * BODY_COPIES + 2 * BYTES_PER_VALUE);
    }

    #[test]
    fn a_body_is_reserved_until_its_request_ends() {
        Env::sim(1).block_on(async {
            let pool = Pool::new(10 * MIB);
            let first = body(&pool, 2);
            let memory = first.memory();
            let read = first.read(usize::MAX).await.unwrap();
            assert_eq!(read, [vec![0_u8; MIB], vec![1; MIB]].concat());
            assert_eq!(pool.reserved(), 6 * MIB);
            assert_eq!(body(&pool, 2).read(usize::MAX).await.unwrap_err().status(), 503);
            drop(memory);
            assert_eq!(body(&pool, 3).read(usize::MAX).await.unwrap_err().status(), 413);
            assert_eq!(pool.reserved(), 0);
            let memory = RequestMemory::new(&pool.account(Service::Rest, "test"));
            let list = RequestBody::from(Bytes::from("0,".repeat(MIB / 4))).with_memory(memory);
            assert_eq!(list.read(usize::MAX).await.unwrap_err().status(), 413);
        });
    }
}
