//! A temporary directory for one test or one run of a tool.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

/// An empty directory on a real file system. Dropping it removes it with its content. Each test
/// creates its own.
#[derive(Debug)]
pub struct TempDir(PathBuf);

static COUNT: AtomicU32 = AtomicU32::new(0);

impl TempDir {
    /// Creates a directory in the system's directory for temporary files (`TMPDIR`).
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn new() -> std::io::Result<Self> {
        loop {
            let count = COUNT.fetch_add(1, Ordering::Relaxed);
            let name = format!("ottla-{}-{count}", std::process::id());
            let path = std::env::temp_dir().join(name);
            match std::fs::create_dir(&path) {
                Ok(()) => return Ok(Self(path)),
                // An earlier process with the same id left this directory.
                Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        // A directory that stays causes no harm, and `drop` cannot return an error.
        _ = std::fs::remove_dir_all(&self.0);
    }
}
