//! Limits log lines that clients can cause to one per second.

use std::time::Duration;

use env::{Clock, Instant};
use parking_lot::Mutex;

/// Lets one line through per second and counts the others.
#[derive(Debug, Default)]
pub(crate) struct LogGate(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    closed_until: Option<Instant>,
    suppressed: u64,
}

const PERIOD: Duration = Duration::from_secs(1);

impl LogGate {
    /// Returns the number of lines suppressed since the last one, or `None` to suppress this one.
    pub(crate) fn pass(&self, clock: &Clock) -> Option<u64> {
        let now = clock.now();
        let mut state = self.0.lock();
        if state.closed_until.is_some_and(|until| now < until) {
            state.suppressed += 1;
            return None;
        }
        state.closed_until = Some(now + PERIOD);
        Some(std::mem::take(&mut state.suppressed))
    }
}
