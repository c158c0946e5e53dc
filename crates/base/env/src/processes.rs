//! The other processes of this machine.

use std::io;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    pub id: u32,
    /// The command line.
    pub words: Vec<String>,
    /// The working directory.
    pub folder: PathBuf,
}

impl Process {
    /// Asks the process to end (SIGTERM).
    ///
    /// # Errors
    /// The process belongs to another user. If it has ended already, this is not an error.
    pub fn terminate(&self) -> io::Result<()> {
        let id = i32::try_from(self.id).ok().and_then(rustix::process::Pid::from_raw);
        let Some(id) = id else { return Ok(()) };
        match rustix::process::kill_process(id, rustix::process::Signal::TERM) {
            Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns all processes except this one that this user may see.
pub(crate) fn all() -> Vec<Process> {
    let own = std::process::id();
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
    ids.filter(|id| *id != own).filter_map(look_at).collect()
}
