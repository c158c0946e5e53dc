//! The errors of reading batches.

use crate::Compression;

/// The reason why bytes cannot be read as records.
///
/// The variants follow what a caller does with them. [`Error::Corrupt`] means that the bytes have
/// changed since they were written (`CORRUPT_MESSAGE`). The others mean that the writer produced an
/// invalid batch, or one that is not supported.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Size, magic or checksum of the batch is wrong.
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    /// A record in the batch does not have the format of a record.
    #[error("invalid record structure: {0}")]
    Record(&'static str),
    /// The attributes have an undefined compression type (5, 6 or 7).
    #[error("unknown compression type id {0}")]
    UnknownCompression(u8),
    /// The compressed part of the batch is not a valid stream of its codec.
    #[error("cannot decompress the {compression} records: {reason}")]
    Decompression {
        compression: Compression,
        /// The codec's own error message.
        reason: String,
    },
    /// The decompressed records are larger than the caller's limit.
    #[error("decompressed records exceed the limit of {limit} bytes")]
    DecompressedTooLarge { limit: usize },
}

/// The reason why a batch is corrupt. The texts are those of Apache Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Corruption {
    /// The size field is less than the smallest batch of the format.
    #[error("Record size {size} is less than the minimum record overhead ({minimum})")]
    TooSmall {
        /// The value of the size field, which counts the bytes after itself.
        size: i32,
        /// The smallest size that the format allows.
        minimum: i32,
    },
    /// The magic byte is not 0, 1 or 2.
    #[error("Invalid magic found in record: {0}")]
    Magic(i8),
    #[error("stored crc = {stored}, computed crc = {computed}")]
    Checksum {
        /// The checksum in the batch.
        stored: u32,
        /// The checksum of the batch's bytes.
        computed: u32,
    },
}
