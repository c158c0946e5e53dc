//! A file that only holds disk space, in case another program fills the disk to its last block.
//!
//! A node must store a lower retention or a topic's deletion before it can free anything. Removing
//! the ballast makes room for that record, and for a restart.

use std::path::Path;

use env::{Files, OpenOptions, Random};

/// Apache Kafka ignores files in a log directory that it does not know.
const FILE: &str = ".ottla_ballast";

/// Writes the ballast unless it is there. After a failure, the next call tries again.
pub(super) fn write(files: &Files, dir: &Path, len: u64, random: &Random) {
    let path = dir.join(FILE);
    let is_unbounded = || files.space(dir).is_ok_and(|space| space.total == u64::MAX);
    if files.metadata(&path).is_ok_and(|it| it.len == len) || is_unbounded() {
        return;
    }
    // Zeros would take no space on a file system that compresses.
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < len.min(256 << 10) {
        bytes.extend(random.below(u64::MAX).to_le_bytes());
    }
    let written = files.open(&path, OpenOptions::truncate()).and_then(|file| {
        (0..len).step_by(bytes.len().max(1)).try_for_each(|at| file.write_all_at(&bytes, at))?;
        file.set_len(len)
    });
    if let Err(error) = written {
        tracing::debug!("cannot write {}: {error}", path.display());
    }
}

pub(super) fn release(files: &Files, dir: &Path) {
    if files.remove_file(dir.join(FILE)).is_ok() {
        tracing::warn!(
            dir = %dir.display(),
            "the disk is full: removed {FILE} to make room for metadata. Shorten the retention, or \
             delete records or topics"
        );
    }
}

/// Removes the ballast if less space is free than it holds.
pub(crate) fn release_if_full(files: &Files, dir: &Path) {
    if let Ok(ballast) = files.metadata(dir.join(FILE))
        && files.free_space(dir).is_ok_and(|free| free < ballast.len)
    {
        release(files, dir);
    }
}
