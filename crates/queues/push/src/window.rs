//! Decides how many requests a target gets at a time: more after each success, half as many after a
//! failure of the target, and one after a growing pause while it only fails.

use std::time::Duration;

use env::{Backoff, Instant, Random};

use crate::outcome::Outcome;

/// Failures in a row after which the target counts as failing.
pub(crate) const FAILURES_MAX: u32 = 3;
/// A target that rejects this many new records in a row is probably broken itself.
const REJECTIONS_MAX: u32 = 20;
const INITIAL_SIZE: usize = 4;
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest pause for a target that is down or overloaded.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The longest pause if the records may be the cause. Good ones wait behind them.
const REJECTION_PAUSE_MAX: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(crate) struct Window {
    size: usize,
    size_max: usize,
    failures: u32,
    rejections: u32,
    resume_at: Option<Instant>,
    /// From `Retry-After`. The success of an earlier request does not end it.
    retry_at: Option<Instant>,
}

impl Window {
    pub(crate) fn new(size_max: usize) -> Self {
        Window { size: INITIAL_SIZE.min(size_max), size_max, ..Window::default() }
    }

    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Whether the last response was that of a working target.
    pub(crate) fn is_healthy(&self) -> bool {
        self.failures == 0
    }

    pub(crate) fn paused_until(&self, now: Instant) -> Option<Instant> {
        self.resume_at.max(self.retry_at).filter(|resume_at| *resume_at > now)
    }

    /// `is_retry` says that an earlier attempt of the record has failed.
    pub(crate) fn observe(
        &mut self,
        outcome: &Outcome,
        is_retry: bool,
        now: Instant,
        random: &Random,
    ) {
        match outcome {
            Outcome::Accepted => {
                self.size = self.size_max.min(self.size + 1);
                (self.failures, self.rejections, self.resume_at) = (0, 0, None);
            }
            Outcome::Rejected(_) if self.rejections < REJECTIONS_MAX => {
                self.rejections += u32::from(!is_retry);
                (self.failures, self.resume_at) = (0, None);
            }
            Outcome::Rejected(_) => self.fail(REJECTION_PAUSE_MAX, now, random),
            Outcome::Unavailable { retry_after, .. } => {
                self.fail(PAUSE_MAX, now, random);
                self.retry_at = self.retry_at.max(retry_after.map(|delay| now + delay));
            }
            Outcome::NoResponse(_) | Outcome::NoConnection(_) => self.fail(PAUSE_MAX, now, random),
        }
    }

    /// Undoes the halving for a failure that has turned out to be a record's.
    pub(crate) fn restore(&mut self) {
        self.size = self.size_max.min(self.size * 2);
    }

    fn fail(&mut self, pause_max: Duration, now: Instant, random: &Random) {
        self.size = (self.size / 2).max(1);
        // Requests that fail during a pause were sent before it.
        if self.paused_until(now).is_some() {
            return;
        }
        self.failures = self.failures.saturating_add(1);
        if let Some(pauses) = self.failures.checked_sub(FAILURES_MAX) {
            self.size = 1;
            self.resume_at = Some(now + Backoff::delay(PAUSE_MIN, pause_max, pauses + 1, random));
        }
    }
}
