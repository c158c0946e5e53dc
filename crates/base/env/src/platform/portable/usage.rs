//! The resource usage of this process, except for the number of threads.

use std::time::Duration;

use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System};

use crate::Usage;

pub(crate) fn measure() -> Usage {
    let Ok(mut system) = System::new() else { return Usage::default() };
    let own = Pid::from_u32(std::process::id());
    let wanted =
        ProcessRefreshKind::nothing().without_tasks().with_cpu().with_memory().with_disk_usage();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[own]), false, wanted);
    system.process(own).map_or_else(Usage::default, |process| Usage {
        cpu: Duration::from_millis(process.accumulated_cpu_time()),
        resident_bytes: process.memory(),
        virtual_bytes: process.virtual_memory(),
        open_files: std::fs::read_dir("/dev/fd").map_or(0, |files| files.count() as u64),
        started: Duration::from_secs(process.start_time()),
        disk_read_bytes: process.disk_usage().total_read_bytes,
        disk_write_bytes: process.disk_usage().total_written_bytes,
        ..Usage::default()
    })
}
