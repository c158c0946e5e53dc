//! Divides a remote segment into chunks: ranges of whole batches that begin at an index entry.

use std::ops::Range;

use records::batches;

use crate::indexes::{extend_checksum, verify};
use crate::{Error, Indexes, RemoteSegment};

/// A chunk is held in memory while it is verified.
const CHUNK_BYTES_MAX: u32 = 512 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Chunk {
    position: u32,
    /// An offset in its first batch, or in a later one.
    offset: i64,
    /// No record of the chunks before it has a larger timestamp; `i64::MAX` if that is unknown.
    timestamp_before: i64,
}

/// Where the chunks of a segment are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChunkIndex {
    chunks: Vec<Chunk>,
    offsets: Range<i64>,
    size: u32,
    checksums: Option<Vec<u32>>,
}

impl ChunkIndex {
    /// `chunk_bytes` applies unless the segment was written with checksums for another size.
    pub fn new(
        segment: &RemoteSegment,
        indexes: &Indexes,
        chunk_bytes: u32,
    ) -> Result<Self, Error> {
        let checksums = indexes.checksums.as_ref();
        let chunk_bytes = checksums.map_or(chunk_bytes, |known| known.chunk_bytes).max(1);
        let absolute = |relative: u64| segment.start_offset.saturating_add(relative as u32 as i64);
        let times = indexes.times.as_chunks::<12>().0.iter().map(|entry| {
            let entry = entry.iter().fold(0_u128, |value, byte| value << 8 | u128::from(*byte));
            ((entry >> 32) as i64, absolute(entry as u64))
        });
        let mut times = times.peekable();
        let mut last =
            Chunk { position: 0, offset: segment.start_offset, timestamp_before: i64::MIN };
        let mut chunks = vec![last];
        for entry in indexes.offsets.as_chunks::<8>().0 {
            let entry = u64::from_be_bytes(*entry);
            let (offset, position) = (absolute(entry >> 32), entry as u32);
            if position.saturating_sub(last.position) < chunk_bytes {
                continue;
            }
            if position >= segment.size || offset <= last.offset || offset >= segment.next_offset {
                return Err(Error::corrupt("the offset index does not match the segment"));
            }
            // The first time entry from this offset on is an upper bound for what lies before it.
            while times.next_if(|(_, at)| *at < offset).is_some() {}
            let timestamp_before = times.peek().map_or(i64::MAX, |(timestamp, _)| *timestamp);
            last = Chunk { position, offset, timestamp_before };
            chunks.push(last);
        }
        let checksums = checksums.map(|known| known.values.clone());
        let offsets = segment.start_offset..segment.next_offset;
        let index = Self { chunks, offsets, size: segment.size, checksums };
        if index.checksums.as_ref().is_some_and(|values| values.len() != index.count()) {
            return Err(Error::corrupt("the chunk checksums do not match the offset index"));
        }
        if (0..index.count()).any(|number| index.bytes(number).len() > CHUNK_BYTES_MAX as usize) {
            return Err(Error::Unsupported(
                "an offset index with a gap of over 512 MiB".to_owned(),
            ));
        }
        Ok(index)
    }

    /// At least one.
    pub fn count(&self) -> usize {
        self.chunks.len()
    }

    /// Where a chunk is in the segment. `number` is below [`count`](Self::count).
    pub fn bytes(&self, number: usize) -> Range<u32> {
        let end = self.chunks.get(number + 1).map_or(self.size, |next| next.position);
        self.chunks[number].position..end
    }

    /// The chunk that has `offset`, or the one before it.
    pub fn first_for_offset(&self, offset: i64) -> usize {
        self.chunks.partition_point(|chunk| chunk.offset <= offset).saturating_sub(1)
    }

    /// A chunk before which no record has this timestamp or a later one.
    pub fn first_for_timestamp(&self, timestamp: i64) -> usize {
        let skipped = self.chunks.iter().take_while(|chunk| chunk.timestamp_before < timestamp);
        skipped.count().saturating_sub(1)
    }

    /// Verifies the downloaded bytes of a chunk.
    pub fn verify(&self, number: usize, bytes: &[u8]) -> Result<BatchTable, Error> {
        let chunk = self.chunks[number];
        let end = self.chunks.get(number + 1).map_or(self.offsets.end, |next| next.offset);
        let mut table = BatchTable {
            base_offset: self.offsets.start,
            ends: Vec::new(),
            is_transactional: false,
        };
        let (mut next_offset, mut position, mut checksum) = (self.offsets.start, 0, 0);
        for batch in batches(bytes) {
            let batch = batch?;
            verify(&batch, next_offset, end)?;
            if number > 0 && position == 0 && batch.base_offset() > chunk.offset {
                return Err(Error::corrupt("the offset index points to the wrong batch"));
            }
            let relative = u32::try_from(batch.last_offset() - self.offsets.start)
                .map_err(|_| Error::corrupt("the segment spans too many offsets"))?;
            (next_offset, position) = (batch.next_offset(), position + batch.size());
            checksum = extend_checksum(checksum, &batch);
            table.ends.push((relative, position as u32));
            table.is_transactional |= batch.is_transactional();
        }
        if position != self.bytes(number).len() || position != bytes.len() {
            return Err(Error::corrupt("a batch extends past the end of its chunk"));
        }
        if self.checksums.as_ref().is_some_and(|values| values[number] != checksum) {
            return Err(Error::corrupt("the batch headers have a wrong checksum"));
        }
        table.ends.shrink_to_fit();
        Ok(table)
    }
}

/// The batches of a verified chunk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchTable {
    base_offset: i64,
    /// Of each batch: its last offset, relative to the base, and the position after it.
    ends: Vec<(u32, u32)>,
    /// Whether any batch belongs to a transaction.
    pub is_transactional: bool,
}

impl BatchTable {
    /// The last offset of the first batch.
    pub fn first_offset(&self) -> i64 {
        self.base_offset + self.ends.first().map_or(0, |(last, _)| i64::from(*last))
    }

    /// The offset after the last batch.
    pub fn next_offset(&self) -> i64 {
        self.ends
            .last()
            .map_or(self.base_offset, |(last, _)| self.base_offset + i64::from(*last) + 1)
    }

    /// The whole batches whose last offsets are in the range, as their bytes and the offset after
    /// them: as many as fit into `max_bytes`, but at least one. `None` if there are none.
    pub fn slice(&self, offsets: Range<i64>, max_bytes: u32) -> Option<(Range<u32>, i64)> {
        let below = |offset: i64| {
            self.ends.partition_point(|(last, _)| self.base_offset + i64::from(*last) < offset)
        };
        let first = below(offsets.start);
        let wanted = self.ends.get(first..below(offsets.end))?;
        let start = first.checked_sub(1).map_or(0, |before| self.ends[before].1);
        let fitting = wanted.partition_point(|(_, end)| end - start <= max_bytes);
        let (last, end) = wanted.get(fitting.saturating_sub(1))?;
        Some((start..*end, self.base_offset + i64::from(*last) + 1))
    }
}
