//! Retention: periodically deletes old segments (kafka-storage §5).

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use log::{CleanupSettings, Expired, OffsetCheckpoint};

use crate::job_holds::{Held, extended};
use crate::partition::Partition;
use crate::replicas::Replicas;

/// The schedule of retention checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpiryIntervals {
    /// `log.initial.task.delay.ms`: the delay before the first check.
    pub first: Duration,
    /// `log.retention.check.interval.ms`.
    pub every: Duration,
}

/// What the other nodes' clocks say of this node's.
pub trait ExpiryClock: std::fmt::Debug + Send + Sync {
    /// The wall time by which data may expire.
    fn expiry_ms(&self) -> i64;

    /// Whether most nodes disagree with this node's clock.
    fn is_outvoted(&self) -> bool;
}

impl Replicas {
    /// Sets the wall time for retention, compaction and producer expiry. The first call counts.
    pub fn expire_by(&self, clock: Box<dyn ExpiryClock>) {
        _ = self.context.expiry_clock.set(clock);
    }

    /// Applies retention in directories that are low on space, and removes their deleted files without
    /// the usual delay. Blocks on disk I/O.
    pub(crate) fn free_space(&self) {
        let mut partitions = self.online();
        partitions.retain(|partition| !partition.is_compacted() && partition.dir().is_low());
        self.delete_old_segments(&partitions);
        for dir in self.dirs().dirs().iter().filter(|dir| dir.is_low()) {
            dir.remove_deleted(i64::MAX);
            dir.check_space();
        }
    }

    /// Deletes expired segments until the task is dropped. Compacted logs are left to the
    /// [`Cleaner`](crate::Cleaner).
    pub async fn expire(self: Arc<Self>, intervals: ExpiryIntervals) {
        self.env().sleep(intervals.first).await;
        loop {
            let replicas = Arc::clone(&self);
            let pass = move || {
                let mut partitions = replicas.online();
                partitions.retain(|partition| !partition.is_compacted());
                let held = replicas.delete_old_segments(&partitions);
                replicas.apply_retention_to_trash();
                held
            };
            let held = self.env().blocking(pass).await;
            self.release_held(held).await;
            // An interval of zero would be a busy loop.
            self.env().sleep(intervals.every.max(Duration::from_millis(1))).await;
        }
    }

    /// Frees the space of deleted records without waiting for the next retention check. A log without
    /// records also gives up its active segment. Blocks on disk I/O.
    pub fn reclaim(&self, mut partitions: Vec<Arc<Partition>>) {
        partitions.retain(|partition| !partition.is_compacted());
        for partition in &partitions {
            let mut state = partition.lock();
            if state.log.log_start_offset() == state.log.log_end_offset()
                && let Err(error) = state.log.roll(self.env().clock().wall_ms())
            {
                drop(state);
                tracing::warn!("cannot roll the active segment of {partition:?}: {error}");
            }
        }
        self.delete_old_segments(&partitions);
    }

    /// Deletes the expired segments of these logs, but returns those that may wait for a job. Blocks
    /// on disk I/O.
    pub(crate) fn delete_old_segments(&self, partitions: &[Arc<Partition>]) -> Vec<Held> {
        let mut all = Vec::new();
        for partition in partitions {
            let held = self.apply_retention(partition, 0);
            if !held.is_empty() {
                all.push((Arc::clone(partition), held));
            }
        }
        all
    }

    /// All jobs have read the records before `read_until`. Returns the expired offsets that stay for
    /// them. Blocks on disk I/O.
    pub(crate) fn apply_retention(&self, partition: &Partition, read_until: i64) -> Range<i64> {
        let now_ms = self.context.expiry_ms();
        let held = if partition.is_tiered() {
            self.delete_below_log_start(partition, now_ms).map(|_| 0..0)
        } else {
            delete_old_segments(partition, read_until, now_ms)
        };
        match held {
            Ok(held) => return held,
            // The log was closed meanwhile, or its directory's failure is already logged.
            Err(log::Error::Closed { .. } | log::Error::Offline { .. }) => {}
            Err(error) => tracing::error!("cannot delete old segments of {partition:?}: {error}"),
        }
        0..0
    }

