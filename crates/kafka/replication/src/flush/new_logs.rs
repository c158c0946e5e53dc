//! Flushes new logs. Otherwise those of idle topics would all have to be flushed at shutdown.

use std::sync::{Arc, Weak};

use log::{FlushJob, LogDir};

use crate::partition::Partition;
use crate::replicas::Replicas;

/// Up to this many new logs are flushed individually. For more, the whole file system is synced,
/// which takes no longer than syncing a few files.
pub(crate) const ONE_BY_ONE: usize = 500;

impl Replicas {
    /// Flushes the logs that are new since the last call.
    pub(crate) fn flush_new_logs(&self) {
        let new = std::mem::take(&mut *self.context.new_logs());
        let partitions = new.iter().filter_map(Weak::upgrade);
        match new.len() {
            0..=ONE_BY_ONE => partitions.for_each(|partition| partition.flush_all()),
            _ => {
                // Skip logs that have records by now: each would take several syncs, and the file
                // system sync persists their directory entries too.
                let empty = partitions.filter(|it| it.lock().log.is_empty_and_unflushed());
                flush_together(empty, self.env().clock().wall_ms());
            }
        }
    }
}

/// Flushes new logs with one sync of each file system.
pub(crate) fn flush_together(partitions: impl Iterator<Item = Arc<Partition>>, now_ms: i64) {
    let jobs: Vec<_> =
        partitions.filter_map(|partition| partition.flush_of_names(now_ms)).collect();
    let mut dirs: Vec<LogDir> = Vec::new();
    for (_, job) in &jobs {
        if !dirs.iter().any(|dir| dir.is(job.dir())) {
            dirs.push(job.dir().clone());
        }
    }
    dirs.retain(|dir| match dir.sync_file_system() {
        Ok(()) => true,
        Err(error) => {
            tracing::debug!(
                "cannot sync the file system of {}, flushing logs individually: {error}",
                dir.path().display()
            );
            false
        }
    });
    for (partition, job) in jobs {
        let is_done = dirs.iter().any(|dir| dir.is(job.dir()));
        let result = if is_done { Ok(()) } else { job.run() };
        partition.context.flusher.done(&partition, partition.lock(), job, result, now_ms);
    }
}

impl Partition {
    /// Returns the flush job of a new, empty log, which only syncs directory entries. A log with
    /// records is flushed in the background instead.
    fn flush_of_names(self: Arc<Self>, now_ms: i64) -> Option<(Arc<Self>, FlushJob)> {
        let mut state = self.lock();
        state.flushing.want_all();
        let mut wanted = state.next_flush(now_ms);
        drop(state);
        let job = wanted.background.take_if(|job| job.is_of_names());
        self.context.flusher.start(&self, wanted);
        job.map(|job| (self, job))
    }
}
