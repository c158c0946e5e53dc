//! The progress of a cleaning, in memory and in the checkpoint.

use std::sync::Arc;

use super::Cleaning;
use crate::Error;
use crate::log::Log;
use crate::log::cleaned_up_to::{self, CleanedUpTo};

impl Cleaning {
    /// Records the completed cleaning in the log, unless the log was replaced or truncated since.
    /// Returns whether it was recorded.
    pub fn finish(&self, log: &mut Log, end_offset: i64) -> bool {
        let counts =
            Arc::ptr_eq(log.home(), &self.home) && self.truncations == log.home().truncations();
        if counts {
            log.cleaned_up_to = CleanedUpTo::offset(end_offset);
        }
        counts
    }

    /// Writes how far the log is cleaned to the checkpoint of its directory, unless it was closed
    /// meanwhile. Blocks on disk I/O.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline.
    pub fn write_progress(&self, offset: i64) -> Result<(), Error> {
        let is_open = || self.home.check_open().is_ok();
        cleaned_up_to::write(&self.home.dir, &self.topic_partition, Some(offset), is_open)
    }
}
