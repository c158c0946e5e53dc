//! Periodic maintenance of replicas: checkpoints, index repair and unused files.

use std::sync::Arc;
use std::time::Duration;

use log::{LogDir, OffsetCheckpoint, RepairJob};

use crate::flush::UNFLUSHED_BYTES_MAX;
use crate::partition::Partition;
use crate::replicas::Replicas;

/// The checkpoint intervals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UpkeepIntervals {
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub high_watermarks: Duration,
    /// `log.flush.offset.checkpoint.interval.ms`.
    pub recovery_points: Duration,
    /// `log.flush.start.offset.checkpoint.interval.ms`.
    pub log_start_offsets: Duration,
}

/// Files unused for about this long are closed. Also the interval between index repairs.
const SWEEP: Duration = Duration::from_secs(30);
/// The interval at which deleted files that are due are removed.
const REMOVAL: Duration = Duration::from_secs(1);
/// The interval of retention checks while a disk is low on space, and of the trash's check of it.
const LOW_SPACE: Duration = Duration::from_secs(5);

impl Replicas {
    /// Does the upkeep until the task is dropped.
    pub async fn upkeep(self: Arc<Self>, intervals: UpkeepIntervals) {
        let after = |period| self.env().next_tick(period);
        let mut due = [
            (OffsetCheckpoint::HighWatermark, intervals.high_watermarks),
            (OffsetCheckpoint::RecoveryPoint, intervals.recovery_points),
            (OffsetCheckpoint::LogStartOffset, intervals.log_start_offsets),
        ]
        .map(|(checkpoint, every)| (checkpoint, every, after(every)));
        let (mut sweep, mut removal) = (after(SWEEP), after(REMOVAL));
        let mut freeing = removal;
        let mut trimming = removal;
        loop {
            let next = due.iter().map(|(_, _, at)| *at).min().unwrap_or(sweep);
            let next = next.min(sweep).min(removal);
            self.env().sleep_until(next).await;
            let now = self.env().now();
            for (checkpoint, every, at) in &mut due {
                if *at <= now {
                    *at = after(*every);
                    self.write_if_behind(*checkpoint).await;
                }
            }
            if sweep <= now {
                sweep = after(SWEEP);
                self.in_background(|replicas| {
                    replicas.dirs().close_unused_files();
                    replicas.dirs().dirs().iter().for_each(LogDir::check_space);
                })
                .await;
            }
            if freeing <= now && self.dirs().dirs().iter().any(LogDir::is_low) {
                freeing = after(LOW_SPACE);
                self.in_background(Self::free_space).await;
            }
            if self.must_check_trash_space(trimming <= now) {
                trimming = after(LOW_SPACE);
                self.in_background(Self::check_trash_space).await;
            }
            if removal <= now {
                removal = after(REMOVAL);
                self.remove_deleted().await;
                // Avoid waking a blocking thread on an idle node.
                if !self.context.new_logs().is_empty() {
                    self.in_background(Self::flush_new_logs).await;
                }
                // Checkpoint early under heavy writes. Otherwise crash recovery would scan
                // everything since the last checkpoint, even if it was flushed.
                if self.context.flusher.have_recovery_points_moved(UNFLUSHED_BYTES_MAX) {
                    let checkpoint = OffsetCheckpoint::RecoveryPoint;
                    self.in_background(move |it| it.write_checkpoint(checkpoint, |_| true)).await;
                }
            }
        }
    }

    /// Rebuilds indexes that were found inconsistent with their log, until the task is dropped. A
    /// rebuild can be slow, and nothing else waits for it.
    pub async fn mend_indexes(self: Arc<Self>) {
        loop {
            self.env().tick(SWEEP).await;
            // `count` clears every directory's flag, so that none triggers a second pass.
            let distrusted = self.dirs().dirs().iter().filter(|dir| dir.take_distrusted());
            if distrusted.count() > 0 {
                let mend = |replicas: &Self| {
                    replicas.online().iter().for_each(|partition| repair_indexes(partition));
                };
                self.in_background(mend).await;
            }
        }
    }

    /// Removes deleted files once `file.delete.delay.ms` has passed, and their records from the journal.
    async fn remove_deleted(self: &Arc<Self>) {
        let now_ms = self.env().clock().wall_ms();
        let is_due = |dir: &log::LogDir| dir.has_deleted(now_ms) || dir.is_journal_wipe_due(now_ms);
        if self.dirs().dirs().iter().any(is_due) {
            self.in_background(move |replicas| {
                for dir in replicas.dirs().dirs() {
                    dir.remove_deleted(now_ms);
                    dir.wipe_journal_if_due(now_ms);
                }
            })
            .await;
        }
    }

    pub(crate) async fn in_background(self: &Arc<Self>, work: impl FnOnce(&Self) + Send + 'static) {
        let replicas = Arc::clone(self);
        self.env().blocking(move || work(&replicas)).await;
    }
}

/// Rebuilds inconsistent indexes, which reads bypass until then. Blocks on disk I/O.
fn repair_indexes(partition: &Partition) {
    loop {
        let Some(job) = RepairJob::of(&partition.lock().log) else { break };
        let repaired =
            job.run().and_then(|repaired| repaired.put_in_place(&mut partition.lock().log));
        if let Err(error) = repaired {
            tracing::warn!("cannot rebuild the indexes of {partition:?} yet: {error}");
            break;
        }
        tracing::info!("rebuilt the indexes of {partition:?}");
    }
    partition.lock().log.keep_distrusted();
}

#[cfg(test)]
mod tests {
    use log::{ReadRequest, RepairJob};

    use crate::testing::World;

    #[test]
    fn an_index_that_contradicts_its_log_is_made_anew() {
        let world = World::new();
        // Enough for an entry in the index of the first segment, which is then closed.
        (0..120).for_each(|_| world.append());
        world.partition.lock().log.roll(world.now_ms()).unwrap();
        let flush = world.partition.lock().log.checkpoint(world.now_ms()).unwrap();
        flush.run().unwrap();
        world.partition.lock().log.flushed(&flush);
        let index = world.partition.lock().log.path().join("00000000000000000000.index");
        world.host.disk().corrupt(&index, 7).unwrap();
        let request =
            ReadRequest { offset: 100, bound: 120, max_bytes: 1000, at_least_one_batch: true };
        let read = || world.partition.view.with_reader(|reader| reader.read(request)).unwrap();
        assert!(!read().is_empty(), "it does without");
        assert!(RepairJob::of(&world.partition.lock().log).is_some());
        super::repair_indexes(&world.partition);
        assert!(RepairJob::of(&world.partition.lock().log).is_none());
        assert!(!read().is_empty());
        assert!(RepairJob::of(&world.partition.lock().log).is_none(), "it agrees now");
    }
}
