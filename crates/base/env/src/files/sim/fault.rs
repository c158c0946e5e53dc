//! Errors that a simulated disk returns on demand.

use std::io;
use std::path::Path;

use rustix::io::Errno;

/// The kind of operation that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskOperation {
    /// Opens or creates a file, or creates a directory.
    Open,
    /// Reads a file.
    Read,
    /// Writes to a file or changes its length. A write that fails still writes the first half.
    Write,
    /// Syncs a file or directory. After a failure, the file's unsynced data is lost at the next
    /// power loss even if a later sync succeeds, as on Linux.
    Sync,
    Rename,
    /// Removes a file or directory.
    Remove,
    /// Lists a directory.
    List,
}

impl DiskOperation {
    /// Tells whether the operation changes the disk's content, or the content after a power loss.
    pub(super) fn changes(self) -> bool {
        match self {
            Self::Open | Self::Write | Self::Sync | Self::Rename | Self::Remove => true,
            Self::Read | Self::List => false,
        }
    }
}

/// A fault for [`SimDisk::inject`](super::SimDisk::inject). By default it affects every operation
/// of its kind, on all paths, from then on.
#[derive(Clone, Debug)]
pub struct DiskFault {
    operation: DiskOperation,
    path: String,
    skip: u64,
    times: u64,
    error: Errno,
}

impl DiskFault {
    /// Makes an operation fail with an I/O error (`EIO`).
    #[must_use]
    pub fn io(operation: DiskOperation) -> Self {
        let (path, skip, times) = (String::new(), 0, u64::MAX);
        Self { operation, path, skip, times, error: Errno::IO }
    }

    /// Makes writes fail because the disk is full (`ENOSPC`).
    #[must_use]
    pub fn full() -> Self {
        Self { error: Errno::NOSPC, ..Self::io(DiskOperation::Write) }
    }

    /// Limits the fault to paths that contain `part`.
    #[must_use]
    pub fn on(self, part: &str) -> Self {
        Self { path: part.to_owned(), ..self }
    }

    /// Lets the first `skip` operations succeed.
    #[must_use]
    pub fn after(self, skip: u64) -> Self {
        Self { skip, ..self }
    }

    /// Removes the fault after `times` failures.
    #[must_use]
    pub fn times(self, times: u64) -> Self {
        Self { times, ..self }
    }

    /// Counts the operation. Returns the error if the fault affects it.
    pub(super) fn strike(&mut self, operation: DiskOperation, path: &Path) -> Option<io::Error> {
        let meant = self.operation == operation
            && self.times > 0
            && path.to_string_lossy().contains(&self.path);
        if !meant {
            return None;
        }
        if self.skip > 0 {
            self.skip -= 1;
            return None;
        }
        self.times -= 1;
        Some(self.error.into())
    }
}
