//! Processes and their limits.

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

/// When memory is short, the system then kills that process rather than the node.
pub(crate) fn prefer_for_oom_kill(id: u32) {
    _ = std::fs::write(format!("/proc/{id}/oom_score_adj"), "500");
}

/// Lets other threads see whether a thread is blocked.
pub(crate) struct ThreadState(PathBuf);

impl ThreadState {
    pub(crate) fn current() -> Option<Self> {
        let thread = std::fs::read_link("/proc/thread-self").ok()?;
        Some(Self(PathBuf::from("/proc").join(thread).join("stat")))
    }

    pub(crate) fn is_blocked(&self) -> bool {
        // The state follows the thread's name, which is in parentheses.
        let stat = std::fs::read_to_string(&self.0).unwrap_or_default();
        stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with(['D', 'S']))
    }
}
