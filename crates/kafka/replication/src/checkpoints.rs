//! Writes the offset checkpoints of the log directories.
//!
//! A checkpoint lists all replicas in its directory, so the cost of a write grows with their
//! number. It is written only after a replica has changed.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};

use log::{Log, LogDir, OffsetCheckpoint, TopicPartition};
use parking_lot::MutexGuard;

use crate::partition::Partition;
use crate::replicas::Replicas;

/// The checkpoints that this module writes.
const OF_REPLICAS: [OffsetCheckpoint; 3] = [
    OffsetCheckpoint::RecoveryPoint,
    OffsetCheckpoint::LogStartOffset,
    OffsetCheckpoint::HighWatermark,
];

/// Which checkpoints may be behind the logs.
#[derive(Debug)]
pub(crate) struct Behind {
    high_watermarks: AtomicBool,
    recovery_points: AtomicBool,
    log_starts: AtomicBool,
}

impl Default for Behind {
    /// Starts with all checkpoints stale, since what the previous process wrote is unknown.
    fn default() -> Self {
        let behind = || AtomicBool::new(true);
        Self { high_watermarks: behind(), recovery_points: behind(), log_starts: behind() }
    }
}

impl Behind {
    /// Called for every append, so the common case only reads the flag.
    pub(crate) fn high_watermark_moved(&self) {
        note(&self.high_watermarks);
    }

    pub(crate) fn recovery_point_moved(&self) {
        note(&self.recovery_points);
    }

    /// Marks all checkpoints stale: a log's bounds or the set of logs have changed.
    pub(crate) fn logs_changed(&self) {
        for flag in [&self.high_watermarks, &self.recovery_points, &self.log_starts] {
            note(flag);
        }
    }

    /// Returns whether `checkpoint` must be written, and clears its flag.
    fn take(&self, checkpoint: OffsetCheckpoint) -> bool {
        let is_behind = match checkpoint {
            OffsetCheckpoint::HighWatermark => &self.high_watermarks,
            OffsetCheckpoint::RecoveryPoint => &self.recovery_points,
            OffsetCheckpoint::LogStartOffset => &self.log_starts,
            // The log writes this checkpoint itself.
            OffsetCheckpoint::CleanerOffset => return false,
        };
        let is_behind = is_behind.swap(false, Ordering::AcqRel);
        // Pairs with the fence in `note`: either the change is seen now, or the flag is set again.
        fence(Ordering::SeqCst);
        is_behind
    }
}

fn note(flag: &AtomicBool) {
    fence(Ordering::SeqCst);
    if !flag.load(Ordering::Relaxed) {
        flag.store(true, Ordering::Release);
    }
}

/// The replicas that have left a directory since each of its checkpoints was written. A checkpoint
/// that this process has not written yet has no entry: it may list any replica.
#[derive(Debug, Default)]
pub(crate) struct Written(HashMap<(PathBuf, OffsetCheckpoint), HashSet<TopicPartition>>);

impl Written {
    fn may_mention(
        &self,
        dir: &LogDir,
        checkpoint: OffsetCheckpoint,
        name: &TopicPartition,
    ) -> bool {
        let left = self.0.get(&(dir.path().to_owned(), checkpoint));
        left.is_none_or(|left| left.contains(name))
    }
}

impl Replicas {
    /// Writes a checkpoint of all directories, unless nothing has changed.
    pub(crate) async fn write_if_behind(self: &Arc<Self>, checkpoint: OffsetCheckpoint) {
        if self.context.behind.take(checkpoint) {
            self.in_background(move |replicas| replicas.write_checkpoint(checkpoint, |_| true))
                .await;
        }
    }

    /// Writes all checkpoints of the directories whose paths match `of`. Blocks on disk I/O.
    pub(crate) fn write_checkpoints(&self, of: impl Fn(&Path) -> bool) {
        for checkpoint in OF_REPLICAS {
            self.write_checkpoint(checkpoint, &of);
        }
    }

    /// Records that a replica has left `dir`, whose checkpoints may still list it.
    pub(crate) fn has_left(&self, dir: &LogDir, name: &TopicPartition) {
        let mut written = self.written();
        for checkpoint in OF_REPLICAS {
            if let Some(left) = written.0.get_mut(&(dir.path().to_owned(), checkpoint)) {
                left.insert(name.clone());
            }
        }
    }

