//! A document's external version, by which the index rejects a write that is older than its own.
//!
//! Offsets order the records of one partition, but a key can move to another, and only timestamps
//! order two partitions. So a version has the record's timestamp in its high bits, and then ten bits
//! each of its partition and offset.
//!
//! Timestamps can go back within a partition, where the later offset still has to win. The partition's
//! bits tell such a conflict from one with another partition, and the task then repeats the write with
//! the stored version. A task that has lost its lease never gets to that, so its late request fails.

use connector::SinkRecord;

const FIELD_BITS: u32 = 10;
const FIELD_MASK: i64 = (1 << FIELD_BITS) - 1;
const TIME_SHIFT: u32 = 2 * FIELD_BITS;
/// The year 2001 in milliseconds. A smaller version is an offset, or is of a record without a time.
const TIME_MIN: i64 = 1_000_000_000_000;
/// How far a producer's clock may be ahead, in milliseconds, for its time to be believed.
const CLOCK_SKEW_MAX: i64 = 3_600_000;

pub(crate) fn of(record: &SinkRecord) -> i64 {
    let time = record.record.timestamp.unwrap_or(0).clamp(0, i64::MAX >> (TIME_SHIFT + 1));
    let partition = i64::from(record.origin.partition) & FIELD_MASK;
    (time << TIME_SHIFT) | (partition << FIELD_BITS) | (record.offset & FIELD_MASK)
}

/// Reads the version from the reason of a `version_conflict_engine_exception`.
pub(crate) fn stored(reason: &str) -> Option<i64> {
    reason.rsplit_once("current version [")?.1.split_once(']')?.0.parse().ok()
}

/// Whether a stored version that has rejected this record is that of a newer one in another partition.
pub(crate) fn is_of_other_partition(stored: i64, record: &SinkRecord, now_ms: i64) -> bool {
    let is_believed = (TIME_MIN..now_ms + CLOCK_SKEW_MAX).contains(&(stored >> TIME_SHIFT));
    let partition = |version: i64| (version >> FIELD_BITS) & FIELD_MASK;
    is_believed && partition(stored) != partition(of(record))
}
