//! Logs why something is retried: quietly at first, and as a warning once it takes long.

use std::fmt;
use std::time::Duration;

use env::Instant;

/// Shorter waits are those of a failover.
const FIRST_WARNING: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The failures of one operation since its last success.
#[derive(Debug, Default)]
pub(crate) struct RetryLog {
    /// The first failure, and when the next warning is due.
    failing: Option<(Instant, Instant)>,
}

impl RetryLog {
    pub(crate) fn failed(&mut self, now: Instant, reason: fmt::Arguments<'_>) {
        let (since, due) = self.failing.get_or_insert((now, now + FIRST_WARNING));
        if now < *due {
            tracing::debug!("retrying: {reason}");
            return;
        }
        *due = now + WARNING_INTERVAL;
        tracing::warn!("retrying for {} s: {reason}", now.duration_since(*since).as_secs());
    }

    pub(crate) fn succeeded(&mut self) {
        self.failing = None;
    }
}
