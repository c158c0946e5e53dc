//! The status of a shard.

use parking_lot::RwLock;

/// What a shard is doing.
///
/// ```text
/// Loading --> Active --> Failed
///    ^ |        |          ^
///    | `--------|----------'
///    `----------'  memory and log differ
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The shard reads its log.
    Loading {
        /// Records below this offset are read.
        next_offset: i64,
        log_end_offset: i64,
    },
    /// The shard serves requests.
    Active,
    /// The shard could not be loaded, or lost its log. It stays so until this broker is elected
    /// again.
    Failed,
}

impl Status {
    pub(crate) const NOTHING_LOADED: Self = Self::Loading { next_offset: 0, log_end_offset: 0 };
}

/// The status, which the shard's task changes and callers read.
#[derive(Debug)]
pub(crate) struct SharedStatus(RwLock<Status>);

impl SharedStatus {
    pub(crate) fn new() -> Self {
        Self(RwLock::new(Status::NOTHING_LOADED))
    }

    pub(crate) fn get(&self) -> Status {
        *self.0.read()
    }

    pub(crate) fn set(&self, next: Status) {
        let mut status = self.0.write();
        let is_legal = match *status {
            Status::Loading { .. } => true,
            Status::Active => next != Status::Active,
            Status::Failed => false,
        };
        debug_assert!(is_legal, "a shard goes from {:?} to {next:?}", *status);
        *status = next;
    }
}
