//! A temporary file of entries in the order of their keys.
//!
//! It consists of blocks, whose positions and checksums stay in memory. An entry is a key and a
//! value, each after its length in four bytes.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use sql_scalar::{Error, Result};
use sql_types::{Value, binary};
use twox_hash::XxHash3_64;

use super::SpillFile;
use crate::Row;

/// A key and its value.
pub(super) type Entry = (Bytes, Bytes);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The run is read from its start, and can repeat a key.
    Sort,
    /// The run is searched. A newer entry replaces an older one, and an empty value deletes.
    Store,
}

struct Block {
    offset: u64,
    len: usize,
    checksum: u64,
    /// Only for [`Purpose::Store`].
    last_key: Box<[u8]>,
}

pub(super) struct Run {
    file: Box<dyn SpillFile>,
    blocks: Vec<Block>,
    /// Only for [`Purpose::Store`].
    first_key: Vec<u8>,
    pub(super) disk_bytes: u64,
    pub(super) memory_bytes: usize,
    /// A reader has one block in memory.
    pub(super) block_bytes_max: usize,
}

fn corrupt() -> Error {
    Error::new("XX001", "a temporary file of the query is corrupt")
}

/// Reads a value that [`RunWriter::put_row`] wrote.
pub(crate) fn decode(mut bytes: &[u8]) -> Result<Row> {
    let mut row = Vec::with_capacity(8);
    while !bytes.is_empty() {
        row.push(binary::read(&mut bytes).ok_or_else(corrupt)?);
    }
    Ok(row)
}

/// Returns the key, the value and the size of the first entry.
fn first_entry(bytes: &[u8]) -> Option<(&[u8], &[u8], usize)> {
    let (len, rest) = bytes.split_first_chunk::<4>()?;
    let (key, rest) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
    let (len, rest) = rest.split_first_chunk::<4>()?;
    let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
    Some((key, value, bytes.len() - rest.len()))
}

fn take_entry(bytes: &mut Bytes) -> Option<Entry> {
    let (key, value, size) = first_entry(bytes)?;
    let entry = (bytes.slice_ref(key), bytes.slice_ref(value));
    bytes.advance(size);
    Some(entry)
}

/// Returns the size of the entries of a block whose keys are less than `bound`.
fn size_before(block: &[u8], bound: &[u8]) -> usize {
    let mut position = 0;
    while let Some((key, _, size)) = first_entry(&block[position..])
        && key < bound
    {
        position += size;
    }
    position
}

pub(crate) struct RunWriter {
    run: Run,
    purpose: Purpose,
    block: Vec<u8>,
    /// Where the last entry of the block begins.
    last: usize,
    value: Vec<u8>,
}

impl RunWriter {
    pub(super) fn new(file: Box<dyn SpillFile>, purpose: Purpose) -> Self {
        let run = Run {
            file,
            blocks: Vec::new(),
            first_key: Vec::new(),
            disk_bytes: 0,
            memory_bytes: 0,
            block_bytes_max: 0,
        };
        Self { run, purpose, block: Vec::new(), last: 0, value: Vec::new() }
    }

    /// Writes a row that is followed by some numbers.
    pub(crate) fn put_row(&mut self, key: &[u8], row: &[Value], numbers: &[i64]) -> Result<()> {
        let mut value = std::mem::take(&mut self.value);
        value.clear();
        binary::write(row, &mut value);
        for number in numbers {
            binary::write(&[Value::Bigint(*number)], &mut value);
        }
        self.put(key, &value)?;
        self.value = value;
        Ok(())
    }

    pub(super) fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        if self.purpose == Purpose::Store && self.block.is_empty() && self.run.blocks.is_empty() {
            self.run.first_key = key.to_vec();
        }
        self.last = self.block.len();
        for part in [key, value] {
            let len =
                u32::try_from(part.len()).map_err(|_| Error::new("54000", "a row is too large"))?;
            self.block.extend_from_slice(&len.to_le_bytes());
            self.block.extend_from_slice(part);
        }
        // A lookup reads one block of each run, and a merge holds one of each.
        let block_bytes = if self.purpose == Purpose::Store { 4 << 10 } else { 16 << 10 };
        if self.block.len() < block_bytes { Ok(()) } else { self.end_block() }
    }

    fn end_block(&mut self) -> Result<()> {
        let Some((key, ..)) = first_entry(&self.block[self.last..]) else { return Ok(()) };
        let last_key: Box<[u8]> =
            if self.purpose == Purpose::Store { key.into() } else { Box::default() };
        let (run, len) = (&mut self.run, self.block.len());
        let checksum = XxHash3_64::oneshot(&self.block);
        run.file.append(&mut self.block)?;
        run.memory_bytes += size_of::<Block>() + last_key.len();
        run.blocks.push(Block { offset: run.disk_bytes, len, checksum, last_key });
        run.disk_bytes += len as u64;
        run.block_bytes_max = run.block_bytes_max.max(len);
        self.block.clear();
        self.last = 0;
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Arc<Run>> {
        self.end_block()?;
        Ok(Arc::new(self.run))
    }
}

impl Run {
    fn read(&self, index: usize) -> Result<Bytes> {
        let block = &self.blocks[index];
        let mut bytes = vec![0; block.len];
        self.file.read(block.offset, &mut bytes)?;
        if XxHash3_64::oneshot(&bytes) == block.checksum {
            Ok(bytes.into())
        } else {
            Err(corrupt())
        }
    }

    /// Returns the first block that can have `key` or a greater one.
    fn block_of(&self, key: &[u8]) -> usize {
        self.blocks.partition_point(|block| &block.last_key[..] < key)
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        let index = self.block_of(key);
        if index == self.blocks.len() || key < &self.first_key[..] {
            return Ok(None);
        }
        let block = self.read(index)?;
        let entry = take_entry(&mut block.slice(size_before(&block, key)..));
        Ok(entry.filter(|entry| entry.0[..] == *key).map(|entry| entry.1))
    }
}

/// Reads the entries of a run: all, or those with `from <= key < to`.
pub(super) struct RunReader {
    run: Arc<Run>,
    range: Option<(Bytes, Bytes)>,
    reverse: bool,
    unread: std::ops::Range<usize>,
    /// The rest of the current block.
    block: Bytes,
    /// The same in reverse, where the next entry is the last.
    entries: Vec<Entry>,
}

impl RunReader {
    pub(super) fn new(run: Arc<Run>, range: Option<(Bytes, Bytes)>, reverse: bool) -> Self {
        let unread = match &range {
            None => 0..run.blocks.len(),
            Some((_, to)) if to[..] <= run.first_key[..] => 0..0,
            Some((from, to)) => run.block_of(from)..run.blocks.len().min(run.block_of(to) + 1),
        };
        Self { run, range, reverse, unread, block: Bytes::new(), entries: Vec::new() }
    }

    pub(super) fn rewound(self) -> Self {
        Self::new(self.run, self.range, self.reverse)
    }

    pub(super) fn next(&mut self) -> Result<Option<Entry>> {
        loop {
            if let Some(entry) = take_entry(&mut self.block).or_else(|| self.entries.pop()) {
                return Ok(Some(entry));
            }
            let index = if self.reverse { self.unread.next_back() } else { self.unread.next() };
            let Some(index) = index else { return Ok(None) };
            let mut block = self.run.read(index)?;
            if let Some((from, to)) = &self.range {
                block = block.slice(size_before(&block, from)..);
                block = block.slice(..size_before(&block, to));
            }
            if self.reverse {
                self.entries.extend(std::iter::from_fn(|| take_entry(&mut block)));
            }
            self.block = block;
        }
    }
}
