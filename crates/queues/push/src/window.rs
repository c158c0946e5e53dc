//! Decides how many requests a target gets at a time: more after each success, half as many after a
//! failure, and one after a growing pause while it only fails.

use std::time::Duration;

use env::{Backoff, Instant, Random};
use web::client::Unreachable;

/// Failures in a row after which the target counts as failing.
pub(crate) const FAILURES_MAX: u32 = 3;
const INITIAL_SIZE: usize = 4;
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest pause for a target that is down or overloaded.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The longest pause if the records may be the cause. Good ones wait behind them.
const NACK_PAUSE_MAX: Duration = Duration::from_millis(250);

/// The result of one request.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Status(u16),
    /// The request may have arrived.
    NoResponse(Unreachable),
    /// Nothing was sent.
    NoConnection(Unreachable),
}

impl Outcome {
    pub(crate) fn is_ack(&self) -> bool {
        matches!(self, Outcome::Status(200..=299))
    }
}

pub(crate) struct Window {
    size: usize,
    size_max: usize,
    failures: u32,
    resume_at: Option<Instant>,
}

impl Window {
    pub(crate) fn new(size_max: usize) -> Self {
        Window { size: INITIAL_SIZE.min(size_max), size_max, failures: 0, resume_at: None }
    }

    pub(crate) fn size(&self) -> usize {
        self.size
    }

    pub(crate) fn paused_until(&self, now: Instant) -> Option<Instant> {
        self.resume_at.filter(|resume_at| *resume_at > now)
    }

    pub(crate) fn observe(&mut self, outcome: &Outcome, now: Instant, random: &Random) {
        if outcome.is_ack() {
            (self.size, self.failures, self.resume_at) =
                (self.size_max.min(self.size + 1), 0, None);
            return;
        }
        self.size = (self.size / 2).max(1);
        // Requests that fail during a pause were sent before it.
        if self.paused_until(now).is_some() {
            return;
        }
        self.failures = self.failures.saturating_add(1);
        if let Some(pauses) = self.failures.checked_sub(FAILURES_MAX) {
            let pause_max = match outcome {
                Outcome::Status(400 | 409..=422 | 500) => NACK_PAUSE_MAX,
                _ => PAUSE_MAX,
            };
            self.size = 1;
            self.resume_at = Some(now + Backoff::delay(PAUSE_MIN, pause_max, pauses + 1, random));
        }
    }
}
