//! The indexes of a remote segment. They are built from the batches as these are uploaded, so a
//! damaged local index never reaches the store.

use bytes::Bytes;
use records::{BatchView, crc32c};

use crate::Error;

/// The most bytes between two index entries. Remote reads take whole chunks, so denser indexes
/// would only be larger.
const INTERVAL_BYTES: u32 = 32 << 10;
/// The front of a batch that its own CRC does not cover (base offset, length, leader epoch and
/// magic), and that CRC.
const UNPROTECTED_BYTES: usize = 21;

/// Everything of a segment but its batches, in Kafka's file formats.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Indexes {
    pub offsets: Bytes,
    pub times: Bytes,
    /// At the offset after the segment.
    pub producer_snapshot: Bytes,
    /// From the log start to the end of the segment.
    pub leader_epochs: Bytes,
    pub transactions: Bytes,
    /// Only in segments that Ottla wrote in Aiven's layout.
    pub checksums: Option<ChunkChecksums>,
    /// Of the batches. Only Aiven's layout has a place for it.
    pub encryption: Option<ObjectEncryption>,
}

/// What is needed to decrypt a `.log` object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectEncryption {
    /// The name of a key in the key store.
    pub key: String,
    /// Wrapped by that key.
    pub data_key: String,
    pub salt: [u8; 32],
}

/// For each chunk, a checksum over the batch fields that have none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChunkChecksums {
    pub(crate) chunk_bytes: u32,
    pub(crate) values: Vec<u32>,
}

pub(crate) fn extend_checksum(checksum: u32, batch: &BatchView<'_>) -> u32 {
    let mut bytes = [0; 4 + UNPROTECTED_BYTES];
    bytes[..4].copy_from_slice(&checksum.to_be_bytes());
    bytes[4..].iter_mut().zip(batch.bytes()).for_each(|(to, from)| *to = *from);
    crc32c(&bytes)
}

/// Verifies a batch that must lie within `from..to`.
pub(crate) fn verify(batch: &BatchView<'_>, from: i64, to: i64) -> Result<(), Error> {
    batch.verify_crc()?;
    let (base, last) = (batch.base_offset(), batch.last_offset());
    if base < from || last < base || last >= to {
        return Err(Error::Corrupt(format!(
            "a batch has offsets {base} to {last}, expected at least {from} and less than {to}"
        )));
    }
    Ok(())
}

/// Verifies and indexes the batches of a segment.
#[derive(Debug)]
pub struct IndexWriter {
    start_offset: i64,
    /// The offsets that are left for further batches.
    remaining: std::ops::Range<i64>,
    position: u32,
    indexed_position: u32,
    chunk_position: u32,
    /// The largest timestamp so far and its relative offset, until they are indexed.
    largest: Option<(i64, u32)>,
    max_timestamp: i64,
    offsets: Vec<u8>,
    times: Vec<u8>,
    checksums: ChunkChecksums,
}

impl IndexWriter {
    pub fn new(offsets: std::ops::Range<i64>, chunk_bytes: u32) -> Self {
        Self {
            start_offset: offsets.start,
            remaining: offsets,
            position: 0,
            indexed_position: 0,
            chunk_position: 0,
            largest: None,
            max_timestamp: -1,
            offsets: Vec::new(),
            times: Vec::new(),
            checksums: ChunkChecksums { chunk_bytes: chunk_bytes.max(1), values: vec![0] },
        }
    }

    pub fn push(&mut self, batch: &BatchView<'_>) -> Result<(), Error> {
        verify(batch, self.remaining.start, self.remaining.end)?;
        self.remaining.start = batch.next_offset();
        let relative = i32::try_from(batch.last_offset() - self.start_offset)
            .map_err(|_| Error::corrupt("the segment spans more than 2^31 offsets"))?
            as u32;
        if batch.max_timestamp() > self.max_timestamp {
            self.max_timestamp = batch.max_timestamp();
            self.largest = Some((self.max_timestamp, relative));
        }
        let begins_chunk = self.position - self.chunk_position >= self.checksums.chunk_bytes;
        if begins_chunk || self.position - self.indexed_position >= INTERVAL_BYTES {
            self.offsets.extend(relative.to_be_bytes());
            self.offsets.extend(self.position.to_be_bytes());
            self.indexed_position = self.position;
            self.index_time();
        }
        if begins_chunk {
            self.chunk_position = self.position;
            self.checksums.values.push(0);
        }
        if let Some(checksum) = self.checksums.values.last_mut() {
            *checksum = extend_checksum(*checksum, batch);
        }
        self.position = self.position.saturating_add(batch.size() as u32);
        Ok(())
    }

    fn index_time(&mut self) {
        if let Some((timestamp, relative)) = self.largest.take() {
            self.times.extend(timestamp.to_be_bytes());
            self.times.extend(relative.to_be_bytes());
        }
    }

    /// Adds the offset index, the time index and the checksums to the `other` indexes.
    pub fn finish(mut self, other: Indexes) -> Indexes {
        self.index_time();
        let (offsets, times) = (self.offsets.into(), self.times.into());
        Indexes { offsets, times, checksums: Some(self.checksums), ..other }
    }
}
