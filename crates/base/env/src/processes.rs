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
    crate::platform::process::all().into_iter().filter(|process| process.id != own).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_process_is_listed_once_with_its_arguments_and_directory() {
        let own = super::Process {
            id: std::process::id(),
            words: std::env::args().collect(),
            folder: std::env::current_dir().unwrap(),
        };
        let all = crate::platform::process::all();
        assert_eq!(all.iter().filter(|process| **process == own).count(), 1);
        assert!(!super::all().contains(&own));
    }
}
