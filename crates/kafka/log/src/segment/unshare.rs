//! Copy on write for segment files that a topic shares with its branches.
//!
//! **Invariant:** a file with several hard links is only read, renamed or removed. Code that
//! truncates a closed segment, appends to it again or rebuilds its indexes calls this first.
//! Repairing corruption is the exception: it writes what all sharers should have.

use std::io;
use std::path::Path;

use env::{File, Files, OpenOptions};

use crate::segment::Segment;
use crate::{Error, SegmentFile};

const COPY_BYTES: u64 = 1 << 20;

impl Segment {
    /// Gives the segment its own copy of each index file that is shared.
    pub(crate) fn unshare_indexes(&self) -> Result<(), Error> {
        [SegmentFile::OffsetIndex, SegmentFile::TimeIndex, SegmentFile::TxnIndex]
            .into_iter()
            .try_for_each(|file| self.unshare_file(file))
    }

    /// Unshares all files. The log file comes last, so that it shows whether any work is left.
    pub(crate) fn unshare(&self) -> Result<(), Error> {
        if self.is_shared(SegmentFile::Log)? {
            self.unshare_indexes()?;
            self.unshare_file(SegmentFile::Log)?;
        }
        Ok(())
    }

    fn is_shared(&self, file: SegmentFile) -> Result<bool, Error> {
        let path = self.path(file);
        match self.home.dir.files().is_hard_linked(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            result => self.home.checked(&path, result),
        }
    }

    fn unshare_file(&self, file: SegmentFile) -> Result<(), Error> {
        if !self.is_shared(file)? {
            return Ok(());
        }
        let (files, path) = (self.home.dir.files(), self.path(file));
        // After a crash, the next start removes the temporary file.
        let temporary = path.with_added_extension("tmp");
        let replaced = files.open(&path, OpenOptions::read()).and_then(|from| {
            copy(files, &from, from.len()?, &temporary)?.sync_all()?;
            files.rename(&temporary, &path)?;
            files.sync_dir(self.home.path())
        });
        if replaced.is_err() {
            _ = files.remove_file(&temporary);
        }
        self.close_files();
        self.home.written_to(&path, replaced)
    }
}

/// Copies the first `len` bytes of a file to a new one, which is not synced.
pub(crate) fn copy(files: &Files, from: &File, len: u64, to: &Path) -> io::Result<File> {
    let to = files.open(to, OpenOptions::truncate())?;
    let mut buffer = vec![0; len.min(COPY_BYTES) as usize];
    for position in (0..len).step_by(COPY_BYTES as usize) {
        let piece = &mut buffer[..(len - position).min(COPY_BYTES) as usize];
        from.read_exact_at(piece, position)?;
        to.write_all_at(piece, position)?;
    }
    Ok(to)
}
