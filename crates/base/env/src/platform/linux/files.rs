//! Hints to the page cache, and facts about file systems.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use crate::files::mounts::entries;

pub(crate) const DIRECT_IO: i32 = rustix::fs::OFlags::DIRECT.bits().cast_signed();
pub(crate) const NO_ATIME: i32 = rustix::fs::OFlags::NOATIME.bits().cast_signed();
/// `f_type` of ext4.
const EXT4: rustix::fs::FsWord = 0xEF53;
/// The pages that a read brings into the cache are dropped afterwards. `rustix` has no name for it.
const RWF_DONTCACHE: u32 = 0x80;
const MOUNTS: &str = "/proc/self/mounts";

pub(crate) fn begin_writeback(file: &File, offset: u64, len: u64) {
    // When Linux is told that a range is not needed in the cache, it starts to write the range to
    // disk, and keeps it until then. This is only a hint to make a later sync shorter: if it fails,
    // the sync reports the error.
    _ = rustix::fs::fadvise(file, offset, NonZeroU64::new(len), rustix::fs::Advice::DontNeed);
}

/// Fails before Linux 6.14, and on file systems without `RWF_DONTCACHE`.
pub(crate) fn read_once(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    let flags = rustix::io::ReadWriteFlags::from_bits_retain(RWF_DONTCACHE);
    Ok(rustix::io::preadv2(file, &mut [io::IoSliceMut::new(buf)], offset, flags)?)
}

/// Reads as far as the page cache has the data, and fails with `WouldBlock` if it has none. That may
/// start the read from the disk. Fails before Linux 4.14, and on file systems without `RWF_NOWAIT`.
#[inline]
pub(crate) fn read_cached(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    // To this call, the offset -1 means the file position.
    i64::try_from(offset).map_err(io::Error::other)?;
    let flags = rustix::io::ReadWriteFlags::NOWAIT;
    Ok(rustix::io::preadv2(file, &mut [io::IoSliceMut::new(buf)], offset, flags)?)
}

/// Returns the whole pages of `range` that are not cached, or are still being read; none if the system
/// cannot tell. `range` starts at a page boundary.
pub(crate) fn absent_pages(file: &File, range: Range<u64>) -> Vec<Range<u64>> {
    let page_bytes = rustix::param::page_size() as u64;
    let count = (range.end - range.start) / page_bytes;
    let residency = residency(file, range.start, count as usize).unwrap_or_default();
    let mut absent = Vec::new();
    let mut start = range.start;
    // Only the lowest bit is defined.
    for run in residency.chunk_by(|one, next| one & 1 == next & 1) {
        let end = start + run.len() as u64 * page_bytes;
        if run[0] & 1 == 0 {
            absent.push(start..end);
        }
        start = end;
    }
    absent
}

/// Returns the result of `mincore` for `count` pages from `offset`.
#[allow(unsafe_code, reason = "rustix has no `mincore`")]
fn residency(file: &File, offset: u64, count: usize) -> Option<Vec<u8>> {
    let len = count * rustix::param::page_size();
    let offset = libc::off_t::try_from(offset).ok()?;
    let mut residency = vec![0_u8; count];
    // SAFETY: The kernel chooses an unused address, and nothing accesses the mapping before it is
    // removed. `mincore` writes one byte for each of its `count` pages.
    let result = unsafe {
        let anywhere = std::ptr::null_mut();
        let mapping =
            libc::mmap(anywhere, len, libc::PROT_NONE, libc::MAP_SHARED, file.as_raw_fd(), offset);
        if mapping == libc::MAP_FAILED {
            return None;
        }
        let result = libc::mincore(mapping, len, residency.as_mut_ptr());
        libc::munmap(mapping, len);
        result
    };
    (result == 0).then_some(residency)
}

/// Removes a range from the page cache, except for pages that are dirty or queued in a socket.
pub(crate) fn evict(file: &File, range: &Range<u64>) {
    // Without a length, the advice would apply up to the end of the file.
    if let Some(len) = NonZeroU64::new(range.end - range.start) {
        _ = rustix::fs::fadvise(file, range.start, Some(len), rustix::fs::Advice::DontNeed);
    }
}

pub(crate) fn reserve(file: &File, offset: u64, len: u64) {
    // Ext4 looks for room with each page that is written, unless it has set the room aside. Other
    // file systems gain nothing, or lose compression. Without it, writes find room or tell.
    if rustix::fs::fstatfs(file).is_ok_and(|system| system.f_type == EXT4) {
        _ = rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, offset, len);
    }
}

pub(crate) fn sync_file_system(dir: &File) -> io::Result<()> {
    Ok(rustix::fs::syncfs(dir)?)
}

pub(crate) fn boot_id() -> Option<String> {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()
}

/// A number that changes when the ext4 or XFS file system on a device is mounted anew, but not with
/// another bind mount, as for a restarted container. Its directory in sysfs is created at that time.
pub(crate) fn mount_number(device: rustix::fs::Dev) -> Option<u64> {
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    let block_device = std::fs::read_link(format!("/sys/dev/block/{major}:{minor}")).ok()?;
    let name = block_device.file_name()?;
    let directory = |kind| rustix::fs::stat(Path::new("/sys/fs").join(kind).join(name)).ok();
    ["ext4", "xfs"].into_iter().find_map(directory).map(|stat| stat.st_ino)
}

pub(crate) fn mount_points_above(path: &Path) -> Option<Vec<PathBuf>> {
    let mounts = std::fs::read_to_string(MOUNTS).ok()?;
    Some(
        entries(&mounts).map(|(point, ..)| point).filter(|point| path.starts_with(point)).collect(),
    )
}

pub(crate) fn file_system_type(path: &Path) -> Option<String> {
    type_in(&std::fs::read_to_string(MOUNTS).ok()?, &path.canonicalize().ok()?)
}

fn type_in(mounts: &str, path: &Path) -> Option<String> {
    // If several have the longest matching path, the last one was mounted over the others.
    let above = entries(mounts).filter(|(point, ..)| path.starts_with(point));
    above.max_by_key(|(point, ..)| point.components().count()).map(|(_, kind, _)| kind.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_is_that_of_the_nearest_mount() {
        let mounts = "/dev/sda1 / ext4 rw 0 0\ntmpfs /tmp tmpfs rw 0 0\nx /data nfs4 rw 0 0\n";
        let kind = |path: &str| type_in(mounts, Path::new(path));
        assert_eq!(kind("/tmp/kafka-logs").as_deref(), Some("tmpfs"));
        assert_eq!(kind("/database").as_deref(), Some("ext4"));
        assert_eq!(kind("/data/0").as_deref(), Some("nfs4"));
        assert_eq!(type_in("", Path::new("/")), None);
        assert_eq!(file_system_type(Path::new("/proc/self")).as_deref(), Some("proc"));
    }
}
