//! The times of a data thread's polls. They also decide which thread owns its queue: whoever ends the
//! current turn, be it the polling thread or its replacement.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// No task is being polled.
const NONE: u64 = u64::MAX;

/// One poll, identified by its start in nanoseconds since the thread's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Turn(u64);

impl Turn {
    pub(super) fn began(self) -> Duration {
        Duration::from_nanos(self.0)
    }
}

pub(crate) struct Turns {
    origin: Instant,
    current: AtomicU64,
    /// The turns that replaced threads are still in, oldest first.
    stalled: Mutex<Vec<Turn>>,
    count: AtomicU64,
    stalls: AtomicU64,
    busy_nanos: AtomicU64,
}

impl Turns {
    pub(super) fn new() -> Self {
        Self {
            origin: Instant::now(),
            current: AtomicU64::new(NONE),
            stalled: Mutex::default(),
            count: AtomicU64::new(0),
            stalls: AtomicU64::new(0),
            busy_nanos: AtomicU64::new(0),
        }
    }

    pub(super) fn begin(&self) -> Turn {
        let turn = Turn(self.origin.elapsed().as_nanos() as u64);
        self.current.store(turn.0, Ordering::Release);
        turn
    }

    /// Returns false if another thread has taken over.
    pub(super) fn finish(&self, turn: Turn, took: Duration) -> bool {
        let is_owner = self.end(turn, took);
        if !is_owner {
            self.stalled.lock().retain(|stalled| *stalled != turn);
        }
        is_owner
    }

    /// Makes the calling thread the owner. Returns false if the turn has ended meanwhile.
    pub(super) fn take_over(&self, turn: Turn) -> bool {
        let mut stalled = self.stalled.lock();
        let is_owner = self.end(turn, self.age(turn));
        if is_owner {
            stalled.push(turn);
            self.stalls.fetch_add(1, Ordering::Relaxed);
        }
        is_owner
    }

    fn end(&self, turn: Turn, took: Duration) -> bool {
        let ended =
            self.current.compare_exchange(turn.0, NONE, Ordering::AcqRel, Ordering::Acquire);
        if ended.is_ok() {
            self.count.fetch_add(1, Ordering::Relaxed);
            self.busy_nanos.fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
        }
        ended.is_ok()
    }

    pub(super) fn current(&self) -> Option<Turn> {
        let current = self.current.load(Ordering::Acquire);
        (current != NONE).then_some(Turn(current))
    }

    pub(super) fn age(&self, turn: Turn) -> Duration {
        self.origin.elapsed().saturating_sub(turn.began())
    }

    /// Returns the number of turns since the last call.
    pub(super) fn take_count(&self) -> u64 {
        self.count.swap(0, Ordering::Relaxed)
    }

    pub(crate) fn busy(&self) -> Duration {
        Duration::from_nanos(self.busy_nanos.load(Ordering::Relaxed))
    }

    pub(crate) fn stalls(&self) -> u64 {
        self.stalls.load(Ordering::Relaxed)
    }

    pub(super) fn stalled(&self) -> usize {
        self.stalled.lock().len()
    }

    pub(crate) fn stalled_for(&self) -> Duration {
        self.stalled.lock().first().map_or(Duration::ZERO, |turn| self.age(*turn))
    }
}
