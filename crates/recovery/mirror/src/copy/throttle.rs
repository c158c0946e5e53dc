//! Limits the bytes per second that a broker copies for a link.

use std::time::Duration;

use env::Instant;
use parking_lot::{Mutex, MutexGuard};

#[derive(Debug, Default)]
pub(super) struct Throttle(Mutex<Budget>);

#[derive(Debug, Default)]
struct Budget {
    rate: Option<u64>,
    /// When the bytes admitted so far are paid for.
    free_at: Option<Instant>,
}

impl Throttle {
    fn lock(&self) -> MutexGuard<'_, Budget> {
        self.0.lock()
    }

    pub(super) fn set_rate(&self, rate: Option<u64>) {
        self.lock().rate = rate.map(|rate| rate.max(1));
    }

    /// A response holds half a second, so that a throttled link does not come in bursts.
    pub(super) fn response_bytes(&self, max: i32) -> i32 {
        self.lock().rate.map_or(max, |rate| i32::try_from(rate / 2).unwrap_or(max).clamp(1, max))
    }

    /// Counts bytes, and returns when they may be appended.
    pub(super) fn admit(&self, now: Instant, bytes: usize) -> Instant {
        let mut budget = self.lock();
        let Some(rate) = budget.rate.filter(|_| bytes > 0) else { return now };
        let at = budget.free_at.map_or(now, |at| at.max(now));
        budget.free_at = Some(at + Duration::from_secs_f64(bytes as f64 / rate as f64));
        at
    }
}
