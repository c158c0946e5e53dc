//! Follower: fetches from the leader of the epoch, as a voter or as an observer.

use crate::types::{Millis, SnapshotId};

#[derive(Debug)]
pub(crate) struct Follower {
    /// The time from which the leader counts as lost.
    pub(crate) fetch_deadline: Millis,
    /// True if the follower has fetched from this leader; for an observer, if it has done so
    /// recently. It then rejects the pre-votes of others.
    pub(crate) has_fetched: bool,
    /// The snapshot that is being downloaded, if the leader has deleted the records that this
    /// replica needs.
    pub(crate) download: Option<SnapshotDownload>,
    /// True if this leader knows the node's endpoints and versions. With `kraft.version` 0, the
    /// voter set does not contain them.
    pub(crate) has_reported: bool,
    /// The time of the next check that the voter set contains this node with its current data.
    pub(crate) membership_deadline: Millis,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotDownload {
    pub(crate) id: SnapshotId,
    /// The next byte to fetch.
    pub(crate) position: u64,
    /// True once all bytes are here and the driver checks them.
    pub(crate) installing: bool,
}

impl Follower {
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        Some(self.fetch_deadline.min(self.membership_deadline))
    }
}
