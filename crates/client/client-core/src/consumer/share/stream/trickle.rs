//! Detects records that arrive one by one at a high rate. Their fetches are sent in chains, since
//! each write of a fetch costs the leader a wakeup.

use std::time::Duration;

use env::Instant;
use wire::extension::CHAINED_FETCHES_MAX;

/// Slower queues get no chains, which would only take up memory on the leader.
const INTERVAL_MAX: Duration = Duration::from_millis(50);
const RESPONSES_MIN: u32 = 4;

#[derive(Default)]
pub(super) struct Trickle {
    /// The responses in a row that had a single record.
    responses: u32,
    last: Option<Instant>,
}

impl Trickle {
    pub(super) fn fetched(&mut self, records: usize, now: Instant) {
        let is_soon = self.last.replace(now).is_some_and(|last| now <= last + INTERVAL_MAX);
        self.responses = if is_soon && records == 1 { self.responses.saturating_add(1) } else { 0 };
    }

    /// The number of fetches for `count` records. Each has room for two, which shows a backlog.
    pub(super) fn fetches_for(&self, count: usize) -> usize {
        if self.responses < RESPONSES_MIN { 1 } else { (count / 2).clamp(1, CHAINED_FETCHES_MAX) }
    }
}
