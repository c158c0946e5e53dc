//! The parts of a file that are in memory.

use std::ops::Range;

use bytes::{Buf, Bytes};
use parquet::errors::{ParquetError, Result};
use parquet::file::reader::{ChunkReader, Length};

/// Fetching a gap of this size is cheaper than another request.
const MAX_GAP: u64 = 64 << 10;

#[derive(Default)]
pub(super) struct Fetched(Vec<Part>);

#[derive(Clone)]
pub(super) struct Part {
    start: u64,
    bytes: Bytes,
}

impl Fetched {
    pub(super) fn insert(&mut self, start: u64, bytes: Bytes) {
        self.0.push(Part { start, bytes });
    }

    pub(super) fn memory(&self) -> usize {
        self.0.iter().map(|part| part.bytes.len()).sum()
    }

    pub(super) fn get(&self, range: &Range<u64>) -> Option<&Part> {
        self.0.iter().find(|part| part.covers(range))
    }

    /// Drops the parts that have none of these sorted ranges, and returns what to fetch next.
    pub(super) fn keep_only(&mut self, ranges: &[Range<u64>]) -> Option<Range<u64>> {
        self.0.retain(|part| ranges.iter().any(|range| part.covers(range)));
        let mut missing = ranges.iter().filter(|range| self.get(range).is_none());
        let mut next = missing.next()?.clone();
        for range in missing {
            if range.start <= next.end + MAX_GAP {
                next.end = next.end.max(range.end);
            }
        }
        Some(next)
    }
}

impl Part {
    fn covers(&self, range: &Range<u64>) -> bool {
        self.start <= range.start && range.end <= self.len()
    }

    fn slice(&self, range: Range<u64>) -> Result<Bytes> {
        if range.start > range.end || !self.covers(&range) {
            return Err(ParquetError::EOF("a page lies outside its column chunk".to_owned()));
        }
        Ok(self.bytes.slice((range.start - self.start) as usize..(range.end - self.start) as usize))
    }
}

impl Length for Part {
    /// To Parquet, the file ends with this part.
    fn len(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }
}

impl ChunkReader for Part {
    type T = bytes::buf::Reader<Bytes>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        Ok(self.slice(start..self.len())?.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        self.slice(start..start.saturating_add(length as u64))
    }
}
