//! The checkpoints of the log directories: when they are written, and what they tell of replicas.
//!
//! One names all replicas of its directory, so writing it costs their number; it is written only when
//! one of them has changed since.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};

use log::{Log, LogDir, OffsetCheckpoint, TopicPartition};
use parking_lot::MutexGuard;

use crate::partition::Partition;
use crate::replicas::Replicas;

/// The checkpoints that tell of replicas.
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
    /// Nobody knows what the last process wrote.
    fn default() -> Self {
        let behind = || AtomicBool::new(true);
        Self { high_watermarks: behind(), recovery_points: behind(), log_starts: behind() }
    }
}

impl Behind {
    /// A high watermark has moved. Called for every append, so the flag is only read as a rule.
    pub(crate) fn high_watermark_moved(&self) {
        note(&self.high_watermarks);
    }

    /// More of a log is on the disk.
    pub(crate) fn recovery_point_moved(&self) {
        note(&self.recovery_points);
    }

    /// A log begins elsewhere or ends earlier, or there are other logs.
    pub(crate) fn logs_changed(&self) {
        for flag in [&self.high_watermarks, &self.recovery_points, &self.log_starts] {
            note(flag);
        }
    }

    /// Tells whether a checkpoint has to be written, which counts as done from now on.
    fn take(&self, checkpoint: OffsetCheckpoint) -> bool {
        let is_behind = match checkpoint {
            OffsetCheckpoint::HighWatermark => &self.high_watermarks,
            OffsetCheckpoint::RecoveryPoint => &self.recovery_points,
            OffsetCheckpoint::LogStartOffset => &self.log_starts,
            // The log writes it itself.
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
/// that this process has not written yet has no entry: it may tell of anything.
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

    /// Writes all checkpoints of the directories that `of` picks by their paths. Waits for the
    /// disk.
    pub(crate) fn write_checkpoints(&self, of: impl Fn(&Path) -> bool) {
        for checkpoint in OF_REPLICAS {
            self.write_checkpoint(checkpoint, &of);
        }
    }

    /// A replica has left a directory, whose checkpoints may still tell of it.
    pub(crate) fn has_left(&self, dir: &LogDir, name: &TopicPartition) {
        let mut written = self.written();
        for checkpoint in OF_REPLICAS {
            if let Some(left) = written.0.get_mut(&(dir.path().to_owned(), checkpoint)) {
                left.insert(name.clone());
            }
        }
    }

    /// Writes the checkpoints of a directory if they may still tell something of a log of that name:
    /// it would be taken for what is true of one that is made there now.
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
        // Held while offsets are collected, too: of two writers the later one knows better.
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

/// Visits what a checkpoint says of a partition: of the log in use, and of a copy on its way to
/// another directory.
fn each_offset(
    partition: &Partition,
    checkpoint: OffsetCheckpoint,
    mut visit: impl FnMut(&Log, i64),
) {
    // Both at once: a swap between the two would show one log twice, and the other not at all.
    let copy = partition.future.lock();
    let state = partition.lock();
    let high_watermark = state.replica.high_watermark();
    let copy = copy.as_ref().map(|copy| &copy.log);
    for log in std::iter::once(&state.log).chain(copy) {
        let offset = match checkpoint {
            OffsetCheckpoint::HighWatermark => Some(high_watermark.min(log.log_end_offset())),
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
        // The next one is written when there is room; a start after a crash looks at more until then.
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
