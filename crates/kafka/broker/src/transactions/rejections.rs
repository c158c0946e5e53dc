//! Logs the requests that are rejected because they could mix up two transactions of a producer.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use crate::request::Request;

/// At most one rejection is logged in this time.
const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct RejectionLog {
    logged_at: Option<Instant>,
    suppressed: u64,
}

impl RejectionLog {
    /// If this rejection is to be logged, returns how many were suppressed before it.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        if self.logged_at.is_some_and(|at| now < at + INTERVAL) {
            self.suppressed += 1;
            return None;
        }
        self.logged_at = Some(now);
        Some(std::mem::take(&mut self.suppressed))
    }
}

pub(crate) fn log(request: &Request, what: &str, reason: &dyn fmt::Display) {
    let broker = &request.broker;
    let Some(suppressed) = broker.txn_rejections.lock().admit(broker.env.now()) else { return };
    tracing::info!(
        client = &*request.client_id,
        suppressed,
        "rejected {what}, which could mix up two transactions: {reason}"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_rejection_is_logged_per_interval() {
        let start = Instant::now();
        let mut rejections = RejectionLog::default();
        let logged = [0, 1, 9, 10].map(|at| rejections.admit(start + Duration::from_secs(at)));
        assert_eq!(logged, [Some(0), None, None, Some(2)]);
    }
}
