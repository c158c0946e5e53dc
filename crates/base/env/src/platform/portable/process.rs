//! Processes and their limits.

use std::path::Path;

use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind};

use crate::Process;

/// `OPEN_MAX` of macOS. Its hard limit says "unlimited", but the kernel may not grant more.
pub(crate) const OPEN_FILES_MAX: Option<u64> = Some(10_240);

pub(crate) fn all() -> Vec<Process> {
    let Ok(mut system) = System::new() else { return Vec::new() };
    let wanted = ProcessRefreshKind::nothing().without_tasks();
    let wanted = wanted.with_cmd(UpdateKind::Always).with_cwd(UpdateKind::Always);
    system.refresh_processes_specifics(ProcessesToUpdate::All, false, wanted);
    let convert = |process: &sysinfo::Process| Process {
        id: process.pid().as_u32(),
        words: process.cmd().iter().map(|word| word.to_string_lossy().into_owned()).collect(),
        folder: process.cwd().map(Path::to_owned).unwrap_or_default(),
    };
    system.processes().values().map(convert).collect()
}

/// Does nothing: only Linux has an OOM score.
pub(crate) fn prefer_for_oom_kill(_id: u32) {}

/// POSIX cannot tell whether another thread is blocked.
pub(crate) enum ThreadState {}

impl ThreadState {
    pub(crate) fn current() -> Option<Self> {
        None
    }

    pub(crate) fn is_blocked(&self) -> bool {
        match *self {}
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    #[test]
    fn a_thread_is_not_listed() {
        let is_listed = std::thread::spawn(|| {
            let thread = std::fs::read_link("/proc/thread-self").unwrap();
            super::all().iter().any(|process| thread.ends_with(process.id.to_string()))
        });
        assert!(!is_listed.join().unwrap());
    }
}
