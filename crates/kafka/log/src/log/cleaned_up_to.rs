//! The offset up to which a log was compacted, in memory and in the `cleaner-offset-checkpoint` of
//! its directory.

use crate::{Error, LogDir, OffsetCheckpoint, TopicPartition};

/// The first offset that no cleaning has covered; none for a log that never was compacted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CleanedUpTo(Option<i64>);

impl CleanedUpTo {
    pub(crate) fn offset(offset: i64) -> Self {
        Self(Some(offset))
    }

    pub(crate) fn get(self) -> Option<i64> {
        self.0
    }

    /// Fits the checkpointed offset to the log's range. Offsets that a crash truncated are dirty
    /// when they are rewritten: a tombstone mistaken for clean would be removed before the records
    /// that it deletes.
    pub(crate) fn load(
        checkpoint: Option<i64>,
        (log_start_offset, log_end_offset): (i64, i64),
        dir: &LogDir,
        topic_partition: &TopicPartition,
    ) -> Result<Self, Error> {
        let mut loaded = Self(checkpoint);
        if checkpoint.is_some_and(|offset| offset > log_end_offset) {
            match loaded.lower(log_start_offset, dir, topic_partition) {
                // The offset is kept in memory; the next cleaning writes it.
                Err(error) if error.is_for_want_of_space() => {}
                lowered => lowered?,
            }
        }
        Ok(loaded)
    }

    /// Lowers the offset on truncation, since rewritten offsets are dirty. Blocks on disk I/O.
    pub(crate) fn lower(
        &mut self,
        offset: i64,
        dir: &LogDir,
        topic_partition: &TopicPartition,
    ) -> Result<(), Error> {
        if self.0.is_none_or(|cleaned| cleaned <= offset) {
            return Ok(());
        }
        self.0 = Some(offset);
        write(dir, topic_partition, Some(offset), || true)
    }

    /// Removes the checkpoint entry of a log that is being removed. Blocks on disk I/O.
    pub(crate) fn forget(
        self,
        dir: &LogDir,
        topic_partition: &TopicPartition,
    ) -> Result<(), Error> {
        match self.0 {
            Some(_) => write(dir, topic_partition, None, || true),
            None => Ok(()),
        }
    }
}

/// Replaces or removes the entry of one log in the checkpoint, if `applies` holds under the
/// checkpoint's lock.
pub(crate) fn write(
    dir: &LogDir,
    topic_partition: &TopicPartition,
    offset: Option<i64>,
    applies: impl FnOnce() -> bool,
) -> Result<(), Error> {
    dir.update_offsets(OffsetCheckpoint::CleanerOffset, |offsets| {
        if !applies() {
            return false;
        }
        let before = match offset {
            Some(offset) => offsets.insert(topic_partition.clone(), offset),
            None => offsets.remove(topic_partition),
        };
        before != offset
    })
}
