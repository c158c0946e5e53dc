//! How far a cleaning has come, in memory and on the disk.

use std::sync::Arc;

use super::Cleaning;
use crate::Error;
use crate::log::Log;
use crate::log::cleaned_up_to::{self, CleanedUpTo};

impl Cleaning {
    /// The log takes note that this cleaning came to its end, unless it is another log by now or was
    /// truncated since; whether it counts.
    pub fn finish(&self, log: &mut Log, end_offset: i64) -> bool {
        let counts = Arc::ptr_eq(log.home(), &self.home)
            && self.truncations == log.home().written().truncations;
        if counts {
            log.cleaned_up_to = CleanedUpTo::offset(end_offset);
        }
        counts
    }

    /// Writes how far the log is cleaned to the checkpoint of its directory, unless it was closed
    /// meanwhile. Waits for the disk.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline.
    pub fn write_progress(&self, offset: i64) -> Result<(), Error> {
        let is_open = || self.home.check_open().is_ok();
        cleaned_up_to::write(&self.home.dir, &self.topic_partition, Some(offset), is_open)
    }
}
