//! Saves a busy connection two system calls for each request.
//!
//! Each request has a timer. Tokio wakes its own thread through the kernel whenever a new timer is the
//! next to expire, which costs as much as a whole request within the process. So while requests are
//! frequent, the connection keeps a timer running that is due before any of theirs.

use std::pin::Pin;
use std::task::{Context, Waker};
use std::time::Duration;

use env::Instant;
use tokio::time::Sleep;

/// Less than the delay of a hedged request, and than the time until a response is overdue.
const LIFETIME: Duration = Duration::from_millis(200);
/// Requests that follow each other within this time are frequent.
const GAP_MAX: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct EarlyTimer {
    last_request: Option<Instant>,
    /// Wakes no task.
    timer: Option<Pin<Box<Sleep>>>,
}

impl EarlyTimer {
    pub(super) fn note_request(&mut self, now: Instant) {
        let is_frequent = self.last_request.replace(now).is_some_and(|last| now < last + GAP_MAX);
        if is_frequent && self.timer.as_ref().is_none_or(|timer| timer.deadline() <= now) {
            let timer = self.timer.insert(Box::pin(tokio::time::sleep_until(now + LIFETIME)));
            // The first poll registers it.
            _ = timer.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        }
    }
}
