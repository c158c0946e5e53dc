//! The log files of the bare server: through the page cache, or with direct I/O and a tail cache.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use records::StampedBatch;
use rustix::fs::{FallocateFlags, OFlags, fallocate};
use wire::{FileRange, Piece, RangeSource, Records};

use crate::Result;
use crate::producer::pieces;

/// The alignment of memory, positions and lengths for direct I/O.
const BLOCK: usize = 4096;
/// The size of a deferred direct write, and the limit for a batch.
const CHUNK: usize = 1 << 20;
/// Bytes per partition that the tail cache keeps. Older records cannot be read.
const TAIL: u64 = 8 << 20;
/// Disk space is allocated ahead in steps of this size.
const ALLOCATED: u64 = 16 << 20;
/// Bytes per partition after which [`Kind::Flushed`] starts an fsync.
const DIRTY_MAX: u64 = 16 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The kernel writes back when it likes, at its own cost.
    PageCache,
    /// The page cache with fsyncs in the background, so that writeback counts as the server's CPU.
    Flushed,
    /// Direct I/O before the acknowledgement: a killed process loses nothing, as with the page cache.
    Direct,
    /// Direct I/O in whole chunks: a killed process loses acknowledged records.
    DirectDeferred,
}

impl FromStr for Kind {
    type Err = ();

    fn from_str(name: &str) -> std::result::Result<Self, ()> {
        match name {
            "page-cache" => Ok(Self::PageCache),
            "flushed" => Ok(Self::Flushed),
            "direct" => Ok(Self::Direct),
            "direct-deferred" => Ok(Self::DirectDeferred),
            _ => Err(()),
        }
    }
}

#[derive(Debug)]
pub(super) struct LogFile(pub(super) File);

impl RangeSource for LogFile {
    fn read_range(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }
}

pub(super) struct Storage {
    kind: Kind,
    path: PathBuf,
    file: Arc<LogFile>,
    allocated: u64,
    direct: Option<Direct>,
}

struct Direct {
    /// Holds the file's bytes from `staged.start` on, from its first aligned address.
    staging: Vec<u8>,
    staged: Range<u64>,
    /// The newest batches by position. They stay in the memory of their requests.
    tail: VecDeque<(u64, StampedBatch)>,
}

impl Storage {
    pub(super) fn create(path: PathBuf, kind: Kind) -> Result<Self> {
        let is_direct = matches!(kind, Kind::Direct | Kind::DirectDeferred);
        let flags = if is_direct { OFlags::DIRECT.bits().cast_signed() } else { 0 };
        let mut options = File::options();
        let file = options.read(true).write(true).create_new(true).custom_flags(flags);
        let file = Arc::new(LogFile(file.open(&path)?));
        let direct = is_direct.then(|| Direct {
            staging: vec![1; 2 * (CHUNK + BLOCK)],
            staged: 0..0,
            tail: VecDeque::new(),
        });
        Ok(Self { kind, path, file, allocated: 0, direct })
    }

    pub(super) fn append(&mut self, batch: &StampedBatch, position: u64) -> Result<()> {
        let (file, size) = (&self.file.0, batch.header().size());
        let end = position + size as u64;
        if end > self.allocated {
            // Direct writes are cheaper within the file's size.
            fallocate(file, FallocateFlags::empty(), self.allocated, ALLOCATED)?;
            self.allocated += ALLOCATED;
        }
        if let Some(direct) = &mut self.direct {
            return direct.append(file, batch, self.kind == Kind::DirectDeferred);
        }
        if rustix::io::pwritev(file, &batch.io_slices(), position)? < size {
            return Err("the disk is full".into());
        }
        if self.kind == Kind::Flushed && end / DIRTY_MAX > position / DIRTY_MAX {
            let file = Arc::clone(&self.file);
            std::thread::spawn(move || file.0.sync_data());
        }
        Ok(())
    }

    pub(super) fn read(&self, range: Range<u64>) -> Result<Records> {
        let Some(Direct { tail, .. }) = &self.direct else {
            let (offset, len) = (range.start, range.end - range.start);
            let range = FileRange { source: Arc::clone(&self.file) as _, offset, len };
            let pieces = vec![Piece::File(range)];
            // A copy is cheaper than two more system calls.
            if len < BLOCK as u64 {
                return Ok(Records::Bytes(wire::Frame { pieces }.flatten()?));
            }
            return Ok(Records::Pieces(pieces));
        };
        let first = tail.binary_search_by_key(&range.start, |(position, _)| *position);
        let batches = tail.range(first.map_err(|_| "the records have left the tail cache")?..);
        let batches = batches.take_while(|(position, _)| *position < range.end);
        Ok(Records::Pieces(batches.flat_map(|(_, batch)| pieces(batch)).collect()))
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        // The benchmark also removes the whole directory.
        _ = std::fs::remove_file(&self.path);
    }
}

impl Direct {
    fn append(&mut self, file: &File, batch: &StampedBatch, is_deferred: bool) -> Result<()> {
        if batch.header().size() > CHUNK {
            return Err("the batch is too large".into());
        }
        let position = self.staged.end;
        self.tail.push_back((position, batch.clone()));
        while self.tail.pop_front_if(|(oldest, _)| *oldest + TAIL < position).is_some() {}
        let aligned = self.staging.as_ptr().align_offset(BLOCK);
        let staging = &mut self.staging[aligned..];
        let mut length = usize::try_from(position - self.staged.start)?;
        for slice in batch.io_slices() {
            staging[length..][..slice.len()].copy_from_slice(&slice);
            length += slice.len();
        }
        self.staged.end = self.staged.start + length as u64;
        if is_deferred && length < CHUNK {
            return Ok(());
        }
        // The last block is padded, and written again with the next batch.
        let (whole, padded) = (length / BLOCK * BLOCK, length.next_multiple_of(BLOCK));
        staging[length..padded].fill(0);
        file.write_all_at(&staging[..if is_deferred { whole } else { padded }], self.staged.start)?;
        staging.copy_within(whole..length, 0);
        self.staged.start += whole as u64;
        Ok(())
    }
}
