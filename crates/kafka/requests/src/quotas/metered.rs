//! Charges one request to its client's quotas.

use std::sync::Arc;
use std::time::Duration;

use wire::ApiKey;

use super::ClientLimits;

/// The bytes and time that a request has used so far. Without quotas nothing is recorded.
#[derive(Debug)]
pub(crate) struct Metered {
    limits: Option<Arc<ClientLimits>>,
    api: ApiKey,
    bytes: usize,
    spent: Duration,
}

impl Metered {
    pub(crate) fn new(limits: Option<Arc<ClientLimits>>, api: ApiKey, bytes: usize) -> Self {
        let limits = limits.filter(|_| !is_between_brokers(api));
        Self { limits, api, bytes, spent: Duration::ZERO }
    }

    /// Runs `handle` and records its time on the thread. Time spent waiting is not charged.
    pub(crate) fn time<T>(&mut self, handle: impl FnOnce() -> T) -> T {
        let Some(limits) = self.limits.as_ref().filter(|limits| !limits.request.is_empty()) else {
            return handle();
        };
        let clock = &limits.quotas.0.clock;
        let began = clock.now();
        let handled = handle();
        self.spent += clock.now().saturating_duration_since(began);
        handled
    }

    /// Charges the completed request, and returns the throttle time.
    pub(crate) fn settle(&self) -> Duration {
        let Some(limits) = &self.limits else { return Duration::ZERO };
        self.settle_unanswered().max(limits.spent(self.spent))
    }

    /// Like `settle`, for a Produce request with acks=0: its time is not charged (kafka-apis 28).
    pub(crate) fn settle_unanswered(&self) -> Duration {
        match &self.limits {
            Some(limits) if self.api == ApiKey::Produce => limits.produced(self.bytes),
            _ => Duration::ZERO,
        }
    }
}

/// Whether this is an inter-broker API, which is exempt from quotas (kafka-apis 30).
fn is_between_brokers(api: ApiKey) -> bool {
    use ApiKey::{
        DeleteShareGroupState, InitializeShareGroupState, ReadShareGroupState,
        ReadShareGroupStateSummary, WriteShareGroupState, WriteTxnMarkers,
    };
    matches!(
        api,
        WriteTxnMarkers
            | InitializeShareGroupState
            | ReadShareGroupState
            | WriteShareGroupState
            | DeleteShareGroupState
            | ReadShareGroupStateSummary
    )
}
