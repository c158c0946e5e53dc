//! One file of a journal.

use std::io;
use std::path::PathBuf;

use env::{File, OpenOptions};

use super::format::{self, BLOCK};
use crate::{Error, LogDir};

/// Followed by a number. Apache Kafka ignores files in a log directory that it does not know.
pub(super) const NAME_PREFIX: &str = ".ottla_journal.";
/// A file grows by at most this many zeros at a time. Writes into them change no metadata, so their
/// flush needs no commit of the file system.
pub(super) const GROWTH_MAX: usize = 256 << 10;

#[derive(Clone, Debug)]
pub(super) struct JournalFile {
    path: PathBuf,
    file: File,
    nonce: u64,
    /// Where the next frame begins.
    end: usize,
    pub(super) len: usize,
}

/// Memory that is aligned for direct I/O.
#[derive(Debug, Default)]
pub(super) struct Blocks(Vec<u8>);

impl Blocks {
    /// Returns `len` bytes with any content. It is the same as before unless `len` is larger than ever.
    pub(super) fn get(&mut self, len: usize) -> &mut [u8] {
        if self.0.len() < len + BLOCK {
            self.0 = vec![0; len + BLOCK];
        }
        let start = self.0.as_ptr().addr().wrapping_neg() % BLOCK;
        &mut self.0[start..start + len]
    }
}

impl JournalFile {
    /// Creates an empty file, durably.
    pub(super) fn create(dir: &LogDir, number: u64) -> Result<Self, Error> {
        let path = dir.path().join(format!("{NAME_PREFIX}{number}"));
        let begin = |options| {
            let file = dir.files().open(&path, options)?;
            let mut new = Self { path: path.clone(), file, nonce: 0, end: BLOCK, len: BLOCK };
            new.write_header(dir).map(|()| new)
        };
        let begun = begin(OpenOptions::truncate().direct()).or_else(|error| match error.kind() {
            // The file system has no direct I/O, or needs larger blocks for it.
            io::ErrorKind::InvalidInput => begin(OpenOptions::truncate()),
            _ => Err(error),
        });
        if begun.is_err() {
            _ = dir.files().remove_file(&path);
        }
        let new = dir.written(&path, begun)?;
        new.sync(dir)?;
        dir.sync()?;
        Ok(new)
    }

    fn write_header(&mut self, dir: &LogDir) -> io::Result<()> {
        self.nonce = dir.encryption().random.u64();
        self.end = BLOCK;
        let mut blocks = Blocks::default();
        format::encode_header(blocks.get(BLOCK), self.nonce);
        self.file.write_all_at(blocks.get(BLOCK), 0)
    }

    fn sync(&self, dir: &LogDir) -> Result<(), Error> {
        // A failed sync loses data, even if the cause is a full disk.
        dir.checked(&self.path, self.file.sync_data())
    }

    /// The bytes that frames may still take, if the file may grow to `capacity`.
    pub(super) fn room(&self, capacity: usize) -> usize {
        capacity.saturating_sub(self.end)
    }

    /// Writes and syncs the frame that has the first `len` bytes of `buffer`. The rest of `buffer`
    /// takes the padding, and [`GROWTH_MAX`] bytes more.
    pub(super) fn append(
        &mut self,
        dir: &LogDir,
        buffer: &mut [u8],
        len: usize,
        capacity: usize,
    ) -> Result<(), Error> {
        format::encode_frame_header(&mut buffer[..len], self.nonce);
        let frame_end = self.end + len.next_multiple_of(BLOCK);
        let mut write_end = frame_end;
        if frame_end > self.len {
            write_end = capacity.min(frame_end + frame_end.min(GROWTH_MAX));
            dir.admit(write_end - self.len)?;
        }
        let padded = &mut buffer[..write_end - self.end];
        padded[len..].fill(0);
        dir.written(&self.path, self.file.write_all_at(padded, self.end as u64))?;
        self.sync(dir)?;
        self.end = frame_end;
        self.len = self.len.max(write_end);
        Ok(())
    }

    /// Makes all frames invalid, durably.
    pub(super) fn reset(&mut self, dir: &LogDir) -> Result<(), Error> {
        let written = self.write_header(dir);
        dir.written(&self.path, written)?;
        self.sync(dir)
    }

    /// Removes the file, durably.
    pub(super) fn remove(&self, dir: &LogDir) -> Result<(), Error> {
        dir.checked(&self.path, crate::dir::remove(dir.files(), &self.path))?;
        dir.sync()
    }
}
