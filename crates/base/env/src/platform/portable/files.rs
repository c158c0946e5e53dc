//! Hints to the page cache, and facts about file systems.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// POSIX has no flag for it.
pub(crate) const DIRECT_IO: i32 = 0;
/// POSIX has no flag for it.
pub(crate) const NO_ATIME: i32 = 0;

/// Does nothing: the next sync writes the range.
pub(crate) fn begin_writeback(_file: &File, _offset: u64, _len: u64) {}

/// Fails, so that the caller reads as usual.
pub(crate) fn read_once(_file: &File, _buf: &mut [u8], _offset: u64) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Fails: POSIX has no read that does not wait for the disk.
pub(crate) fn read_cached(_file: &File, _buf: &mut [u8], _offset: u64) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Returns none, since they could not be evicted again.
pub(crate) fn absent_pages(_file: &File, _range: Range<u64>) -> Vec<Range<u64>> {
    Vec::new()
}

/// Does nothing: macOS has no `posix_fadvise`.
pub(crate) fn evict(_file: &File, _range: &Range<u64>) {}

/// Does nothing: only ext4 gains from preallocation.
pub(crate) fn reserve(_file: &File, _offset: u64, _len: u64) {}

/// Fails, so that the caller syncs file by file. POSIX's `sync` neither waits nor reports errors.
pub(crate) fn sync_file_system(_dir: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Without a boot ID, a node treats each crash as a power loss, as Apache Kafka does.
pub(crate) fn boot_id() -> Option<String> {
    None
}

pub(crate) fn mount_number(_device: rustix::fs::Dev) -> Option<u64> {
    None
}

/// A mount point is on another device than its parent.
pub(crate) fn mount_points_above(path: &Path) -> Option<Vec<PathBuf>> {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let existing = path.ancestors().find(|ancestor| ancestor.exists())?;
    let points = existing.ancestors().filter(|dir| device(dir) != dir.parent().and_then(device));
    Some(points.map(Path::to_owned).collect())
}

#[cfg(target_os = "macos")]
pub(crate) fn file_system_type(path: &Path) -> Option<String> {
    let name = rustix::fs::statfs(path).ok()?.f_fstypename.map(i8::cast_unsigned);
    Some(std::ffi::CStr::from_bytes_until_nul(&name).ok()?.to_string_lossy().into_owned())
}

#[cfg(not(target_os = "macos"))]
pub(crate) fn file_system_type(_path: &Path) -> Option<String> {
    None
}
