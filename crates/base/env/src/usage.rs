//! The resources that the process uses.

use std::time::Duration;

use rustix::process::{Resource, getrlimit};

/// The resources that the process has used so far or uses at present. A value that the system does
/// not report is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The processor time of all threads.
    pub cpu: Duration,
    /// The memory in RAM.
    pub resident_bytes: u64,
    /// The size of the address space.
    pub virtual_bytes: u64,
    /// The number of open files and connections.
    pub open_files: u64,
    /// The limit of open files and connections.
    pub open_files_max: u64,
    pub threads: u64,
    /// The start time of the process, since 1970.
    pub started: Duration,
    /// The bytes that were read from disks for this process.
    pub disk_read_bytes: u64,
    /// The bytes that were written to disks for this process.
    pub disk_write_bytes: u64,
}

pub(crate) fn os() -> Usage {
    Usage {
        open_files_max: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        ..crate::platform::usage::measure()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_told() {
        let usage = os();
        assert!(usage.resident_bytes > 1 << 16 && usage.open_files > 2);
        assert_eq!(usage.threads == 0, crate::platform::IS_PORTABLE);
        assert!(usage.started > Duration::from_secs(1_600_000_000), "{usage:?}");
    }
}
