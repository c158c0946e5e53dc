//! Up to where a log was compacted, in memory and in the `cleaner-offset-checkpoint` of its directory.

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

    /// What the checkpoint says of a log in this range. What a crash cut off, and what comes to lie
    /// there, was not cleaned: a tombstone taken for clean would go before what it deletes.
    pub(crate) fn load(
        checkpoint: Option<i64>,
        (log_start_offset, log_end_offset): (i64, i64),
        dir: &LogDir,
        topic_partition: &TopicPartition,
    ) -> Result<Self, Error> {
        let mut loaded = Self(checkpoint);
        if checkpoint.is_some_and(|offset| offset > log_end_offset) {
            match loaded.lower(log_start_offset, dir, topic_partition) {
                // It is known here; the next cleaning writes it.
                Err(error) if error.is_for_want_of_space() => {}
                lowered => lowered?,
            }
        }
        Ok(loaded)
    }

    /// What is cut off and written again was not cleaned. Waits for the disk.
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

    /// Forgets it, for the log is going away. Waits for the disk.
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

/// Replaces or removes the entry of one log in the checkpoint, if `applies` once no one else writes
/// it.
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