    /// The retention limits of a tiered log are applied by its leader, over both tiers. The log
    /// start is checkpointed first, because it cannot be derived from the remaining segments.
    fn delete_below_log_start(
        &self,
        partition: &Partition,
        now_ms: i64,
    ) -> Result<Expired, log::Error> {
        let (start, dir) = {
            let mut state = partition.lock();
            let start = state.log.log_start_offset();
            if start == state.log.log_end_offset() {
                state.log.roll(now_ms)?;
            }
            if state.log.first_segment_end_offset().is_none_or(|end| end > start) {
                return Ok(Expired::default());
            }
            (start, state.log.dir().clone())
        };
        self.write_checkpoint(OffsetCheckpoint::LogStartOffset, |path| path == dir.path());
        delete_segments(partition, start, now_ms)
    }
}

impl Partition {
    /// The time to use instead of this node's, if most nodes disagree with its clock.
    pub fn corrected_wall_ms(&self) -> Option<i64> {
        self.context.expiry_clock.get().filter(|it| it.is_outvoted()).map(|it| it.expiry_ms())
    }

    /// Rolls the active segment of a log that is not tiered, and applies retention. Blocks on disk I/O.
    ///
    /// # Errors
    /// The log is closed, or its files cannot be written.
    pub fn expire_now(&self) -> Result<(), log::Error> {
        let now_ms = self.context.wall_ms();
        self.roll(now_ms)?;
        delete_old_segments(self, i64::MAX, now_ms).map(drop)
    }

    pub(crate) fn roll(&self, now_ms: i64) -> Result<(), log::Error> {
        let mut state = self.lock();
        state.log.roll(now_ms)?;
        state.flushing.want_rolled();
        let wanted = state.next_flush(now_ms);
        self.on_log_bounds(state, wanted);
        Ok(())
    }
}

/// Deletes the expired segments that lie entirely below the high watermark, and that neither a table
/// nor a job holds. Returns the offsets that are held for jobs.
fn delete_old_segments(
    partition: &Partition,
    read_until: i64,
    now_ms: i64,
) -> Result<Range<i64>, log::Error> {
    let cleanup = partition.settings().cleanup;
    partition.view.with_reader(|reader| reader.prepare_expiry(&cleanup, now_ms))?;
    let start = partition.log_start_offset();
    let high_watermark = partition.high_watermark();
    let first_unexpired = |cleanup: &CleanupSettings| {
        partition.lock().log.first_unexpired(cleanup, start, high_watermark, now_ms)
    };
    let end = partition.hold_retention_for_table(first_unexpired(&cleanup)?, None);
    let mut held = end..end;
    if start.max(read_until) < end {
        let overdue = first_unexpired(&CleanupSettings {
            retention_ms: extended(cleanup.retention_ms),
            retention_bytes: extended(cleanup.retention_bytes),
            ..cleanup
        })?;
        held = partition.holdable_for_jobs(overdue.max(read_until)..end, None);
    }
    delete_segments(partition, held.start, now_ms)?;
    Ok(held)
}

fn delete_segments(partition: &Partition, below: i64, now_ms: i64) -> Result<Expired, log::Error> {
    let mut state = partition.lock();
    let mut bound = state.replica.high_watermark().min(below);
    // Read under the lock, so that no setting from before a restore applies after it.
    let cleanup = partition.settings().cleanup;
    let keeping = partition.keeping(&cleanup);
    let cleanup = keeping.in_effect(cleanup, state.log.dir());
    // Correcting a typo in time for the leader must not leave a follower with fewer records.
    if keeping.is_shortened && !state.replica.is_leader() && !state.log.dir().is_low() {
        bound = bound.min(state.log.log_start_offset());
    }
    // A full disk keeps nothing, and may have no room for the roll.
    if let Some(start) = keeping.start_offset.filter(|_| !state.log.dir().is_low()) {
        bound = bound.min(state.log.first_unexpired(
            &cleanup,
            state.log.log_start_offset(),
            bound,
            now_ms,
        )?);
        let start = state.log.first_unexpired(&keeping.ordinary, start, bound, now_ms)?;
        if start > state.log.first_segment_base_offset() {
            state.note_expired(start);
        }
        if bound == state.log.log_end_offset() {
            state.log.roll(now_ms)?;
        }
        let (job, generation) = (state.log.trash_job(start, bound, now_ms), partition.generation());
        drop(state);
        partition.keep_in_trash(job);
        state = partition.lock();
        if partition.generation() != generation {
            return Ok(Expired::default());
        }
    }
    let expired = state.log.delete_old_segments(&cleanup, bound, now_ms)?;
    if expired.segments > 0 {
        state.flushing.want_rolled();
        let wanted = state.next_flush(now_ms);
        partition.on_log_bounds(state, wanted);
    }
    Ok(expired)
}
