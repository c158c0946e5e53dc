//! A real file. Its reads notice when they must wait for the disk.

use std::cell::Cell;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::cold::{ColdCache, DropBehind};
use super::os;
use crate::{data_thread, platform};

/// A range that starts at most this far before the end of the last write is sent without a probe.
const TAIL_BYTES: u64 = 4 << 20;
/// One send moves no more than this, so only that much of a range is probed.
const SEND_BYTES_MAX: u64 = 1 << 20;

thread_local! {
    static COLD_READS: Cell<u64> = const { Cell::new(0) };
}

/// Returns how many reads of this thread were found to miss the page cache.
#[must_use]
pub fn cold_reads_of_thread() -> u64 {
    COLD_READS.get()
}

/// A real file that can be a part of a network frame.
#[derive(Debug)]
pub(crate) struct OsFile {
    pub(super) file: std::fs::File,
    /// Cleared once the kernel or the file system has rejected a read that must not wait.
    can_probe: AtomicBool,
    /// The end of the last write through this handle; 0 before the first.
    written_end: AtomicU64,
    drop_behind: Option<Box<DropBehind>>,
}

/// The result of a read that does not wait for the disk.
enum Probe {
    /// The buffer is filled.
    Cached,
    Cold,
    /// The file ends within the range, or the system cannot tell.
    Unknown,
}

impl OsFile {
    pub(super) fn new(file: std::fs::File) -> Self {
        Self {
            file,
            can_probe: AtomicBool::new(true),
            written_end: AtomicU64::new(0),
            drop_behind: None,
        }
    }

    /// Returns a file whose cold reads are charged to `cache`.
    pub(super) fn with_drop_behind(
        file: std::fs::File,
        path: &Path,
        cache: &'static ColdCache,
    ) -> Arc<Self> {
        Arc::new_cyclic(|opened| {
            let drop_behind = DropBehind::new(opened.clone(), path, cache);
            Self { drop_behind: Some(Box::new(drop_behind)), ..Self::new(file) }
        })
    }

    pub(super) fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let range = offset..offset.saturating_add(buf.len() as u64);
        if !self.is_known_cold(&range) {
            if self.drop_behind.is_none() && !data_thread::can_hand_over() {
                return self.read_blocking(buf, offset);
            }
            match self.probe(buf, offset) {
                Probe::Cached => return Ok(buf.len()),
                Probe::Unknown => return self.read_blocking(buf, offset),
                Probe::Cold => self.note_miss(offset),
            }
        }
        self.read_cold(offset, || self.read_blocking(buf, offset))
    }

    /// Calls `send`, which sends some of `len` bytes from `offset` and returns how many.
    pub(crate) fn send_with(
        &self,
        offset: u64,
        len: u64,
        send: impl FnOnce(&std::fs::File) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let range = offset..offset.saturating_add(len.min(SEND_BYTES_MAX));
        if !self.is_known_cold(&range) {
            // The lookup that found the range has read its start. `mincore` would check every page,
            // but costs ten times as much as this probe.
            let last = range.end.saturating_sub(1);
            if self.is_in_tail(offset) || !matches!(self.probe(&mut [0], last), Probe::Cold) {
                return send(&self.file);
            }
            self.note_miss(offset);
        }
        self.read_cold(offset, || send(&self.file))
    }

    pub(super) fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.note_write(offset, buf.len());
        self.file.write_all_at(buf, offset)
    }

    pub(super) fn write_vectored_at(
        &self,
        pieces: &mut [IoSlice<'_>],
        offset: u64,
    ) -> io::Result<()> {
        self.note_write(offset, pieces.iter().map(|piece| piece.len()).sum());
        os::write_vectored_at(&self.file, pieces, offset)
    }

    pub(super) fn set_len(&self, len: u64) -> io::Result<()> {
        if let Some(drop_behind) = &self.drop_behind {
            drop_behind.truncate(len);
        }
        self.file.set_len(len)
    }

    pub(super) fn treat_as_cold(&self, range: Range<u64>) {
        if let Some(drop_behind) = &self.drop_behind {
            drop_behind.after_write(range);
        }
    }

    fn note_write(&self, offset: u64, len: usize) {
        self.written_end.store(offset.saturating_add(len as u64), Ordering::Relaxed);
    }

    fn is_in_tail(&self, offset: u64) -> bool {
        let written_end = self.written_end.load(Ordering::Relaxed);
        written_end.checked_sub(offset).is_some_and(|behind| (1..=TAIL_BYTES).contains(&behind))
    }

    fn is_known_cold(&self, range: &Range<u64>) -> bool {
        self.drop_behind.as_ref().is_some_and(|drop_behind| drop_behind.is_cold(range))
    }

    /// Costs as much as an ordinary read of cached data.
    fn probe(&self, buf: &mut [u8], offset: u64) -> Probe {
        if !self.can_probe.load(Ordering::Relaxed) {
            return Probe::Unknown;
        }
        let mut filled = 0;
        while filled < buf.len() {
            let position = offset + filled as u64;
            match platform::files::read_cached(&self.file, &mut buf[filled..], position) {
                // Linux 5.9 and 5.10 may return 0 before the end of the file.
                Ok(0) => return Probe::Unknown,
                Ok(len) => filled += len,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Probe::Cold,
                Err(_) => {
                    self.can_probe.store(false, Ordering::Relaxed);
                    return Probe::Unknown;
                }
            }
        }
        Probe::Cached
    }

    #[cold]
    fn note_miss(&self, offset: u64) {
        data_thread::hand_over();
        if let Some(drop_behind) = &self.drop_behind {
            drop_behind.survey(&self.file, offset);
        }
    }

    /// A range that was read ahead is cold too: its pages may still be on their way, and reading
    /// them starts the next read-ahead.
    fn read_cold(
        &self,
        offset: u64,
        read: impl FnOnce() -> io::Result<usize>,
    ) -> io::Result<usize> {
        data_thread::hand_over();
        COLD_READS.set(COLD_READS.get() + 1);
        let len = read()?;
        if let Some(drop_behind) = &self.drop_behind {
            drop_behind.after_read(&self.file, offset..offset + len as u64);
        }
        Ok(len)
    }

    fn read_blocking(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        loop {
            match self.file.read_at(buf, offset) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }
}
