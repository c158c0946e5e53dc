//! What clients have taken of their quotas.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use security::quota::{QuotaKind, QuotaWindow, Rate, Sharers};

/// So many states are kept before idle ones are looked for.
const KEPT: usize = 1_024;

type Key = (QuotaKind, Sharers);

/// State for those who share a quota. It is kept as long as it matters, also while none of them is
/// connected: else a client would get a new quota with each connection.
#[derive(Debug)]
pub(super) struct States<T> {
    states: HashMap<Key, Arc<Mutex<T>>>,
    /// Idle states are dropped when there are as many.
    purge_at: usize,
}

impl<T> Default for States<T> {
    fn default() -> Self {
        Self { states: HashMap::new(), purge_at: KEPT }
    }
}

impl<T: Default> States<T> {
    /// The state for `sharers`.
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
            // Looking through all of them is paid for by as many new ones.
            self.purge_at = KEPT.max(self.states.len() * 2);
        }
        Arc::clone(self.states.entry((kind, sharers)).or_default())
    }

    pub(super) fn first(&self, max: usize) -> Vec<(Key, Arc<Mutex<T>>)> {
        let states = self.states.iter().take(max);
        states.map(|(key, state)| (key.clone(), Arc::clone(state))).collect()
    }
}

/// What was taken of a rate, and how long clients were held up for it.
#[derive(Debug, Default)]
pub(super) struct Usage {
    rate: Rate,
    waits_ms: Rate,
    waits: Rate,
}

impl Usage {
    /// Counts `value`; returns the time to wait, in ms, if that is more than `bound` allows. Then
    /// it is taken back with `is_refused_above`.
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
            // A response that is more than a whole window allows would else be refused for ever.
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

    /// The rate, and the average wait in ms.
    pub(super) fn figures(&mut self, now_ms: u64, window: QuotaWindow) -> (f64, f64) {
        let waits = self.waits.per_second(now_ms, window);
        let waits_ms = self.waits_ms.per_second(now_ms, window);
        let average_ms = if waits > 0.0 { waits_ms / waits } else { 0.0 };
        (self.rate.per_second(now_ms, window), average_ms)
    }
}
