//! Records of a coordinator as its log holds them.

use wire::{Bytes, DecodeError, EncodeError};

/// A record that a shard stores.
pub trait StoredRecord: Sized + Send + 'static {
    /// Reads a record. Returns `None` if its type is not known: a newer broker may have left it.
    fn decode(key: Option<&Bytes>, value: Option<&Bytes>) -> Result<Option<Self>, RecordError>;

    /// The key and the value; a tombstone has no value.
    fn encode(&self) -> Result<(Bytes, Option<Bytes>), RecordError>;
}

/// Why bytes are no record, or a record has no bytes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The bytes end early or hold impossible values.
    #[error("invalid coordinator record: {0}")]
    Malformed(#[from] DecodeError),
    /// Every record of a coordinator has a key.
    #[error("the coordinator record has no key")]
    NoKey,
    /// The value's version is negative or newer than this program.
    #[error("unknown version {version} of record type {record_type}")]
    UnknownVersion {
        /// The first field of the key.
        record_type: i16,
        /// The first field of the value.
        version: i16,
    },
    /// A field holds a number that stands for nothing.
    #[error("{value} is not {expected}")]
    UnknownValue {
        /// The number.
        value: i16,
        /// What it should be, such as `the state of a transaction`.
        expected: &'static str,
    },
    /// A record does not fit its own format, such as a string above 32,767 bytes.
    #[error("the record cannot be encoded: {0}")]
    Unencodable(#[from] EncodeError),
}
