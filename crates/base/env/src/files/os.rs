//! The machine's real file systems.

use std::io::{self, IoSlice};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use super::{ColdCache, DirEntry, Metadata, OpenOptions, OsFile, Space};
use crate::open_files::retrying;
use crate::platform;

/// The kernel's limit on pieces per call (`IOV_MAX`).
const PIECES_PER_CALL_MAX: usize = 1024;

static IS_SYNC_DISABLED: AtomicBool = AtomicBool::new(false);

pub(super) fn disable_sync() {
    IS_SYNC_DISABLED.store(true, Ordering::Relaxed);
}

/// Runs a sync call, unless syncing is disabled.
pub(super) fn sync(call: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    if IS_SYNC_DISABLED.load(Ordering::Relaxed) { Ok(()) } else { call() }
}

pub(super) fn open(path: &Path, options: OpenOptions) -> io::Result<Arc<OsFile>> {
    let file = open_descriptor(path, options)?;
    if options.drop_behind {
        return Ok(OsFile::with_drop_behind(file, path, ColdCache::of_process()));
    }
    Ok(Arc::new(OsFile::new(file)))
}

pub(super) fn open_descriptor(path: &Path, options: OpenOptions) -> io::Result<std::fs::File> {
    retrying(|| open_once(path, options))
}

fn open_once(path: &Path, options: OpenOptions) -> io::Result<std::fs::File> {
    let OpenOptions { write, create, create_new, truncate, private, direct, .. } = options;
    let mut opener = std::fs::OpenOptions::new();
    opener
        .read(true)
        .write(write)
        .create(create)
        .create_new(create_new)
        .truncate(truncate)
        .mode(if private { 0o600 } else { 0o666 });
    let flags = if direct { platform::files::DIRECT_IO } else { 0 };
    // With `relatime`, the first read after each write would update the inode again.
    // An exclusive creation could not be repeated.
    if write && !create_new {
        match opener.custom_flags(flags | platform::files::NO_ATIME).open(path) {
            // Only the file's owner may use the flag.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            opened => return opened,
        }
    }
    opener.custom_flags(flags).open(path)
}

pub(super) fn write_vectored_at(
    file: &std::fs::File,
    mut pieces: &mut [IoSlice<'_>],
    mut offset: u64,
) -> io::Result<()> {
    // With empty pieces at the start, a write of zero bytes would look like a full disk.
    IoSlice::advance_slices(&mut pieces, 0);
    while !pieces.is_empty() {
        let batch = &pieces[..pieces.len().min(PIECES_PER_CALL_MAX)];
        match rustix::io::pwritev(file, batch, offset) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                IoSlice::advance_slices(&mut pieces, written);
                offset += written as u64;
            }
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

pub(super) fn read_dir(path: &Path) -> io::Result<Vec<DirEntry>> {
    let mut entries = Vec::new();
    for entry in retrying(|| std::fs::read_dir(path))? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let is_dir = if kind.is_symlink() {
            std::fs::metadata(entry.path()).is_ok_and(|target| target.is_dir())
        } else {
            kind.is_dir()
        };
        entries.push(DirEntry { name: entry.file_name().to_string_lossy().into_owned(), is_dir });
    }
    entries.sort();
    Ok(entries)
}

pub(super) fn sync_dir(path: &Path) -> io::Result<()> {
    let dir = retrying(|| std::fs::File::open(path))?;
    sync(|| dir.sync_all())
}

pub(super) fn sync_file_system(path: &Path) -> io::Result<()> {
    let dir = retrying(|| std::fs::File::open(path))?;
    sync(|| platform::files::sync_file_system(&dir))
}

pub(super) fn metadata(path: &Path) -> io::Result<Metadata> {
    let metadata = std::fs::metadata(path)?;
    Ok(Metadata {
        len: metadata.len(),
        is_dir: metadata.is_dir(),
        modified_ms: metadata.modified().map_or(0, ms_since_epoch),
        created_ns: metadata.created().ok().and_then(ns_since_epoch),
    })
}

pub(super) fn space(path: &Path) -> io::Result<Space> {
    let stat = rustix::fs::statvfs(path)?;
    Ok(Space {
        total: stat.f_blocks.saturating_mul(stat.f_frsize),
        free: stat.f_bavail.saturating_mul(stat.f_frsize),
    })
}

/// The machine's start, the file system's, and the folder's own number, which a copy of it does not
/// have. A volume that is detached loses its page cache, although the machine keeps running.
pub(super) fn lifetime(folder: &Path) -> Option<String> {
    let boot = platform::files::boot_id()?;
    let stat = rustix::fs::stat(folder).ok()?;
    let mount = platform::files::mount_number(stat.st_dev).unwrap_or(0);
    Some(format!("{}/{}/{mount}/{}", boot.trim(), stat.st_dev, stat.st_ino))
}

fn ns_since_epoch(time: SystemTime) -> Option<i64> {
    i64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()
}

fn ms_since_epoch(time: SystemTime) -> i64 {
    match time.duration_since(UNIX_EPOCH) {
        Ok(since) => i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
        Err(before) => i64::try_from(before.duration().as_millis()).map_or(i64::MIN, |ms| -ms),
    }
}
