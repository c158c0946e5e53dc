//! What a connection's last fetch without a session found, so that the next skips idle partitions.
//!
//! librdkafka has no fetch sessions, and lists all its partitions in every request.
//!
//! **Invariant:** only reads are skipped. Each request is authorized and looks up its replicas.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use replication::{CaughtUp, Changes, Partition, Subscription, Visibility};

use super::Interest;
use super::due::SWEEP_PERIOD_MS;

/// The settings of a request that the result of a read depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reader {
    pub visibility: Visibility,
    pub from_any_replica: bool,
}

/// A consumer's position in one replica; unsubscribes on drop.
#[derive(Debug)]
pub(crate) struct Position {
    /// Weak, so that an idle connection keeps no deleted log open.
    replica: Weak<Partition>,
    /// Created by the first fetch that waits.
    subscription: Option<Arc<Subscription>>,
    /// The request and result of the last read, if it was at the end.
    pub caught_up: Option<(Interest, CaughtUp)>,
}

impl Position {
    fn new(replica: &Arc<Partition>) -> Self {
        Self { replica: Arc::downgrade(replica), subscription: None, caught_up: None }
    }

    fn is_of(&self, replica: &Arc<Partition>) -> bool {
        self.replica.as_ptr() == Arc::as_ptr(replica)
    }
}

impl Drop for Position {
    fn drop(&mut self) {
        if let Some(subscription) = &self.subscription
            && let Some(replica) = self.replica.upgrade()
        {
            replica.unsubscribe(subscription);
        }
    }
}

/// One connection's share of the broker's limit on positions; returned on drop.
#[derive(Debug)]
struct Reservation {
    available: Arc<AtomicUsize>,
    count: usize,
}

impl Reservation {
    /// Returns false, and changes nothing, if too few positions are available.
    fn resize(&mut self, count: usize) -> bool {
        let exchange = |available: usize| (available + self.count).checked_sub(count);
        let fits = count == self.count
            || self.available.try_update(Ordering::Relaxed, Ordering::Relaxed, exchange).is_ok();
        if fits {
            self.count = count;
        }
        fits
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// A running fetch takes this from its connection, so pipelined fetches never share it.
#[derive(Debug)]
pub(crate) struct LastFetch {
    reader: Reader,
    /// In the order of the request.
    positions: VecDeque<Position>,
    reservation: Reservation,
    changes: Arc<Changes>,
    /// When all results last expired.
    swept_ms: i64,
}

impl LastFetch {
    pub(super) fn new(reader: Reader, available: Arc<AtomicUsize>) -> Self {
        Self {
            reader,
            positions: VecDeque::new(),
            reservation: Reservation { available, count: 0 },
            changes: Arc::default(),
            swept_ms: 0,
        }
    }

    pub(crate) fn reader(&self) -> Reader {
        self.reader
    }

    /// Gives each of a request's `replicas` a position, in their order. Returns false if that would
    /// exceed the broker's limit.
    pub(crate) fn begin<'a>(
        &mut self,
        replicas: impl Iterator<Item = &'a Arc<Partition>> + Clone,
        now_ms: i64,
    ) -> bool {
        if !self.reservation.resize(replicas.clone().count()) {
            return false;
        }
        // For fairness, librdkafka starts each request at another partition of the same list.
        if let Some(first) = replicas.clone().next()
            && let Some(start) = self.positions.iter().position(|it| it.is_of(first))
        {
            self.positions.rotate_left(start);
        }
        let addresses = self.positions.iter().map(|it| it.replica.as_ptr());
        if !addresses.eq(replicas.clone().map(Arc::as_ptr)) {
            let mut known: HashMap<_, _> =
                self.positions.drain(..).map(|it| (it.replica.as_ptr().addr(), it)).collect();
            let position = |replica: &Arc<Partition>| {
                known.remove(&Arc::as_ptr(replica).addr()).unwrap_or_else(|| Position::new(replica))
            };
            self.positions = replicas.map(position).collect();
        }
        if now_ms.abs_diff(self.swept_ms) >= SWEEP_PERIOD_MS {
            self.swept_ms = now_ms;
            self.positions.iter_mut().for_each(|position| position.caught_up = None);
        }
        true
    }

    pub(crate) fn positions(&mut self) -> impl Iterator<Item = &mut Position> {
        self.positions.iter_mut()
    }

    /// Subscribes to the `replicas` of [`begin`](Self::begin), and returns the notifier of their
    /// changes. Read them afterwards. The subscriptions of idle replicas stay for later fetches.
    pub(crate) fn watch<'a>(
        &mut self,
        replicas: impl Iterator<Item = &'a Arc<Partition>>,
    ) -> Arc<Changes> {
        let (changes, visibility) = (&self.changes, self.reader.visibility);
        changes.clear();
        for (position, replica) in self.positions.iter_mut().zip(replicas) {
            debug_assert!(position.is_of(replica));
            let new = || Subscription::new(changes, visibility, 0);
            replica.subscribe(position.subscription.get_or_insert_with(new));
        }
        Arc::clone(changes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_share_one_limit() {
        let available = Arc::new(AtomicUsize::new(10));
        let new = || Reservation { available: Arc::clone(&available), count: 0 };
        let (mut one, mut two) = (new(), new());
        assert!(one.resize(7));
        assert!(!two.resize(4));
        assert!(one.resize(6));
        assert!(two.resize(4));
        assert!(!one.resize(7));
        drop((one, two));
        assert_eq!(available.load(Ordering::Relaxed), 10);
    }
}
