//! The writer of each log directory's journal.
//!
//! It takes the jobs that have arrived during its last write, and makes them durable with one flush.
//! It runs on the blocking pool while there are jobs, so an idle node has no thread for it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use log::{FlushJob, LogDir};
use parking_lot::Mutex;

use super::Flusher;
use crate::partition::Partition;

/// While appends overlap, flushes begin at least this far apart. On a fast disk, each would otherwise
/// serve one or two appends, and cost more CPU than they do.
const SPACING: Duration = Duration::from_micros(500);
/// A truncation or a move holds a partition's lock during I/O. The other partitions do not wait for it.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(1);

/// The waiting jobs of each directory whose writer is running.
#[derive(Debug, Default)]
pub(super) struct Queues(Mutex<Vec<Queue>>);

#[derive(Debug)]
struct Queue {
    dir: LogDir,
    jobs: Vec<(Weak<Partition>, FlushJob)>,
}

impl Queues {
    /// Returns the directory if its writer has to be started.
    fn push(&self, partition: Weak<Partition>, job: FlushJob) -> Option<LogDir> {
        let mut queues = self.0.lock();
        if let Some(queue) = queues.iter_mut().find(|queue| queue.dir.is(job.dir())) {
            queue.jobs.push((partition, job));
            return None;
        }
        let dir = job.dir().clone();
        queues.push(Queue { dir: dir.clone(), jobs: vec![(partition, job)] });
        Some(dir)
    }

    /// `None` ends the writer, and the next job starts another.
    fn take(&self, dir: &LogDir) -> Option<Vec<(Weak<Partition>, FlushJob)>> {
        let mut queues = self.0.lock();
        let index = queues.iter().position(|queue| queue.dir.is(dir))?;
        if queues[index].jobs.is_empty() {
            queues.swap_remove(index);
            return None;
        }
        Some(std::mem::take(&mut queues[index].jobs))
    }

    fn has_jobs(&self, dir: &LogDir) -> bool {
        self.0.lock().iter().any(|queue| queue.dir.is(dir) && !queue.jobs.is_empty())
    }
}

impl Flusher {
    pub(super) fn queue_for_journal(&self, partition: &Partition, job: FlushJob) {
        let Some(dir) = self.journals.push(partition.me.clone(), job) else { return };
        let context = Arc::clone(&partition.context);
        drop(self.env.blocking(move || {
            let flusher = &context.flusher;
            flusher.report_panic(|| flusher.write_while_there_are_jobs(&dir));
        }));
    }

    fn write_while_there_are_jobs(&self, dir: &LogDir) {
        while let Some(jobs) = self.journals.take(dir) {
            let began = self.env.now();
            if self.write_once(dir, jobs) {
                self.env.pause_blocking_until(began + SPACING);
            }
        }
    }

    /// Returns whether appends have overlapped. Those of a client that waits for each response never
    /// do, so it is not delayed.
    fn write_once(&self, dir: &LogDir, queued: Vec<(Weak<Partition>, FlushJob)>) -> bool {
        let mut jobs = Vec::with_capacity(queued.len());
        for (partition, mut job) in queued {
            // A log that is not used any more needs no flush.
            if let Some(partition) = partition.upgrade() {
                if let Some(state) = partition.try_lock_for(LOCK_WAIT_MAX) {
                    state.log.extend_sync(&mut job);
                }
                jobs.push((partition, job));
            }
        }
        let began = self.env.now();
        let is_checkpoint_due =
            dir.write_journal(&mut Vec::from_iter(jobs.iter_mut().map(|(_, job)| job)));
        self.record_time(began);
        if is_checkpoint_due {
            let dir = dir.clone();
            // An error has taken the directory offline, and was logged.
            drop(self.env.blocking(move || dir.checkpoint_journal()));
        }
        // Decided before any response, after which the same client may append again.
        let have_overlapped = jobs.len() > 1
            || jobs.iter().any(|(partition, job)| partition.log_end_offset() > job.up_to())
            || self.journals.has_jobs(dir);
        let now_ms = self.env.clock().wall_ms();
        for (partition, job) in jobs {
            if job.is_journaled()
                && let Some(state) = partition.try_lock_for(LOCK_WAIT_MAX)
            {
                self.done(&partition, state, job, Ok(()), now_ms);
            } else {
                self.run_in_background(partition.me.clone(), job);
            }
        }
        have_overlapped
    }
}
