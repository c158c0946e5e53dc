//! The errors of reading and writing messages.

/// The error for bytes that are not a valid message. The connection or the file that they came from
/// is at fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The bytes end inside a field.
    #[error(
        "unexpected end of message: {wanted} bytes expected at byte {position}, {remaining} \
         remaining"
    )]
    Truncated {
        /// The bytes that the field needs.
        wanted: usize,
        /// The bytes that are left.
        remaining: usize,
        /// The position in the frame.
        position: usize,
    },
    /// A length is below -1, which stands for null, or the type does not allow it.
    #[error("invalid length {length} at byte {position}")]
    InvalidLength {
        length: i64,
        /// The position in the frame.
        position: usize,
    },
    /// A value is null, but this version does not allow it.
    #[error("unexpected null in a non-nullable field before byte {position}")]
    UnexpectedNull {
        /// The position in the frame.
        position: usize,
    },
    /// An array claims more elements than the rest of the frame can contain.
    #[error(
        "array at byte {position} declares {count} elements, but only {remaining} bytes remain"
    )]
    ArrayTooLong {
        /// The number of elements that the array claims.
        count: usize,
        /// The bytes that are left.
        remaining: usize,
        /// The position in the frame.
        position: usize,
    },
    /// The arrays of this message would need more memory than a frame of this size may use.
    #[error("arrays exceed the memory limit for a frame of {frame} bytes")]
    OverBudget {
        /// The length of the frame.
        frame: usize,
    },
    /// A string is not UTF-8.
    #[error("string before byte {position} is not valid UTF-8")]
    InvalidUtf8 {
        /// The position in the frame.
        position: usize,
    },
    /// A variable-length integer is longer than its type allows.
    #[error("variable-length integer before byte {position} is too long")]
    InvalidVarint {
        /// The position in the frame.
        position: usize,
    },
    /// The size of a tagged field differs from the size that it states.
    #[error("tagged field {tag} does not match its declared size")]
    TagSize { tag: u32 },
    /// Bytes are left after the message.
    #[error("{count} trailing bytes after the message")]
    TrailingBytes { count: usize },
    /// The message does not have this version.
    #[error("{message} does not support version {version}")]
    UnsupportedVersion {
        /// The name of the message.
        message: &'static str,
        version: i32,
    },
    /// No API has this key.
    #[error("unknown API key {0}")]
    UnknownApiKey(i16),
    /// No stored record of this kind has this type.
    #[error("unknown {kind} record type {record_type}")]
    UnknownRecordType {
        /// The kind of record, such as `metadata`.
        kind: &'static str,
        record_type: u32,
    },
    /// The frame of a stored record has a version that this release does not know.
    #[error("unknown record frame version {0}")]
    UnknownFrameVersion(u32),
}

/// The error for a message that cannot be written in the requested version. The program that built
/// the message has a bug.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The message does not have this version.
    #[error("{message} does not support version {version}")]
    UnsupportedVersion {
        /// The name of the message.
        message: &'static str,
        version: i16,
    },
    /// A field is set that must not be lost, but this version does not have it.
    #[error("{structure}.{field} is set, but version {version} does not support it")]
    UnsupportedField {
        /// The name of the struct.
        structure: &'static str,
        field: &'static str,
        version: i16,
    },
    /// A field is null, but this version does not allow it.
    #[error("{structure}.{field} is null, but version {version} does not allow it")]
    UnexpectedNull {
        /// The name of the struct.
        structure: &'static str,
        field: &'static str,
        version: i16,
    },
    /// A string, byte or array field is longer than its length prefix can express.
    #[error("length {0} exceeds the maximum for the field")]
    TooLong(usize),
    /// Unknown tagged fields are set, but this version is not flexible.
    #[error("tagged fields are set, but the version is not flexible")]
    TagsNotSupported,
    /// An unknown tagged field has the tag of a known one.
    #[error("tag {0} is a known field and cannot be set as an unknown one")]
    TagTaken(u32),
}

impl EncodeError {
    pub(crate) fn field(structure: &'static str, field: &'static str, version: i16) -> Self {
        Self::UnsupportedField { structure, field, version }
    }

    pub(crate) fn null(structure: &'static str, field: &'static str, version: i16) -> Self {
        Self::UnexpectedNull { structure, field, version }
    }
}
