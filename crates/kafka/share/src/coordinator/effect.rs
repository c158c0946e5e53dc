//! What a shard has done outside, and what it is woken for.

/// Work that is done outside of the shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Deletes the shard's records below an offset, which are not needed any more; answered by
    /// [`Pruned`](super::Pruned).
    DeleteRecords {
        /// The first offset that is needed.
        before_offset: i64,
    },
}

/// The timers of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Deletes records that are not needed any more.
    Prune,
    /// Writes snapshots of share partitions that are not written to.
    SnapshotCold,
}
