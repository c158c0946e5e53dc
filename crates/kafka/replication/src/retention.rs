//! Removing old segments from time to time (kafka-storage §5).

use std::sync::Arc;
use std::time::Duration;

use log::{CleanupSettings, Expired, OffsetCheckpoint};

use crate::partition::Partition;
use crate::replicas::Replicas;

/// When retention looks at the logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpiryIntervals {
    /// `log.initial.task.delay.ms`: how long after the start for the first time.
    pub first: Duration,
    /// `log.retention.check.interval.ms`.
    pub every: Duration,
}

impl Replicas {
    /// Removes what retention lets go, until the task is dropped. Logs that are compacted are left
    /// to the [`Cleaner`](crate::Cleaner).
    pub async fn expire(self: Arc<Self>, intervals: ExpiryIntervals) {
        self.env().sleep(intervals.first).await;
        loop {
            let replicas = Arc::clone(&self);
            let pass = move || {
                let mut partitions = replicas.online();
                partitions.retain(|partition| !partition.is_compacted());
                replicas.delete_old_segments(&partitions);
            };
            self.env().blocking(pass).await;
            // A period of nothing would leave the thread no rest.
            self.env().sleep(intervals.every.max(Duration::from_millis(1))).await;
        }
    }

    /// Removes what retention lets go of these logs. Waits for the disk.
    pub(crate) fn delete_old_segments(&self, partitions: &[Arc<Partition>]) {
        for partition in partitions {
            let now_ms = self.env().clock().wall_ms();
            let deleted = if partition.is_tiered() {
                self.delete_below_log_start(partition, now_ms)
            } else {
                delete_old_segments(partition, now_ms)
            };
            match deleted {
                // The log was closed meanwhile, or its directory has said that it failed.
                Ok(_) | Err(log::Error::Closed { .. } | log::Error::Offline { .. }) => {}
                Err(error) => {
                    tracing::error!("cannot delete old segments of {partition:?}: {error}")
                }
            }
        }
    }

    /// The retention limits of a tiered log are applied by its leader, over both tiers. The log
    /// start is checkpointed first, because the remaining segments do not tell it.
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
        let cleanup = CleanupSettings { delete: false, ..CleanupSettings::default() };
        delete_segments(partition, &cleanup, start, now_ms)
    }
}

/// Removes the segments that retention lets go, none of them at or above the high watermark.
fn delete_old_segments(partition: &Partition, now_ms: i64) -> Result<Expired, log::Error> {
    let cleanup = partition.settings().cleanup;
    partition.view.with_reader(|reader| reader.prepare_expiry(&cleanup, now_ms))?;
    delete_segments(partition, &cleanup, i64::MAX, now_ms)
}

fn delete_segments(
    partition: &Partition,
    cleanup: &CleanupSettings,
    below: i64,
    now_ms: i64,
) -> Result<Expired, log::Error> {
    let mut state = partition.lock();
    let bound = state.replica.high_watermark().min(below);
    let expired = state.log.delete_old_segments(cleanup, bound, now_ms)?;
    if expired.segments > 0 {
        state.flushing.want_rolled();
        let wanted = state.next_flush(now_ms);
        partition.on_log_bounds(state, wanted);
    }
    Ok(expired)
}
