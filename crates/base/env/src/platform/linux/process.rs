//! Processes, their limits and their priorities.

use std::path::PathBuf;

use crate::Process;

/// Only the hard limit bounds the soft limit of open files.
pub(crate) const OPEN_FILES_MAX: Option<u64> = None;

pub(crate) fn all() -> Vec<Process> {
    let Ok(entries) = std::fs::read_dir("/proc") else { return Vec::new() };
    let ids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());
    let look_at = |id: u32| {
        let folder = PathBuf::from(format!("/proc/{id}"));
        let line = std::fs::read(folder.join("cmdline")).ok()?;
        let words = line.split(|byte| *byte == 0).filter(|word| !word.is_empty());
        let words = words.map(|word| String::from_utf8_lossy(word).into_owned()).collect();
        let folder = std::fs::read_link(folder.join("cwd")).unwrap_or_default();
        Some(Process { id, words, folder })
    };
    ids.filter_map(look_at).collect()
}

pub(crate) fn lower_thread_priority() {
    /// When the processors are busy, such a thread gets about a tenth of the time of others.
    const NICENESS: i32 = 10;
    // On Linux this changes only the current thread. If it fails, everything still works, but
    // less smoothly.
    _ = rustix::process::nice(NICENESS);
}

/// When memory is short, the system then kills that process rather than the node.
pub(crate) fn prefer_for_oom_kill(id: u32) {
    _ = std::fs::write(format!("/proc/{id}/oom_score_adj"), "500");
}
