//! Requests and their bodies.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use hyper::body::{Body as _, Incoming};
use hyper::{HeaderMap, Method};
use tokio::sync::mpsc;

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
        matches!(self.body.0, Source::Incoming { is_http2: true, .. })
    }
}

/// The body of a request, which is read as it comes.
#[derive(Debug)]
pub struct RequestBody(Source);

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
}

impl BodyError {
    /// The HTTP status that tells of it.
    pub fn status(&self) -> u16 {
        match self {
            Self::TooLarge(_) => 413,
            Self::TooSlow(_) => 408,
            Self::Broken(_) => 400,
        }
    }
}

/// How long a whole body may take.
const BODY_TIMEOUT: Duration = Duration::from_mins(1);

impl RequestBody {
    pub(crate) fn incoming(body: Incoming, active: Arc<AtomicBool>, is_http2: bool) -> Self {
        Self(Source::Incoming { body, active, is_http2 })
    }

    pub(crate) fn upgraded(input: mpsc::Receiver<Bytes>) -> Self {
        Self(Source::Upgraded(input))
    }

    /// The next bytes of the body; none at its end.
    pub async fn next(&mut self) -> Option<Result<Bytes, BodyError>> {
        match &mut self.0 {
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

    /// The whole body, if it has at most `bytes_max`.
    ///
    /// # Errors
    /// It is longer, or takes too long, or its connection ends before it does.
    pub async fn read(mut self, bytes_max: usize) -> Result<Bytes, BodyError> {
        if let Source::Incoming { body, .. } = &self.0
            && body.size_hint().lower() > bytes_max as u64
        {
            return Err(BodyError::TooLarge(bytes_max));
        }
        let whole = async {
            let mut bytes = match self.next().await.transpose()? {
                None => return Ok(Bytes::new()),
                Some(first) => first,
            };
            let mut more = BytesMut::new();
            while let Some(next) = self.next().await.transpose()? {
                if more.is_empty() {
                    more.extend_from_slice(&bytes);
                }
                if more.len() + next.len() > bytes_max {
                    return Err(BodyError::TooLarge(bytes_max));
                }
                more.extend_from_slice(&next);
                bytes = Bytes::new();
            }
            let whole = if more.is_empty() { bytes } else { more.freeze() };
            if whole.len() > bytes_max { Err(BodyError::TooLarge(bytes_max)) } else { Ok(whole) }
        };
        match tokio::time::timeout(BODY_TIMEOUT, whole).await {
            Ok(whole) => whole,
            Err(_) => Err(BodyError::TooSlow(BODY_TIMEOUT)),
        }
    }
}

impl From<Bytes> for RequestBody {
    fn from(bytes: Bytes) -> Self {
        Self(Source::Full(bytes))
    }
}