    /// Rewrites the checkpoints of `dir` that may still list `name`, so that stale offsets are not
    /// applied to a new log with that name.
    pub(crate) fn forget_checkpoints(&self, dir: &LogDir, name: &TopicPartition) {
        for checkpoint in OF_REPLICAS {
            let may_mention = self.written().may_mention(dir, checkpoint, name);
            if may_mention {
                self.write_checkpoint(checkpoint, |path| path == dir.path());
            }
        }
    }

    pub(crate) fn write_checkpoint(
        &self,
        checkpoint: OffsetCheckpoint,
        of: impl Fn(&Path) -> bool,
    ) {
        // Lock before collecting offsets, so that the later of two writers has the newer ones.
        let mut written = self.written();
        let dirs = self.dirs().dirs().iter();
        let dirs = dirs.filter(|dir| !dir.is_offline() && of(dir.path()));
        let mut of_dirs: Vec<(&LogDir, Vec<_>)> = dirs.map(|dir| (dir, Vec::new())).collect();
        for partition in self.online() {
            each_offset(&partition, checkpoint, |log, offset| {
                if let Some((_, offsets)) = of_dirs.iter_mut().find(|(dir, _)| dir.is(log.dir())) {
                    offsets.push((log.topic_partition().clone(), offset));
                }
            });
        }
        for (dir, offsets) in of_dirs {
            match dir.write_offsets(checkpoint, offsets.iter().map(|(name, at)| (name, *at))) {
                Ok(()) => {
                    written.0.insert((dir.path().to_owned(), checkpoint), HashSet::new());
                }
                Err(error) => {
                    self.context.behind.logs_changed();
                    report(dir.path(), checkpoint, &error);
                }
            }
        }
    }

    pub(crate) fn written(&self) -> MutexGuard<'_, Written> {
        self.written.lock()
    }
}

/// Visits the offsets to checkpoint for a partition's current log and its future log, if any.
fn each_offset(
    partition: &Partition,
    checkpoint: OffsetCheckpoint,
    mut visit: impl FnMut(&Log, i64),
) {
    // Hold both locks: a swap in between would visit one log twice and miss the other.
    let copy = partition.future.lock();
    let state = partition.lock();
    let high_watermark = state.replica.high_watermark();
    // Until the replica leads or has caught up, the next start must find a lost end too.
    let committed = state.checkpointed_end.as_deref().copied();
    let copy = copy.as_ref().map(|copy| &copy.log);
    for log in std::iter::once(&state.log).chain(copy) {
        let offset = match checkpoint {
            OffsetCheckpoint::HighWatermark => {
                committed.or_else(|| Some(high_watermark.min(log.log_end_offset())))
            }
            OffsetCheckpoint::RecoveryPoint => Some(log.recovery_point()),
            OffsetCheckpoint::LogStartOffset => log.log_start_offset_to_checkpoint(),
            OffsetCheckpoint::CleanerOffset => None,
        };
        if let Some(offset) = offset {
            visit(log, offset);
        }
    }
}

fn report(dir: &Path, checkpoint: OffsetCheckpoint, error: &log::Error) {
    if error.is_for_want_of_space() {
        // Retried once there is disk space. Until then, crash recovery scans more of the logs.
        tracing::debug!(dir = %dir.display(), ?checkpoint, "no disk space to write a checkpoint");
        return;
    }
    tracing::error!(dir = %dir.display(), ?checkpoint, "cannot write a checkpoint: {error}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_written_once_for_each_change() {
        let behind = Behind::default();
        assert!(OF_REPLICAS.into_iter().all(|checkpoint| behind.take(checkpoint)), "at the start");
        assert!(!OF_REPLICAS.into_iter().any(|checkpoint| behind.take(checkpoint)), "when idle");
        behind.high_watermark_moved();
        assert!(!behind.take(OffsetCheckpoint::RecoveryPoint));
        assert!(behind.take(OffsetCheckpoint::HighWatermark));
        assert!(!behind.take(OffsetCheckpoint::HighWatermark));
        behind.logs_changed();
        assert!(OF_REPLICAS.into_iter().all(|checkpoint| behind.take(checkpoint)));
    }
}
