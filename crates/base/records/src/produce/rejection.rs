//! The reasons why a produced batch is refused.

use std::fmt;

use crate::{Corruption, Error, layout};

/// The reason why a produced batch is refused. Each variant stands for one protocol error. One
/// invalid record refuses its whole batch (kafka-semantics 16).
///
/// The log start offset in Apache Kafka's answer is -1 for `CORRUPT_MESSAGE`, for
/// `MESSAGE_TOO_LARGE` and for all errors of [`crate::ProducedBatch::new`]; for the others it is
/// the real one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// Size, magic or checksum is wrong: `CORRUPT_MESSAGE` (kafka-semantics 5).
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    /// The start of the data cannot be a batch: also `CORRUPT_MESSAGE`.
    #[error(transparent)]
    NoBatch(Corruption),
    /// This version of Produce does not support the codec: `UNSUPPORTED_COMPRESSION_TYPE`
    /// (kafka-semantics 3).
    #[error("produce requests before version 7 may not use zstd compression")]
    UnsupportedCompression,
    /// The batch is larger than `max.message.bytes`, either as sent or after recompression:
    /// `MESSAGE_TOO_LARGE` (kafka-semantics 9).
    #[error("the record batch size is {size} bytes, which exceeds the maximum of {limit}")]
    TooLarge {
        /// In bytes.
        size: usize,
        /// In bytes.
        limit: usize,
    },
    /// A field of the batch header is wrong, or a record is too large: `INVALID_RECORD`.
    #[error(transparent)]
    InvalidBatch(#[from] InvalidBatch),
    /// The records cannot be read. The answer to a record with a wrong format ([`Error::Record`])
    /// is `INVALID_RECORD`. For an invalid stream or an unknown codec, Apache Kafka answers
    /// `UNKNOWN_SERVER_ERROR`. The limit on the decompressed size exists only here, not in Kafka.
    #[error(transparent)]
    Unreadable(Error),
    /// Some records are invalid: `INVALID_TIMESTAMP` or `INVALID_RECORD` (kafka-semantics 17).
    #[error(transparent)]
    InvalidRecords(RecordErrors),
}

impl Rejection {
    /// Returns the error message for the partition in the response, if Apache Kafka sends one.
    pub fn answered_message(&self, topic_partition: &dyn fmt::Display) -> Option<String> {
        match self {
            Self::InvalidRecords(errors) => Some(errors.summary(topic_partition)),
            Self::NoBatch(corruption) => Some(corruption.to_string()),
            _ => None,
        }
    }

    /// Creates the rejection for data that does not begin with a batch.
    pub(super) fn unparsable(error: Error) -> Self {
        match error {
            // Kafka notices only at a later step that a magic 2 batch is too small for its header.
            Error::Corrupt(
                corruption @ (Corruption::Magic(_)
                | Corruption::TooSmall { minimum: layout::LEGACY_MIN_SIZE_V0, .. }),
            ) => Self::NoBatch(corruption),
            error => error.into(),
        }
    }
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        match error {
            Error::Corrupt(corruption) => Self::Corrupt(corruption),
            error => Self::Unreadable(error),
        }
    }
}

/// The reason why a batch is invalid as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBatch {
    /// The data is not exactly one batch of magic 2 (kafka-semantics 2).
    #[error("produce requests must have exactly one record batch of magic version 2 per partition")]
    NotOneBatch,
    /// The base offset is not 0: clients do not choose offsets (kafka-semantics 4).
    #[error("the base offset of the record batch should be 0, but it is {0}")]
    BaseOffset(i64),
    /// The number of offsets differs from the number of records, or is zero (kafka-semantics 6).
    #[error("inconsistent last offset delta {last_offset_delta} and record count {record_count}")]
    Count { last_offset_delta: i32, record_count: i32 },
    /// Clients must not write control records (kafka-semantics 7).
    #[error("clients are not allowed to write control records")]
    Control,
    /// An idempotent batch has no sequence numbers (kafka-semantics 8).
    #[error("invalid sequence number {0} in a record batch with a producer id")]
    Sequence(i32),
    /// A record of a compressed batch is larger than `max.decompressed.message.bytes`.
    #[error("Invalid record size: {size} exceeds the configured maximum record size of {limit}.")]
    RecordSize { size: i32, limit: i32 },
}

/// The invalid records of a batch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{total} records of the batch are invalid")]
pub struct RecordErrors {
    /// The first 10,000 invalid records, in order.
    pub errors: Vec<RecordError>,
    /// The number of all invalid records.
    pub total: usize,
    /// True if any of the timestamps is invalid: then the error is `INVALID_TIMESTAMP`, not
    /// `INVALID_RECORD`.
    pub has_invalid_timestamp: bool,
}

impl RecordErrors {
    /// The maximum number of errors in the list. Further errors are only counted, so that a batch
    /// of a million invalid records does not cause a million texts.
    pub(super) const LISTED_MAX: usize = 10_000;
    /// The number of errors that the summary shows.
    const SHOWN_MAX: usize = 3;

    fn summary(&self, topic_partition: &dyn fmt::Display) -> String {
        if self.has_invalid_timestamp {
            return "One or more records have been rejected due to invalid timestamp".to_owned();
        }
        let shown: Vec<String> = self
            .errors
            .iter()
            .take(Self::SHOWN_MAX)
            .map(|error| {
                let message = error.fault.message(topic_partition);
                format!("RecordError(batchIndex={}, message='{message}')", error.batch_index)
            })
            .collect();
        format!(
            "One or more records have been rejected due to {} record errors in total, and only \
             showing the first three errors at most: [{}]",
            self.total,
            shown.join(", ")
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordError {
    /// The position of the record in the batch, from 0.
    pub batch_index: i32,
    pub fault: RecordFault,
}

/// The reason why a record is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordFault {
    /// The record has no key, but its topic is compacted (kafka-semantics 11).
    NoKey,
    /// The timestamp is too far in the past or future (kafka-semantics 12).
    Timestamp {
        /// The record's timestamp, in ms since the Unix epoch.
        timestamp: i64,
        /// The record's offset in the batch.
        offset: i64,
        /// The earliest valid timestamp.
        earliest: i64,
        /// The latest valid timestamp.
        latest: i64,
    },
    /// The producer used log append time, which only a broker may set (kafka-semantics 13).
    LogAppendTime {
        /// The record's timestamp, in ms since the Unix epoch.
        timestamp: i64,
        /// The record's offset in the batch.
        offset: i64,
        /// In bytes, 0 for null.
        key_size: usize,
        /// In bytes, 0 for null.
        value_size: usize,
    },
}

impl RecordFault {
    pub(super) fn is_timestamp(&self) -> bool {
        match self {
            Self::NoKey => false,
            Self::Timestamp { .. } | Self::LogAppendTime { .. } => true,
        }
    }

    /// Returns the error message for this record in the response (Produce 8 and later).
    pub fn message(&self, topic_partition: &dyn fmt::Display) -> String {
        match self {
            Self::NoKey => format!(
                "Compacted topic cannot accept message without key in topic partition \
                 {topic_partition}"
            ),
            Self::Timestamp { timestamp, offset, earliest, latest } => format!(
                "Timestamp {timestamp} of message with offset {offset} is out of range. The \
                 timestamp should be within [{earliest}, {latest}]"
            ),
            Self::LogAppendTime { timestamp, offset, key_size, value_size } => format!(
                "Invalid timestamp type in message DefaultRecord(offset={offset}, \
                 timestamp={timestamp}, key={key_size} bytes, value={value_size} bytes). Producer \
                 should not set timestamp type to LogAppendTime."
            ),
        }
    }
}
