//! An unfinished record of a queue.

use wire::Str;

/// What a queue knows of a record. It does not depend on the settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// In ms since the Unix epoch, as the next two.
    pub timestamp: i64,
    /// From the headers.
    pub due_ms: Option<i64>,
    /// From the headers.
    pub expires_ms: Option<i64>,
    /// `None` without a key. Keys with the same hash wait for each other.
    pub key_hash: Option<u64>,
    pub priority: u8,
    pub has_invalid_time: bool,
    pub has_invalid_priority: bool,
}

impl Record {
    /// When a record with a delay of its own has to leave the timer index. Stored checkpoints rely on
    /// this rule, so it cannot change or depend on settings.
    pub fn timer_ms(&self) -> Option<i64> {
        let due_ms =
            self.due_ms.filter(|_| !self.has_invalid_time && !self.has_invalid_priority)?;
        Some(due_ms.min(self.expires_ms.unwrap_or(i64::MAX)))
    }
}

/// Why a record is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Rejected,
    DeliveryLimit,
    Expired,
    InvalidHeader,
}

impl Cause {
    pub const ALL: [Self; 4] =
        [Self::Rejected, Self::DeliveryLimit, Self::Expired, Self::InvalidHeader];
}

/// The state of an unfinished record, for tools and tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// An earlier record with its key is unfinished.
    Blocked,
    /// It is not due yet.
    Delayed,
    /// It waits after a failed attempt.
    BackingOff,
    Ready,
    Acquired,
    /// It waits to be written to the dead letter topic.
    Dead(Cause),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It is in no index, and gets its state before the call returns.
    Unplaced,
    Blocked,
    Delayed {
        wall_ms: i64,
    },
    BackingOff,
    Ready,
    Acquired {
        member: Str,
        until_ms: i64,
    },
    /// A change is being stored.
    Saving(Outcome),
    Dead(Cause),
}

/// What happens when a change is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Retry,
    Dead(Cause),
    Finished,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: Record,
    pub(super) state: State,
    pub(super) delivery_count: i16,
    /// The end of its back-off, on the monotonic clock.
    pub(super) retry_ms: i64,
}

impl State {
    /// Whether the record waits for a delivery, and so can expire.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self, Self::Blocked | Self::Delayed { .. } | Self::BackingOff | Self::Ready)
    }

    pub(super) fn is_finished(&self) -> bool {
        *self == Self::Saving(Outcome::Finished)
    }

    /// `None` for a finished record.
    pub(super) fn status(&self) -> Option<Status> {
        Some(match self {
            Self::Unplaced | Self::Saving(Outcome::Finished) => return None,
            Self::Blocked => Status::Blocked,
            Self::Delayed { .. } => Status::Delayed,
            Self::BackingOff | Self::Saving(Outcome::Retry) => Status::BackingOff,
            Self::Ready => Status::Ready,
            Self::Acquired { .. } => Status::Acquired,
            Self::Dead(cause) | Self::Saving(Outcome::Dead(cause)) => Status::Dead(*cause),
        })
    }
}
