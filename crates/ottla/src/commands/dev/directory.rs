//! The temporary directory of `ottla dev`, and the removal of those that killed servers have left.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use env::Random;

const PREFIX: &str = "ottla-dev-";
const DIGITS: usize = 16;

/// A private directory that is locked while its process lives, and deleted on drop.
pub(super) struct Directory {
    pub(super) path: PathBuf,
    _lock: File,
}

impl Directory {
    pub(super) fn create(parent: &Path) -> io::Result<Self> {
        loop {
            let name = format!("{PREFIX}{:0DIGITS$x}", Random::os().u64());
            let path = std::path::absolute(parent.join(name))?;
            DirBuilder::new().mode(0o700).create(&path)?;
            // Until it is locked, another server's sweep may delete it.
            let lock = match File::open(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                opened => opened?,
            };
            // On a file system without locks, no sweep gets the lock either.
            _ = lock.lock();
            if path.try_exists()? {
                return Ok(Self { path, _lock: lock });
            }
        }
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // What cannot be deleted now is left to the next sweep.
        _ = fs::remove_dir_all(&self.path);
    }
}

/// Deletes the directories beside `own` that have the same owner and that no server has locked.
pub(super) fn sweep(own: &Path) -> io::Result<()> {
    let user = fs::metadata(own)?.uid();
    for entry in fs::read_dir(own.parent().unwrap_or(own))?.flatten() {
        let name = entry.file_name();
        let digits = name.to_str().and_then(|name| name.strip_prefix(PREFIX)).unwrap_or_default();
        if digits.len() == DIGITS
            && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
            && entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == user)
            && let Ok(lock) = File::open(entry.path())
            && lock.try_lock().is_ok()
        {
            drop(Directory { path: entry.path(), _lock: lock });
        }
    }
    Ok(())
}
