//! The free disk space of a log directory.
//!
//! A full disk must be detected before a write fails halfway. Each kind of [`Writer`] stops at its
//! own share of the reserve. The rest is left to metadata and checkpoints, so that deletions still
//! work. Appends resume as soon as space is freed.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use env::Files;

use crate::dir::ballast;
use crate::{Error, LogDir};

/// Free space is checked after this many bytes were appended, or sooner if the reserve is small.
const LOOK_AFTER_BYTES: u64 = 4 << 20;
/// The default reserve: one part in [`SHARE`] of the file system, at most [`SHARE_MAX`] bytes.
const SHARE: u64 = 20;
const SHARE_MAX: u64 = 1 << 30;
/// The largest part of the reserve that only metadata and checkpoints may use.
const METADATA_BYTES_MAX: u64 = 16 << 20;

/// Who appends to a log, in the order in which they stop while a disk fills up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// Leaves the whole reserve free.
    Client,
    /// Leaves half of it. So where all disks fill up alike, leaders stop first, and no ISR shrinks.
    Follower,
    /// Coordinators, transaction markers and compaction.
    Internal,
}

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

    /// After a failed write, so that appends do not use up the space of the ballast.
    pub(super) fn check_next_append(&self) {
        self.appended.store(u64::MAX / 2, Ordering::Relaxed);
    }

    /// The most bytes that are appended between two checks.
    fn margin(&self) -> u64 {
        LOOK_AFTER_BYTES.min(self.min_free / 4)
    }

    /// The free space that periodic checks keep by evicting trash, so that appends rarely have to.
    pub(super) fn free_beside_trash(&self) -> u64 {
        self.min_free.saturating_mul(2)
    }

    fn reserve(&self, writer: Writer) -> u64 {
        match writer {
            Writer::Client => self.min_free,
            Writer::Follower => self.min_free / 2,
            Writer::Internal => METADATA_BYTES_MAX.min(self.min_free / 4),
        }
    }

    /// Updates `is_low` before a write of `bytes`, and returns the free bytes. `None` if the file
    /// system does not report them; it is then not guarded.
    fn look(&self, files: &Files, dir: &Path, bytes: u64) -> Option<u64> {
        self.appended.store(0, Ordering::Relaxed);
        let free = files.free_space(dir).ok()?;
        // Space stays low until the whole margin is free, so that the state does not flap.
        let wanted = if self.is_low.load(Ordering::Relaxed) { u64::MAX } else { bytes };
        let is_low = free < self.min_free.saturating_add(wanted.min(self.margin()));
        if self.is_low.swap(is_low, Ordering::Relaxed) != is_low {
            self.tell(dir, is_low, free);
        }
        Some(free)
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

impl LogDir {
    /// Checks that a client's `bytes` leave enough free disk space (`log.dirs.min.free.bytes`).
    ///
    /// # Errors
    /// [`Error::LowSpace`]. It clears when space is freed.
    pub fn admit(&self, bytes: usize) -> Result<(), Error> {
        self.admit_for(Writer::Client, bytes)
    }

    /// Checks that `bytes` more leave the writer's share of the reserve free.
    ///
    /// # Errors
    /// [`Error::LowSpace`]. It clears when space is freed.
    pub fn admit_for(&self, writer: Writer, bytes: usize) -> Result<(), Error> {
        let (room, bytes) = (&self.0.room, bytes as u64);
        if room.min_free == 0 {
            return Ok(());
        }
        let appended = room.appended.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes);
        if appended < room.margin() && !self.is_low() {
            return Ok(());
        }
        self.free_trash(room.min_free.saturating_add(bytes).saturating_add(2 * room.margin()));
        let Some(free) = room.look(self.files(), self.path(), bytes) else { return Ok(()) };
        if free < room.reserve(writer).saturating_add(bytes) {
            let dir = self.path().to_owned();
            return Err(Error::LowSpace { dir, free, min_free: room.min_free });
        }
        Ok(())
    }

    /// Whether the last check found the free space at the reserve or below it.
    pub fn is_low(&self) -> bool {
        self.0.room.is_low.load(Ordering::Relaxed)
    }

    /// Checks the free space, which other programs may have changed. Releases the ballast if the disk
    /// is full, and writes it when there is enough space again. Blocks on disk I/O.
    pub fn check_space(&self) {
        let (room, files, path) = (&self.0.room, self.files(), self.path());
        if self.is_offline() {
            return;
        }
        self.free_trash(room.free_beside_trash());
        ballast::release_if_full(files, path);
        let enough = room.min_free.saturating_add(4 * room.margin());
        if room.min_free > 0 && room.look(files, path, 0).is_some_and(|free| free >= enough) {
            ballast::write(files, path, room.margin(), &self.encryption().random);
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
