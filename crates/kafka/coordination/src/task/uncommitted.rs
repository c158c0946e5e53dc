//! Events that wait until the high watermark has passed their records.

use std::collections::VecDeque;
use std::time::Duration;

use coordinator::{Error, Shard};
use env::Instant;

use crate::reply::ReplyTo;

/// What follows when the records of an event are committed.
pub(super) struct Event<S: Shard> {
    pub(super) reply: Option<Reply<S>>,
    pub(super) after_write: Option<S::AfterWrite>,
    /// The timers that the event consumed, with the time when they fire if its records cannot be
    /// written.
    pub(super) timers: Vec<(S::Timer, Instant)>,
}

/// A response and its channel.
pub(super) enum Reply<S: Shard> {
    Response(ReplyTo<S::Response>, S::Response),
    TransactionEnded(ReplyTo<()>),
}

impl<S: Shard> Reply<S> {
    /// Sends the response, or an error in its place. The receiver may be gone.
    pub(super) fn send(self, result: Result<(), Error>) {
        match self {
            Self::Response(reply_to, response) => {
                let _ = reply_to.send(result.map(|()| response));
            }
            Self::TransactionEnded(reply_to) => {
                let _ = reply_to.send(result);
            }
        }
    }
}

/// Events by the offset after their last record.
pub(super) struct Uncommitted<S: Shard> {
    queue: VecDeque<Entry<S>>,
    timeout: Duration,
}

struct Entry<S: Shard> {
    /// The high watermark at which the event's records are committed.
    until: i64,
    deadline: Instant,
    event: Event<S>,
}

impl<S: Shard> Uncommitted<S> {
    pub(super) fn new(timeout: Duration) -> Self {
        Self { queue: VecDeque::new(), timeout }
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Offsets and times must not decrease between calls.
    pub(super) fn push(&mut self, until: i64, now: Instant, event: Event<S>) {
        self.queue.push_back(Entry { until, deadline: now + self.timeout, event });
    }

    /// The next event whose records are committed.
    pub(super) fn pop_committed(&mut self, high_watermark: i64) -> Option<Event<S>> {
        Some(self.queue.pop_front_if(|entry| entry.until <= high_watermark)?.event)
    }

    /// The next event whose records were not committed in time.
    pub(super) fn pop_late(&mut self, now: Instant) -> Option<Event<S>> {
        Some(self.queue.pop_front_if(|entry| entry.deadline <= now)?.event)
    }

    /// The high watermark that the next event waits for.
    pub(super) fn next_offset(&self) -> Option<i64> {
        self.queue.front().map(|entry| entry.until)
    }

    /// The time at which the next event times out.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.queue.front().map(|entry| entry.deadline)
    }
}
