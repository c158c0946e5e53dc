//! Record batches: read, validate, iterate, build and compress.
//!
//! Everything here is pure: bytes in, bytes or values out. The format is `kafka-storage` 3.1 (batch
//! v2, `magic` 2). The older message sets (`magic` 0 and 1) can be read through the same types, but
//! not written.
//!
//! - [`BatchHeader`] and [`BatchView`] read bytes without a copy; [`batches`] iterates over a
//!   buffer.
//! - [`StampedBatch`] sets the offset and leader epoch of a produced batch without changing its
//!   records.
//! - [`ProducedBatch`] validates the batch of a client's Produce request.
//! - [`BatchView::with_records`] and [`BatchView::without_records`] write the batches that
//!   compaction leaves.
//! - [`BatchView::records`] iterates over the records and limits their decompressed size.

mod batch;
mod batches;
mod build;
mod checksum;
mod compact;
mod compression;
mod control;
mod error;
mod header;
mod import;
mod legacy;
mod produce;
mod record;
mod records;
mod stamp;
mod varint;

pub use batch::BatchView;
pub use batches::{Batches, batches};
pub use build::{BatchBuilder, Producer};
pub use checksum::crc32c;
pub use compression::{Codec, Compressor, Decompressor};
pub use control::{ControlType, EndTxnMarker};
pub use error::{Corruption, Error};
pub use header::{BatchHeader, Compression, TimestampType, layout};
pub use import::{empty_batch, in_current_format};
pub use produce::{
    Codecs, InvalidBatch, ProduceRules, ProducedBatch, RecordError, RecordErrors, RecordFault,
    Rejection, ValidBatch,
};
pub use record::{Header, Headers, Record, RecordView};
pub use records::{RecordIter, Records};
pub use stamp::{StampedBatch, TimestampStamp};

/// The producer id of a batch that is not idempotent.
pub const NO_PRODUCER_ID: i64 = -1;
/// The producer epoch of a batch that is not idempotent.
pub const NO_PRODUCER_EPOCH: i16 = -1;
/// The base sequence number of control batches and of batches that are not idempotent.
pub const NO_SEQUENCE: i32 = -1;
/// The timestamp of a record whose producer set none.
pub const NO_TIMESTAMP: i64 = -1;
/// The leader epoch of a batch that no leader has stamped yet, and of `magic` 0 and 1.
pub const NO_PARTITION_LEADER_EPOCH: i32 = -1;

/// Returns the sequence number `increment` after `sequence`. After 2147483647 comes 0
/// (kafka-semantics 29). For negative numbers, which no valid batch has, the result is as
/// meaningless as in Kafka, but there is no panic.
pub fn increment_sequence(sequence: i32, increment: i32) -> i32 {
    if sequence > i32::MAX.wrapping_sub(increment) {
        increment.wrapping_sub(i32::MAX.wrapping_sub(sequence)).wrapping_sub(1)
    } else {
        sequence.wrapping_add(increment)
    }
}

/// Returns the sequence number `decrement` before `sequence`. This is the inverse of
/// [`increment_sequence`].
pub fn decrement_sequence(sequence: i32, decrement: i32) -> i32 {
    if sequence < decrement {
        i32::MAX.wrapping_sub(decrement.wrapping_sub(sequence)).wrapping_add(1)
    } else {
        sequence.wrapping_sub(decrement)
    }
}
