//! The waiting requests of a connection whose replies need no order. Only woken ones are polled.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{FuturesUnordered, StreamExt};

use crate::handler::{Reply, Waiting};
use crate::times::Timeline;

/// With this many waiting, no further request is read.
const REQUESTS_MAX: usize = 1 << 19;
/// The part of its permit that a request returns at once. Otherwise many small requests that wait
/// for long would keep all others from being read.
pub(crate) const UNCHARGED_BYTES: u32 = 32 * 1024;

/// A reply, with the rest of its request's permit.
type Done = (Reply, u32, Timeline);

#[derive(Default)]
pub(crate) struct Unordered(Option<FuturesUnordered<Request>>);

struct Request {
    waiting: Waiting,
    charge: u32,
    line: Timeline,
}

impl Future for Request {
    type Output = Done;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Done> {
        self.waiting.as_mut().poll(cx).map(|reply| (reply, self.charge, self.line))
    }
}

impl Unordered {
    pub(crate) fn push(&mut self, waiting: Waiting, charge: u32, line: Timeline) {
        self.0.get_or_insert_default().push(Request { waiting, charge, line });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.as_ref().is_none_or(FuturesUnordered::is_empty)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.0.as_ref().is_some_and(|requests| requests.len() >= REQUESTS_MAX)
    }

    /// Returns a reply that is ready. After `None`, the next one wakes the task.
    pub(crate) fn next_done(&mut self, cx: &mut Context<'_>) -> Option<Done> {
        match self.0.as_mut()?.poll_next_unpin(cx) {
            Poll::Ready(done) => done,
            Poll::Pending => None,
        }
    }
}
