//! The external inputs that the state machine receives with each event.

use std::fmt;

/// The time and the state of the brokers at the moment of an event.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// Milliseconds of a monotonic clock. All events must use the same clock.
    pub now_ms: i64,
    /// The epoch with which this broker is registered.
    pub local_broker_epoch: i64,
    /// The other brokers, from the metadata image.
    pub brokers: &'a dyn Brokers,
}

pub trait Brokers {
    /// Returns `None` if the broker is not registered.
    fn status(&self, broker_id: i32) -> Option<BrokerStatus>;
}

impl<F: Fn(i32) -> Option<BrokerStatus>> Brokers for F {
    fn status(&self, broker_id: i32) -> Option<BrokerStatus> {
        self(broker_id)
    }
}

/// The facts that decide whether a broker's replicas may join an ISR.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerStatus {
    /// The epoch of the broker's registration.
    pub epoch: i64,
    pub is_fenced: bool,
    pub is_shutting_down: bool,
    /// Whether the broker is degraded, so that commits should not wait for it.
    pub is_degraded: bool,
    /// The time since the broker last fetched any partition from this one; 0 if it never did.
    pub silent_ms: i64,
}

impl BrokerStatus {
    /// Whether a replica that fetches with `fetch_epoch` may join an ISR. Its broker must be
    /// neither fenced nor shutting down, and the fetch must come from the current registration of
    /// that broker (KIP-903, kafka-semantics 48). A `fetch_epoch` of -1 means that the request
    /// carries no epoch: it passes.
    pub(crate) fn may_join_isr(&self, fetch_epoch: i64) -> bool {
        let is_same_incarnation = fetch_epoch == -1 || fetch_epoch == self.epoch;
        !self.is_fenced && !self.is_shutting_down && is_same_incarnation
    }
}

impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("now_ms", &self.now_ms)
            .field("local_broker_epoch", &self.local_broker_epoch)
            .finish_non_exhaustive()
    }
}
