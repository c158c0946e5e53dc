//! Delivery of a response from the shard to its caller.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use coordinator::Error;
use tokio::sync::oneshot;

/// The sender of a response. Dropped without one, it fails the request with
/// [`Error::NotCoordinator`].
pub(crate) type ReplyTo<R> = oneshot::Sender<Result<R, Error>>;

/// A response that may still be pending. The request is already queued, so requests are served in
/// call order, regardless of when their responses are awaited.
#[derive(Debug)]
#[must_use = "the request is made, but nobody looks at its answer"]
pub struct Reply<R>(State<R>);

#[derive(Debug)]
enum State<R> {
    Ready(Option<Result<R, Error>>),
    Waiting(oneshot::Receiver<Result<R, Error>>),
}

impl<R> Reply<R> {
    pub(crate) fn ready(answer: Result<R, Error>) -> Self {
        Self(State::Ready(Some(answer)))
    }

    pub(crate) fn waiting(receiver: oneshot::Receiver<Result<R, Error>>) -> Self {
        Self(State::Waiting(receiver))
    }
}

// No field is structurally pinned.
impl<R> Unpin for Reply<R> {}

impl<R> Future for Reply<R> {
    type Output = Result<R, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            State::Ready(answer) => {
                Poll::Ready(answer.take().unwrap_or(Err(Error::NotCoordinator)))
            }
            State::Waiting(receiver) => {
                let answer = ready!(Pin::new(receiver).poll(cx));
                Poll::Ready(answer.unwrap_or(Err(Error::NotCoordinator)))
            }
        }
    }
}
