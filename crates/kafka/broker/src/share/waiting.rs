//! The fetches that wait for records, and what ends their wait early.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use share::session::SessionKey;
use tokio::sync::Notify;
use wire::Str;
use wire::extension::CHAINED_FETCHES_MAX;

/// The chain of each session, with the number of its fetches.
#[derive(Default)]
pub(crate) struct WaitingFetches(Mutex<BTreeMap<SessionKey, (Arc<Chain>, usize)>>);

/// The fetches of a session, which run one after the other. Usually there is only one.
#[derive(Default)]
struct Chain {
    is_unlimited: bool,
    turn: tokio::sync::Mutex<()>,
    is_interrupted: AtomicBool,
    /// Wakes the fetch whose turn it is.
    interrupted: Notify,
}

impl Chain {
    fn interrupt(&self) {
        self.is_interrupted.store(true, Ordering::Release);
        self.interrupted.notify_one();
    }
}

/// A fetch is in its chain until this is dropped.
pub(super) struct WaitingFetch<'a> {
    all: &'a WaitingFetches,
    key: SessionKey,
    chain: Arc<Chain>,
}

impl WaitingFetches {
    /// Adds a fetch behind those of its session. One that does not fit into their chain ends it.
    pub(super) fn add(&self, key: SessionKey, is_unlimited: bool) -> WaitingFetch<'_> {
        let new = || (Arc::new(Chain { is_unlimited, ..Chain::default() }), 0);
        let mut all = self.0.lock();
        let (chain, length) = all.entry(key.clone()).or_insert_with(new);
        *length += 1;
        if *length > CHAINED_FETCHES_MAX || chain.is_unlimited != is_unlimited {
            chain.interrupt();
        }
        WaitingFetch { all: self, key, chain: Arc::clone(chain) }
    }

    /// Interrupts a session's fetches when the member sends another request, whose response would
    /// otherwise queue behind them. Kafka's own clients keep only one request in flight.
    pub(crate) fn interrupt(&self, key: &SessionKey) {
        let waiting = self.0.lock().remove(key);
        waiting.inspect(|(chain, _)| chain.interrupt());
    }

    /// Interrupts the fetches without a timeout, of all groups or of one, because their permissions,
    /// settings or partitions may be out of date.
    pub(crate) fn interrupt_unlimited(&self, group_id: Option<&Str>) {
        let first =
            SessionKey { group_id: group_id.cloned().unwrap_or_default(), member_id: Str::new() };
        let all = self.0.lock();
        all.range(first..)
            .take_while(|(key, _)| group_id.is_none_or(|id| key.group_id == *id))
            .filter(|(_, (chain, _))| chain.is_unlimited)
            .for_each(|(_, (chain, _))| chain.interrupt());
    }
}

impl WaitingFetch<'_> {
    /// Waits until the earlier fetches have ended. Returns `None` if the chain was interrupted.
    pub(super) async fn turn(&self) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        // Yielding to other tasks here would let a later request overtake this one.
        let turn = tokio::task::unconstrained(self.chain.turn.lock()).await;
        (!self.chain.is_interrupted.load(Ordering::Acquire)).then_some(turn)
    }

    pub(super) async fn interrupted(&self) {
        self.chain.interrupted.notified().await;
    }
}

impl Drop for WaitingFetch<'_> {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        let own = all.get_mut(&self.key).filter(|(chain, _)| Arc::ptr_eq(chain, &self.chain));
        let Some((_, length)) = own else { return };
        *length -= 1;
        if *length == 0 {
            all.remove(&self.key);
        }
    }
}
