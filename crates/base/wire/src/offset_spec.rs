//! The values that ListOffsets takes instead of a timestamp.

/// The offset after the last record.
pub const LATEST: i64 = -1;
/// The log start offset.
pub const EARLIEST: i64 = -2;
