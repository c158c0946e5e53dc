//! Completes a move between directories: the future log becomes the current log.

use crate::dirs::LogDirs;
use crate::log::Log;
use crate::{Error, ReplicaDirName, ReplicaKind};

impl LogDirs {
    /// Renames a future log to the current log's name and swaps the two: afterwards `current` is
    /// the new log and `future` the old one. The old log keeps its name, for existing readers, and
    /// must be [`delete`](Self::delete)d next. With this order (Apache Kafka's), a crash in between
    /// leaves two complete logs, never none.
    ///
    /// State that cannot be derived from batches is carried over: leader epochs without records,
    /// producers whose records are gone, the log start.
    ///
    /// # Errors
    /// [`Error::UnexpectedOffset`] when the future log does not end where the current log ends;
    /// otherwise the directory cannot be renamed. Nothing has changed then.
    pub fn promote(&self, current: &mut Log, future: &mut Log) -> Result<(), Error> {
        let (offset, expected) = (future.log_end_offset(), current.log_end_offset());
        if offset != expected {
            return Err(Error::UnexpectedOffset { offset, expected });
        }
        current.restored_epoch().map_or(Ok(()), |epoch| future.confirm_restore(epoch))?;
        self.promote_alone(future, current.log_start_offset())?;
        future.epochs = current.epochs.clone();
        future.epochs_changed = true;
        std::mem::swap(&mut future.producers, &mut current.producers);
        std::mem::swap(current, future);
        Ok(())
    }

    /// Promotes a future log without regard to the previous current log. It begins at
    /// `log_start_offset` or later, in [0, its end].
    ///
    /// # Errors
    /// The directory cannot be renamed.
    pub fn promote_alone(&self, future: &mut Log, log_start_offset: i64) -> Result<(), Error> {
        if log_start_offset > 0 {
            future.advance_log_start_offset(log_start_offset)?;
            // Records whose deletion was acknowledged must not reappear after a crash.
            let name = future.topic_partition().clone();
            future.dir().keep_log_starts(&[(name, log_start_offset)])?;
        }
        let name = ReplicaDirName::format(future.topic_partition(), ReplicaKind::Current, 0);
        future.home().rename(&name)?;
        // The next flush makes the name durable.
        future.directory_changed = true;
        Ok(())
    }
}
