//! Gives a thread's transactions more time if they keep timing out.
//!
//! After an abort, a thread does the same work again. If one record takes longer than the timeout, as
//! on a busy machine, it would do so forever.

use std::time::Duration;

/// Below the brokers' default for `transaction.max.timeout.ms`.
const TIMEOUT_MAX: Duration = Duration::from_mins(10);
/// A transaction that begins after the tasks have run this long does not repeat an earlier one.
const PROGRESS_AFTER: Duration = Duration::from_mins(1);

/// The transactions in a row that have failed after their timeout.
#[derive(Clone, Copy, Default)]
pub(super) struct Overruns(u32);

impl Overruns {
    /// The first overrun changes nothing, since an outage causes one too. Each further one doubles it.
    pub(super) fn timeout(self, configured: Duration) -> Duration {
        let factor = 2_u32.saturating_pow(self.0.saturating_sub(1));
        configured.saturating_mul(factor).min(TIMEOUT_MAX.max(configured))
    }

    /// Notes a transaction that has failed at this age. The tasks had run for `before` when it began.
    pub(super) fn note(&mut self, configured: Duration, before: Duration, age: Duration) {
        let earlier = if before < PROGRESS_AFTER { self.0 } else { 0 };
        self.0 = if age >= self.timeout(configured) { earlier.saturating_add(1) } else { earlier };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeout_grows_until_the_work_fits_and_returns_after_progress() {
        let configured = Duration::from_secs(10);
        let mut overruns = Overruns::default();
        let mut timeouts = Vec::new();
        for _ in 0..5 {
            overruns.note(configured, Duration::ZERO, Duration::from_secs(50));
            timeouts.push(overruns.timeout(configured).as_secs());
        }
        assert_eq!(timeouts, [10, 20, 40, 80, 80]);
        overruns.note(configured, PROGRESS_AFTER, Duration::from_secs(100));
        assert_eq!(overruns.timeout(configured), configured);
        assert_eq!(Overruns(u32::MAX).timeout(configured), TIMEOUT_MAX);
    }
}
