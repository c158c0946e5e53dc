//! The quota usage of clients.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use security::quota::{QuotaKind, QuotaWindow, Rate, Sharers};

/// Idle states are not purged below this count.
const KEPT: usize = 1_024;

type Key = (QuotaKind, Sharers);

/// The state of each group of clients that share a quota. It outlives their connections until it is
/// idle, so that reconnecting does not reset a quota.
#[derive(Debug)]
pub(super) struct States<T> {
    states: HashMap<Key, Arc<Mutex<T>>>,
    /// The size of `states` at which idle ones are purged.
    purge_at: usize,
}

impl<T> Default for States<T> {
    fn default() -> Self {
        Self { states: HashMap::new(), purge_at: KEPT }
    }
}

impl<T: Default> States<T> {
    pub(super) fn of(
        &mut self,
        kind: QuotaKind,
        sharers: Sharers,
        is_idle: impl Fn(&mut T) -> bool,
    ) -> Arc<Mutex<T>> {
        if self.states.len() >= self.purge_at {
            let is_used =
                |state: &Arc<Mutex<T>>| Arc::strong_count(state) > 1 || !is_idle(&mut state.lock());
            self.states.retain(|_, state| is_used(state));
            // Doubling amortizes the cost of the scan.
            self.purge_at = KEPT.max(self.states.len() * 2);
        }
        Arc::clone(self.states.entry((kind, sharers)).or_default())
    }

    pub(super) fn first(&self, max: usize) -> Vec<(Key, Arc<Mutex<T>>)> {
        let states = self.states.iter().take(max);
        states.map(|(key, state)| (key.clone(), Arc::clone(state))).collect()
    }
}

/// The measured rate and throttle times of one quota.
#[derive(Debug, Default)]
pub(super) struct Usage {
    rate: Rate,
    waits_ms: Rate,
    waits: Rate,
}

impl Usage {
    /// Records `value` and returns the throttle time in ms, 0 within `bound`. With
    /// `is_refused_above`, a throttled value is not recorded.
    pub(super) fn take(
        &mut self,
        value: f64,
        bound: f64,
        is_refused_above: bool,
        now_ms: u64,
        window: QuotaWindow,
    ) -> u64 {
        let is_first = self.rate.per_second(now_ms, window) <= 0.0;
        self.rate.record(value, now_ms, window);
        let wait_ms = self.rate.excess_ms(bound, now_ms, window);
        if wait_ms == 0 || is_refused_above && is_first {
            // A response larger than a whole window's quota would otherwise be rejected forever.
            return 0;
        }
        if is_refused_above {
            self.give_back(value, now_ms, window);
        }
        self.waits_ms.record(wait_ms as f64, now_ms, window);
        self.waits.record(1.0, now_ms, window);
        wait_ms
    }

    pub(super) fn give_back(&mut self, value: f64, now_ms: u64, window: QuotaWindow) {
        self.rate.record(-value, now_ms, window);
    }

    pub(super) fn is_idle(&mut self, now_ms: u64, window: QuotaWindow) -> bool {
        self.rate.is_idle(now_ms, window)
    }

    /// The rate, and the average throttle time in ms.
    pub(super) fn figures(&mut self, now_ms: u64, window: QuotaWindow) -> (f64, f64) {
        let waits = self.waits.per_second(now_ms, window);
        let waits_ms = self.waits_ms.per_second(now_ms, window);
        let average_ms = if waits > 0.0 { waits_ms / waits } else { 0.0 };
        (self.rate.per_second(now_ms, window), average_ms)
    }
}
