//! Detects writes that a slow disk holds up, without reading a clock for each write.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};

use crate::LogDir;
use crate::dir::home::Home;

/// Counts the running writes of a directory in two generations: those that began before the last
/// sample that found no stall, and those since.
#[derive(Debug, Default)]
pub(super) struct Writes {
    current: AtomicUsize,
    /// By generation, and then the queued syncs.
    running: [AtomicU32; 3],
    /// Whether a queued sync has ended since the last sample, or the first one has begun.
    has_queue_progress: AtomicBool,
}

/// The counter of the syncs, from their request on. They queue up on a healthy disk at its full
/// throughput, and after a crash, so they are stalled only if none of them ends.
const QUEUED: usize = 2;

/// A write that producers wait for. It runs until this is dropped.
#[derive(Debug)]
pub(crate) struct RunningWrite {
    home: Arc<Home>,
    counter: usize,
}

impl RunningWrite {
    pub(crate) fn begin(home: &Arc<Home>) -> Self {
        let writes = &home.dir.0.writes;
        let generation = writes.current.load(Ordering::Relaxed);
        writes.running[generation].fetch_add(1, Ordering::Relaxed);
        Self { home: Arc::clone(home), counter: generation }
    }

    pub(crate) fn begin_queued(home: &Arc<Home>) -> Self {
        let writes = &home.dir.0.writes;
        if writes.running[QUEUED].fetch_add(1, Ordering::Relaxed) == 0 {
            writes.has_queue_progress.store(true, Ordering::Relaxed);
        }
        Self { home: Arc::clone(home), counter: QUEUED }
    }
}

impl Drop for RunningWrite {
    fn drop(&mut self) {
        let writes = &self.home.dir.0.writes;
        writes.running[self.counter].fetch_sub(1, Ordering::Relaxed);
        if self.counter == QUEUED {
            writes.has_queue_progress.store(true, Ordering::Relaxed);
        }
    }
}

impl LogDir {
    /// Whether a write has been running since before the previous call. Only one caller may sample a
    /// directory. Never blocks.
    pub fn sample_stall(&self) -> bool {
        let writes = &self.0.writes;
        let older = 1 - writes.current.load(Ordering::Relaxed);
        let is_stalled = writes.running[older].load(Ordering::Relaxed) > 0;
        if !is_stalled {
            writes.current.store(older, Ordering::Relaxed);
        }
        let has_progress = writes.has_queue_progress.swap(false, Ordering::Relaxed);
        is_stalled || (!has_progress && writes.running[QUEUED].load(Ordering::Relaxed) > 0)
    }
}
