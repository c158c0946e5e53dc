//! Bringing the files of new logs onto the disk. Without that, those of topics that nobody writes to
//! would all be left to the stop of the node.

use std::sync::{Arc, Weak};

use log::{FlushJob, LogDir};

use crate::partition::Partition;
use crate::replicas::Replicas;

/// So many new logs are flushed one by one. For more of them the whole file system is told to write
/// what it has, which takes the disk no longer than a few files.
pub(crate) const ONE_BY_ONE: usize = 500;

impl Replicas {
    /// Flushes the logs that are new since the last call.
    pub(crate) fn flush_new_logs(&self) {
        let new = std::mem::take(&mut *self.context.new_logs());
        let partitions = new.iter().filter_map(Weak::upgrade);
        match new.len() {
            0..=ONE_BY_ONE => partitions.for_each(|partition| partition.flush_all()),
            _ => {
                // Those with records by now would each take several syncs. The one for the others
                // brings their names onto the disk, too.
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
        partition.context.flusher.done(&partition, job, result, now_ms);
    }
}

impl Partition {
    /// The flush of a log that is new and empty: only the names of its files are to be brought onto
    /// the disk. One with records is flushed in the background.
    fn flush_of_names(self: Arc<Self>, now_ms: i64) -> Option<(Arc<Self>, FlushJob)> {
        let mut state = self.lock();
        state.flushing.want_all();
        let mut wanted = state.next_flush(now_ms);
        drop(state);
        let job = wanted.job.take_if(|job| job.is_of_names());
        self.context.flusher.start(&self, wanted);
        job.map(|job| (self, job))
    }
}
