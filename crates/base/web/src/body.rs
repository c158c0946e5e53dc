//! The body of an answer.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use tokio::sync::mpsc;

/// The body of an answer.
#[derive(Debug)]
pub enum Body {
    /// It is there.
    Full(Bytes),
    /// It is made while it is sent.
    Stream(BodyStream),
}

impl From<Bytes> for Body {
    fn from(bytes: Bytes) -> Self {
        Self::Full(bytes)
    }
}

impl From<String> for Body {
    fn from(text: String) -> Self {
        Self::Full(text.into())
    }
}

impl From<BodyStream> for Body {
    fn from(pieces: BodyStream) -> Self {
        Self::Stream(pieces)
    }
}

/// A body in pieces: made by a future on the connection's own task, so that it is dropped with the
/// connection and waits when the socket takes no more.
pub struct BodyStream {
    source: Source,
    held: Vec<Box<dyn Send>>,
    abort: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

/// A body was cut off by [`BodyStream::abort_on`].
#[derive(Debug, thiserror::Error)]
#[error("the response was aborted")]
pub struct Aborted;

enum Source {
    Ready(std::vec::IntoIter<Bytes>),
    Made { making: Option<Pin<Box<dyn Future<Output = ()> + Send>>>, pieces: mpsc::Receiver<Bytes> },
    Aborted,
}

impl BodyStream {
    /// A body that `make` sends in pieces.
    pub fn made_by<F>(make: impl FnOnce(mpsc::Sender<Bytes>) -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (sender, pieces) = mpsc::channel(1);
        let source = Source::Made { making: Some(Box::pin(make(sender))), pieces };
        Self { source, held: Vec::new(), abort: None }
    }

    /// A body whose pieces exist already. Each is one chunk, for clients that parse chunk by chunk.
    pub fn of(pieces: Vec<Bytes>) -> Self {
        Self { source: Source::Ready(pieces.into_iter()), held: Vec::new(), abort: None }
    }

    /// Cuts the body off when `event` completes. The client then sees a failed transfer, and cannot
    /// take what it has for the whole. Earlier events still count.
    pub fn abort_on(&mut self, event: impl Future<Output = ()> + Send + 'static) {
        self.abort = Some(match self.abort.take() {
            None => Box::pin(event),
            Some(earlier) => Box::pin(async move {
                tokio::select! {
                    biased;
                    () = earlier => {}
                    () = event => {}
                }
            }),
        });
    }

    /// Keeps a value until the body is dropped.
    pub(crate) fn hold(&mut self, value: impl Send + 'static) {
        self.held.push(Box::new(value));
    }

    /// Whether the body has ended because it was cut off.
    pub fn is_aborted(&self) -> bool {
        matches!(self.source, Source::Aborted)
    }

    /// The next piece; none at the end.
    pub async fn next(&mut self) -> Option<Bytes> {
        std::future::poll_fn(|cx| self.poll_next(cx)).await
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if self.abort.take_if(|event| event.as_mut().poll(cx).is_ready()).is_some() {
            self.source = Source::Aborted;
        }
        let (making, pieces) = match &mut self.source {
            Source::Aborted => return Poll::Ready(None),
            Source::Ready(pieces) => return Poll::Ready(pieces.next()),
            Source::Made { making, pieces } => (making, pieces),
        };
        loop {
            if let Poll::Ready(next) = pieces.poll_recv(cx) {
                return Poll::Ready(next);
            }
            match making {
                None => return Poll::Pending,
                Some(future) => match future.as_mut().poll(cx) {
                    // The sender is gone with it: what is left is what there is.
                    Poll::Ready(()) => *making = None,
                    Poll::Pending => return pieces.poll_recv(cx),
                },
            }
        }
    }
}

impl fmt::Debug for BodyStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BodyStream").finish_non_exhaustive()
    }
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = Aborted;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Aborted>>> {
        let next = match &mut *self {
            Self::Full(bytes) if bytes.is_empty() => Poll::Ready(None),
            Self::Full(bytes) => Poll::Ready(Some(std::mem::take(bytes))),
            Self::Stream(pieces) => pieces.poll_next(cx),
        };
        if matches!(*self, Self::Stream(BodyStream { source: Source::Aborted, .. })) {
            return Poll::Ready(Some(Err(Aborted)));
        }
        next.map(|piece| piece.map(|piece| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Full(bytes) if bytes.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Stream(_) => SizeHint::default(),
        }
    }
}
