//! Detects writes that a slow disk holds up, without reading a clock for each write.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use crate::LogDir;
use crate::dir::home::Home;

/// Counts the running writes of a directory in two generations: those that began before the last
/// sample that found no stall, and those since.
#[derive(Debug, Default)]
pub(super) struct Writes {
    current: AtomicUsize,
    running: [AtomicU32; 2],
}

/// A write that producers wait for. It runs until this is dropped.
#[derive(Debug)]
pub(crate) struct RunningWrite {
    home: Arc<Home>,
    generation: usize,
}

impl RunningWrite {
    pub(crate) fn begin(home: &Arc<Home>) -> Self {
        let writes = &home.dir.0.writes;
        let generation = writes.current.load(Ordering::Relaxed);
        writes.running[generation].fetch_add(1, Ordering::Relaxed);
        Self { home: Arc::clone(home), generation }
    }
}

impl Drop for RunningWrite {
    fn drop(&mut self) {
        self.home.dir.0.writes.running[self.generation].fetch_sub(1, Ordering::Relaxed);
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
        is_stalled
    }
}
