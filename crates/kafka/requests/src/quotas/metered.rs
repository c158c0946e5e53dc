//! One request on its way through the quotas of its client.

use std::sync::Arc;
use std::time::Duration;

use wire::ApiKey;

use super::ClientLimits;

/// What a request has taken so far. Without quotas it counts nothing.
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

    /// Has the request handled as far as is possible now, and counts the time that it takes on the
    /// thread; the time that it waits is free.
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

    /// Counts the request, which has an answer now; returns the time for which the client is held
    /// up.
    pub(crate) fn settle(&self) -> Duration {
        let Some(limits) = &self.limits else { return Duration::ZERO };
        self.settle_unanswered().max(limits.spent(self.spent))
    }

    /// The same for a Produce request that has no response: its time does not count (kafka-apis
    /// 28).
    pub(crate) fn settle_unanswered(&self) -> Duration {
        match &self.limits {
            Some(limits) if self.api == ApiKey::Produce => limits.produced(self.bytes),
            _ => Duration::ZERO,
        }
    }
}

/// Whether brokers send such requests to each other: they have no quota (kafka-apis 30).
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
