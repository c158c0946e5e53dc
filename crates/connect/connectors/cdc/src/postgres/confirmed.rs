//! The stored offsets that may be confirmed to the server, which then forgets the changes before them.
//!
//! An offset is confirmed only some time after it was stored. A standby cluster has the offsets of
//! a few seconds ago, and could not resume from a slot that has passed them.

use std::collections::VecDeque;
use std::time::Duration;

use env::Instant;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Beyond this many, a new offset replaces the latest one.
const WAITING_MAX: usize = 4_096;
/// A server that shuts down repeats its request at once. Otherwise it asks only after a long silence.
const SHUTDOWN_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Shared by the task and its reader.
#[derive(Debug, Default)]
pub(crate) struct Confirmed {
    offsets: Mutex<Offsets>,
    pub(crate) changed: Notify,
}

#[derive(Debug, Default)]
struct Offsets {
    released: u64,
    requested_at: Option<Instant>,
    /// With their due times, oldest first.
    waiting: VecDeque<(Instant, u64)>,
}

impl Confirmed {
    pub(crate) fn add(&self, lsn: u64, due: Instant) {
        let waiting = &mut self.offsets.lock().waiting;
        waiting.truncate(WAITING_MAX - 1);
        waiting.push_back((due, lsn));
        self.changed.notify_one();
    }

    /// Confirms nothing until the next offset is due.
    pub(crate) fn clear(&self) {
        *self.offsets.lock() = Offsets::default();
    }

    /// Makes all offsets due if the server waits for them to shut down.
    pub(crate) fn status_requested(&self, now: Instant) {
        let offsets = &mut *self.offsets.lock();
        if offsets.requested_at.replace(now).is_some_and(|last| now < last + SHUTDOWN_INTERVAL_MAX)
            && let Some((_, lsn)) = offsets.waiting.drain(..).next_back()
        {
            offsets.released = lsn;
        }
    }

    /// Returns the latest offset that is due at this time, or 0.
    pub(crate) fn release(&self, time: Instant) -> u64 {
        let mut offsets = self.offsets.lock();
        while let Some((_, lsn)) = offsets.waiting.pop_front_if(|(due, _)| *due <= time) {
            offsets.released = lsn;
        }
        offsets.released
    }
}
