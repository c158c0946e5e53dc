//! The free disk space of a log directory.
//!
//! A full disk must be detected before a write fails halfway. While space is low, client batches
//! are rejected and the remainder is reserved for offsets, metadata, checkpoints and compaction, so
//! that reads, commits and deletions still work. Appends resume as soon as space is freed.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use env::Files;

use crate::Error;

/// Free space is checked after this many bytes were appended, or sooner if the reserve is small.
const LOOK_AFTER_BYTES: u64 = 4 << 20;
/// The default reserve: one part in [`SHARE`] of the file system, at most [`SHARE_MAX`] bytes.
const SHARE: u64 = 20;
const SHARE_MAX: u64 = 1 << 30;

/// Tracks the free space of one file system.
#[derive(Debug)]
pub(crate) struct Room {
    /// Bytes to keep free.
    min_free: u64,
    /// Bytes appended since the free space was checked.
    appended: AtomicU64,
    is_low: AtomicBool,
}

impl Room {
    /// `min_free` as configured; `total` is the size of the file system, if known.
    pub(crate) fn new(min_free: Option<u64>, total: Option<u64>) -> Self {
        let share = || total.map_or(0, |total| (total / SHARE).min(SHARE_MAX));
        Self {
            min_free: min_free.unwrap_or_else(share),
            // Forces a check on the first append.
            appended: AtomicU64::new(u64::MAX / 2),
            is_low: AtomicBool::new(false),
        }
    }
}

impl Room {
    /// As [`LogDir::admit`](crate::LogDir::admit).
    pub(super) fn admit(&self, files: &Files, dir: &Path, bytes: usize) -> Result<(), Error> {
        let bytes = bytes as u64;
        if self.min_free == 0 {
            return Ok(());
        }
        let appended = self.appended.fetch_add(bytes, Ordering::Relaxed);
        let look_after = LOOK_AFTER_BYTES.min(self.min_free / 4);
        if appended < look_after && !self.is_low.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.appended.store(0, Ordering::Relaxed);
        // A file system that does not report its free space is not guarded.
        let Ok(free) = files.free_space(dir) else { return Ok(()) };
        let is_low = free < self.min_free.saturating_add(bytes);
        if self.is_low.swap(is_low, Ordering::Relaxed) != is_low {
            self.tell(dir, is_low, free);
        }
        if is_low {
            return Err(Error::LowSpace { dir: dir.to_owned(), free, min_free: self.min_free });
        }
        Ok(())
    }

    fn tell(&self, dir: &Path, is_low: bool, free: u64) {
        let (dir, min_free) = (dir.display(), self.min_free);
        if is_low {
            tracing::warn!(
                %dir, free, min_free,
                "the disk is nearly full: rejecting produce requests until space is freed \
                 (log.dirs.min.free.bytes)"
            );
        } else {
            tracing::info!(
                %dir,
                free,
                min_free,
                "disk space is available again; accepting produce requests"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_of_the_file_system_is_kept_free() {
        let kept = |min_free, total| Room::new(min_free, total).min_free;
        assert_eq!(kept(None, Some(100 << 20)), 5 << 20);
        assert_eq!(kept(None, Some(1 << 40)), 1 << 30);
        assert_eq!(kept(None, None), 0);
        assert_eq!(kept(Some(7), Some(1 << 40)), 7);
    }
}
